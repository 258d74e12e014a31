//! The small files beside the logs, which a running member writes and the next start reads.

use super::*;
use member::boot::progress::{self, Progress};
use member::boot::repair::Peers;
use member::boot::tail::{self, Unchecked};
use member::boot::{OpenError, removal};
use member::first_start::{self, Check, Needs, Role};
use member::history::unconfirmed;
use raft::Doubt;

const PROGRESS: Progress =
    Progress { identity: IDENTITY, applied: (Index(APPLIED), TERM), is_only_voter: true, is_synced: true };

fn without(files: &Files, is_removed: impl Fn(&str) -> bool) -> Files {
    files.iter().filter(|(path, _)| !is_removed(path)).map(|(path, bytes)| (path.clone(), bytes.clone())).collect()
}

#[test]
fn markers_are_set_and_cleared() {
    let mut files = PLAIN.files();
    files.insert(dirs::RESTORED.to_owned(), Vec::new());
    let disk = disk_with(&files, 1);

    boot::record_forced(&disk, true).unwrap();
    removal::record(&disk).unwrap();
    assert!(disk.exists(dirs::FORCED).unwrap() && open(&disk).has_unconfirmed_restriction);

    boot::record_forced(&disk, false).unwrap();
    removal::forget(&disk).unwrap();
    boot::use_restore(&disk).unwrap();
    assert!(!open(&disk).has_unconfirmed_restriction);
    assert!(!disk.exists(dirs::FORCED).unwrap() && !disk.exists(dirs::RESTORED).unwrap());
}

#[test]
fn the_peers_of_a_rejoin_outlast_the_logs() {
    let disk = disk_with(&PLAIN.files(), 1);
    assert_eq!((Peers::read(&disk).unwrap(), repair::last_archive(&disk).unwrap()), (None, None));

    let peers = Peers { cluster_id: 0xab, urls: vec!["http://a".to_owned(), "http://b".to_owned()] };
    peers.record(&disk).unwrap();
    let folder = repair::set_aside(&disk).unwrap();
    assert_eq!((Peers::read(&disk).unwrap(), repair::last_archive(&disk).unwrap()), (Some(peers), Some(folder)));
}

#[test]
fn the_check_of_a_first_start_is_strict_after_an_earlier_run() {
    let me = IDENTITY.member_id;
    let other_token = MemberId(u64::MAX);

    for (role, ran, is_strict, begins_anew, expected) in [
        (Role::Founder, None, false, false, Check::of_founder(Needs::EachPeer)),
        (Role::Founder, None, true, false, Check::of_founder(Needs::AllPeers)),
        (Role::Founder, Some(me), false, true, Check::of_founder(Needs::AllPeers)),
        (Role::Founder, Some(other_token), false, false, Check::of_founder(Needs::AllPeers)),
        (Role::Founder, Some(other_token), false, true, Check::of_founder(Needs::EachPeer)),
        (Role::Joiner, Some(me), true, false, Check::new(Needs::AllPeers)),
        (Role::Joiner, Some(MemberId(1)), false, false, Check::new(Needs::EachPeer)),
        (Role::Joiner, None, true, false, Check::of_strict_join()),
    ] {
        let disk = disk();
        first_start::begin(&disk, role).unwrap();
        ran.into_iter().for_each(|id| first_start::remember_run(&disk, id).unwrap());
        assert_eq!(first_start::check(&disk, me, is_strict, begins_anew).unwrap(), Some(expected), "{role:?} {ran:?}");
    }
}

#[test]
fn a_joiner_is_unconfirmed_only_if_the_history_that_it_enters_is() {
    for (role, is_unconfirmed, minutes) in
        [(Role::Founder, false, Some(0)), (Role::Joiner, true, Some(0)), (Role::Joiner, false, None)]
    {
        let disk = disk();
        first_start::begin(&disk, role).unwrap();
        first_start::end(&disk, is_unconfirmed).unwrap();

        assert_eq!(first_start::check(&disk, IDENTITY.member_id, true, false).unwrap(), None);
        assert_eq!(unconfirmed::minutes(&disk).unwrap(), minutes, "{role:?}");
    }
}

#[test]
fn the_record_of_a_stop_replaces_that_of_the_progress() {
    for (history, is_replaced) in [(SOLE, true), (PLAIN, false)] {
        let disk = disk_with(&history.files(), 1);
        PROGRESS.write(&disk).unwrap();

        assert_eq!(progress::yield_to_stop(&disk).unwrap(), is_replaced);
        assert_eq!(disk.exists(dirs::PROGRESS).unwrap(), !is_replaced);
    }
}

#[test]
fn either_record_refuses_a_directory_without_logs() {
    let is_log = |path: &str| [dirs::LOG, dirs::STORE].contains(&disk::parent(path));
    let stopped = disk_with(&without(&SOLE.files(), is_log), 1);
    let crashed = disk_with(&without(&PLAIN.files(), is_log), 1);
    PROGRESS.write(&crashed).unwrap();
    let successor = Identity { member_id: MemberId(99), ..IDENTITY };

    for disk in [&stopped, &crashed] {
        for (identity, joins) in [(IDENTITY, false), (IDENTITY, true), (successor, false)] {
            assert!(matches!(progress::check_logs_exist(disk, identity, joins), Err(OpenError::LogsLost(_))));
        }
        assert_eq!(progress::check_logs_exist(disk, successor, true).unwrap(), None);
    }

    Progress { is_synced: false, ..PROGRESS }.write(&crashed).unwrap();
    assert!(progress::check_logs_exist(&crashed, IDENTITY, false).unwrap().is_some());
}

#[test]
fn tools_refuse_logs_that_end_before_the_recorded_stop() {
    let whole = SOLE.files();
    let cut = cut_at_value(&cut_at_value(&whole, dirs::LOG, 50), dirs::STORE, 50);

    for (files, is_whole) in [(whole, true), (cut, false)] {
        let disk = disk_with(&files, 1);
        let (_, log) = Log::open(&disk, dirs::LOG, 0).unwrap();
        let store = Store::open(&disk, dirs::STORE, settings()).unwrap();

        assert_eq!(repair::check_stop(&disk, &log).is_ok(), is_whole);
        assert_eq!(repair::check_stopped_store(&disk, &store).is_ok(), is_whole);
    }
}

#[test]
fn a_single_member_continues_from_a_store_that_reaches_its_record() {
    let files = cut_at_value(&without(&SOLE.files(), |path| path == dirs::STOPPED), dirs::LOG, 50);

    for (progress, kind) in [
        (PROGRESS, Some(Kind::WalWithoutEnd)),
        (Progress { applied: (Index(APPLIED + 1), TERM), ..PROGRESS }, None),
        (Progress { is_only_voter: false, ..PROGRESS }, None),
    ] {
        let disk = disk_with(&files, 1);
        progress.write(&disk).unwrap();

        let repaired = match boot::repair(&disk, &options()).unwrap() {
            Outcome::Repaired(report) => Some(report.kind),
            _ => None,
        };
        assert_eq!(repaired, kind, "{progress:?}");
    }
}

#[test]
fn the_missed_voters_are_recorded_unless_checking_them_proves_nothing() {
    let missed = Unchecked { time: 5, committed: Index(40), voters: vec![MemberId(8), MemberId(9)] };
    let abandon = |disk: &SimDisk, last| {
        tail::record_wait(disk, 1).unwrap();
        tail::record_unchecked(disk, 1, Index(last), &missed).unwrap();
        tail::conclude(disk, Doubt::Abandoned(Index(last))).unwrap();
        tail::unchecked(disk)
    };

    let disk = disk_with(&PLAIN.files(), 1);
    PROGRESS.write(&disk).unwrap();
    assert_eq!(abandon(&disk, APPLIED), Some(missed.clone()));
    assert_eq!(abandon(&disk, APPLIED), None, "the earlier loss is still open");

    tail::all_checked(&disk).unwrap();
    assert!(!disk.exists(dirs::POSSIBLE_LOSS).unwrap());
    PROGRESS.write(&disk).unwrap();
    assert_eq!(abandon(&disk, APPLIED - 1), None, "an applied entry is known to be lost");
}

#[test]
fn a_salvage_uses_a_received_snapshot_only_if_it_can_be_verified() {
    for (has_lineage, applied) in [(true, 70), (false, LAST)] {
        let source = disk_with(&PLAIN.files(), 1);
        send(&PLAIN.store(70), &source, has_lineage).unwrap();

        let sources = [member::salvage::Source { name: "m".into(), disk: source.shared(), is_set_aside: false }];
        let salvaged = member::salvage::salvage(&sources, &disk()).unwrap();
        assert_eq!(salvaged.store.applied().0, Index(applied));
    }
}
