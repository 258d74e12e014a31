//! Determines the member id, the cluster id, and whether the member bootstraps, joins or restarts.
//!
//! Nothing is written, unless the member learns that it has run before, or gets a new id (`rejoin`).

use super::errors::{advice_to_add, unreadable, with_cluster_hint};
use super::learners::refuse_many_learners;
use super::old_etcd::refuse_old_etcd;
use super::plan::{Plan, members_of};
use super::refusals::{check_directory, refuse_exchanged, refuse_lost, remember_run, resolve};
use super::rejoin::{self, Survey};
use super::tuning::store_settings;
use super::{data_dir, forced, import, restored, wal_path};
use crate::StartError;
use config::{ClusterError, ClusterState, Config, Discovery, InitialCluster};
use disk::Overlay;
use futures_util::future::{FutureExt, try_join};
use member::boot::{Start, dirs};
use member::log::Identity;
use net::Dialer;
use prost::Message;
use proto::raftpb;
use store::roster::{self, Member};
use syntax::Url;

/// The discovery that must precede [`plan`], if any. A member with data needs neither DNS nor the discovery service.
///
/// # Errors
/// If the data directory cannot be read.
pub fn pending_discovery(config: &Config) -> Result<Option<&Discovery>, StartError> {
    let Some(discovery) = &config.discovery else { return Ok(None) };
    let Some(identity) = stored_identity(config)? else { return Ok(Some(discovery)) };
    // See `restart_mode`.
    if config.initial_cluster_state == ClusterState::New && is_first_start(config) {
        let _lock = data_dir::lock(config)?;
        let roster = member::boot::roster(&Overlay::new(&data_dir::open(config)?), store_settings(config, identity));
        if roster.is_ok_and(|roster| roster.members().len() == 0) {
            return Ok(Some(discovery));
        }
    }
    if matches!(discovery, Discovery::Service(_)) {
        tracing::warn!("discovery token is ignored since cluster already initialized; valid logs are found");
    }
    Ok(None)
}

/// Determines the member's identity from its data directory, its flags and its peers.
/// `discovered` takes the place of `--initial-cluster`.
///
/// Call this before binding the ports. A peer that starts at the same time and queries this member then gets
/// "connection refused", instead of waiting on a port that is not served yet.
///
/// # Errors
/// One line that names the cause and the flag.
pub async fn plan(config: &Config, dialer: &Dialer, discovered: Option<InitialCluster>) -> Result<Plan, StartError> {
    check_directory(config)?;
    match stored_identity(config)? {
        Some(identity) if config.force_new_cluster => {
            forced::refuse_leftover(config, identity)?;
            let begins_at = restored::check(config, dialer, identity).await?;
            tracing::warn!(
                "removing all other members from the cluster (--force-new-cluster); start without this flag the next time, \
                 unless this start ends before the member serves clients"
            );
            Ok(Plan {
                identity,
                begins_at,
                start: Start::ForceNewCluster,
                is_initialized: true,
                join_members: Vec::new(),
            })
        }
        Some(identity) => {
            if is_first_start(config) {
                if let Some(plan) = rejoin::instead_of_restart(config, dialer, identity).await? {
                    return Ok(plan);
                } else if stored_identity(config)?.is_none() {
                    return plan_new(config, dialer, discovered).await;
                }
            }
            refuse_exchanged(config, dialer, identity).await?;
            let start = restart_mode(config, identity, discovered);
            let begins_at = restored::check(config, dialer, identity).await?;
            Ok(Plan { identity, begins_at, start, is_initialized: true, join_members: Vec::new() })
        }
        None => match (rejoin::resume(config, dialer).await?, config.initial_cluster_state) {
            (Some(plan), _) => Ok(plan),
            (None, ClusterState::New) => plan_new(config, dialer, discovered).await,
            (None, ClusterState::Existing) => plan_join(config, dialer, discovered).await,
        },
    }
}

pub fn is_first_start(config: &Config) -> bool {
    config.data_dir.join(dirs::FIRST_START).exists()
}

/// The start mode of a member that already has a log.
///
/// A first start may have crashed after creating the log but before writing its first entries. If the flags still
/// describe that new cluster, it is bootstrapped now. This has no effect on a log with entries.
fn restart_mode(config: &Config, identity: Identity, discovered: Option<InitialCluster>) -> Start {
    let Ok(cluster) = discovered.map_or_else(|| config.join_cluster(), Ok) else { return Start::Join };
    let (cluster_id, members) = members_of(&cluster, &config.initial_cluster_token);
    let is_same = cluster_id == identity.cluster_id && members.contains_key(&identity.member_id);
    if is_same && config.initial_cluster_state == ClusterState::New {
        Start::New(members.values().map(bootstrap_change).collect())
    } else {
        Start::Join
    }
}

/// The identity in the data directory, if it contains a member.
fn stored_identity(config: &Config) -> Result<Option<Identity>, StartError> {
    if let Some(identity) = import::identity(config)? {
        return Ok(Some(identity));
    }
    if !wal_path::log(config).is_dir() {
        return Ok(None);
    }
    // Another process may be writing these files.
    let _lock = data_dir::lock(config)?;
    member::boot::identity(&data_dir::open(config)?).map_err(|fault| unreadable(config, fault))
}

async fn plan_new(config: &Config, dialer: &Dialer, discovered: Option<InitialCluster>) -> Result<Plan, StartError> {
    let cluster = discovered.map_or_else(|| config.new_cluster_with(&resolve), Ok);
    let cluster = cluster.map_err(|error| with_cluster_hint(config, error))?;
    if let Some(record) = cluster.warning() {
        telemetry::logging::emit(&record);
    }
    let (cluster_id, members) = members_of(&cluster, &config.initial_cluster_token);
    let me = members
        .values()
        .find(|member| member.name == config.name)
        .ok_or_else(|| StartError::Config(ClusterError::NameMissing(config.name.clone()).to_string()))?;
    let identity = Identity { member_id: me.id, cluster_id };
    let others = members.values().filter(|member| member.id != me.id);
    let others: Vec<String> = others.flat_map(|member| member.peer_urls.clone()).collect();
    let versions = refuse_old_etcd(dialer, others.iter().collect());
    let ((), survey) = try_join(versions, Survey::take(dialer, &others).map(Ok)).await?;
    let begins_at = survey.begun(cluster_id).next().is_none().then_some(1);
    if let Some(plan) = rejoin::instead_of_bootstrap(config, dialer, (me, cluster_id), &others, survey).await? {
        return Ok(plan);
    }
    let changes = members.values().map(bootstrap_change).collect();
    Ok(Plan { identity, begins_at, start: Start::New(changes), is_initialized: false, join_members: Vec::new() })
}

/// The entry that adds an initial member, encoded as in etcd.
fn bootstrap_change(member: &Member) -> bytes::Bytes {
    let change = raftpb::ConfChange {
        r#type: raftpb::ConfChangeType::ConfChangeAddNode.into(),
        node_id: member.id.0,
        context: roster::member_to_json(member).into(),
        ..raftpb::ConfChange::default()
    };
    change.encode_to_vec().into()
}

fn uses_srv(config: &Config) -> bool {
    matches!(config.discovery, Some(Discovery::Srv { .. }))
}

async fn plan_join(config: &Config, dialer: &Dialer, discovered: Option<InitialCluster>) -> Result<Plan, StartError> {
    let cluster = discovered.map_or_else(|| config.join_cluster(), Ok);
    let cluster = cluster.map_err(|error| with_cluster_hint(config, error))?;
    let others = cluster.other_urls(&config.name);
    let survey = Survey::take(dialer, &others).await;
    refuse_old_etcd(dialer, survey.lists.iter().map(|(url, _)| url).collect()).await?;
    rejoin::instead_of_join(config, dialer, best_join_plan(config, &cluster, &survey), &others, survey).await
}

fn best_join_plan(config: &Config, cluster: &InitialCluster, survey: &Survey) -> Result<Plan, StartError> {
    let Survey { lists: remotes, failures: reasons } = survey;
    // A lagging peer may not know that this member has run, so every list is checked for that.
    let check_lost = |plan: &Plan| {
        let mut peers = remotes.iter().filter(|(_, remote)| remote.id == plan.identity.cluster_id);
        peers.try_for_each(|(url, remote)| refuse_lost(config, plan.identity, remote, url))
    };
    // It may also lack this member, or list the one that it replaces at the same URLs. One usable list is enough.
    let plans = remotes.iter().map(|(_, remote)| join_plan(config, cluster, remote));
    let best = plans.min_by_key(|plan| (plan.is_err(), plan.as_ref().is_ok_and(|plan| check_lost(plan).is_err())));
    if let Some(plan) = best.transpose()? {
        check_lost(&plan).inspect_err(|_| remember_run(config, plan.identity.member_id))?;
        return Ok(plan);
    }
    Err(StartError::Join(format!(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs \
         ({}, --initial-cluster-state existing): {}",
        source_flag(config),
        if reasons.is_empty() { "no other member is named".to_owned() } else { reasons.join("; ") }
    )))
}

/// The flag from which a joining member knows the others.
fn source_flag(config: &Config) -> &'static str {
    if uses_srv(config) { "--discovery-srv" } else { "--initial-cluster" }
}

fn join_plan(config: &Config, cluster: &InitialCluster, remote: &peer::Cluster) -> Result<Plan, StartError> {
    let wanted = &cluster.members[&config.name];
    let mut wanted: Vec<String> = wanted.iter().map(Url::to_string).collect();
    wanted.sort();
    let me = remote.members.iter().find(|member| {
        let mut urls = member.peer_urls.clone();
        urls.sort();
        // A record has a host name, but the member may have been added with its address.
        urls == wanted || (uses_srv(config) && config.is_advertised_with(&urls, &resolve))
    });
    let advice =
        me.map_or_else(|| format!("; add this member first: {}", advice_to_add(config, &wanted)), |_| String::new());
    if cluster.members.len() != remote.members.len() {
        return Err(StartError::Join(format!(
            "error validating peerURLs: member count is unequal: {} names {}, the cluster has {}{advice}",
            source_flag(config),
            cluster.members.len(),
            remote.members.len()
        )));
    }
    let me = me.ok_or_else(|| {
        StartError::Join(format!(
            "error validating peerURLs: the cluster has no member with the peer URLs {} of {}{advice}",
            wanted.join(","),
            source_flag(config)
        ))
    })?;
    refuse_many_learners(config, remote.members.iter())?;
    let identity = Identity { member_id: me.id, cluster_id: remote.id };
    Ok(Plan {
        identity,
        begins_at: None,
        start: Start::Join,
        is_initialized: false,
        join_members: remote.members.clone(),
    })
}
