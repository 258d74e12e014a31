//! A committed history, the files that different members write for it, and damage to them.

use disk::{Disk, OpenMode, SimDisk, SimFaults};
use fastrand::Rng;
use member::boot::dirs::{LOG, STORE};
use member::ids::{Index, MemberId, Term};
use member::log::{Identity, Log, Release};
use prost::Message;
use proto::etcdserverpb::{self as pb, InternalRaftRequest as Request};
use raft::{Append, AppendMark, HardState};
use store::{Entry, EntryKind, Settings, Store};

pub fn disk() -> SimDisk {
    SimDisk::new(1, SimFaults::default())
}

fn request() -> Request {
    Request { header: Some(pb::RequestHeader { id: 1, ..Default::default() }), ..Request::default() }
}

pub fn put(key: &str, value: &str, lease: i64) -> Request {
    let put =
        pb::PutRequest { key: key.to_owned().into(), value: value.to_owned().into(), lease, ..Default::default() };
    Request { put: Some(put), ..request() }
}

pub fn delete(key: &str, end: &str) -> Request {
    let delete =
        pb::DeleteRangeRequest { key: key.to_owned().into(), range_end: end.to_owned().into(), prev_kv: false };
    Request { delete_range: Some(delete), ..request() }
}

pub fn compact(revision: i64) -> Request {
    Request { compaction: Some(pb::CompactionRequest { revision, physical: false }), ..request() }
}

pub fn add_user(name: &str) -> Request {
    Request { auth_user_add: Some(pb::AuthUserAddRequest { name: name.into(), ..Default::default() }), ..request() }
}

pub fn delete_user(name: &str) -> Request {
    Request { auth_user_delete: Some(pb::AuthUserDeleteRequest { name: name.into() }), ..request() }
}

/// The image of a store. It has all replicated state.
pub fn state(store: &Store) -> Vec<u8> {
    let mut image = Vec::new();
    store.view().image().unwrap().write(&mut |bytes| std::io::Write::write_all(&mut image, bytes)).unwrap();
    image
}

pub struct History {
    entries: Vec<Entry>,
    /// The state after all entries.
    pub store: Store,
}

/// How a member stores a history.
#[derive(Clone, Copy)]
pub struct Shape {
    pub batch: usize,
    pub segment_bytes: u64,
    /// The share of the history during which it sweeps.
    pub sweeps_until: f64,
    /// The share of the history that a snapshot replaces.
    pub installs_at: Option<f64>,
    /// The number of last entries that it has not received.
    pub behind: usize,
    /// The number of entries before those that it does not know to be committed.
    pub unapplied: usize,
    pub releases: bool,
    pub stops: bool,
}

impl Shape {
    /// One segment of the revision log, and no entries in the write-ahead log.
    pub const PLAIN: Shape = Shape {
        batch: 100,
        segment_bytes: 1 << 20,
        sweeps_until: 0.0,
        installs_at: None,
        behind: 0,
        unapplied: 0,
        releases: true,
        stops: false,
    };

    pub fn random(rng: &mut Rng, may_lag: bool) -> Shape {
        Shape {
            batch: rng.usize(1..12),
            segment_bytes: rng.u64(1000..6000),
            sweeps_until: rng.f64() * 2.0,
            installs_at: (rng.u8(..3) == 0).then(|| rng.f64()),
            behind: if may_lag && rng.bool() { rng.usize(..100) } else { 0 },
            unapplied: rng.usize(..20),
            releases: rng.u8(..6) > 0,
            stops: false,
        }
    }
}

impl History {
    /// The additions of the members, the requests, and an empty entry.
    pub fn of(members: u64, requests: impl IntoIterator<Item = Request>) -> History {
        let store = Store::create(&disk(), STORE, Settings::default()).unwrap();
        let mut history = History { entries: Vec::new(), store };
        for id in 1..=members {
            let member = store::roster::Member {
                id: MemberId(id),
                peer_urls: vec![format!("http://m{id}")],
                ..Default::default()
            };
            let context = store::roster::member_to_json(&member).into();
            let change = proto::raftpb::ConfChange { node_id: id, context, ..Default::default() };
            history.push(1, EntryKind::ConfChange, change.encode_to_vec());
        }
        requests.into_iter().for_each(|request| history.push(1, EntryKind::Normal, request.encode_to_vec()));
        history.push(1, EntryKind::Normal, Vec::new());
        history
    }

    pub fn random(rng: &mut Rng, members: u64) -> History {
        let (mut history, mut term) = (History::of(members, []), 2);
        for _ in 0..200 {
            let (key, id, user) = (format!("k{}", rng.u8(..60)), rng.i64(1..4), format!("u{}", rng.u8(..3)));
            let request = match rng.u8(..100) {
                0..50 => put(&key, &"v".repeat(rng.usize(..150)), 0),
                50..60 => put(&key, "leased", id),
                60..78 => delete(&key, &format!("{key}~")),
                78..81 => compact(history.store.view().revision() - rng.i64(0..20)),
                81..87 => {
                    Request { lease_grant: Some(pb::LeaseGrantRequest { id, ttl: rng.i64(5..500) }), ..request() }
                }
                87..92 => Request { lease_revoke: Some(pb::LeaseRevokeRequest { id }), ..request() },
                92..96 => add_user(&user),
                _ => delete_user(&user),
            };
            term += u64::from(rng.u8(..20) == 0);
            history.push(term, EntryKind::Normal, request.encode_to_vec());
        }
        history
    }

    fn push(&mut self, term: u64, kind: EntryKind, data: Vec<u8>) {
        let entry = Entry { index: Index(self.entries.len() as u64 + 1), term: Term(term), kind, data: data.into() };
        self.store.apply(std::slice::from_ref(&entry), &|_| false).unwrap();
        self.entries.push(entry);
    }

    pub fn member(&self, id: u64, mut shape: Shape) -> SimDisk {
        let (disk, received) = (disk(), &self.entries[..self.entries.len() - shape.behind]);
        let applied = received.len() - shape.unapplied;
        let settings = Settings { member_id: MemberId(id), cluster_id: 7, frame_bytes: 600, ..Settings::default() };
        let settings = Settings { segment_bytes: shape.segment_bytes, ..settings };
        let mut store = Store::create(&disk, STORE, settings).unwrap();
        for batch in received[..applied].chunks(shape.batch) {
            let store::Applied { index, term, .. } = store.apply(batch, &|_| false).unwrap();
            let share = index.0 as f64 / applied as f64;
            if shape.installs_at.take_if(|at| share >= *at).is_some() {
                store.install(&state(&store), index, term, store.view().conf_state()).unwrap();
            }
            if share < shape.sweeps_until {
                store.sweep(1 << 20).unwrap();
            }
        }
        store.sync().unwrap();
        write_log(&disk, id, received, applied as u64, shape);
        if shape.stops {
            member::boot::repair::record_stop(&disk, &store, store.applied().1).unwrap();
        }
        disk
    }
}

fn write_log(disk: &SimDisk, member_id: u64, entries: &[Entry], commit: u64, shape: Shape) {
    // Only whole segments are released. Many files make the simulated disk slow.
    let segment_bytes = if shape.releases && entries.len() < 20 { 1 } else { shape.segment_bytes };
    let mut log =
        Log::create(disk, LOG, Identity { member_id: MemberId(member_id), cluster_id: 7 }, segment_bytes).unwrap();
    let mut append = |Entry { index, term, kind, data }: Entry| {
        let kind = if kind == EntryKind::Normal { raft::EntryKind::Normal } else { raft::EntryKind::ConfChange };
        let hard_state = Some(HardState { term, vote: MemberId(1), commit: Index(commit).min(index - 1) });
        let entries = vec![raft::Entry { index, term, kind, data }];
        log.append(&[Append {
            mark: AppendMark::default(),
            entries,
            hard_state,
            snapshot: None,
            must_sync: true,
            dropped: Vec::new(),
        }])
        .unwrap();
    };
    let mut term = Term(1);
    for entry in entries {
        if entry.term > term && (entry.index.0 + member_id).is_multiple_of(3) {
            // An entry of the old leader, which the new one overwrites.
            append(Entry { term, data: put("stale", "", 0).encode_to_vec().into(), ..entry.clone() });
        }
        term = entry.term;
        append(entry.clone());
    }
    if shape.releases {
        log.release(Release::up_to(Index(commit))).unwrap();
    }
    // The simulated disk does not preallocate.
    let last = disk.open(&files(disk, LOG).pop().unwrap(), OpenMode::ReadWrite).unwrap();
    last.truncate(last.len().unwrap() + 64).unwrap();
}

pub fn files(disk: &SimDisk, dir: &str) -> Vec<String> {
    disk.list(dir).unwrap().iter().map(|name| format!("{dir}/{name}")).collect()
}

fn read(disk: &SimDisk, path: &str) -> Vec<u8> {
    let (file, mut bytes) = (disk.open(path, OpenMode::Read).unwrap(), Vec::new());
    file.read_to_vec(0, file.len().unwrap() as usize, &mut bytes).unwrap();
    bytes
}

/// The files and offsets at which `text` occurs.
pub fn find(disk: &SimDisk, dir: &str, text: &str) -> Vec<(String, u64)> {
    let in_file = |path: String| {
        let bytes = read(disk, &path);
        (0..bytes.len())
            .filter(move |at| bytes[*at..].starts_with(text.as_bytes()))
            .map(move |at| (path.clone(), at as u64))
    };
    files(disk, dir).into_iter().flat_map(in_file).collect()
}

/// Flips a bit in one occurrence of `text`.
pub fn flip(disk: &SimDisk, dir: &str, text: &str, occurrence: usize) {
    let (path, at) = &find(disk, dir, text)[occurrence];
    disk.open(path, OpenMode::ReadWrite).unwrap().write_at(*at, &[&[text.as_bytes()[0] ^ 1]]).unwrap();
}

#[derive(Clone, Copy, Debug)]
pub enum Damage {
    Flip,
    Zeros(usize),
    Noise(usize),
    Cut,
    Removal,
}

impl Damage {
    pub fn random(rng: &mut Rng) -> Damage {
        match rng.u8(..10) {
            0..5 => Damage::Flip,
            5..7 => Damage::Zeros(rng.usize(1..600)),
            7 => Damage::Noise(rng.usize(1..600)),
            8 => Damage::Cut,
            _ => Damage::Removal,
        }
    }
}

/// `place` is a share of the file's length.
pub fn damage(disk: &SimDisk, path: &str, how: Damage, place: f64) {
    let mut bytes = read(disk, path);
    let at = (bytes.len() as f64 * place) as usize;
    let (rest, mut rng) = (bytes.iter_mut().skip(at), Rng::with_seed(at as u64));
    match how {
        Damage::Flip => rest.take(1).for_each(|byte| *byte ^= 1 << rng.u8(..8)),
        Damage::Zeros(len) => rest.take(len).for_each(|byte| *byte = 0),
        Damage::Noise(len) => rest.take(len).for_each(|byte| *byte = rng.u8(..)),
        Damage::Cut => bytes.truncate(at),
        Damage::Removal => return disk.remove(path).unwrap(),
    }
    let file = disk.open(path, OpenMode::ReadWrite).unwrap();
    file.truncate(0).and_then(|()| file.write_at(0, &[&bytes])).unwrap();
}
