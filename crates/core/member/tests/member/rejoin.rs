//! The decisions of a rejoin, on rosters alone.

use member::ids::MemberId;
use member::rejoin::{self, Change, Data, Decision, Leader, Refusal, Report, Request, Step};
use proto::raftpb::ConfState;
use store::roster::{ChangeKind, Command, Member, Roster};

fn urls(place: u64) -> Vec<String> {
    vec![format!("http://m{place}:2380")]
}

/// Voters with the ids from 1, which have all run.
fn voters(count: u64) -> Roster {
    let members = (1..=count).map(|id| Member {
        id: MemberId(id),
        peer_urls: urls(id),
        client_urls: urls(id),
        ..Member::default()
    });
    Roster::restore(members, [], None, None, ConfState { voters: (1..=count).collect(), ..ConfState::default() })
}

fn leader(connected: &[u64]) -> Leader {
    Leader {
        is_enabled: true,
        connected: connected.iter().copied().map(MemberId).collect(),
        is_corrupt: false,
        learners_max: 1,
        is_too_soon: false,
    }
}

fn request(roster: &Roster, place: u64, data: Data) -> Request {
    match rejoin::next(data, &urls(place), &[roster.into()]) {
        Step::Ask(request) => request,
        other => panic!("{other:?}"),
    }
}

fn apply(roster: &mut Roster, change: &Change) {
    roster.apply(&Command::decode(&change.encode(1)).unwrap(), 1).unwrap();
}

/// Applies a change without a successor. `AddVoter` promotes.
fn operate(roster: &mut Roster, kind: ChangeKind, id: u64, place: u64) {
    let member = Member { id: MemberId(id), peer_urls: urls(place), is_learner: true, ..Member::default() };
    let command = Command {
        request: 1,
        kind,
        id: MemberId(id),
        member,
        promote: kind == ChangeKind::AddVoter,
        successor: None,
        learners_max: None,
    };
    roster.apply(&command, 1).unwrap();
}

fn publish(roster: &mut Roster, id: u64) {
    assert!(roster.set_attributes(MemberId(id), "name".to_owned(), urls(0)));
}

/// The requester starts again before each step.
fn replace(roster: &mut Roster, leader: &Leader, place: u64, data: Data) -> Result<u64, Refusal> {
    for _ in 0..3 {
        if let Step::Join(id) = rejoin::next(data, &urls(place), &[Report::from(&*roster)]) {
            return Ok(id.0);
        }
        match rejoin::decide(roster, leader, &request(roster, place, data))? {
            Decision::Join(id) => return Ok(id.0),
            Decision::Propose(change) => apply(roster, &change),
        }
    }
    panic!("a replacement has two changes")
}

#[test]
fn a_lost_voter_is_replaced_and_a_late_request_spares_the_successor() {
    for data in [Data::Empty, Data::FirstStart(MemberId(3)), Data::Lost(MemberId(3))] {
        let (mut roster, leader) = (voters(3), leader(&[1, 2]));
        let late = request(&roster, 3, data);
        let new = replace(&mut roster, &leader, 3, data).unwrap();
        assert!(roster.is_removed(MemberId(3)));
        assert_eq!(rejoin::decide(&roster, &leader, &late), Ok(Decision::Join(MemberId(new))));
        assert_eq!(rejoin::promotions(&roster).count(), 0);
        publish(&mut roster, new);
        assert_eq!(rejoin::decide(&roster, &leader, &late), Err(Refusal::Outdated));
        assert!(rejoin::promotions(&roster).eq([MemberId(new)]));
    }
}

#[test]
fn a_replica_returns_as_a_replica_and_takes_no_place_of_a_successor() {
    let mut roster = voters(3);
    let replica = MemberId(4 << 32).with_replica_mark();
    operate(&mut roster, ChangeKind::AddLearner, replica.0, 4);
    publish(&mut roster, replica.0);

    // Store applies the changes with a limit of one learner, as a build without replicas would.
    let voter = replace(&mut roster, &leader(&[1, 2]), 3, Data::Empty).unwrap();
    let successor = replace(&mut roster, &leader(&[1, 2]), 4, Data::Empty).unwrap();

    [voter, successor].into_iter().for_each(|id| publish(&mut roster, id));
    assert!(roster.replicas().eq([MemberId(successor)]));
    assert!(rejoin::promotions(&roster).eq([MemberId(voter)]));
}

#[test]
fn a_promoted_replica_is_replaced_like_any_voter() {
    let mut roster = voters(2);
    let promoted = MemberId(4 << 32).with_replica_mark().0;
    operate(&mut roster, ChangeKind::AddLearner, promoted, 3);
    operate(&mut roster, ChangeKind::AddVoter, promoted, 3);
    publish(&mut roster, promoted);

    let new = replace(&mut roster, &leader(&[1, 2]), 3, Data::Empty).unwrap();
    publish(&mut roster, new);
    assert!(rejoin::promotions(&roster).eq([MemberId(new)]));
}

#[test]
fn each_guard_refuses_before_the_removal() {
    let ready = || leader(&[1, 2]);
    for (count, leader, data, refusal) in [
        (3, Leader { is_enabled: false, ..ready() }, Data::Empty, Refusal::Disabled),
        (3, Leader { is_corrupt: true, ..ready() }, Data::Empty, Refusal::Corrupt),
        (3, Leader { is_too_soon: true, ..ready() }, Data::Empty, Refusal::TooSoon),
        (3, Leader { learners_max: 0, ..ready() }, Data::Empty, Refusal::TooManyLearners),
        (3, leader(&[1, 2, 3]), Data::Empty, Refusal::Connected(MemberId(3))),
        (3, leader(&[1]), Data::Empty, Refusal::NoQuorum),
        (2, leader(&[1]), Data::Empty, Refusal::NoQuorum),
        (4, ready(), Data::Empty, Refusal::NoQuorum),
        (3, ready(), Data::Lost(MemberId(2)), Refusal::ForeignData(MemberId(2))),
        (3, ready(), Data::Lost(MemberId(9)), Refusal::ForeignData(MemberId(9))),
    ] {
        let mut roster = voters(count);
        assert_eq!(replace(&mut roster, &leader, count, data), Err(refusal));
        assert_eq!(roster, voters(count));
    }
}

#[test]
fn a_member_that_an_operator_removed_returns_only_when_it_is_added() {
    let (mut roster, leader) = (voters(3), leader(&[1, 2]));
    let new = replace(&mut roster, &leader, 3, Data::Empty).unwrap();
    operate(&mut roster, ChangeKind::Remove, new, 3);
    assert_eq!(replace(&mut roster, &leader, 3, Data::Intact(MemberId(3))), Err(Refusal::NotMember));
    operate(&mut roster, ChangeKind::AddLearner, 7, 3);
    assert_eq!(
        rejoin::next(Data::FirstStart(MemberId(3)), &urls(3), &[(&voters(3)).into(), (&roster).into()]),
        Step::Join(MemberId(7))
    );

    publish(&mut roster, 7);
    assert_eq!(
        request(&roster, 3, Data::Intact(MemberId(3))).old,
        None,
        "the old machine does not evict its replacement"
    );
    let new = replace(&mut roster, &leader, 3, Data::Empty).unwrap();
    publish(&mut roster, new);
    assert_eq!(rejoin::promotions(&roster).count(), 0, "an operator's learner stays a learner");
    assert_eq!(
        request(&roster, 3, Data::Intact(MemberId(7))).old,
        Some(MemberId(new)),
        "an old image of that learner rejoins"
    );
}

#[test]
fn two_of_five_return_in_turn_although_one_is_lost_twice() {
    let (mut roster, leader) = (voters(5), leader(&[1, 2, 3]));
    let first = replace(&mut roster, &leader, 4, Data::Empty).unwrap();
    assert_eq!(replace(&mut roster, &leader, 5, Data::Empty), Err(Refusal::Busy(MemberId(first))));
    let second = replace(&mut roster, &leader, 4, Data::Lost(MemberId(first))).unwrap();
    publish(&mut roster, second);
    assert!(rejoin::promotions(&roster).eq([MemberId(second)]));
    operate(&mut roster, ChangeKind::AddVoter, second, 4);
    assert!(replace(&mut roster, &leader, 5, Data::Empty).is_ok());
}

#[test]
fn an_addition_is_due_until_a_member_has_the_urls() {
    let mut roster = voters(3);
    let decision = rejoin::decide(&roster, &leader(&[1, 2]), &request(&roster, 3, Data::Empty));
    let Ok(Decision::Propose(removal)) = decision else { panic!("{decision:?}") };
    apply(&mut roster, &removal);
    assert!(rejoin::addition(&roster, 1).is_some());
    operate(&mut roster, ChangeKind::AddLearner, 7, 3);
    operate(&mut roster, ChangeKind::Remove, 7, 3);
    assert_eq!(rejoin::addition(&roster, 1), None);
}

#[test]
fn a_lagging_peer_does_not_stop_a_successor() {
    for data in [Data::Intact(MemberId(7)), Data::FirstStart(MemberId(7))] {
        assert_eq!(rejoin::next(data, &urls(3), &[(&voters(3)).into()]), Step::Start);
    }
}
