//! Reads the state of a stopped etcd member as etcd would recover it, and checks that it can be imported. Changes
//! nothing.

pub(super) mod log;

use super::layout::{DATABASE, MOVED_DATABASE, has_database};
use super::progress::{Metered, Progress};
use super::snap;
use crate::boot::received::Image;
use crate::boot::{force_new, snapshot_path};
use crate::core::entry::{check_supported, store_entry};
use crate::files::{at, exists};
use crate::ids::{Index, MemberId, Term};
use crate::log::Identity;
use crate::{Fault, limits};
use bolt::ReadAt;
use disk::{Disk, OpenMode};
use log::Outline;
use prost::Message;
use proto::etcdserverpb::InternalRaftRequest;
use raft::{Entry, HardState};
use std::collections::BTreeSet;
use store::roster::Roster;
use store::snapshot::{Metadata, Reader};
use store::{Settings, V2Store};

/// The bytes that the revision log needs for a row besides its key and value.
const ROW_OVERHEAD_BYTES: u64 = 20;
/// How many nodes an error names.
const NAMED_NODES_MAX: usize = 20;
/// Cluster versions whose members exit at the entries that Quorate writes. A new cluster has 3.0 at first.
const TOO_OLD: [&str; 4] = ["3.1.", "3.2.", "3.3.", "3.4."];

/// The flags that decide whether a member can be imported.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    /// `--discard-v2-keys`.
    pub discards_v2_keys: bool,
    /// `--force-new-cluster`.
    pub forces_new_cluster: bool,
}

/// An etcd member.
#[derive(Clone, Debug)]
pub struct Source {
    /// The member and its cluster.
    pub identity: Identity,
    /// The last entry that the database has applied.
    pub applied: Index,
    /// The members after that entry.
    pub roster: Roster,
    /// Whether the database lists other members, peer URLs or learners than `roster`.
    pub has_stale_members: bool,
    /// The cluster version after all committed entries.
    pub cluster_version: Option<String>,
    /// Whether the database has authentication enabled, or a later entry may enable it.
    pub may_have_auth: bool,
    /// The number of v2 keys after all entries.
    pub v2_keys: usize,
    /// The file and offset of a torn tail of the log. The torn data was never acknowledged.
    pub torn: Option<(String, u64)>,
    /// The paths of the hidden v2 nodes that have keys after all entries.
    hidden: Vec<Vec<u8>>,
    pub(super) database: String,
    /// The term of the entry at `applied`.
    pub(super) term: Term,
    pub(super) hard_state: HardState,
    /// The entries after `applied`.
    pub(super) entries: Vec<Entry>,
    /// With which `entries` are applied.
    settings: Settings,
}

impl Source {
    /// Reads everything but the keys.
    ///
    /// # Errors
    /// If the files cannot be read, are damaged, or do not belong together.
    pub fn read(disk: &dyn Disk, learners_max: usize) -> Result<Source, Fault> {
        let mut outline = Outline::read(disk)?;
        let (database, stored) = newest_database(disk, outline.snapshot_index())?;
        let applied = stored.applied;
        if outline.last() < applied {
            // A running etcd has gone on meanwhile. Only a log that was read after the database can be called stale.
            outline = Outline::read(disk)?;
        }
        check_not_stale(&outline, &stored)?;

        let base = newest_v2_store(disk, &outline, applied)?;
        let from = base.as_ref().map_or(applied, |(index, _)| *index);
        let (history, entries) = log::entries(disk, from, applied)?;
        // After `--force-new-cluster`, etcd 3.5 can have replaced entries that its database had applied.
        let term = history.last().filter(|entry| entry.index == applied).map_or(stored.term, |entry| entry.term);
        let commit = outline.hard_state.commit.max(applied);
        check_log(&database, (applied, term), commit, &entries)?;

        let is_complete = from == applied || history.first().is_some_and(|first| first.index <= from + 1);
        let base = if is_complete { base } else { None };
        let has_base = base.is_some();
        let mut v2_store = base.map(|(_, store)| store).unwrap_or_default();
        // etcd 3.5 allows one learner. Later versions have the flag, and their database shows what it has allowed.
        let mut settings = Settings::default();
        settings.accepted_members.add_roster(&stored.roster, Index(0));
        settings.accepted_members.add_entries(&stored.roster, history.iter().chain(&entries).cloned().map(store_entry));
        let replay = |store: &mut V2Store, entries: &[Entry]| {
            let new = entries.iter().filter(|entry| entry.index > from && !entry.data.is_empty());
            new.for_each(|entry| store.apply(&store_entry(entry.clone()), &settings));
        };
        replay(&mut v2_store, &history);
        let mut roster = if has_base { v2_store.correct(&stored.roster) } else { Roster::clone(&stored.roster) };
        let recorded = outline.snapshots_upto(applied).next().and_then(|snapshot| snapshot.conf_state.clone());
        let logged = v2_store.correct(&Roster::default());
        let voters = recorded.iter().flat_map(|state| state.voters.iter().copied().map(MemberId));
        check_same_cluster(&stored.roster, logged.members().map(|member| member.id).chain(voters).collect())?;
        roster.set_conf_state(roster.fitting_conf_state(recorded));
        let (committed, uncommitted) = entries.split_at((commit - applied) as usize);
        let before = v2_store.cluster_version().map(str::to_owned);
        replay(&mut v2_store, committed);
        let newer = v2_store.cluster_version().filter(|version| Some(*version) != before.as_deref());
        let cluster_version = newer.or(roster.cluster_version()).map(str::to_owned);
        replay(&mut v2_store, uncommitted);

        let peers = |roster: &Roster| -> Vec<_> {
            roster.members().map(|member| (member.id, member.is_learner, member.peer_urls.clone())).collect()
        };
        Ok(Source {
            identity: outline.identity,
            applied,
            has_stale_members: peers(&roster) != peers(&stored.roster),
            roster,
            cluster_version,
            may_have_auth: stored.auth.is_enabled() || entries.iter().any(enables_auth),
            v2_keys: v2_store.keys.count(),
            hidden: v2_store.hidden.iter().filter(|path| v2_store.keys.has_keys_at(path)).cloned().collect(),
            torn: outline.torn,
            database,
            term,
            hard_state: HardState { commit, ..outline.hard_state },
            entries,
            settings: Settings { learners_max, ..settings },
        })
    }

    /// The last entry of the log.
    pub fn last(&self) -> Index {
        self.applied + self.entries.len() as u64
    }

    /// Refuses a member that would lose data or could not run.
    ///
    /// # Errors
    /// The cause and the remedy.
    pub fn check(&self, rules: Rules) -> Result<(), Fault> {
        let is_too_old = |version: &&String| TOO_OLD.iter().any(|prefix| version.starts_with(prefix));
        if rules.forces_new_cluster {
            let Source { roster, entries, hard_state, identity, settings, .. } = self;
            force_new::check(roster, entries, hard_state.commit, identity.member_id, settings)?;
        } else if let Some(version) = self.cluster_version.as_ref().filter(is_too_old) {
            return Err(Fault::Mismatch(format!(
                "the cluster version is {version}: upgrade all members to etcd 3.5 first"
            )));
        }
        if self.v2_keys > 0 && !rules.discards_v2_keys {
            let url = self.roster.get(self.identity.member_id).and_then(|me| me.client_urls.first());
            return Err(Fault::Mismatch(v2_keys_refusal(self.v2_keys, url.map(String::as_str))));
        }
        Ok(())
    }

    /// Refuses to discard hidden v2 nodes that are missing from the copy of the others. Earlier builds of `copy-v2` did
    /// not find them. Without a copy in this database, all nodes are unwanted or in another cluster.
    ///
    /// # Errors
    /// The nodes and the remedy.
    pub fn check_v2_copy(&self, disk: &dyn Disk) -> Result<(), Fault> {
        if self.hidden.is_empty() || self.applied == Index(0) {
            return Ok(());
        }

        let mut copied = BTreeSet::new();
        Reader::open(&open(disk, &self.database)?)?.rows(|row| {
            copied.extend(v2keys::Path::of_key(&row.key).map(|path| path.text().to_vec()));
            Ok(())
        })?;

        let missing = self.hidden.iter().filter(|path| !copied.is_empty() && !copied.contains(*path));
        let missing: Vec<String> = missing.map(|path| path.escape_ascii().to_string()).collect();
        if missing.is_empty() {
            return Ok(());
        }
        Err(Fault::Mismatch(format!(
            "the copy of the keys of API version 2 lacks {} of the hidden nodes, such as {}. Start etcd again, and repeat \
             `etcdctl copy-v2` with --from-data-dir and --overwrite. If they are not needed, delete them in etcd",
            missing.len(),
            missing[..missing.len().min(NAMED_NODES_MAX)].join(", ")
        )))
    }

    /// Reads and checks all keys. Returns the disk space that the revision log will need.
    ///
    /// # Errors
    /// If the database is damaged.
    pub fn measure(&self, disk: &dyn Disk, report: &dyn Fn(Progress)) -> Result<u64, Fault> {
        let mut bytes = 0;
        if self.applied > Index(0) {
            Reader::open(&Metered::new(open(disk, &self.database)?, "checking", report))?.rows(|row| {
                bytes += row.kv.len() as u64 + ROW_OVERHEAD_BYTES;
                Ok(())
            })?;
        }
        Ok(bytes)
    }

    /// The size of the database. The revision log needs at most about as much.
    ///
    /// # Errors
    /// If the file cannot be opened.
    pub fn database_bytes(&self, disk: &dyn Disk) -> Result<u64, Fault> {
        Ok(open(disk, &self.database)?.len())
    }

    /// The disk space that the write-ahead log will need.
    pub fn log_bytes(&self) -> u64 {
        limits::LOG_SEGMENT_BYTES + self.entries.iter().map(|entry| entry.data.len() as u64).sum::<u64>()
    }
}

/// The error message for a cluster whose etcd members have v2 keys. `url` is a client URL of one, if that is known.
pub fn v2_keys_refusal(count: usize, url: Option<&str>) -> String {
    const TLS: &str = " --from-cacert=$ETCDCTL_CACERT --from-cert=$ETCDCTL_CERT --from-key=$ETCDCTL_KEY";
    let from = match url.filter(|url| !url.contains('\'')) {
        Some(url) => format!("'{url}'{}", if url.starts_with("https:") { TLS } else { "" }),
        None => "URL".to_owned(),
    };
    format!(
        "etcd has {count} {} of API version 2, which Quorate would lose. Copy them with `etcdctl copy-v2 --from {from} \
         --from-data-dir DIR` while etcd runs at that URL on the data directory DIR (docs/guides/v2.md, \"Copy the keys of etcd\"). \
         Then, or if they are not needed, start with --discard-v2-keys (ETCD_DISCARD_V2_KEYS=true)",
        if count == 1 { "key" } else { "keys" }
    )
}

/// The nodes of API version 2 that no request can list, because their names begin with `_`.
#[derive(Clone, Debug)]
pub struct HiddenNodes {
    /// The member and its cluster.
    pub identity: Identity,
    /// The last entry that was examined.
    pub last: Index,
    /// Their paths. Some of them may no longer exist.
    pub paths: BTreeSet<Vec<u8>>,
}

/// Finds the hidden nodes in the snapshot files and the log of an etcd member, which may be running.
///
/// # Errors
/// If those cannot be read, or lack a part of the v2 store.
pub fn hidden_v2_nodes(disk: &dyn Disk) -> Result<HiddenNodes, Fault> {
    let outline = Outline::read(disk)?;
    let Some((from, mut store)) = newest_v2_store(disk, &outline, outline.snapshot_index())? else {
        return Err(Fault::Mismatch("etcd's member/snap has no valid snapshot of the v2 store".to_owned()));
    };

    let (_, entries) = log::entries(disk, from, from)?;
    let last = from + entries.len() as u64;
    let settings = Settings::default();
    for entry in entries.into_iter().filter(|entry| !entry.data.is_empty()) {
        store.apply(&store_entry(entry), &settings);
    }
    Ok(HiddenNodes { identity: outline.identity, last, paths: store.hidden })
}

/// Returns the identity of an etcd member and its log entries after `applied`.
///
/// # Errors
/// If the log cannot be read.
pub fn entries_after(disk: &dyn Disk, applied: Index) -> Result<(Identity, Vec<Entry>), Fault> {
    let outline = Outline::read(disk)?;
    let snapshot = outline.snapshot_index();
    if snapshot > applied {
        return Err(Fault::Mismatch(format!(
            "etcd's database is at index {applied}, and a snapshot of index {snapshot} from a leader is not installed \
             yet: start the member once, and stop it"
        )));
    }
    Ok((outline.identity, log::entries(disk, snapshot, applied)?.1))
}

fn enables_auth(entry: &Entry) -> bool {
    InternalRaftRequest::decode(entry.data.clone()).is_ok_and(|request| request.auth_enable.is_some())
}

/// The path and the metadata of the database that has applied the most entries. The log begins at `snapshot`.
///
/// There are several after a crash. etcd may have received a snapshot without installing it, or created a database
/// while an interrupted import had moved the old one.
fn newest_database(disk: &dyn Disk, snapshot: Index) -> Result<(String, Metadata), Fault> {
    let received = snapshot_path(snapshot);
    let (mut newest, mut failure): (Option<(String, Metadata)>, _) = (None, None);
    for path in [MOVED_DATABASE, DATABASE, &received] {
        if !(if path == DATABASE { has_database(disk) } else { exists(disk, path) })? {
            continue;
        }
        match metadata(disk, path) {
            Ok(found) if newest.as_ref().is_some_and(|(_, known)| known.applied >= found.applied) => {}
            Ok(found) => newest = Some((path.to_owned(), found)),
            Err(fault) => failure = failure.or(Some(fault)),
        }
    }
    let applied = newest.as_ref().map_or(Index(0), |(_, found)| found.applied);
    newest.filter(|_| applied >= snapshot).ok_or_else(|| {
        failure.unwrap_or_else(|| {
            Fault::Mismatch(format!(
                "etcd's {DATABASE} is at index {applied}, its log at a snapshot of index {snapshot}, and {received} is \
                 missing"
            ))
        })
    })
}

fn metadata(disk: &dyn Disk, path: &str) -> Result<Metadata, Fault> {
    // A database has no term until it has applied an entry.
    if Reader::open_backup(&open(disk, path)?)?.metadata().applied == Index(0) {
        return Ok(Metadata::default());
    }
    Ok(Reader::open(&open(disk, path)?)?.metadata().clone())
}

/// The index and the v2 store of the newest snapshot up to `applied` that has a valid file. etcd 3.7 may have none.
fn newest_v2_store(disk: &dyn Disk, outline: &Outline, applied: Index) -> Result<Option<(Index, V2Store)>, Fault> {
    for recorded in outline.snapshots_upto(applied) {
        if recorded.index == 0 {
            return Ok(Some((Index(0), V2Store::default())));
        }
        let Some(snapshot) = snap::read(disk, recorded)? else { continue };
        let conf_state = snapshot.metadata.and_then(|metadata| metadata.conf_state).unwrap_or_default();
        if let Some(store) = V2Store::parse(&snapshot.data, conf_state) {
            return Ok(Some((Index(recorded.index), store)));
        }
    }
    Ok(None)
}

/// Refuses a log that is older than the database, such as the one that etcd left when it got `--wal-dir`.
fn check_not_stale(outline: &Outline, stored: &Metadata) -> Result<(), Fault> {
    let (term, last) = (outline.hard_state.term, outline.last());
    // `--force-new-cluster` in etcd 3.5 can drop applied entries. The log then continues in a new term.
    if term > stored.term || term == stored.term && last >= stored.applied {
        return Ok(());
    }
    Err(Fault::Mismatch(format!(
        "etcd's log ends at index {last} in term {term}, but its database has applied index {} of term {}. If etcd has \
         --wal-dir, give the same flag. Otherwise start etcd once more, and stop it when it has caught up",
        stored.applied, stored.term
    )))
}

/// Refuses a log that names members, but none that the database has ever had.
fn check_same_cluster(stored: &Roster, logged: Vec<MemberId>) -> Result<(), Fault> {
    let is_known = |id: &MemberId| stored.get(*id).is_some() || stored.is_removed(*id);
    if logged.is_empty() || stored.members().len() == 0 || logged.iter().any(is_known) {
        return Ok(());
    }
    Err(Fault::Mismatch("etcd's log and its database belong to different clusters: check --wal-dir".to_owned()))
}

/// Checks that the entries after a database's position continue it up to the commit index, and can be applied.
fn check_log(database: &str, (applied, term): (Index, Term), commit: Index, entries: &[Entry]) -> Result<(), Fault> {
    let last = applied + entries.len() as u64;
    if commit > last {
        return Err(Fault::Mismatch(format!(
            "etcd's log ends at index {last}, but index {commit} was committed: its end is missing"
        )));
    }
    if entries.first().is_some_and(|first| first.term < term) {
        return Err(Fault::Mismatch(format!(
            "{database} and etcd's log come from different members or different times"
        )));
    }
    entries.iter().try_for_each(|entry| {
        let refusal = |why| Fault::Mismatch(format!("entry {} in etcd's log is not supported: {why}", entry.index));
        check_supported(entry).map_err(refusal)
    })
}

pub(super) fn open(disk: &dyn Disk, path: &str) -> Result<Image, Fault> {
    disk.open(path, OpenMode::Read).map(Image).map_err(at(path))
}
