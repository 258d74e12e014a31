//! The files of a stopped member, and ways to damage and start it.

use super::super::*;
use disk::{Frame, SegmentPosition, SegmentReader};
use member::boot::repair::{self, Kind, Options, Outcome};
use member::log::{Recovered, Release};
use std::collections::BTreeMap;

pub const TERM: Term = Term(3);
/// The store has applied the entries up to this one.
pub const APPLIED: u64 = 60;
pub const COMMIT: u64 = 62;
pub const LAST: u64 = 64;
pub const HARD_STATE: HardState = HardState { term: TERM.next(), vote: MemberId(8), commit: Index(COMMIT) };

pub type Files = BTreeMap<String, Vec<u8>>;

/// How a member has run.
#[derive(Clone, Copy, Debug, Default)]
pub struct History {
    pub is_sole: bool,
    /// The write-ahead log has released its first segments.
    pub is_released: bool,
    /// Compacted records are gone, and there is an index file.
    pub is_swept: bool,
    /// It belongs to another cluster with the same ids.
    pub is_twin: bool,
}

impl History {
    pub fn entry(self, index: u64) -> Entry {
        if index <= if self.is_sole { 1 } else { 3 } {
            let node_id = 6 + index;
            let context = format!(r#"{{"id":{node_id},"peerURLs":["http://m:{index}"]}}"#).into();
            let data = proto::raftpb::ConfChange { node_id, context, ..Default::default() }.encode_to_vec().into();
            return Entry { kind: EntryKind::ConfChange, term: Term(1), index: Index(index), data };
        }
        let header = Some(pb::RequestHeader { id: self.is_twin.into(), ..Default::default() });
        let mut request = pb::InternalRaftRequest { header, ..Default::default() };
        let (key, value) = (format!("k{}", index % 5).into(), vec![index as u8; 400].into());
        match index {
            55 => request.compaction = Some(pb::CompactionRequest { revision: 30, physical: false }),
            _ => request.put = Some(pb::PutRequest { key, value, ..Default::default() }),
        }
        Entry { kind: EntryKind::Normal, term: TERM, index: Index(index), data: request.encode_to_vec().into() }
    }

    /// Applies the entries up to `last`.
    pub fn advance(self, store: &mut Store, last: u64) {
        for Entry { kind, term, index, data } in
            store.applied().0.next().through(Index(last)).map(|index| self.entry(index.0))
        {
            let kind = if kind == EntryKind::Normal { store::EntryKind::Normal } else { store::EntryKind::ConfChange };
            store.apply(&[store::Entry { index, term, kind, data }], &|_| false).unwrap();
            store.sync().unwrap();
        }
    }

    /// The files after an orderly stop.
    pub fn files(self) -> Files {
        let disk = disk();
        let mut log = Log::create(&disk, dirs::LOG, IDENTITY, 11 << 10).unwrap();
        for index in 1..=LAST {
            let state = HardState { term: TERM, vote: MemberId(7), commit: Index(index.min(COMMIT)) };
            let hard_state = Some(if index == LAST && !self.is_sole { HARD_STATE } else { state });
            let (mark, entries) = (AppendMark::default(), vec![self.entry(index)]);
            log.append(&[Append { mark, entries, hard_state, snapshot: None, must_sync: true, dropped: Vec::new() }])
                .unwrap();
        }
        log.release(Release::up_to(if self.is_released { Index(APPLIED) } else { Index(0) })).unwrap();
        log.close().unwrap();
        let mut store = Store::create(&disk, dirs::STORE, settings()).unwrap();
        self.advance(&mut store, APPLIED);
        if self.is_swept {
            assert!((0..100).map(|_| store.sweep(1 << 20).unwrap()).sum::<u64>() > 0);
            let mut writer = store.begin_index().unwrap().expect("an index file is due");
            assert!((0..100).any(|_| writer.step().unwrap()));
        }
        repair::record_stop(&disk, &store, TERM).unwrap();
        read(&disk, "member")
    }

    /// The store of a healthy member.
    pub fn store(self, index: u64) -> Store {
        let mut store = Store::create(&disk(), dirs::STORE, settings()).unwrap();
        self.advance(&mut store, index);
        store
    }

    /// The image of a healthy member.
    pub fn image(self, index: u64) -> Vec<u8> {
        image_of(&self.store(index))
    }

    /// Completes a repair with the snapshot of a healthy member, which has its lineage.
    pub fn repair_peer(self, disk: &dyn Disk, index: u64) -> Result<repair::Report, Fault> {
        send(&self.store(index), disk, true).map_err(|error| store::Fault::disk(dirs::SNAPSHOTS, error))?;
        repair::install_image(disk, &options(), Index(index), TERM)
    }

    /// Starts the member as the server does. A peer has applied the entries up to [`APPLIED`].
    pub fn start(self, disk: &dyn Disk, options: &Options) -> Result<Result<Option<Kind>, Outcome>, Fault> {
        match boot::open(disk, IDENTITY, Start::Join, config(), options.store.clone()) {
            Err(fault) if repair::is_needed_after(&fault) => {}
            opened => return opened.map(|_| Ok(None)),
        }
        let report = match boot::repair(disk, options)? {
            Outcome::Repaired(report) => report,
            Outcome::NeedsImage { index_min, .. } => self.repair_peer(disk, index_min.0.max(APPLIED))?,
            refusal => return Ok(Err(refusal)),
        };
        Ok(Ok(Some(report.kind)))
    }

    /// Checks that the member opens with the data of a healthy one. Returns its log.
    pub fn assert_data(self, disk: &dyn Disk, expected: &[u8], case: &str) -> Recovered {
        let opened = boot::open(disk, IDENTITY, Start::Join, config(), settings());
        let Opened { mut store, core, identity, .. } = opened.unwrap_or_else(|fault| panic!("{case}: {fault}"));
        assert!(identity == IDENTITY && core.status().commit >= Index(APPLIED), "{case}");
        let (_, log) = Log::open(disk, dirs::LOG, 0).unwrap();
        assert!(log.entries.iter().all(|entry| *entry == self.entry(entry.index.0)), "{case}");
        self.advance(&mut store, LAST);
        assert!(image_of(&store) == expected, "{case}");
        log
    }

    /// Also checks the vote and the entries that were not applied.
    pub fn assert_whole(self, disk: &dyn Disk, expected: &[u8], case: &str) {
        let log = self.assert_data(disk, expected, case);
        assert_eq!((log.hard_state, log.entries.last()), (HARD_STATE, Some(&self.entry(LAST))), "{case}");
    }
}

pub fn options() -> Options {
    Options { store: settings(), ..Options::default() }
}

/// Stores a snapshot of `from` on `disk`. That of etcd has no lineage.
pub fn send(from: &Store, disk: &dyn Disk, has_lineage: bool) -> std::io::Result<()> {
    let sidecar = if has_lineage { from.view().image().unwrap().snapshot_data().unwrap() } else { Vec::new() };
    receive(disk, from.applied().0.0, &image_of(from), str::from_utf8(&sidecar).unwrap())
}

pub fn install(disk: &dyn Disk, image: &[u8], index: u64, term: Term) -> Result<repair::Report, Fault> {
    receive(disk, index, image, "").map_err(|error| store::Fault::disk(dirs::SNAPSHOTS, error))?;
    repair::install_image(disk, &options(), Index(index), term)
}

/// The files at or below `path`.
pub fn read(disk: &SimDisk, path: &str) -> Files {
    if let Ok(names) = disk.list(path) {
        return names.iter().flat_map(|name| read(disk, &format!("{path}/{name}"))).collect();
    }
    let (file, mut bytes) = (disk.open(path, OpenMode::Read).unwrap(), Vec::new());
    file.read_to_vec(0, file.len().unwrap() as usize, &mut bytes).unwrap();
    Files::from([(path.to_owned(), bytes)])
}

pub fn disk_with(files: &Files, seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed, SimFaults::default());
    disk.create_dir(dirs::LOG).unwrap();
    for (path, bytes) in files {
        disk.create_dir(disk::parent(path)).unwrap();
        let file = disk.open(path, OpenMode::Create).unwrap();
        file.write_at(0, &[bytes]).and_then(|()| file.sync()).unwrap();
        disk.sync_dir(disk::parent(path)).unwrap();
    }
    disk
}

pub fn paths<'a>(files: &'a Files, dir: &str) -> Vec<&'a String> {
    files.keys().filter(|path| disk::parent(path) == dir).collect()
}

pub fn frames(files: &Files, path: &str) -> Vec<Frame> {
    let mut reader = SegmentReader::open(&disk_with(files, 0), path, SegmentPosition::Last).unwrap();
    std::iter::from_fn(|| reader.next().unwrap()).collect()
}

/// What happens to a file, and at which offset.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Damage {
    Flip(usize),
    Zero(usize),
    Cut(usize),
    Delete,
}

impl Damage {
    /// Damage at each kind of position of a segment.
    pub fn all(files: &Files, path: &str) -> Vec<Damage> {
        let bodies: Vec<usize> = frames(files, path).iter().map(|frame| frame.offset as usize).collect();
        let mut all = vec![Damage::Flip(3), Damage::Flip(13), Damage::Cut(0), Damage::Cut(20), Damage::Delete];
        for body in bodies.iter().take(4).chain(bodies.iter().skip(4).rev().take(2)) {
            all.extend([Damage::Flip(body - 19), Damage::Cut(body - 24), Damage::Cut(body - 1)]);
            all.extend((*body < files[path].len()).then_some(Damage::Flip(*body)));
        }
        all.push(Damage::Flip(files[path].len() - 1));
        all.extend((0..files[path].len()).step_by(4096).map(Damage::Zero));
        all
    }

    pub fn apply(self, files: &Files, path: &str) -> Files {
        let mut files = files.clone();
        let bytes = files.get_mut(path).unwrap();
        match self {
            Damage::Flip(at) => bytes[at] ^= 1 << (at % 8),
            Damage::Zero(at) => bytes.iter_mut().skip(at).take(4096).for_each(|byte| *byte = 0),
            Damage::Cut(at) => bytes.truncate(at),
            Damage::Delete => drop(files.remove(path)),
        }
        files
    }
}

/// Flips a bit of the value that entry `index` has put.
pub fn flip_value(files: &Files, dir: &str, index: u64) -> Files {
    let (path, at) = find_value(files, dir, index);
    Damage::Flip(at + 9).apply(files, path)
}

/// Makes the log in `dir` end inside the value that entry `index` has put.
pub fn cut_at_value(files: &Files, dir: &str, index: u64) -> Files {
    let (path, at) = find_value(files, dir, index);
    let mut files = Damage::Cut(at + 9).apply(files, path);
    files.retain(|other, _| disk::parent(other) != dir || other <= path);
    files
}

fn find_value<'a>(files: &'a Files, dir: &str, index: u64) -> (&'a String, usize) {
    let find = |path: &String| files[path].windows(400).position(|bytes| bytes == [index as u8; 400]);
    paths(files, dir).into_iter().find_map(|path| Some((path, find(path)?))).unwrap()
}
