//! From flags to a member that is ready to run: whose data it is, which
//! cluster it belongs to, and nothing written before all doubts are out.

use crate::ask;
use crate::config::{ClusterState, Config, InitialCluster, Url};
use crate::dial::Dialer;
use crate::handle::Settings;
use crate::run::fail::DISK_FULL_ADVICE;
use disk::{DirectoryLock, OsDisk, SegmentError};
use futures_util::future::{join_all, select_ok, try_join_all};
use member::Fault;
use member::boot::{Opened, Start};
use member::log::Identity;
use prost::Message;
use proto::raftpb;
use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;
use store::roster::{self, Member};

pub mod first_start;
mod ignored;
mod import;
mod wal_dir;

/// Bytes of the newest records that Store keeps in memory.
const RESIDENT_BYTES: usize = 8 << 20;
/// The size of a segment of the revision log.
const STORE_SEGMENT_BYTES: u64 = 64 << 20;
/// The limit on unacknowledged entry bytes sent to one member.
const IN_FLIGHT_BYTES_MAX: usize = 32 << 20;
/// The limit on uncommitted entry bytes that a leader accepts.
const UNCOMMITTED_BYTES_MAX: usize = 256 << 20;
/// The timeout for fetching cluster information from another member (etcd: 1 s).
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

/// A member that can be started.
pub struct Booted {
    /// Must be held while the member runs.
    pub lock: Locks,
    /// The data directory.
    pub disk: OsDisk,
    /// The recovered Core, Log and Store.
    pub opened: Opened<OsDisk>,
    /// The settings for the edge.
    pub settings: Settings,
    /// Whether the data directory already contained this member.
    pub is_initialized: bool,
    /// Whether the first start is incomplete. The member may have lost its data while no peer was reachable to detect
    /// that.
    pub is_first_start: bool,
    /// The members of the cluster being joined, as fetched from a peer. Empty if the member is not joining.
    pub join_members: Vec<Member>,
}

/// Locks a member's files against other processes.
pub struct Locks {
    _data: DirectoryLock,
    _log: Option<DirectoryLock>,
}

/// The member's identity and start mode, determined before anything is written.
pub struct Plan {
    identity: Identity,
    start: Start,
    /// Whether the data directory already contained this member.
    is_initialized: bool,
    /// The members of the cluster being joined.
    join_members: Vec<Member>,
}

/// Determines the member's identity from its data directory, its flags and its peers. Writes nothing.
///
/// Call this before binding the ports. A peer that starts at the same time and queries this member then gets
/// "connection refused", instead of waiting on a port that is not served yet.
///
/// # Errors
/// One line that names the cause and the flag.
pub async fn plan(config: &Config, dialer: &Dialer) -> Result<Plan, String> {
    check_directory(config)?;
    match stored_identity(config)? {
        Some(identity) if config.force_new_cluster => {
            tracing::warn!(
                "removing all other members from the cluster (--force-new-cluster); start without this flag the next time"
            );
            Ok(Plan { identity, start: Start::Alone, is_initialized: true, join_members: Vec::new() })
        }
        Some(identity) => {
            refuse_other_cluster(config, dialer, identity).await?;
            Ok(Plan { identity, start: restart_mode(config, identity), is_initialized: true, join_members: Vec::new() })
        }
        None => match config.initial_cluster_state {
            ClusterState::New => plan_new(config, dialer).await,
            ClusterState::Existing => plan_join(config, dialer).await,
        },
    }
}

/// Refuses a data directory that is unusable or has unexpected contents. Writes nothing.
///
/// # Errors
/// One line that names the cause and the flag.
pub fn check_directory(config: &Config) -> Result<(), String> {
    config.check_data_dir().map_err(|reason| with_flag("--data-dir", reason))?;
    refuse_foreign_directory(config)
}

/// Opens this member's data, or creates it.
///
/// # Errors
/// One line that names the cause and the flag.
pub fn boot(config: &Config, plan: Plan, seed: u64) -> Result<Booted, String> {
    let data = DirectoryLock::acquire(config)?;
    let disk = open_disk(config)?;
    let lock = Locks { _data: data, _log: wal_dir::lock(config, &disk)? };
    let settings = Settings::new(config, plan.identity.member_id, plan.identity.cluster_id);
    import::import(config, &disk, store_settings(config, plan.identity))?;
    let marked = if plan.is_initialized { Ok(()) } else { first_start::begin(&disk) };
    let is_first_start = marked.and_then(|()| first_start::is_in_progress(&disk));
    let is_first_start = is_first_start.map_err(|error| unusable(config, &error))?;
    let opened = member::boot::open(
        disk.clone(),
        plan.identity,
        plan.start,
        core_config(config, plan.identity, seed),
        store_settings(config, plan.identity),
    )
    .map_err(|fault| unreadable(config, &fault))?;
    if opened.identity != plan.identity {
        let data_dir = config.data_dir.display();
        return Err(format!("data directory {data_dir} was taken by another member while this one started"));
    }
    refuse_many_learners(config, opened.store.view().roster().members())?;
    Ok(Booted {
        lock,
        disk,
        opened,
        settings,
        is_initialized: plan.is_initialized,
        is_first_start,
        join_members: plan.join_members,
    })
}

/// Logs the flags that are ignored because they contradict the stored membership.
pub fn log_ignored_flags(config: &Config, me: u64, known: &store::roster::Roster) {
    let members: Vec<&Member> = known.members().collect();
    ignored::notes(config, me, &members, &resolve).iter().for_each(crate::logging::emit);
}

trait Acquire: Sized {
    fn acquire(config: &Config) -> Result<Self, String>;
}

impl Acquire for DirectoryLock {
    fn acquire(config: &Config) -> Result<DirectoryLock, String> {
        OsDisk::lock(&config.data_dir).map_err(|error| unusable(config, &error))
    }
}

/// The start mode of a member that already has a log.
///
/// A first start may have crashed after creating the log but before writing its first entries. If the flags still
/// describe that new cluster, it is bootstrapped now. This has no effect on a log with entries.
fn restart_mode(config: &Config, identity: Identity) -> Start {
    let Ok(cluster) = config.join_cluster() else { return Start::Join };
    let (cluster_id, members) = members_of(&cluster, &config.initial_cluster_token);
    let is_same = cluster_id == identity.cluster_id && members.contains_key(&identity.member_id);
    if is_same && config.initial_cluster_state == ClusterState::New {
        Start::New(members.values().map(bootstrap_change).collect())
    } else {
        Start::Join
    }
}

fn stored_identity(config: &Config) -> Result<Option<Identity>, String> {
    if let Some(identity) = import::identity(config)? {
        return Ok(Some(identity));
    }
    if !wal_dir::log(config).is_dir() {
        return Ok(None);
    }
    // Another process may be writing these files.
    let _lock = DirectoryLock::acquire(config)?;
    member::boot::identity(&open_disk(config)?).map_err(|fault| unreadable(config, &fault))
}

/// Opens the data directory, and creates it if it is missing.
fn open_disk(config: &Config) -> Result<OsDisk, String> {
    let disk = OsDisk::new(&config.data_dir).map_err(|error| unusable(config, &error))?;
    let disk = wal_dir::place(config, disk);
    Ok(if config.unsafe_no_fsync { disk.without_sync() } else { disk })
}

/// The error message for a data directory that cannot be accessed.
fn unusable(config: &Config, error: &std::io::Error) -> String {
    let advice = if disk::is_full(error) { format!("; {DISK_FULL_ADVICE}") } else { String::new() };
    format!("cannot use data directory {} (--data-dir): {}{advice}", config.data_dir.display(), disk::told("", error))
}

/// The error message for a fault in the stored data, with advice if the fault does not include any.
fn unreadable(config: &Config, fault: &Fault) -> String {
    let is_damaged = matches!(
        fault,
        Fault::Corrupt(_) | Fault::Segment(SegmentError::Corrupt { .. }) | Fault::Store(store::Fault::Corrupt { .. })
    );
    let advice = match fault {
        _ if is_damaged => {
            "; nothing was changed. The other members continue without this one: move the directory aside, remove this member and \
             add it again (docs/operating.md)"
        }
        _ if fault.is_full() => &format!("; {DISK_FULL_ADVICE}"),
        _ => "",
    };
    format!("data directory {}: {fault}{advice}", config.data_dir.display())
}

/// Refuses a subdirectory of a data directory, where the member would start empty. Also refuses an interrupted restore,
/// etcd data that cannot be imported, and a misplaced write-ahead log.
fn refuse_foreign_directory(config: &Config) -> Result<(), String> {
    let data_dir = config.data_dir.display();
    for inside in [["log", "store"], ["wal", "snap"]] {
        if inside.iter().all(|name| config.data_dir.join(name).is_dir()) && !config.data_dir.join("member").exists() {
            return Err(format!(
                "--data-dir {data_dir} is a subdirectory of a data directory ({}): give the directory above it",
                inside.join(", ")
            ));
        }
    }
    if config.data_dir.join("restore.partial").exists() && !config.data_dir.join("member").exists() {
        return Err(format!(
            "--data-dir {data_dir} holds a restore that was interrupted (restore.partial): delete the directory, and restore the \
             backup again"
        ));
    }
    import::check(config)?;
    wal_dir::check(config)
}

fn core_config(config: &Config, identity: Identity, seed: u64) -> member::core::Config {
    let tick_ms = (config.heartbeat_interval.as_millis() as u32).max(1);
    let election_ticks = config.election_ticks() as u32;
    let mut raft = raft::Config::new(identity.member_id, seed);
    raft.election_ticks = election_ticks;
    raft.heartbeat_ticks = 1;
    raft.pre_vote = config.pre_vote;
    raft.check_quorum = true;
    raft.lazy_commits = true;
    // This is below the capacity of a peer's send queue, so entries for a lagging member are not dropped and resent
    // repeatedly.
    raft.inflight_bytes_max = IN_FLIGHT_BYTES_MAX;
    raft.uncommitted_bytes_max = UNCOMMITTED_BYTES_MAX;
    let request_timeout = Duration::from_secs(5) + 2 * config.election_timeout;
    member::core::Config {
        raft,
        catch_up_entries: config.snapshot_catchup_entries,
        read_retry_ticks: (500 / tick_ms).max(1),
        hold_ticks: (request_timeout.as_millis() as u32).div_ceil(tick_ms),
        bounds: member::core::Bounds::default(),
        checks_changes: config.strict_reconfig_check,
        backlog_bytes_max: member::limits::APPLY_BACKLOG_BYTES_MAX,
        birth: crate::clock::seed(),
    }
}

fn store_settings(config: &Config, identity: Identity) -> store::Settings {
    store::Settings {
        member_id: identity.member_id,
        cluster_id: identity.cluster_id,
        quota_bytes: config.quota_bytes,
        lease_seconds_min: (config.election_timeout.as_millis() as u64 * 3 / 2).div_ceil(1_000) as i64,
        segment_bytes: STORE_SEGMENT_BYTES,
        resident_bytes: RESIDENT_BYTES,
        learners_max: config.max_learners,
        ..store::Settings::default()
    }
}

/// Returns the cluster id and the initial members by id.
fn members_of(cluster: &InitialCluster, token: &str) -> (u64, BTreeMap<u64, Member>) {
    let members: BTreeMap<u64, Member> = cluster
        .members
        .iter()
        .map(|(name, urls)| {
            let peer_urls: Vec<String> = urls.iter().map(Url::to_string).collect();
            let id = roster::identity::member_id(&peer_urls, token, None);
            (id, Member { id, name: name.clone(), peer_urls, client_urls: Vec::new(), is_learner: false })
        })
        .collect();
    let ids: Vec<u64> = members.keys().copied().collect();
    (roster::identity::cluster_id(&ids), members)
}

async fn plan_new(config: &Config, dialer: &Dialer) -> Result<Plan, String> {
    let cluster = config.new_cluster(&resolve).map_err(|reason| with_cluster_hint(config, reason))?;
    if let Some(note) = cluster.warning() {
        crate::logging::emit(&note);
    }
    let (cluster_id, members) = members_of(&cluster, &config.initial_cluster_token);
    let me = members
        .values()
        .find(|member| member.name == config.name)
        .ok_or_else(|| format!("couldn't find local name {:?} in the initial cluster configuration", config.name))?;
    let identity = Identity { member_id: me.id, cluster_id };
    let others = members.values().filter(|member| member.id != me.id);
    try_join_all(others.map(|member| refuse_bootstrapped(config, dialer, member, identity))).await?;
    let changes = members.values().map(bootstrap_change).collect();
    Ok(Plan { identity, start: Start::New(changes), is_initialized: false, join_members: Vec::new() })
}

/// The entry that adds an initial member, encoded as in etcd.
fn bootstrap_change(member: &Member) -> bytes::Bytes {
    let change = raftpb::ConfChange {
        r#type: raftpb::ConfChangeType::ConfChangeAddNode.into(),
        node_id: member.id,
        context: roster::member_to_json(member).into(),
        ..raftpb::ConfChange::default()
    };
    change.encode_to_vec().into()
}

fn refuse_lost(config: &Config, identity: Identity, remote: &ask::Cluster, url: &str) -> Result<(), String> {
    remote.has_run(identity.member_id).map_or(Ok(()), |me| Err(lost_data_message(config, me, url)))
}

async fn refuse_bootstrapped(
    config: &Config,
    dialer: &Dialer,
    other: &Member,
    identity: Identity,
) -> Result<(), String> {
    for url in &other.peer_urls {
        let Ok(remote) = ask::cluster(dialer, url, PEER_TIMEOUT).await else { continue };
        if remote.id == identity.cluster_id {
            refuse_lost(config, identity, &remote, url)?;
        }
    }
    Ok(())
}

async fn plan_join(config: &Config, dialer: &Dialer) -> Result<Plan, String> {
    let cluster = config.join_cluster().map_err(|reason| with_cluster_hint(config, reason))?;
    let others: Vec<String> = cluster
        .members
        .iter()
        .filter(|(name, _)| **name != config.name)
        .flat_map(|(_, urls)| urls)
        .map(Url::to_string)
        .collect();
    let responses = join_all(others.iter().map(|url| ask::cluster(dialer, url, PEER_TIMEOUT))).await;
    let (mut plan, mut reasons) = (None, Vec::new());
    for (url, response) in others.iter().zip(responses) {
        match response {
            Ok(remote) => {
                // A lagging peer may not know yet that this member has run, so every response is checked.
                let joining = match plan {
                    None => join_plan(config, &cluster, &remote)?,
                    Some(joining) => joining,
                };
                if remote.id == joining.identity.cluster_id {
                    refuse_lost(config, joining.identity, &remote, url)?;
                }
                plan = Some(joining);
            }
            Err(reason) => reasons.push(format!("{url}: {reason}")),
        }
    }
    if let Some(plan) = plan {
        return Ok(plan);
    }
    Err(format!(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs \
         (--initial-cluster, --initial-cluster-state existing): {}",
        if reasons.is_empty() { "no other member is named".to_owned() } else { reasons.join("; ") }
    ))
}

fn join_plan(config: &Config, cluster: &InitialCluster, remote: &ask::Cluster) -> Result<Plan, String> {
    let wanted = &cluster.members[&config.name];
    let mut wanted: Vec<String> = wanted.iter().map(Url::to_string).collect();
    wanted.sort();
    if cluster.members.len() != remote.members.len() {
        return Err(format!(
            "error validating peerURLs: member count is unequal: --initial-cluster names {}, the cluster has {}",
            cluster.members.len(),
            remote.members.len()
        ));
    }
    let me = remote.members.iter().find(|member| {
        let mut urls = member.peer_urls.clone();
        urls.sort();
        urls == wanted
    });
    let me = me.ok_or_else(|| {
        format!(
            "error validating peerURLs: the cluster has no member with the peer URLs {} of --initial-cluster; \
             add it first (etcdctl member add)",
            wanted.join(",")
        )
    })?;
    refuse_many_learners(config, remote.members.iter())?;
    let identity = Identity { member_id: me.id, cluster_id: remote.id };
    Ok(Plan { identity, start: Start::Join, is_initialized: false, join_members: remote.members.clone() })
}

/// Members with different limits would accept different membership changes, and then disagree about the quorum.
fn refuse_many_learners<'a>(config: &Config, members: impl Iterator<Item = &'a Member>) -> Result<(), String> {
    let learners = members.filter(|member| member.is_learner).count();
    if learners <= config.max_learners {
        return Ok(());
    }
    Err(format!(
        "membership: too many learner members in cluster: it has {learners}, and --max-learners is {}: give this member the \
         value that the others have",
        config.max_learners
    ))
}

/// The error message for a member that has run before but has no log. Under its old id it would vote and acknowledge
/// entries without its earlier state, and one more failure could lose acknowledged writes
/// (docs/decisions/006-lost-data.md).
pub fn lost_data_message(config: &Config, me: &Member, url: &str) -> String {
    format!(
        "member {:x} has already been bootstrapped: {url} reports that it has run before, but --data-dir {} had no log of \
         it (member/log). If this is another member, correct its --name. If its data is elsewhere (a volume that is not \
         mounted?), give that directory. If its data is lost \
         it must not rejoin under its old id, because it no longer knows what it has voted for and acknowledged, and \
         writes could be lost: replace it while a majority is left (docs/operating.md, \"A member has lost its data\"): \
         etcdctl member remove {:x}, then etcdctl member add {} --peer-urls={}, and start this member with \
         --initial-cluster-state existing and an empty directory",
        me.id,
        config.data_dir.display(),
        me.id,
        config.name,
        me.peer_urls.join(",")
    )
}

/// Refuses a data directory that belongs to a different cluster than the flags describe. The first peer that responds
/// decides. The check passes if none responds.
async fn refuse_other_cluster(config: &Config, dialer: &Dialer, identity: Identity) -> Result<(), String> {
    let Ok(cluster) = config.join_cluster() else { return Ok(()) };
    let others = cluster.members.iter().filter(|(name, _)| **name != config.name).flat_map(|(_, urls)| urls);
    let requests: Vec<_> = others
        .map(|url| {
            Box::pin(
                async move { ask::cluster(dialer, &url.to_string(), PEER_TIMEOUT).await.map(|remote| (url, remote)) },
            )
        })
        .collect();
    if requests.is_empty() {
        return Ok(());
    }
    let Ok(((url, remote), _)) = select_ok(requests).await else { return Ok(()) };
    if remote.id == identity.cluster_id {
        return refuse_exchanged(config, identity, url, &remote);
    }
    Err(format!(
        "--data-dir {} holds member {:x} of cluster {:x}, but {url} of --initial-cluster belongs to \
         cluster {:x}: give this member the right --data-dir, or an empty one",
        config.data_dir.display(),
        identity.member_id,
        identity.cluster_id,
        remote.id
    ))
}

/// Refuses one member's data at another member's address. Both would be unreachable, and would have the same name.
fn refuse_exchanged(config: &Config, identity: Identity, url: &Url, remote: &ask::Cluster) -> Result<(), String> {
    if !config.given_for_first_start.contains(&"initial-advertise-peer-urls") {
        return Ok(());
    }
    let advertised: Vec<String> = config.initial_advertise_peer_urls.iter().map(Url::to_string).collect();
    let is_here = |member: &&Member| member.peer_urls.iter().any(|url| advertised.contains(url));
    let Some(owner) = remote.members.iter().find(|member| member.id != identity.member_id && is_here(member)) else {
        return Ok(());
    };
    let Some(stored) = remote.members.iter().find(|member| member.id == identity.member_id) else {
        return Err(format!(
            "--data-dir {} holds member {:x}, which was removed from the cluster, according to {url}: to start member {:x} here, \
             delete this directory first",
            config.data_dir.display(),
            identity.member_id,
            owner.id
        ));
    };
    Err(format!(
        "--data-dir {} holds member {:x} ({}), but at --initial-advertise-peer-urls {} the cluster has member {:x} ({}), \
         according to {url}: were the data directories of two members exchanged, or their flags?",
        config.data_dir.display(),
        identity.member_id,
        stored.name,
        advertised.join(","),
        owner.id,
        owner.name
    ))
}

/// Adds a hint to etcd's error message about `--initial-cluster`.
fn with_cluster_hint(config: &Config, reason: String) -> String {
    let name = &config.name;
    if reason.starts_with("couldn't find local name") {
        return format!("{reason} (--name; --initial-cluster is {:?})", config.initial_cluster);
    }
    if reason.starts_with("error setting up initial cluster") {
        return format!(
            "{reason} (--initial-cluster is {:?}, not NAME=http://HOST:PORT,NAME=…)",
            config.initial_cluster
        );
    }
    if reason.contains("but missing from --initial-") {
        return format!("{reason}: both must list the same URLs for {name}");
    }
    with_flag("--initial-cluster", reason)
}

/// Appends the flag to an error message that does not mention it.
fn with_flag(flag: &str, reason: String) -> String {
    if reason.contains(flag) { reason } else { format!("{reason} ({flag})") }
}

/// Resolves `host:port` to its first address.
fn resolve(authority: &str) -> Option<SocketAddr> {
    authority.to_socket_addrs().ok()?.next()
}
