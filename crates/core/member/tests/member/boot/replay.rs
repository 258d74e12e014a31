//! Entries of etcd and older builds are applied again with another `--max-learners`.

use super::*;
use member::boot::repair::{self, Options, Outcome};
use proto::raftpb::{ConfChange, ConfChangeType};

/// Term 1 has only a bootstrap, whose image no repair accepts.
const TERM: Term = Term(2);

/// `learner 2 a`, `voter 2 a`, `promote 2`, `remove 2` or `publish 2`.
fn entry(index: u64, text: &str) -> store::Entry {
    let words: Vec<&str> = text.split(' ').collect();
    let (id, host) = (words[1].parse().unwrap(), words.get(2).unwrap_or(&""));
    let (kind, field) = match words[0] {
        "learner" => (ConfChangeType::ConfChangeAddLearnerNode, r#","isLearner":true"#),
        "voter" => (ConfChangeType::ConfChangeAddNode, ""),
        "promote" => (ConfChangeType::ConfChangeAddNode, r#","isPromote":true"#),
        "remove" => (ConfChangeType::ConfChangeRemoveNode, ""),
        _ => {
            let attributes = proto::membershippb::Attributes { name: "m".into(), client_urls: vec!["c".into()] };
            let set =
                proto::membershippb::ClusterMemberAttrSetRequest { member_id: id, member_attributes: Some(attributes) };
            let request = pb::InternalRaftRequest { cluster_member_attr_set: Some(set), ..Default::default() };
            return store::Entry {
                index: Index(index),
                term: TERM,
                kind: store::EntryKind::Normal,
                data: request.encode_to_vec().into(),
            };
        }
    };
    let context = format!(r#"{{"id":{id},"peerURLs":["http://{host}:2"]{field}}}"#);
    let context = if words[0] == "remove" { Bytes::new() } else { context.into() };
    let data = ConfChange { id: 0, r#type: kind.into(), node_id: id, context }.encode_to_vec().into();
    store::Entry { index: Index(index), term: TERM, kind: store::EntryKind::ConfChange, data }
}

fn limit(learners_max: usize) -> store::Settings {
    store::Settings { learners_max, ..settings() }
}

/// Applies the entries one by one, as a running member does.
fn apply(store: &mut Store, texts: &[&str]) -> Result<store::Roster, store::Fault> {
    for text in texts {
        store.apply(&[entry(store.applied().0.0 + 1, text)], &|_| false)?;
        store.sync()?;
    }
    Ok(store.view().roster().clone())
}

/// A member whose log has these committed entries after its own addition, and the roster that they give with this limit.
/// Its store has applied them only if `is_applied`.
fn member(texts: &[&str], learners_max: usize, is_applied: bool) -> (SimDisk, store::Roster) {
    let (disk, texts) = (disk(), [&["voter 7 own"], texts].concat());
    let mut opened = boot::open(&disk, IDENTITY, Start::Join, config(), limit(learners_max)).unwrap();
    let logged = |(text, index): (&&str, u64)| {
        let store::Entry { kind, data, .. } = entry(index, text);
        let kind = if kind == store::EntryKind::Normal { raft::EntryKind::Normal } else { raft::EntryKind::ConfChange };
        raft::Entry { kind, term: TERM, index: Index(index), data }
    };
    let (entries, commit) = (texts.iter().zip(1..).map(logged).collect(), texts.len() as u64);
    let hard_state = Some(raft::HardState { term: TERM, vote: MemberId::NONE, commit: Index(commit) });
    let append = raft::Append {
        mark: Default::default(),
        entries,
        hard_state,
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    };
    opened.log.append(&[append]).unwrap();
    let mut other = Store::create(&super::disk(), dirs::STORE, limit(learners_max)).unwrap();
    (disk, apply(if is_applied { &mut opened.store } else { &mut other }, &texts).unwrap())
}

/// Damages the first frame of the store.
fn damage_store(disk: &SimDisk) {
    let first = disk.list(dirs::STORE).unwrap().into_iter().min().unwrap();
    let file = disk.open(&format!("{}/{first}", dirs::STORE), OpenMode::ReadWrite).unwrap();
    file.write_at(60, &[b"damage"]).unwrap();
}

fn lose_store(disk: &SimDisk) {
    disk.list(dirs::STORE).unwrap().iter().for_each(|name| disk.remove(&format!("{}/{name}", dirs::STORE)).unwrap());
}

fn repair_with(disk: &SimDisk, learners_max: usize, is_forced: bool) -> Outcome {
    boot::repair(disk, &Options { store: limit(learners_max), identity: None, is_forced }).unwrap()
}

fn stored(disk: &SimDisk) -> store::Roster {
    Store::open(disk, dirs::STORE, settings()).unwrap().view().roster().clone()
}

#[test]
fn later_entries_show_that_an_addition_was_accepted() {
    for trace in ["promote 2", "publish 2", "remove 2"] {
        let texts = ["learner 1 a", "learner 2 b", trace, "remove 1"];
        let (disk, expected) = member(&texts, 2, false);
        let predicted = boot::rosters(&disk::Overlay::new(&disk), limit(1)).unwrap().committed;
        assert_eq!(predicted.conf_state(), expected.conf_state(), "{trace}");
        let mut opened = boot::open(&disk, IDENTITY, Start::Join, config(), limit(1)).unwrap();
        assert_eq!(apply(&mut opened.store, &[&["voter 7 own"], &texts[..]].concat()).unwrap(), expected, "{trace}");

        let (disk, _) = member(&texts, 2, true);
        lose_store(&disk);
        assert!(matches!(repair_with(&disk, 1, false), Outcome::Repaired(_)), "{trace}");
        assert_eq!(stored(&disk), expected, "{trace}");
    }
}

#[test]
fn the_roster_of_a_damaged_store_shows_acceptance_and_refusal() {
    for (then, now) in [(2, 1), (1, 2), (0, 1), (1, 0)] {
        let (disk, expected) = member(&["learner 1 a", "learner 2 b", "remove 1", "voter 3 b"], then, true);
        damage_store(&disk);
        assert!(matches!(repair_with(&disk, now, false), Outcome::Repaired(_)));
        assert_eq!(stored(&disk), expected, "the limit was {then}");
    }
}

#[test]
fn a_repair_without_evidence_needs_an_image_or_an_operator() {
    let (disk, _) = member(&["voter 3 c", "learner 1 a", "learner 2 b", "publish 3"], 2, true);
    let store = Store::open(&disk, dirs::STORE, settings()).unwrap();
    let (image, sidecar) = (image_of(&store), store.view().image().unwrap().snapshot_data().unwrap());
    let expected = store.view().roster().clone();
    drop(store);
    lose_store(&disk);
    let outcome = repair_with(&disk, 1, false);
    assert!(matches!(outcome, Outcome::NeedsImage { index_min: Index(4), .. }), "{outcome:?}");
    receive(&disk, 5, &image, str::from_utf8(&sidecar).unwrap()).unwrap();
    repair::install_image(&disk, &Options { store: limit(1), ..Options::default() }, Index(5), TERM).unwrap();
    assert_eq!(stored(&disk), expected);

    let (disk, _) = member(&["learner 1 a", "learner 2 b", "remove 1"], 2, true);
    lose_store(&disk);
    let outcome = repair_with(&disk, 1, false);
    let Outcome::BeyondRepair { cause, can_force: true, .. } = &outcome else { panic!("{outcome:?}") };
    assert!(cause.contains("--max-learners allowed entry 3") && cause.contains("--force-new-cluster"), "{cause}");
    assert!(matches!(repair_with(&disk, 1, true), Outcome::Repaired(_)));
}

#[test]
fn a_repair_never_contradicts_the_roster_of_the_store() {
    let (disk, _) = member(&["voter 3 c", "publish 3"], 1, false);
    apply(&mut Store::open(&disk, dirs::STORE, settings()).unwrap(), &["voter 7 own", "voter 4 d"]).unwrap();
    damage_store(&disk);
    let outcome = repair_with(&disk, 1, false);
    assert!(matches!(&outcome, Outcome::NeedsImage { cause, .. } if cause.contains("other members")), "{outcome:?}");
}

#[test]
fn a_member_that_catches_up_with_another_limit_gets_the_same_voters_or_stops() {
    let texts = ["voter 7 own", "learner 1 a", "learner 2 b", "publish 2", "promote 2"];
    let create = |disk: &SimDisk, learners_max| Store::create(disk, dirs::STORE, limit(learners_max)).unwrap();
    let expected = apply(&mut create(&disk(), 2), &texts).unwrap();
    let disk = disk();
    apply(&mut create(&disk, 1), &texts[..4]).unwrap();
    assert_eq!(apply(&mut Store::open(&disk, dirs::STORE, limit(1)).unwrap(), &texts[4..]).unwrap(), expected);

    let texts = ["voter 7 own", "learner 1 a", "learner 2 b", "voter 3 b", "publish 3"];
    assert_eq!(apply(&mut create(&super::disk(), 1), &texts).unwrap().conf_state().voters, [3, 7]);
    let fault = apply(&mut create(&super::disk(), 2), &texts).unwrap_err().to_string();
    assert!(fault.contains("voter 3") && fault.contains("replace this member"), "{fault}");
}
