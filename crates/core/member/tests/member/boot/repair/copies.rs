//! Data is replaced or deleted only if it is an ancestor of what remains.

use super::*;
use member::boot::Kept;
use member::boot::progress::Progress;
use member::boot::repair::Contents;
use member::history::{HistorySummary, Lineage, saved};
use member::rejoin::{self, Objection};

const TWIN: History = History { is_twin: true, ..PLAIN };

/// `files` with the log in `dir` of `other`.
fn with(files: &Files, dir: &str, other: &Files) -> Files {
    let own = files.iter().filter(|(path, _)| disk::parent(path) != dir);
    let foreign = other.iter().filter(|(path, _)| disk::parent(path) == dir);
    own.chain(foreign).map(|(path, bytes)| (path.clone(), bytes.clone())).collect()
}

/// `files` beside the folders of `disk`.
fn beside(disk: &SimDisk, files: &Files) -> SimDisk {
    let mut all = read(disk, "member");
    all.retain(|path, _| path.starts_with("member/damaged"));
    all.extend(files.clone());
    disk_with(&all, 1)
}

fn set_aside(files: &Files) -> SimDisk {
    let disk = disk_with(files, 1);
    repair::set_aside(&disk).unwrap();
    disk
}

/// Repairs the member of [`PLAIN`] and starts it, this many times.
fn repair_again(mut disk: SimDisk, count: usize) -> SimDisk {
    let damaged = flip_value(&PLAIN.files(), dirs::STORE, 30);
    for _ in 0..count {
        disk = beside(&disk, &damaged);
        PLAIN.start(&disk, &options()).unwrap().unwrap();
        drop(open(&disk));
    }
    disk
}

fn folders(disk: &SimDisk) -> Vec<String> {
    repair::kept_folders(disk).unwrap().iter().map(|path| path.replace("member/", "")).collect()
}

fn lineage(history: History, index: u64) -> Lineage {
    history.store(index).view().lineage().clone()
}

#[test]
fn repeated_repairs_keep_two_folders_and_give_them_up_for_space() {
    let disk = repair_again(disk_with(&Files::new(), 1), 5);
    assert_eq!(folders(&disk), ["damaged.4", "damaged.5"]);
    for other in [lineage(TWIN, LAST), lineage(PLAIN, APPLIED - 1), Lineage::unmarked(Index(LAST), TERM, 99)] {
        assert!(!repair::free_space(&disk, &other).unwrap(), "{other}");
    }
    assert!(repair::free_space(&disk, &lineage(PLAIN, APPLIED)).unwrap());
    assert_eq!(disk.list("member").unwrap(), ["log", "store", "vote"]);
}

#[test]
fn repeated_rejoins_keep_two_folders_without_any_start() {
    let files = RELEASED.files();
    let mut disk = disk_with(&files, 1);
    for _ in 0..5 {
        RELEASED.advance(&mut Store::open(&disk, dirs::STORE, settings()).unwrap(), LAST);
        repair::set_aside(&disk).unwrap();
        disk = beside(&disk, &files);
    }
    assert_eq!(folders(&disk), ["damaged.4", "damaged.5"]);
}

#[test]
fn a_folder_that_may_be_the_last_copy_outlasts_later_repairs() {
    let (own, twin) = (PLAIN.files(), TWIN.files());
    let changed = |change: fn(&SimDisk)| {
        let disk = repair_again(disk_with(&Files::new(), 1), 1);
        change(&disk);
        disk
    };
    let cases = [
        ("another history", set_aside(&twin)),
        ("its store", set_aside(&with(&RELEASED.files(), dirs::STORE, &twin))),
        ("its log", set_aside(&with(&own, dirs::LOG, &twin))),
        ("entries that the member lacks", set_aside(&own)),
        ("an older build", changed(|disk| disk.remove("member/damaged/lineage").unwrap())),
        ("a damaged record", changed(|disk| disk.flip_bit("member/damaged/lineage", 0, 0).unwrap())),
        ("a forced start", changed(|disk| drop(try_open(disk, Start::ForceNewCluster).unwrap()))),
    ];
    for (case, disk) in cases {
        let before = read(&disk, "member/damaged");
        let disk = repair_again(disk, 3);
        assert_eq!(folders(&disk), ["damaged", "damaged.3", "damaged.4"], "{case}");
        repair::free_space(&disk, &lineage(PLAIN, COMMIT)).unwrap();
        assert!(read(&disk, "member/damaged") == before, "{case}");
    }
}

#[test]
fn files_on_another_file_system_are_not_mixed_with_newer_ones() {
    let mut files = PLAIN.files();
    files.insert("member/log/damaged/0000000000000000.wal".to_owned(), vec![1]);
    let disk = set_aside(&files);
    assert!(repair::free_space(&disk, &lineage(PLAIN, LAST)).unwrap());
    assert_eq!(read(&disk, "member/log/damaged").len(), 1);
}

#[test]
fn a_full_disk_does_not_cost_a_store_that_an_image_without_lineage_replaces() {
    let (files, image) = (flip_value(&RELEASED.files(), dirs::STORE, 10), PLAIN.image(APPLIED));
    let used = files.values().map(Vec::len).sum::<usize>() + image.len();
    let disk = disk_with(&files, 1);
    disk.set_faults(SimFaults { capacity_bytes: Some(used as u64 + 8_000), ..SimFaults::default() });
    assert!(install(&disk, &image, APPLIED, TERM).unwrap_err().is_full());
    assert!(read(&disk, "member/damaged/store").values().eq(paths(&files, dirs::STORE).iter().map(|it| &files[*it])));
}

#[test]
fn a_log_of_another_history_is_refused_with_or_without_damage() {
    let (own, twin) = (PLAIN.files(), TWIN.files());
    for dir in [dirs::STORE, dirs::LOG] {
        let mixed = with(&own, dir, &twin);
        assert!(refusal(&disk_with(&mixed, 1)).contains("have different histories"));
        let damaged =
            [(dirs::STORE, 30), (dirs::LOG, 20), (dirs::LOG, 64)].map(|(dir, at)| flip_value(&mixed, dir, at));
        for files in damaged.into_iter().chain([mixed]) {
            let disk = disk_with(&files, 1);
            let forced = Options { is_forced: true, ..options() };
            assert!(matches!(PLAIN.start(&disk, &forced), Ok(Err(Outcome::NotDamage))), "{dir}");
            assert!(read(&disk, "member") == files);
        }
    }
}

#[test]
fn an_image_of_another_history_is_refused() {
    let (own, twin) = (flip_value(&RELEASED.files(), dirs::STORE, 10), flip_value(&TWIN.files(), dirs::STORE, 10));
    // The second member has the store of a twin, and a log that is too short to show it.
    for (files, peer) in [(with(&own, dirs::STORE, &twin), PLAIN), (own, TWIN)] {
        let disk = disk_with(&files, 1);
        let fault = peer.repair_peer(&disk, APPLIED).unwrap_err();
        assert!(
            matches!(&fault, Fault::Store(store::Fault::Image(what)) if what.contains("another history")),
            "{fault}"
        );
        assert!(read(&disk, "member") == files);
    }
}

#[test]
fn only_the_saved_lineage_tells_the_history_of_a_lost_store() {
    let files = with(&RELEASED.files(), dirs::STORE, &Files::new());
    for is_saved in [false, true] {
        let disk = disk_with(&files, 1);
        if is_saved {
            saved::update(&disk, &mut None, &lineage(PLAIN, APPLIED)).unwrap();
        }
        assert_eq!(TWIN.repair_peer(&disk, APPLIED).is_err(), is_saved);
    }
}

#[test]
fn a_snapshot_without_a_lineage_keeps_the_origin_and_no_marks() {
    let (disk, own) = (disk_with(&with(&RELEASED.files(), dirs::STORE, &Files::new()), 1), lineage(PLAIN, 20));
    saved::update(&disk, &mut None, &own).unwrap();
    send(&PLAIN.store(APPLIED), &disk, false).unwrap();
    repair::install_image(&disk, &options(), Index(APPLIED), TERM).unwrap();
    let repaired = open(&disk).store.view().lineage().clone();
    assert!(own.id().is_some() && repaired.id() == own.id() && !repaired.has_marks(), "{repaired}");
}

#[test]
fn the_recorded_progress_shows_a_fork_after_both_logs_are_lost() {
    let (disk, mut fork) = (disk(), lineage(PLAIN, 20));
    for index in 21..=LAST {
        fork.push(&store::Entry {
            index: Index(index),
            term: TERM.next(),
            kind: store::EntryKind::Normal,
            data: "request".into(),
        });
    }
    saved::update(&disk, &mut None, &lineage(PLAIN, 10)).unwrap();
    let peers = [peer_summary(fork)];
    let objection = || rejoin::objection(&Contents::read(&disk).unwrap().summaries(MemberId(7)), &peers);
    assert_eq!(objection(), None);
    Progress::of(&disk, IDENTITY, &PLAIN.store(APPLIED).view()).write(&disk).unwrap();
    assert!(matches!(objection(), Some(Objection::Apart { peer: MemberId(8), .. })));
}

#[test]
fn an_empty_mount_point_loses_nothing_when_the_store_returns() {
    let files = RELEASED.files();
    let disk = disk_with(&with(&files, dirs::STORE, &Files::new()), 1);
    disk.create_dir(dirs::STORE).unwrap();
    assert_eq!(RELEASED.start(&disk, &options()).unwrap().unwrap(), Some(Kind::StoreFromPeer));
    let disk = disk_with(&with(&read(&disk, "member"), dirs::STORE, &files), 1);
    RELEASED.assert_whole(&disk, &PLAIN.image(LAST), "mounted");

    let sole = History { is_released: true, ..SOLE }.files();
    assert!(!assert_beyond_repair(&with(&sole, dirs::STORE, &Files::new()), "intact in neither log"));
}

#[test]
fn a_rejoin_spares_another_history_and_a_restore() {
    let objection = |disk: &SimDisk, peers: &[Lineage]| {
        let peers: Vec<HistorySummary> = peers.iter().map(|it| peer_summary(it.clone())).collect();
        rejoin::objection(&Contents::read(disk).unwrap().summaries(MemberId(7)), &peers)
    };
    let (files, same, twin) = (PLAIN.files(), lineage(PLAIN, LAST), lineage(TWIN, LAST));
    for lost in [dirs::LOG, dirs::STORE] {
        let disk = disk_with(&with(&files, lost, &Files::new()), 1);
        assert_eq!(objection(&disk, &[same.clone(), Lineage::unmarked(Index(LAST), TERM, 99)]), None);
        assert!(matches!(
            objection(&disk, &[same.clone(), twin.clone()]),
            Some(Objection::Apart { peer: MemberId(8), .. })
        ));
    }
    let (disk, members) = (disk(), vec![store::roster::Member { id: MemberId(7), ..Default::default() }]);
    let cluster = store::RestoredCluster { members, index: Index(1), term: Term(1), ..Default::default() };
    let mut store = boot::restore(&disk, IDENTITY, &PLAIN.image(LAST), &cluster, settings()).unwrap();
    assert_eq!(objection(&disk, &[]), Some(Objection::Restored));
    // A leader's empty entry is the same after every restore.
    for (index, data, expected) in [(2, Bytes::new(), Some(Objection::Restored)), (3, put(1, "k"), None)] {
        store
            .apply(
                &[store::Entry { index: Index(index), term: Term(2), kind: store::EntryKind::Normal, data }],
                &|_| false,
            )
            .unwrap();
        store.sync().unwrap();
        assert_eq!(objection(&disk, &[]), expected);
    }
}

fn keep(disk: &SimDisk, own: &Store, leader: &Store, has_lineage: bool) -> Kept {
    send(leader, disk, has_lineage).unwrap();
    boot::keep_before_snapshot(disk, &own.view(), leader.applied().0).unwrap()
}

#[test]
fn a_snapshot_without_proof_leaves_a_bounded_number_of_copies() {
    let (disk, leader) = (disk(), PLAIN.store(LAST));
    let path = |name: &str| format!("{}/{name}.db", dirs::BEFORE_SNAPSHOT);
    assert_eq!(keep(&disk, &PLAIN.store(20), &leader, true), Kept::NotNeeded);
    assert_eq!(keep(&disk, &PLAIN.store(3), &leader, false), Kept::NotNeeded);
    assert_eq!(keep(&disk, &PLAIN.store(20), &leader, false), Kept::InDoubt(path("first")));
    // One leader lacks the last writes. The other has different ones, at the same revisions.
    assert_eq!(keep(&disk, &PLAIN.store(41), &PLAIN.store(40), false), Kept::Differs(path("differs-39-41")));
    assert_eq!(keep(&disk, &PLAIN.store(42), &SOLE.store(50), false), Kept::Differs(path("differs-40-42")));
    for index in [45, 56, 60] {
        assert_eq!(keep(&disk, &PLAIN.store(index), &leader, false), Kept::InDoubt(path("last")));
    }
    let expected = [("first", 20), ("differs-39-41", 41), ("differs-40-42", 42), ("last", 60)];
    assert!(
        read(&disk, dirs::BEFORE_SNAPSHOT) == expected.map(|(name, index)| (path(name), PLAIN.image(index))).into()
    );
}

#[test]
fn an_ancestor_is_copied_while_its_keys_are_known_to_differ() {
    let disk = disk();
    let copies = ["inherited", "first", "last", "last"].map(|name| format!("{}/{name}.db", dirs::BEFORE_SNAPSHOT));
    for (differ, kept) in copies.map(|path| (true, Kept::InDoubt(path))).into_iter().chain([(false, Kept::NotNeeded)]) {
        boot::record_keys(&disk, if differ { boot::Keys::Differ } else { boot::Keys::Agree }).unwrap();
        assert_eq!(keep(&disk, &PLAIN.store(20), &PLAIN.store(LAST), true), kept);
    }
}

#[test]
fn the_saved_lineage_counts_only_while_it_is_intact_and_has_its_data() {
    let (disk, own) = (disk_with(&PLAIN.files(), 1), lineage(PLAIN, APPLIED));
    saved::update(&disk, &mut None, &own).unwrap();
    assert_eq!(saved::read(&disk), Some(own));
    let files = read(&disk, "member");
    assert_eq!(saved::read(&disk_with(&Damage::Cut(40).apply(&files, dirs::LINEAGE), 1)), None);
    assert_eq!(saved::read(&set_aside(&files)), None);
    let without_logs = disk_with(&files.into_iter().filter(|(path, _)| path == dirs::LINEAGE).collect(), 1);
    drop(open(&without_logs));
    assert_eq!(saved::read(&without_logs), None);
}

#[test]
fn only_a_copy_that_differs_takes_scarce_space() {
    let disk = disk();
    disk.set_faults(SimFaults { capacity_bytes: Some(10 << 20), ..SimFaults::default() });
    assert!(matches!(keep(&disk, &PLAIN.store(20), &PLAIN.store(LAST), false), Kept::Skipped(_)));
    assert!(matches!(keep(&disk, &PLAIN.store(41), &PLAIN.store(40), false), Kept::Differs(_)));
}

#[test]
fn a_start_keeps_the_copy_before_it_installs_a_pending_snapshot() {
    let disk = disk_with(&PLAIN.files(), 1);
    send(&PLAIN.store(70), &disk, false).unwrap();
    let (mut log, _) = Log::open(&disk, dirs::LOG, 1 << 20).unwrap();
    let snapshot = Some(SnapshotMeta { index: Index(70), term: TERM, conf_state: Default::default() });
    let (mark, hard_state) = (AppendMark::default(), Some(HardState { commit: Index(70), ..HARD_STATE }));
    log.append(&[Append { mark, entries: Vec::new(), hard_state, snapshot, must_sync: true, dropped: Vec::new() }])
        .unwrap();
    assert_eq!(open(&disk).store.applied(), (Index(70), TERM));
    assert!(read(&disk, dirs::BEFORE_SNAPSHOT).into_values().eq([PLAIN.image(APPLIED)]));
}

#[test]
fn files_whose_keys_differ_from_a_peers_are_never_redundant() {
    for differ in [false, true] {
        let disk = disk_with(&PLAIN.files(), 1);
        boot::record_keys(&disk, if differ { boot::Keys::Differ } else { boot::Keys::Agree }).unwrap();
        repair::set_aside(&disk).unwrap();
        assert_eq!(repair::free_space(&disk, &lineage(PLAIN, LAST)).unwrap(), !differ);
        assert!(!disk.exists(dirs::KEYS_DIFFER).unwrap());
    }
}

/// The store of [`PLAIN`] at `index`, with one more request in the same term.
fn continued(index: u64, data: Bytes) -> Store {
    let mut store = PLAIN.store(index);
    let entry = store::Entry { index: Index(index + 1), term: store.applied().1, kind: store::EntryKind::Normal, data };
    store.apply(&[entry], &|_| false).unwrap();
    store
}

#[test]
fn a_fork_within_a_term_leaves_a_copy() {
    let (disk, own, leader) = (disk(), continued(40, put(1, "lost")), PLAIN.store(50));
    assert!(own.view().lineage().is_ancestor_of(leader.view().lineage()));
    saved::update(&disk, &mut None, own.view().lineage()).unwrap();
    for has_lineage in [true, false] {
        assert!(matches!(keep(&disk, &own, &leader, has_lineage), Kept::Differs(_)));
        assert_eq!(saved::read(&disk).is_some(), has_lineage, "other keys must not inherit the origin");
    }
}

#[test]
fn a_store_without_keys_is_copied_for_its_roles() {
    let role = proto::etcdserverpb::AuthRoleAddRequest { name: "reader".into() };
    let request = proto::etcdserverpb::InternalRaftRequest { auth_role_add: Some(role), ..Default::default() };
    let own = continued(3, request.encode_to_vec().into());
    assert!(matches!(keep(&disk(), &own, &PLAIN.store(LAST), false), Kept::InDoubt(_)));
}

#[test]
fn a_store_that_is_behind_its_saved_lineage_keeps_the_origin() {
    let disk = disk_with(&with(&RELEASED.files(), dirs::STORE, &Files::new()), 1);
    send(&PLAIN.store(APPLIED), &disk, false).unwrap();
    repair::install_image(&disk, &options(), Index(APPLIED), TERM).unwrap();
    assert!(!open(&disk).store.view().lineage().has_origin());
    let later = lineage(PLAIN, LAST);
    saved::update(&disk, &mut None, &later).unwrap();
    let opened = open(&disk).store.view().lineage().clone();
    assert!(opened.applied < Index(LAST) && opened.id() == later.id() && opened.is_ancestor_of(&later), "{opened}");
}

/// The summary of a peer that has a leader.
fn peer_summary(lineage: Lineage) -> HistorySummary {
    let mut summary = HistorySummary::new(MemberId(8), lineage, &Default::default());
    summary.has_leader = true;
    summary
}
