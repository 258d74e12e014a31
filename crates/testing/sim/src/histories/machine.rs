//! A machine with its flags and its data directory. These are values, so that cases can share a prefix.

use super::trail::Trail;
use crate::damage::{self, File};
use disk::{SimDisk, SimFaults};
use member::ids::MemberId;
use member::log::Identity;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use store::roster::{Member, identity};

/// `--initial-cluster-token`
pub const TOKEN: &str = "etcd-cluster";

/// The time of one round.
pub const TICK: Duration = Duration::from_millis(100);

/// The numbers of some writes.
pub type Writes = BTreeSet<u16>;

/// The key of a write. No other bytes on a disk look like it.
pub fn key(write: u16) -> String {
    format!("~write{write:04x}")
}

pub fn url(machine: usize) -> Vec<String> {
    vec![format!("http://m{machine}:2380")]
}

/// The inverse of [`url`].
pub fn machine_of(url: &str) -> usize {
    usize::from(url.as_bytes()["http://m".len()] - b'0')
}

/// Whether this member is listed at that machine.
pub fn is_at(member: &Member, machine: usize) -> bool {
    member.peer_urls.iter().any(|url| machine_of(url) == machine)
}

/// The identity of `machine`, and the members, if `--initial-cluster` has the first `count` machines.
pub fn initial_cluster(machine: usize, count: usize, token: &str) -> (Identity, Vec<Member>) {
    let id = |at| identity::member_id(&url(at), token, None);
    let member = |at| Member { id: id(at), name: format!("m{at}"), peer_urls: url(at), ..Member::default() };
    let mut members: Vec<Member> = (0..count).map(member).collect();
    members.sort_by_key(|member| member.id);
    let ids: Vec<MemberId> = members.iter().map(|member| member.id).collect();
    (Identity { member_id: id(machine), cluster_id: identity::cluster_id(&ids) }, members)
}

#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Flags {
    /// `--max-learners=1` instead of 2, and a longer election timeout.
    pub has_other_limits: bool,
    pub is_strict: bool,
    pub auto_rejoin: bool,
    /// `--initial-cluster-state=existing`, with the bit set of the machines in `--initial-cluster`.
    pub joins: Option<u16>,
    pub has_other_token: bool,
    pub begins_anew: bool,
    /// `--initial-restore-from`
    pub restores: bool,
    /// Whether it tells starting members that it runs etcd 3.4.
    pub is_old_etcd: bool,
    /// `--force-new-cluster`, until a start succeeds.
    pub is_forced: bool,
    /// `--auto-promote-learners` and `--max-learners=7`, as in the Helm chart.
    pub is_pod: bool,
}

impl Flags {
    pub fn token(self) -> &'static str {
        if self.has_other_token { "another" } else { TOKEN }
    }

    pub fn learners_max(self) -> usize {
        match (self.is_pod, self.has_other_limits) {
            (true, _) => 7,
            (false, true) => 1,
            (false, false) => 2,
        }
    }

    pub fn election_ticks(self) -> u32 {
        if self.has_other_limits { 4 } else { 3 }
    }

    pub fn lease_seconds_min(self) -> i64 {
        self.election_ticks().into()
    }

    pub fn store_settings(self, Identity { member_id, cluster_id }: Identity) -> store::Settings {
        store::Settings {
            member_id,
            cluster_id,
            learners_max: self.learners_max(),
            lease_seconds_min: self.lease_seconds_min(),
            ..store::Settings::default()
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Directory {
    pub files: Arc<[File]>,
    /// The writes whose key is in any of the files.
    pub writes: Arc<Writes>,
    pub trail: Trail,
    /// Whether a start in it was told that its id has run.
    pub was_told: bool,
    /// Whether it is from `etcdutl cluster restore`.
    pub is_folder: bool,
    /// Whether its cluster has grown since its last start, which was forced.
    pub has_regrown: bool,
}

impl Directory {
    pub fn to_disk(&self) -> SimDisk {
        let disk = SimDisk::new(0, SimFaults::default());
        self.files.iter().for_each(|file| file.write_to(&disk));
        disk
    }

    pub fn read_from(&mut self, disk: &SimDisk) {
        self.set_files(damage::copy(disk, ""));
    }

    pub fn set_files(&mut self, files: Vec<File>) {
        let number = |rest: &[u8]| {
            let digits = rest.strip_prefix(b"write")?.get(..4)?;
            u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
        };
        let candidates = files.iter().flat_map(|file| file.bytes.split(|byte| *byte == b'~').skip(1));
        self.writes = Arc::new(candidates.filter_map(number).collect());
        self.files = files.into();
    }
}

/// Why a member is not running although it is on. The operator sees the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// A service manager starts it again.
    Failed(String),
    /// It stays down until the next event.
    Removed,
}

#[derive(Clone, Debug, Default)]
pub struct Machine {
    pub flags: Flags,
    /// While the member runs, its files are those of the last `World::save`.
    pub directory: Directory,
    pub is_on: bool,
    /// Its side of a partition.
    pub side: bool,
    pub exit: Option<Exit>,
    /// What the events put in the place of the directory.
    pub restored: Arc<Directory>,
    pub earlier: Arc<Directory>,
    pub twin: Arc<Directory>,
}
