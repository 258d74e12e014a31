//! Tests of startup: new clusters, joining, restarts and rejected data directories.

use bytes::Bytes;
use disk::{Disk, OpenMode, SimDisk, SimFaults};
use member::Fault;
use member::boot::{self, Opened, Start, dirs};
use member::core::{Apply, Config, Input, Outputs};
use member::ids::{Index, MemberId, Term};
use member::log::{Identity, Log};
use prost::Message;
use proto::etcdserverpb as pb;
use raft::{Append, AppendMark, Entry, EntryKind, HardState, SnapshotMeta};
use store::Store;

mod force_new;
mod repair;
mod replay;

const IDENTITY: Identity = Identity { member_id: MemberId(7), cluster_id: 9 };

fn disk() -> SimDisk {
    SimDisk::new(5, SimFaults::default())
}

fn config() -> Config {
    Config {
        tick_ms: 100,
        priority: 0,
        raft: raft::Config::new(IDENTITY.member_id, 3),
        catch_up_entries: 10,
        read_retry_ticks: 5,
        hold_ticks: 70,
        bounds: member::core::Bounds::default(),
        checks_changes: true,
        torn_tail_timeout: std::time::Duration::from_secs(30),
        backlog_bytes_max: 1 << 20,
        incarnation: 1,
    }
}

fn settings() -> store::Settings {
    store::Settings {
        member_id: MemberId(7),
        cluster_id: 9,
        segment_bytes: 8 << 10,
        resident_bytes: 4 << 10,
        ..Default::default()
    }
}

fn try_open(disk: &SimDisk, start: Start) -> Result<Opened, Fault> {
    boot::open(disk, IDENTITY, start, config(), settings())
}

fn open(disk: &SimDisk) -> Opened {
    try_open(disk, first_start()).unwrap_or_else(|fault| panic!("a healthy disk opens: {fault}"))
}

fn refusal(disk: &SimDisk) -> String {
    match try_open(disk, first_start()) {
        Ok(_) => panic!("this must not open"),
        Err(fault) => fault.to_string(),
    }
}

/// A new cluster of this one member.
fn first_start() -> Start {
    let context = r#"{"id":7,"peerURLs":["http://m:1"],"name":"m"}"#;
    let change = proto::raftpb::ConfChange { node_id: 7, context: context.into(), ..Default::default() };
    Start::New(vec![change.encode_to_vec().into()])
}

fn put(index: u64, key: &str) -> Bytes {
    let put = Some(pb::PutRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..Default::default() });
    let header = Some(pb::RequestHeader { id: index, ..Default::default() });
    pb::InternalRaftRequest { header, put, ..Default::default() }.encode_to_vec().into()
}

#[test]
fn a_successor_survives_a_restart_and_is_not_hashed() {
    use member::rejoin::Change;
    let learner = |id| store::roster::Member { id, is_learner: true, ..Default::default() };
    let reopened = |successor| {
        let disk = disk();
        let mut store = Store::create(&disk, dirs::STORE, settings()).unwrap();
        for (change, index) in
            [Change::Add(learner(MemberId(1)), 1), Change::Remove { old: MemberId(1), successor }].iter().zip(1..)
        {
            let entry = store::Entry {
                index: Index(index),
                term: Term(1),
                kind: store::EntryKind::ConfChange,
                data: change.encode(0),
            };
            store.apply(&[entry], &|_| false).unwrap();
        }
        store.sync().unwrap();
        drop(store);
        Store::open(&disk, dirs::STORE, settings()).unwrap().view()
    };
    let (first, second) = (reopened(learner(MemberId(2))), reopened(learner(MemberId(3))));
    assert_eq!(first.roster().successors(), [learner(MemberId(2))]);
    assert_eq!(first.chain().encode(), second.chain().encode());
}

/// Drives a member by hand until it has nothing to do.
fn run(opened: &mut Opened) -> Result<(), Fault> {
    loop {
        let mut outputs = Outputs::default();
        opened.core.take(&mut outputs);
        if outputs.is_empty() {
            return Ok(());
        }
        if let Some(mark) = opened.log.append(&outputs.appends)? {
            opened.core.step(Input::Appended(mark));
        }
        for apply in outputs.applies {
            let Apply::Entries(entries) = apply else { panic!("the test sends no snapshots") };
            let applied = opened.store.apply(&entries, &|_| true)?;
            opened.store.flush()?;
            let changes = applied.roster.iter().filter_map(boot::raft_change).collect();
            opened.core.step(Input::Applied(member::core::Applied { index: applied.index, changes, data_bytes: 0 }));
        }
    }
}

fn lead(opened: &mut Opened) -> Result<(), Fault> {
    run(opened)?;
    opened.core.step(Input::Campaign);
    run(opened)
}

fn write(opened: &mut Opened, id: u64, key: &str) -> Result<(), Fault> {
    let proposal = member::core::Proposal { id, data: put(id, key), only_in: None };
    opened.core.step(Input::Propose(proposal));
    run(opened)
}

#[test]
fn a_single_member_cluster_writes_and_recovers_after_a_restart() {
    let disk = disk();
    assert_eq!(boot::identity(&disk).unwrap(), None);
    let mut opened = open(&disk);
    assert_eq!(opened.identity, IDENTITY);
    lead(&mut opened).unwrap();
    for id in 1..=20 {
        write(&mut opened, id, "k").unwrap();
    }
    assert_eq!(opened.store.view().revision(), 21);
    assert_eq!(opened.store.view().conf_state().voters, [7]);
    drop(opened);
    assert_eq!(boot::identity(&disk).unwrap(), Some(IDENTITY));
    // The revision log was not synced. Lost entries are applied again from the write-ahead log.
    let mut again = open(&disk.restart());
    lead(&mut again).unwrap();
    assert_eq!(again.store.view().revision(), 21);
    assert_eq!(again.core.conf_state().voters, [MemberId(7)]);
}

#[test]
fn the_marker_of_a_rollback_refuses_only_a_log_that_lacks_the_entries() {
    let mark =
        |disk: &SimDisk, term, index| boot::rollback::mark(disk, member::core::Rollback { term, index }).unwrap();
    let mut disk = disk();
    mark(&disk, Term(9), Index(9));
    // A new log has lost nothing. This one ends at index 2 in term 2.
    lead(&mut open(&disk)).unwrap();
    for (term, index) in [(2, 3), (3, 2)] {
        mark(&disk, Term(term), Index(index));
        disk = disk.restart();
        assert!(refusal(&disk).starts_with("member 7 lacks entries that it has acknowledged"));
    }
    mark(&disk, Term(2), Index(25));
    disk.open(dirs::ROLLED_BACK, OpenMode::ReadWrite).unwrap().truncate(3).unwrap();
    assert!(refusal(&disk).contains("lacks entries that it has acknowledged"), "an incomplete marker counts");
    mark(&disk, Term(2), Index(2));
    open(&disk);
    assert!(!boot::rollback::is_marked(&disk).unwrap());
}

#[test]
fn a_member_that_joins_starts_with_nothing_and_waits() {
    let disk = disk();
    let mut opened = try_open(&disk, Start::Join).unwrap();
    run(&mut opened).unwrap();
    assert_eq!(opened.store.applied(), (Index(0), Term(0)));
    assert!(opened.core.conf_state().voters.is_empty());
    opened.core.step(Input::Campaign);
    run(&mut opened).unwrap();
    assert_eq!(opened.core.status().leader, MemberId::NONE, "a member outside the configuration does not lead");
}

#[test]
fn a_blank_log_is_initialized_like_a_new_one() {
    let disk = disk();
    // The process exited after creating the log and before writing its first entry.
    Store::create(&disk, dirs::STORE, settings()).unwrap();
    Log::create(&disk, dirs::LOG, IDENTITY, 1 << 20).unwrap();
    let mut opened = open(&disk);
    lead(&mut opened).unwrap();
    write(&mut opened, 1, "k").unwrap();
    assert_eq!(opened.store.view().revision(), 2);
}

#[test]
fn an_existing_log_determines_the_identity() {
    let disk = disk();
    drop(open(&disk));
    let other = Identity { member_id: MemberId(1), cluster_id: 1 };
    let opened = boot::open(&disk, other, Start::Join, config(), settings()).unwrap();
    assert_eq!(opened.identity, IDENTITY);
}

#[test]
fn a_first_start_recovers_from_a_crash_at_any_operation() {
    let workload = |disk: &SimDisk| -> Result<u64, Fault> {
        let mut opened = try_open(disk, first_start())?;
        lead(&mut opened)?;
        write(&mut opened, 1, "k")?;
        Ok(1)
    };
    let whole = disk();
    workload(&whole).unwrap();
    let operations = whole.operations();
    assert!(operations > 10, "{operations}");
    for power_loss_at in 1..=operations {
        let disk =
            SimDisk::new(power_loss_at, SimFaults { power_loss_at: Some(power_loss_at), ..SimFaults::default() });
        assert!(workload(&disk).is_err(), "power loss at {power_loss_at}");
        let disk = disk.restart();
        let mut opened = match try_open(&disk, first_start()) {
            Ok(opened) => opened,
            Err(fault) => panic!("power loss at {power_loss_at}: {fault}"),
        };
        lead(&mut opened).unwrap();
        write(&mut opened, 2, "k").unwrap();
        assert!(opened.store.view().revision() >= 2, "power loss at {power_loss_at}");
        assert_eq!(opened.core.conf_state().voters, [MemberId(7)], "power loss at {power_loss_at}");
    }
}

/// Stores a received image and its sidecar, as the drivers do.
fn receive(disk: &dyn Disk, index: u64, image: &[u8], sidecar: &str) -> std::io::Result<()> {
    let (part, file) = boot::begin_snapshot(disk, Index(index), 3)?;
    file.write_at(0, &[image])?;
    file.sync()?;
    boot::commit_snapshot(disk, &part, Index(index), sidecar.as_bytes())
}

fn image_of(store: &Store) -> Vec<u8> {
    let mut image = Vec::new();
    let plan = store.view().image().unwrap();
    plan.write(&mut |bytes| {
        image.extend_from_slice(bytes);
        Ok(())
    })
    .unwrap();
    image
}

/// Writes a log that starts from a snapshot which Store has not installed. Stores the snapshot's files only if `sidecar`
/// is given. Returns the index and the image.
fn pending_snapshot(disk: &SimDisk, sidecar: Option<&str>) -> (u64, Vec<u8>) {
    drop(open(disk));
    let donor = self::disk();
    let mut ahead = open(&donor);
    lead(&mut ahead).unwrap();
    for id in 1..=50 {
        write(&mut ahead, id, "k").unwrap();
    }
    let view = ahead.store.view();
    let meta = SnapshotMeta {
        index: view.applied(),
        term: view.term(),
        conf_state: boot::raft_conf_state(&view.conf_state()),
    };
    let image = image_of(&ahead.store);
    if let Some(sidecar) = sidecar {
        receive(disk, meta.index.0, &image, sidecar).unwrap();
    }
    let (mut log, _) = Log::open(disk, dirs::LOG, member::limits::LOG_SEGMENT_BYTES).unwrap();
    let hard_state = HardState { term: meta.term, vote: MemberId::NONE, commit: meta.index };
    let index = meta.index;
    let append = Append {
        mark: AppendMark { sequence: 1, index, term: meta.term },
        entries: Vec::new(),
        hard_state: Some(hard_state),
        snapshot: Some(meta),
        must_sync: true,
        dropped: Vec::new(),
    };
    log.append(&[append]).unwrap();
    (index.0, image)
}

/// A sidecar as etcd 3.5 sends it. It lists a learner that the database lacks.
fn v2_sidecar() -> String {
    let published = r#""attributes":{"Value":"{\"name\":\"renamed\",\"clientURLs\":[\"http://a:2379\"]}"}"#;
    let member = |id: u64, is_learner: bool| {
        format!(
            r#""{id:x}":{{"Children":{{{published},"raftAttributes":{{"Value":"{{\"isLearner\":{is_learner}}}"}}}}}}"#
        )
    };
    let members =
        format!(r#"{{"members":{{"Children":{{{},{}}}}}}}"#, member(IDENTITY.member_id.0, false), member(0xabcd, true));
    format!(r#"{{"Root":{{"Children":{{"0":{{"Children":{members}}}}}}}}}"#)
}

#[test]
fn a_pending_snapshot_is_installed_at_start() {
    let disk = disk();
    pending_snapshot(&disk, Some(""));
    let mut opened = open(&disk);
    assert_eq!(opened.store.view().revision(), 51);
    assert_eq!(disk.list(dirs::SNAPSHOTS).unwrap(), [""; 0], "the file is removed");
    lead(&mut opened).unwrap();
    write(&mut opened, 99, "k").unwrap();
    assert_eq!(opened.store.view().revision(), 52);
    drop(opened);
    assert_eq!(open(&disk).store.view().revision(), 52);
}

/// etcd 3.5 sends the true membership in the sidecar. A crash before the installation does not lose it.
#[test]
fn the_sidecar_is_installed_with_its_snapshot() {
    let disk = disk();
    let (index, _) = pending_snapshot(&disk, Some(&v2_sidecar()));
    let file = disk.open(&boot::sidecar_path(Index(index)), OpenMode::ReadWrite).unwrap();
    let mut before = [0];
    file.read_at(7, &mut before).unwrap();
    file.write_at(7, &[b"X"]).unwrap();
    let message = refusal(&disk);
    assert!(message.contains(".snap.v2 does not match its checksum"), "{message}");
    file.write_at(7, &[&before]).unwrap();
    for _ in 0..2 {
        let view = open(&disk).store.view();
        let member = view.roster().get(IDENTITY.member_id).unwrap();
        assert_eq!((member.name.as_str(), &member.client_urls[..]), ("renamed", &["http://a:2379".to_owned()][..]));
        assert_eq!((view.conf_state().voters, view.conf_state().learners), (vec![IDENTITY.member_id.0], vec![0xabcd]));
        assert_eq!(disk.list(dirs::SNAPSHOTS).unwrap(), [""; 0], "the files are removed");
    }
}

/// A second snapshot of the same index replaces the files that the log already depends on. A power loss at any point
/// leaves a snapshot with a sidecar.
#[test]
fn a_snapshot_that_arrives_twice_always_has_a_sidecar() {
    let whole = disk();
    let (index, image) = pending_snapshot(&whole, Some(&v2_sidecar()));
    let before = whole.operations();
    receive(&whole, index, &image, &v2_sidecar()).unwrap();
    let operations = whole.operations() - before;
    assert!(operations >= 9, "{operations}");
    // The seed determines which unsynced data survives.
    for (step, seed) in (1..=operations).flat_map(|step| (0..20).map(move |seed| (step, seed))) {
        let disk = SimDisk::new(seed, SimFaults::default());
        pending_snapshot(&disk, Some(&v2_sidecar()));
        disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + step), ..SimFaults::default() });
        assert!(receive(&disk, index, &image, &v2_sidecar()).is_err(), "power loss at step {step}");
        let opened = try_open(&disk.restart(), first_start());
        let opened = opened.unwrap_or_else(|fault| panic!("power loss at step {step}, seed {seed}: {fault}"));
        let name = opened.store.view().roster().get(IDENTITY.member_id).map(|member| member.name.clone());
        assert_eq!(name.as_deref(), Some("renamed"), "power loss at step {step}, seed {seed}");
    }
}

/// During a repair, the log already starts at the snapshot when it arrives.
#[test]
fn a_power_loss_never_leaves_a_snapshot_without_its_sidecar() {
    for (step, seed) in (1..=14).flat_map(|step| (0..20).map(move |seed| (step, seed))) {
        let disk = SimDisk::new(seed, SimFaults::default());
        disk.set_faults(SimFaults { power_loss_at: Some(step), ..SimFaults::default() });
        if receive(&disk, 9, b"image", "").is_ok() && !disk.is_dead() {
            disk.set_faults(SimFaults::default());
            // This removes both files.
            drop(open(&disk));
        } else {
            assert!(step < 14, "the last step tests the removal");
        }
        let disk = disk.restart();
        let exists = |path: String| disk.exists(&path).unwrap();
        assert!(
            exists(boot::sidecar_path(Index(9))) || !exists(boot::snapshot_path(Index(9))),
            "step {step}, seed {seed}"
        );
    }
}

#[test]
fn a_crash_while_installing_at_start_is_tried_again() {
    let whole = disk();
    pending_snapshot(&whole, Some(""));
    let before = whole.operations();
    drop(open(&whole));
    let operations = whole.operations() - before;
    assert!(operations > 5, "{operations}");
    for step in 1..=operations {
        let disk = disk();
        pending_snapshot(&disk, Some(""));
        disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + step), ..SimFaults::default() });
        assert!(try_open(&disk, first_start()).is_err(), "power loss at step {step}");
        let opened = try_open(&disk.restart(), first_start());
        let opened = opened.unwrap_or_else(|fault| panic!("power loss at step {step}: {fault}"));
        assert_eq!(opened.store.view().revision(), 51, "power loss at step {step}");
        assert_eq!(opened.core.conf_state().voters, [MemberId(7)], "power loss at step {step}");
    }
}

#[test]
fn a_missing_snapshot_file_is_reported() {
    let disk = disk();
    pending_snapshot(&disk, None);
    let message = refusal(&disk);
    assert!(
        message.contains("no snapshot to close the gap") && message.contains("removed and added again"),
        "{message}"
    );
}

#[test]
fn old_snapshot_files_are_swept_at_start() {
    let disk = disk();
    drop(open(&disk));
    disk.create_dir(dirs::SNAPSHOTS).unwrap();
    // This includes later indexes, from snapshots that were rejected or interrupted.
    for index in [0, 1 << 40] {
        for name in [
            boot::snapshot_path(Index(index)),
            boot::sidecar_path(Index(index)),
            format!("{}.3.part", boot::snapshot_path(Index(index))),
        ] {
            disk.open(&name, OpenMode::Create).unwrap();
        }
    }
    disk.open(&format!("{}/db", dirs::SNAPSHOTS), OpenMode::Create).unwrap();
    drop(open(&disk));
    assert_eq!(disk.list(dirs::SNAPSHOTS).unwrap(), ["db"], "unrelated files remain");
}

fn remove_all(disk: &SimDisk, dir: &str) {
    for name in disk.list(dir).unwrap() {
        disk.remove(&format!("{dir}/{name}")).unwrap();
    }
}

/// Returns the disk of a stopped member that has data.
fn with_data() -> SimDisk {
    let disk = disk();
    let mut opened = open(&disk);
    lead(&mut opened).unwrap();
    for id in 1..=5 {
        write(&mut opened, id, "k").unwrap();
    }
    opened.store.sync().unwrap();
    disk
}

#[test]
fn a_store_whose_log_is_gone_is_not_wiped() {
    let disk = with_data();
    remove_all(&disk, dirs::LOG);
    let message = refusal(&disk);
    assert!(message.contains("there is no write-ahead log in member/log"), "{message}");
    assert!(!disk.list(dirs::STORE).unwrap().is_empty(), "the data is still there");
}

#[test]
fn a_log_whose_store_is_gone_is_refused() {
    let disk = with_data();
    remove_all(&disk, dirs::STORE);
    let message = refusal(&disk);
    assert!(message.contains(dirs::STORE), "{message}");
}

#[test]
fn logs_from_different_points_in_time_are_refused() {
    // The revision log is newer than the write-ahead log.
    let disk = with_data();
    remove_all(&disk, dirs::LOG);
    Log::create(&disk, dirs::LOG, IDENTITY, 1 << 20).unwrap();
    let message = refusal(&disk);
    assert!(message.contains("has applied index 7") && message.contains("removed and added again"), "{message}");
}

#[test]
fn a_log_that_ends_before_its_own_commit_is_refused() {
    let disk = disk();
    Store::create(&disk, dirs::STORE, settings()).unwrap();
    let mut log = Log::create(&disk, dirs::LOG, IDENTITY, 1 << 20).unwrap();
    let entry = Entry { kind: EntryKind::Normal, term: Term(1), index: Index(1), data: Bytes::new() };
    let append = Append {
        mark: AppendMark::default(),
        entries: vec![entry],
        hard_state: Some(HardState { term: Term(1), vote: MemberId(7), commit: Index(30) }),
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    };
    log.append(&[append]).unwrap();
    drop(log);
    let message = refusal(&disk);
    assert!(message.contains("ends at index 1, but index 30 was committed"), "{message}");
}

#[test]
fn a_restriction_beyond_the_commit_index_is_reported() {
    let enable = pb::InternalRaftRequest { auth_enable: Some(Default::default()), ..Default::default() };
    for (data, restricts) in [(put(1, "k"), false), (enable.encode_to_vec().into(), true)] {
        let disk = disk();
        let mut opened = open(&disk);
        lead(&mut opened).unwrap();
        opened.core.step(Input::Propose(member::core::Proposal { id: 1, data, only_in: None }));
        let mut outputs = Outputs::default();
        opened.core.take(&mut outputs);
        opened.log.append(&outputs.appends).unwrap();
        drop(opened);
        assert_eq!(open(&disk.restart_process()).has_unconfirmed_restriction, restricts);
    }
}

#[test]
fn the_own_removal_beyond_the_commit_index_is_a_restriction() {
    for node_id in [IDENTITY.member_id, MemberId(8)] {
        let disk = disk();
        let mut opened = open(&disk);
        lead(&mut opened).unwrap();
        opened.core.step(Input::Propose(member::core::Proposal { id: 1, data: put(1, "k"), only_in: None }));
        let mut outputs = Outputs::default();
        opened.core.take(&mut outputs);
        // Core would refuse to remove the only member.
        let entry = outputs.appends.iter_mut().find_map(|append| append.entries.last_mut()).unwrap();
        let r#type = proto::raftpb::ConfChangeType::ConfChangeRemoveNode.into();
        let removal = proto::raftpb::ConfChange { node_id: node_id.0, r#type, ..Default::default() };
        (entry.kind, entry.data) = (EntryKind::ConfChange, removal.encode_to_vec().into());
        opened.log.append(&outputs.appends).unwrap();
        drop(opened);
        assert_eq!(open(&disk.restart_process()).has_unconfirmed_restriction, node_id == IDENTITY.member_id);
    }
}
