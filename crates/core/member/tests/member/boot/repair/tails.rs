//! Logs that have lost their end, and the files that remember it.

use super::*;
use member::boot::progress::Progress;
use member::boot::tail;
use member::migration::export;
use member::salvage::{Loss, Source, salvage};
use raft::Doubt;

/// The files after a crash, when both logs end before entry 50.
fn cut(history: History) -> Files {
    let files = cut_at_value(&cut_at_value(&history.files(), dirs::LOG, 50), dirs::STORE, 50);
    files.into_iter().filter(|(path, _)| path != dirs::STOPPED).collect()
}

fn with_record(files: &Files, record: Progress) -> SimDisk {
    let disk = disk_with(files, 1);
    record.write(&disk).unwrap();
    disk
}

/// A record of this member with these further fields.
fn record<const N: usize>(fields: [u64; N]) -> Vec<u8> {
    let fields = [IDENTITY.member_id.0, IDENTITY.cluster_id].into_iter().chain(fields);
    let mut bytes: Vec<u8> = fields.flat_map(u64::to_le_bytes).collect();
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

/// It lacks the flag that vouches for `member/vote`.
pub fn progress_of_an_older_build() -> Vec<u8> {
    record([1, 1, 0])
}

/// The log ends cleanly, before the vote in its second record.
fn with_lost_vote(history: History) -> Files {
    let mut files = history.files();
    files.insert(dirs::VOTE.to_owned(), record([HARD_STATE.term.0 + 1, 9]));
    files
}

fn losses(disk: &SimDisk) -> Vec<Loss> {
    salvage(&[Source { name: "m".into(), disk: disk.shared(), is_set_aside: false }], &self::disk()).unwrap().losses
}

const RECORD: Progress =
    Progress { identity: IDENTITY, applied: (Index(APPLIED), TERM), is_only_voter: true, is_synced: true };

#[test]
fn a_doubt_survives_a_power_loss_at_any_step_of_a_start_or_repair() {
    for files in [cut(PLAIN), flip_value(&cut(PLAIN), dirs::STORE, 30), flip_value(&cut(PLAIN), dirs::LOG, 20)] {
        let is_complete = |step: u64| {
            let disk = disk_with(&files, step);
            disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + step), ..SimFaults::default() });
            let is_complete = PLAIN.start(&disk, &options()).is_ok();
            disk.kill();
            let disk = disk.restart();
            disk.set_faults(SimFaults::default());
            PLAIN.start(&disk, &options()).unwrap().unwrap();
            assert_eq!(open(&disk).core.status().doubt, Doubt::Waiting, "step {step}");
            tail::conclude(&disk, Doubt::Settled).unwrap();
            assert_eq!(open(&disk).core.status().doubt, Doubt::Settled);
            is_complete
        };
        assert!((1..2_000).any(is_complete));
    }
}

#[test]
fn a_vote_that_only_its_second_record_has_is_kept_and_proves_a_loss() {
    let disk = disk_with(&PLAIN.files(), 1);
    drop(open(&disk));
    let mut files = read(&disk, "member");

    let hard_state = Some(HardState { term: HARD_STATE.term.next(), vote: MemberId(9), ..HARD_STATE });
    let vote = Append {
        mark: AppendMark::default(),
        entries: vec![],
        hard_state,
        snapshot: None,
        must_sync: true,
        dropped: vec![],
    };
    open(&disk).log.append(&[vote]).unwrap();
    let later = read(&disk, "member");

    // The log ends cleanly before the vote.
    let older = files.insert(dirs::VOTE.to_owned(), later[dirs::VOTE].clone()).unwrap();
    let status = |files: &Files| {
        let core = open(&disk_with(files, 1)).core;
        (core.raft_status().term, core.raft_status().vote, core.status().doubt)
    };
    assert_eq!(status(&files), (HARD_STATE.term.next(), MemberId(9), Doubt::Waiting));

    for record in [older, b"damaged".to_vec()] {
        let mut files = later.clone();
        files.insert(dirs::VOTE.to_owned(), record);
        assert_eq!(status(&files), (HARD_STATE.term.next(), MemberId(9), Doubt::Settled));
    }
}

#[test]
fn a_vote_is_unknown_if_a_build_without_its_second_record_may_have_run() {
    for progress in [progress_of_an_older_build(), b"damaged".to_vec()] {
        for (mut files, term) in [(cut(PLAIN), Term(0)), (with_lost_vote(PLAIN), HARD_STATE.term.next())] {
            files.insert(dirs::PROGRESS.to_owned(), progress.clone());
            let disk = disk_with(&files, 1);

            for _start in 0..2 {
                let status = open(&disk).core.status();
                assert_eq!(status.doubt, Doubt::Waiting);
                assert!(status.term >= term, "the recorded vote still counts");
                assert_eq!(read(&disk, "member")[dirs::TAIL_IN_DOUBT], b"", "the term in doubt is unknown");
            }
        }
    }
}

#[test]
fn a_forced_start_reports_the_doubt_that_it_ends() {
    let loss = |files| try_open(&disk_with(&files, 1), Start::ForceNewCluster).unwrap().possible_loss;
    assert_eq!(loss(PLAIN.files()), None);
    assert_eq!(loss(cut(PLAIN)).unwrap(), "member/log may have lost entries after index 49");
}

#[test]
fn a_salvage_reports_a_log_that_has_lost_its_vote() {
    assert_eq!(losses(&disk_with(&PLAIN.files(), 1)), []);
    assert_eq!(losses(&disk_with(&with_lost_vote(PLAIN), 1)), [Loss::EndOfLog("m".into())]);
}

#[test]
fn the_term_in_doubt_outlasts_restarts_but_not_a_further_tear() {
    let marker = |disk: &SimDisk| String::from_utf8(read(disk, "member")[dirs::TAIL_IN_DOUBT].clone()).unwrap();
    let mut files = cut(PLAIN);
    files.insert(dirs::TAIL_IN_DOUBT.to_owned(), b"7 1\n".to_vec());

    let disk = disk_with(&files, 1);
    let Opened { core, mut log, .. } = open(&disk);
    let first = core.status().term;
    assert_eq!(marker(&disk), format!("0 {first}\n"));

    let hard_state = Some(HardState { term: first.next(), vote: MemberId::NONE, commit: Index(0) });
    let mark = AppendMark::default();
    let entries = Vec::new();
    log.append(&[Append { mark, entries, hard_state, snapshot: None, must_sync: true, dropped: vec![] }]).unwrap();
    tail::record_wait(&disk, 9).unwrap();
    assert_eq!(open(&disk).core.status().term, first.next());
    assert_eq!(marker(&disk), format!("9 {first}\n"));
}

#[test]
fn an_accepted_loss_ends_no_later_doubt() {
    let disk = disk_with(&PLAIN.files(), 1);
    assert!(!tail::accept_loss(&disk).unwrap() && !tail::is_loss_accepted(&disk).unwrap());

    // A crash has left the decision behind, after the end of its doubt.
    let mut files = cut(PLAIN);
    files.insert(dirs::LOSS_ACCEPTED.to_owned(), Vec::new());
    let disk = disk_with(&files, 1);
    assert_eq!(open(&disk).core.status().doubt, Doubt::Waiting);
    assert!(!tail::is_loss_accepted(&disk).unwrap());

    assert!(tail::accept_loss(&disk).unwrap());
    assert_eq!(open(&disk).core.status().doubt, Doubt::Waiting);
    assert!(tail::is_loss_accepted(&disk).unwrap(), "a restart keeps the decision");
}

#[test]
fn a_member_that_would_wait_is_exported_only_after_a_decision() {
    let export = |disk: &SimDisk| export::stage(disk, &|_| {}).map(|staged| staged.loss).map_err(|it| it.to_string());
    let beyond = Progress { applied: (Index(LAST + 1), TERM), is_only_voter: false, ..RECORD };
    assert_eq!(export(&disk_with(&PLAIN.files(), 1)), Ok(None));

    let both = |files: &Files| [disk_with(files, 1), disk_with(&flip_value(files, dirs::LOG, 20), 1)];
    for disk in
        both(&cut(PLAIN)).into_iter().chain(both(&with_lost_vote(PLAIN))).chain([with_record(&PLAIN.files(), beyond)])
    {
        assert!(export(&disk).unwrap_err().contains("may have lost its end"), "before a start");
        PLAIN.start(&disk, &options()).unwrap().unwrap();
        drop(open(&disk));
        assert!(export(&disk).unwrap_err().contains("may have lost its end"), "during the wait");

        assert!(tail::accept_loss(&disk).unwrap());
        assert!(export(&disk).unwrap().is_some());
    }

    assert!(export(&disk_with(&cut(SOLE), 1)).unwrap().is_some(), "a single member never waits");
    assert!(export(&with_record(&cut(SOLE), RECORD)).unwrap_err().contains("--force-new-cluster"));
}

#[test]
fn a_salvage_reports_a_lost_end_after_a_start() {
    for history in [PLAIN, SOLE] {
        let disk = disk_with(&cut(history), 1);
        let Opened { core, log, store, .. } = open(&disk);
        assert_eq!(core.status().doubt == Doubt::Settled, history.is_sole, "a single member never waits");
        log.close().unwrap();
        repair::record_stop(&disk, &store, TERM).unwrap();
        assert_eq!(losses(&disk), [Loss::EndOfLog("m".into())]);
    }
}

#[test]
fn the_only_voter_refuses_logs_that_end_before_its_record() {
    let disk = with_record(&cut(SOLE), RECORD);
    let before = read(&disk, "member");
    assert!(refusal(&disk).contains("member/log ends at index 49, but member/progress records index 60"));
    assert!(matches!(boot::repair(&disk, &options()), Ok(Outcome::NotDamage)) && read(&disk, "member") == before);
    assert!(matches!(&losses(&disk)[0], Loss::Entries { indexes, .. } if *indexes == (Index(50)..=Index(APPLIED))));
    assert!(try_open(&disk, Start::ForceNewCluster).unwrap().lost_log_end.is_some());
    assert_eq!(open(&disk).lost_log_end, None);
}

#[test]
fn a_member_with_peers_doubts_logs_that_end_before_its_record() {
    let opened = open(&with_record(
        &PLAIN.files(),
        Progress { applied: (Index(LAST + 1), TERM), is_only_voter: false, ..RECORD },
    ));
    assert!(opened.lost_log_end.is_some() && opened.core.status().doubt == Doubt::Waiting);
}

#[test]
fn the_recorded_entry_is_committed_if_the_log_has_it() {
    for (term, commit) in [(TERM, LAST), (TERM.next(), COMMIT)] {
        let record = Progress { applied: (Index(LAST), term), is_only_voter: false, ..RECORD };
        assert_eq!(open(&with_record(&PLAIN.files(), record)).core.status().commit, Index(commit));
    }
}

#[test]
fn a_record_that_is_unsynced_foreign_or_superseded_refuses_nothing() {
    assert!(open(&with_record(&cut(SOLE), Progress { is_synced: false, ..RECORD })).lost_log_end.is_some());
    let foreign = Progress { identity: Identity { member_id: MemberId(99), ..IDENTITY }, ..RECORD };
    let [outdated, superseded] =
        [(Index(49), TERM), (Index(APPLIED), TERM.previous())].map(|applied| Progress { applied, ..RECORD });
    for record in [foreign, outdated, superseded] {
        assert_eq!(open(&with_record(&cut(SOLE), record)).lost_log_end, None, "{record:?}");
    }
    // A rejoin sets the files aside, or was made by a build that leaves the record.
    let disk = with_record(&PLAIN.files(), RECORD);
    repair::set_aside(&disk).unwrap();
    for disk in [disk, with_record(&Files::new(), foreign)] {
        assert_eq!(try_open(&disk, Start::Join).unwrap().lost_log_end, None);
        assert!(!disk.exists(dirs::PROGRESS).unwrap());
    }
}

#[test]
fn a_repair_after_a_crash_doubts_no_whole_log_on_a_disk_that_does_not_preallocate() {
    let files = flip_value(&PLAIN.files(), dirs::STORE, 30);
    let path = paths(&files, dirs::LOG).pop().unwrap();
    let disk = disk_with(&Damage::Cut(files[path].len() - 24).apply(&files, path), 1);
    assert_eq!(PLAIN.start(&disk, &options()).unwrap().unwrap(), Some(Kind::StoreFromLog));
    assert_eq!(open(&disk).core.status().doubt, Doubt::Settled);
}
