//! Tests of the repair of a damaged member.

mod copies;
mod fixture;
mod markers;
mod tails;
mod unreadable;

use super::*;
use disk::Overlay;
use fixture::*;
use member::boot::repair::{self, Kind, Options, Outcome};

const PLAIN: History = History { is_sole: false, is_released: false, is_swept: false, is_twin: false };
const SOLE: History = History { is_sole: true, ..PLAIN };
const RELEASED: History = History { is_released: true, ..PLAIN };
const SWEPT: History = History { is_swept: true, ..PLAIN };

/// Each damage to each file of `dir`, with a description.
fn cases<'a>(files: &'a Files, dir: &str) -> impl Iterator<Item = (&'a String, Damage, SimDisk, String)> + use<'a> {
    paths(files, dir).into_iter().flat_map(move |path| {
        let case = move |damage: Damage| {
            (path, damage, disk_with(&damage.apply(files, path), 1), format!("{damage:?} {path}"))
        };
        Damage::all(files, path).into_iter().map(case)
    })
}

/// One member for each way of repair.
fn damaged_members() -> [(Files, Kind); 6] {
    let (plain, released) = (PLAIN.files(), RELEASED.files());
    let wal = flip_value(&plain, dirs::LOG, 20);
    [
        (flip_value(&plain, dirs::STORE, 30), Kind::StoreFromLog),
        (Damage::Zero(0).apply(&plain, paths(&plain, dirs::STORE)[0]), Kind::StoreFromLog),
        (flip_value(&released, dirs::STORE, 10), Kind::StoreFromPeer),
        (flip_value(&wal, dirs::STORE, 21), Kind::StoreFromLog),
        (flip_value(&wal, dirs::STORE, 20), Kind::StoreFromPeer),
        (wal, Kind::Wal),
    ]
}

/// Returns whether a new cluster can be forced.
fn assert_beyond_repair(files: &Files, reason: &str) -> bool {
    let disk = disk_with(files, 1);
    let outcome = boot::repair(&disk, &options()).unwrap();
    let Outcome::BeyondRepair { cause, can_force, .. } = outcome else { panic!("{reason}: {outcome:?}") };
    assert!(cause.contains(reason), "{cause}");
    assert!(read(&disk, "member") == *files, "a refusal changes nothing");
    can_force
}

#[test]
fn any_damage_to_the_store_is_repaired() {
    let expected = PLAIN.image(LAST);
    for history in [PLAIN, SWEPT, History { is_released: true, ..SWEPT }] {
        for (_, _, disk, case) in cases(&history.files(), dirs::STORE) {
            let kind = history.start(&disk, &options()).expect(&case).expect(&case);
            assert!(history.is_released || kind != Some(Kind::StoreFromPeer), "{case}");
            history.assert_whole(&disk, &expected, &format!("{history:?} {case}"));
        }
    }
}

#[test]
fn a_damaged_log_is_repaired_unless_the_vote_or_an_entry_may_be_lost() {
    let (files, expected) = (PLAIN.files(), PLAIN.image(LAST));
    let newest = paths(&files, dirs::LOG).pop().unwrap();
    let last_bodies: Vec<_> = frames(&files, newest).iter().rev().take(2).map(|frame| frame.offset as usize).collect();
    for (path, damage, disk, case) in cases(&files, dirs::LOG) {
        let is_lost = path == newest
            && match damage {
                Damage::Flip(at) => at == last_bodies[1],
                Damage::Zero(at) if at + 4096 < last_bodies[1] - 1000 => false,
                // Only a leader can distinguish this from a torn tail.
                Damage::Cut(at) | Damage::Zero(at) if at > last_bodies[1] - 1500 => continue,
                _ => true,
            };
        match PLAIN.start(&disk, &options()).expect(&case) {
            Ok(None | Some(Kind::Wal)) if !is_lost => PLAIN.assert_whole(&disk, &expected, &case),
            Err(Outcome::BeyondRepair { identity: Some(IDENTITY), peers, .. }) if is_lost => assert_eq!(peers.len(), 2),
            other => panic!("{case}: {other:?}"),
        }
    }
}

#[test]
fn a_damaged_vote_is_taken_from_its_second_record_only_if_that_is_current() {
    let files = PLAIN.files();
    let newest = paths(&files, dirs::LOG).pop().unwrap();
    let files = Damage::Flip(frames(&files, newest).last().unwrap().offset as usize).apply(&files, newest);

    let disk = disk_with(&files, 1);
    assert_eq!(PLAIN.start(&disk, &options()).unwrap().unwrap(), Some(Kind::Wal));
    let core = open(&disk).core;
    assert_eq!((core.raft_status().term, core.raft_status().vote), (HARD_STATE.term, HARD_STATE.vote));
    assert_eq!(core.status().doubt, raft::Doubt::Waiting, "the commit index in that record is lost");

    for (path, bytes) in [(dirs::VOTE, b"damaged".to_vec()), (dirs::PROGRESS, tails::progress_of_an_older_build())] {
        let mut files = files.clone();
        files.insert(path.to_owned(), bytes);
        assert_beyond_repair(&files, "the last vote may be lost");
    }
}

#[test]
fn a_single_member_survives_any_damage_to_one_log_after_an_orderly_stop() {
    let (released, expected) = (History { is_released: true, ..SOLE }, SOLE.image(LAST));
    for (history, dir) in [(SOLE, dirs::STORE), (SOLE, dirs::LOG), (released, dirs::LOG)] {
        for (_, _, disk, case) in cases(&history.files(), dir) {
            assert_ne!(history.start(&disk, &options()).expect(&case).expect(&case), Some(Kind::StoreFromPeer));
            history.assert_data(&disk, &expected, &case);
            assert!(!disk.exists(dirs::STOPPED).unwrap(), "the record ends with the start");
        }
    }
    assert!(!assert_beyond_repair(&flip_value(&released.files(), dirs::STORE, 10), "intact in neither log"));
}

#[test]
fn a_single_member_that_crashed_needs_the_end_of_its_log_but_no_vote() {
    let files = Damage::Delete.apply(&History { is_released: true, ..SOLE }.files(), dirs::STOPPED);
    let path = paths(&files, dirs::LOG)[0];
    let files = Damage::Cut(files[path].len() - 24).apply(&files, path);
    let flags = Options { identity: Some(IDENTITY), ..options() };
    for damage in [Damage::Flip(files[path].len() - 20), Damage::Zero(0)] {
        let disk = disk_with(&damage.apply(&files, path), 1);
        assert_eq!(SOLE.start(&disk, &flags).unwrap().unwrap(), Some(Kind::Wal));
        assert_eq!(SOLE.assert_data(&disk, &SOLE.image(LAST), "").entries.last(), Some(&SOLE.entry(LAST)));
    }
    assert!(assert_beyond_repair(&Damage::Cut(900).apply(&files, path), "entries after index 60 may be lost"));
    let empty = Damage::Cut(0).apply(&files, path);
    assert!(!assert_beyond_repair(&empty, "id is lost"));
    let disk = disk_with(&empty, 1);
    SOLE.start(&disk, &Options { is_forced: true, ..flags }).unwrap().unwrap();
    SOLE.assert_data(&disk, &SOLE.image(LAST), "forced");
}

#[test]
fn a_stop_is_not_recorded_before_the_log_is_applied_or_with_other_members() {
    assert!(!PLAIN.files().contains_key(dirs::STOPPED));
    let disk = disk_with(&SOLE.files(), 1);
    repair::record_stop(&disk, &open(&disk).store, TERM.next()).unwrap();
    assert!(!disk.exists(dirs::STOPPED).unwrap());
}

#[test]
fn a_recorded_stop_proves_nothing_after_an_older_version_has_run() {
    let disk = disk_with(&SOLE.files(), 1);
    let (mut log, _) = Log::open(&disk, dirs::LOG, 1 << 20).unwrap();
    let hard_state = Some(HardState { term: TERM.next(), vote: MemberId(7), commit: Index(COMMIT) });
    let mark = AppendMark::default();
    log.append(&[Append {
        mark,
        entries: Vec::new(),
        hard_state,
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    }])
    .unwrap();
    log.close().unwrap();
    let mut files = read(&disk, "member");
    // The writes of that term were in the next segment.
    files.insert(format!("{}/{:016x}.wal", dirs::LOG, paths(&files, dirs::LOG).len()), Vec::new());
    assert!(matches!(boot::repair(&disk_with(&files, 1), &options()), Ok(Outcome::BeyondRepair { .. })));

    let mut store = Store::open(&disk, dirs::STORE, settings()).unwrap();
    SOLE.advance(&mut store, LAST);
    repair::record_stop(&disk, &store, TERM).unwrap();
    files.extend(read(&disk, "member"));
    let source = member::salvage::Source { name: "m".into(), disk: disk_with(&files, 1).shared(), is_set_aside: false };
    let losses = member::salvage::salvage(&[source], &self::disk()).unwrap().losses;
    assert_eq!(losses, [member::salvage::Loss::EndOfLog("m".into())]);
}

#[test]
fn a_recorded_stop_refuses_two_logs_that_have_lost_the_same_entries() {
    let mut files = SOLE.files();
    for dir in [dirs::LOG, dirs::STORE] {
        files = cut_at_value(&files, dir, 50);
    }
    let disk = disk_with(&files, 1);
    assert!(refusal(&disk).contains("member/log ends at index 49, but member/stopped records index 60"));
    assert!(matches!(boot::repair(&disk, &options()), Ok(Outcome::NotDamage)));

    // Older builds record no hash of the data.
    files.get_mut(dirs::STOPPED).unwrap().truncate(36);
    assert!(refusal(&disk_with(&files, 1)).contains("start once with --force-new-cluster"));
    let forced = try_open(&disk, Start::ForceNewCluster).unwrap();
    assert_eq!((forced.store.applied().0, forced.lost_store_end), (Index(49), None));
}

#[test]
fn a_store_that_loses_its_end_after_an_orderly_stop_is_reported() {
    let lost_end = |files: &Files| open(&disk_with(files, 1)).lost_store_end;
    for history in [PLAIN, SOLE] {
        assert_eq!(lost_end(&history.files()), None);
        let cause = lost_end(&cut_at_value(&history.files(), dirs::STORE, 50));
        assert_eq!(cause.unwrap(), "the end of member/store after index 49 was lost since an orderly stop");
    }
    // Only the record reveals a cut between two frames.
    let files = SOLE.files();
    let path = paths(&files, dirs::STORE).pop().unwrap();
    assert!(
        lost_end(&Damage::Cut(frames(&files, path).pop().unwrap().offset as usize - 24).apply(&files, path)).is_some()
    );

    // After a crash, a torn tail is normal.
    let files = cut_at_value(&PLAIN.files(), dirs::STORE, 50);
    let path = paths(&files, dirs::LOG).pop().unwrap();
    let crashed = open(&disk_with(&Damage::Cut(files[path].len() - 24).apply(&files, path), 1));
    assert!(crashed.lost_store_end.is_none() && crashed.store.stats().torn_bytes > 0);
}

#[test]
fn an_orderly_stop_proves_nothing_about_a_crash_of_the_next_run() {
    let disk = disk_with(&PLAIN.files(), 1);
    drop(open(&disk));

    let crashed = open(&disk_with(&cut_at_value(&read(&disk, "member"), dirs::STORE, 50), 1));
    assert!(crashed.lost_store_end.is_none() && crashed.store.stats().torn_bytes > 0);
}

#[test]
fn a_log_that_is_missing_altogether_is_no_sign_of_a_failing_disk() {
    let has_damage = |files: &Files| boot::repair::has_damage(&disk_with(files, 1));
    let without = |dir| {
        let mut files = PLAIN.files();
        files.retain(|path, _| disk::parent(path) != dir);
        files
    };
    assert!(!has_damage(&PLAIN.files()));

    for (dir, other) in [(dirs::STORE, dirs::LOG), (dirs::LOG, dirs::STORE)] {
        assert!(!has_damage(&without(dir)), "{dir} is missing");
        assert!(has_damage(&flip_value(&PLAIN.files(), dir, 30)), "{dir} is corrupt");
        assert!(has_damage(&flip_value(&without(dir), other, 30)), "{dir} is missing, and {other} is corrupt");
    }
    assert!(has_damage(&cut_at_value(&PLAIN.files(), dirs::LOG, 30)), "the log has lost applied entries");
}

#[test]
fn a_refused_start_leaves_the_evidence_of_a_cut_log_for_salvage() {
    let files = cut_at_value(&Damage::Delete.apply(&SOLE.files(), dirs::STOPPED), dirs::LOG, LAST);
    let files = flip_value(&files, dirs::STORE, 30);
    let disk = disk_with(&files, 1);
    assert!(refusal(&disk).contains("corrupt"));
    assert!(read(&disk, "member") == files);
    let source = member::salvage::Source { name: "m".into(), disk: disk.shared(), is_set_aside: false };
    let losses = member::salvage::salvage(&[source], &self::disk()).unwrap().losses;
    assert_eq!(losses, [member::salvage::Loss::EndOfLog("m".into())]);
}

#[test]
fn a_repair_applies_the_committed_entries_and_keeps_the_damaged_files() {
    let healthy = PLAIN.files();
    for (files, kind) in damaged_members() {
        let disk = disk_with(&files, 1);
        let overlay = Overlay::new(&disk);
        assert_eq!(PLAIN.start(&overlay, &options()).unwrap().unwrap(), Some(kind));
        PLAIN.assert_whole(&overlay, &PLAIN.image(LAST), "overlay");
        assert!(read(&disk, "member") == files);

        assert_eq!(PLAIN.start(&disk, &options()).unwrap().unwrap(), Some(kind));
        let disk = disk.restart();
        assert_eq!(open(&disk).store.applied(), (Index(COMMIT), TERM));
        let kept = read(&disk, "member/damaged");
        for (path, bytes) in files.iter().filter(|(path, bytes)| healthy[*path] != **bytes) {
            assert!(kept[&path.replace("member", "member/damaged")] == *bytes, "{path}");
        }
    }
}

/// Interrupts `run` at each disk operation, and checks the disk after a restart.
fn crash_everywhere(files: &Files, run: impl Fn(&SimDisk) -> bool, check: impl Fn(&SimDisk, &str)) {
    for step in 1..1_000 {
        let disk = disk_with(files, step);
        disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + step), ..SimFaults::default() });
        if run(&disk) && !disk.is_dead() {
            return assert!(step > 10);
        }
        check(&disk.restart(), &format!("power loss at step {step}"));
    }
    panic!("the operation never completes");
}

#[test]
fn a_repair_continues_after_a_crash_at_any_operation() {
    let expected = PLAIN.image(LAST);
    for (files, kind) in damaged_members() {
        let check = |disk: &SimDisk, case: &str| {
            let case = format!("{kind:?}, {case}");
            let repeated = PLAIN.start(disk, &options()).expect(&case).expect(&case);
            assert!(repeated.is_none_or(|repeated| repeated == kind), "{case}");
            assert_eq!(open(disk).store.applied(), (Index(COMMIT), TERM), "{case}");
            PLAIN.assert_whole(disk, &expected, &case);
        };
        crash_everywhere(&files, |disk| PLAIN.start(disk, &options()).is_ok(), check);
    }
}

#[test]
fn a_member_needs_a_new_id_if_the_new_log_of_an_interrupted_repair_is_cut() {
    let (damaged, cuts) = (flip_value(&PLAIN.files(), dirs::LOG, 20), std::cell::Cell::new(0));
    let check = |disk: &SimDisk, case: &str| {
        let files = read(disk, "member");
        let segments: Vec<_> = paths(&files, dirs::LOG).into_iter().filter(|path| path.ends_with(".wal")).collect();
        if let [.., old, new] = segments[..]
            && damaged.contains_key(old)
            && !damaged.contains_key(new)
        {
            assert!(!assert_beyond_repair(&Damage::Cut(0).apply(&files, new), "after an interrupted repair"), "{case}");
            cuts.set(cuts.get() + 1);
        }
    };
    crash_everywhere(&damaged, |disk| PLAIN.start(disk, &options()).is_ok(), check);
    assert!(cuts.get() > 0);
}

#[test]
fn a_forced_repair_never_leaves_a_member_of_the_old_cluster() {
    let files = PLAIN.files();
    let damaged = Damage::Cut(0).apply(&files, paths(&files, dirs::LOG).pop().unwrap());
    let forced = Options { is_forced: true, ..options() };
    let check = |disk: &SimDisk, case: &str| {
        if PLAIN.start(disk, &options()).unwrap().is_err() {
            PLAIN.start(disk, &forced).unwrap().expect(case);
        }
        let view = open(disk).store.view();
        assert_eq!((view.conf_state().voters, view.revision()), (vec![7], 57), "{case}");
    };
    crash_everywhere(&damaged, |disk| PLAIN.start(disk, &forced).is_ok(), check);
    assert!(!assert_beyond_repair(&flip_value(&damaged, dirs::STORE, 58), "intact in neither log"));
}

#[test]
fn a_full_disk_costs_the_damaged_files_or_delays_the_repair() {
    let expected = PLAIN.image(LAST);
    for (files, kind) in damaged_members() {
        let used: usize = files.values().map(Vec::len).sum();
        for free in [0, 200, 4_000, 30_000, expected.len() + 4_000] {
            let (disk, case) = (disk_with(&files, 1), format!("{kind:?} with {free} bytes"));
            disk.set_faults(SimFaults { capacity_bytes: Some((used + free) as u64), ..SimFaults::default() });
            if let Err(fault) = PLAIN.start(&disk, &options()) {
                assert!(fault.is_full() && free < expected.len(), "{case}: {fault}");
            }
            disk.set_faults(SimFaults::default());
            PLAIN.start(&disk, &options()).expect(&case).expect(&case);
            PLAIN.assert_whole(&disk, &expected, &case);
        }
    }
}

#[test]
fn an_image_replaces_only_the_entries_that_it_supersedes() {
    let files = flip_value(&RELEASED.files(), dirs::STORE, 10);
    let (vote, later) = (
        |commit| HardState { commit, ..HARD_STATE },
        HardState { term: Term(9), vote: MemberId::NONE, commit: Index(63) },
    );
    for (index, term, hard_state, kept) in
        [(63, TERM, vote(Index(63)), 1), (70, TERM, vote(Index(70)), 0), (63, Term(9), later, 0)]
    {
        let disk = disk_with(&files, 1);
        assert_eq!(install(&disk, &PLAIN.image(index), index, term).unwrap().applied, Index(index));
        let (_, log) = Log::open(&disk, dirs::LOG, 0).unwrap();
        assert_eq!((log.base, log.hard_state, log.entries.len()), ((Index(index), term), hard_state, kept));
    }
    // Too old, in conflict with a committed entry, and invalid.
    for (image, index, term) in
        [(PLAIN.image(20), 20, TERM), (PLAIN.image(60), 60, Term(9)), (vec![1; 9_000], 60, TERM)]
    {
        let disk = disk_with(&files, 1);
        assert!(matches!(install(&disk, &image, index, term), Err(Fault::Store(store::Fault::Image(_)))));
        assert!(read(&disk, "member") == files);
    }
}

#[test]
fn a_pending_snapshot_replaces_a_damaged_store_and_is_fetched_again_if_damaged() {
    let disk = disk();
    let (index, _) = pending_snapshot(&disk, Some(""));
    let files = read(&disk, "member");
    let disk = disk_with(&Damage::Flip(60).apply(&files, paths(&files, dirs::STORE)[0]), 1);
    assert!(matches!(boot::repair(&disk, &options()), Ok(Outcome::Repaired(_))));
    assert_eq!(open(&disk).store.view().revision(), 51);
    for (damage, path) in
        [(Damage::Cut(9_000), boot::snapshot_path(Index(index))), (Damage::Flip(1), boot::sidecar_path(Index(index)))]
    {
        let disk = disk_with(&damage.apply(&files, &path), 1);
        assert!(try_open(&disk, Start::Join).is_err_and(|fault| repair::is_needed_after(&fault)));
        assert!(
            matches!(boot::repair(&disk, &options()), Ok(Outcome::NeedsImage { index_min, .. }) if index_min == Index(index))
        );
    }
}

#[test]
fn uncommitted_entries_that_an_image_may_lack_are_kept() {
    let files = flip_value(&flip_value(&SWEPT.files(), dirs::STORE, 40), dirs::LOG, 10);
    let path = member::log::dropped::path_of(&[PLAIN.entry(COMMIT + 1), PLAIN.entry(LAST)]).unwrap();
    for term in [TERM, TERM.next()] {
        let disk = disk_with(&files, 1);
        fixture::install(&disk, &PLAIN.image(LAST), LAST, term).unwrap();
        assert_eq!(disk.exists(&path).unwrap(), term != TERM);
        assert_eq!(repair::kept_folders(&disk).unwrap().contains(&"member/dropped-*".to_owned()), term != TERM);
    }
}

#[test]
fn an_index_file_does_not_hide_damage_from_a_repair() {
    let disk = disk_with(&flip_value(&flip_value(&SWEPT.files(), dirs::STORE, 40), dirs::LOG, 10), 1);
    let options = Options { store: store::Settings { reads_index: true, ..settings() }, ..options() };
    assert_eq!(SWEPT.start(&disk, &options).unwrap().unwrap(), Some(Kind::StoreFromPeer));
    assert!(!disk.exists("member/store/index").unwrap());
    SWEPT.assert_whole(&disk, &PLAIN.image(LAST), "");
}

#[test]
fn a_gap_that_can_hide_a_truncation_is_refused() {
    let disk = disk_with(&PLAIN.files(), 1);
    let (mut log, _) = Log::open(&disk, dirs::LOG, 1 << 20).unwrap();
    let (mark, entries) = (AppendMark::default(), vec![Entry { term: TERM.next(), ..PLAIN.entry(63) }]);
    log.append(&[Append {
        mark,
        entries,
        hard_state: Some(HARD_STATE),
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    }])
    .unwrap();
    log.close().unwrap();
    let mut files = read(&disk, "member");
    let path = paths(&files, dirs::LOG).pop().unwrap().clone();
    let [.., position, entry, _] = &frames(&files, &path)[..] else { panic!("three frames were appended") };
    files.get_mut(&path).unwrap()[position.offset as usize - 24..entry.offset as usize].fill(1);
    assert!(!assert_beyond_repair(&files, "intact in neither log"));
}

#[test]
fn a_rolled_back_member_is_beyond_repair() {
    let mut files = flip_value(&PLAIN.files(), dirs::STORE, 30);
    files.insert(dirs::ROLLED_BACK.to_owned(), Vec::new());
    assert!(assert_beyond_repair(&files, member::fault::ROLLBACK_CAUSE));
}

#[test]
fn foreign_files_and_newer_formats_are_not_damage() {
    let files = PLAIN.files();
    let (wal, rev) = (paths(&files, dirs::LOG)[1].as_str(), paths(&files, dirs::STORE)[1].as_str());
    let newer = |path: &str| {
        let mut bytes = files[path].clone();
        bytes[8] = 2;
        let checksum = crc32c::crc32c(&bytes[..28]);
        bytes[28..32].copy_from_slice(&checksum.to_le_bytes());
        bytes
    };
    let stray = ("member/log/00000000000000ff.wal", b"notes".to_vec());
    let swapped = [(wal, files[rev].clone()), (rev, files[wal].clone())];
    for (path, bytes) in
        [(wal, files[wal].clone()), (wal, newer(wal)), (rev, newer(rev)), stray].into_iter().chain(swapped)
    {
        let mut files = files.clone();
        files.insert(path.to_owned(), bytes);
        assert!(matches!(boot::repair(&disk_with(&files, 1), &options()), Ok(Outcome::NotDamage)), "{path}");
    }
}

#[test]
fn a_member_is_set_aside_completely_or_not_at_all() {
    let is_record = |path: &str| path.ends_with("/lineage") || path == dirs::VOTE;
    let without_record = |files: Files| Files::from_iter(files.into_iter().filter(|it| !is_record(&it.0)));
    let all = PLAIN.files();
    let files = without_record(PLAIN.files());
    let check = |disk: &SimDisk, case: &str| {
        if boot::identity(disk).unwrap().is_some() {
            return assert!(without_record(read(disk, "member")) == files, "{case}");
        }
        assert_eq!(try_open(disk, Start::Join).unwrap().store.applied(), (Index(0), Term(0)), "{case}");
        assert!(without_record(read(disk, "member/damaged")).values().eq(files.values()), "{case}");
    };
    crash_everywhere(&all, |disk| repair::set_aside(disk).is_ok(), check);
}
