//! Gives a member that has lost its data a new id in its cluster.
//!
//! The flags of such a member still describe its first start, and would make it use its old id or create a second
//! cluster. Each start without established data therefore asks the peers first. With `--auto-rejoin` the member asks the leader to
//! replace it. Without the flag it only takes the place that an operator has made for it.
//!
//! Invariants:
//!
//! - Files are set aside only after their id is removed, or if they hold a mere bootstrap. Until then, the rejoin may
//!   still be refused.
//! - The peers are recorded before the files are set aside, so an interrupted rejoin continues at the next start.

mod requester;
mod survey;

pub use survey::Survey;

use super::errors::{refused, unreadable, unwritable};
use super::plan::{Plan, members_of};
use super::tuning::store_settings;
use super::{data_dir, repair_log};
use crate::StartError;
use config::{ClusterState, Config};
use disk::{OsDisk, Overlay};
use member::boot::dirs;
use member::boot::repair::{Peers, last_archive, set_aside};
use member::first_start;
use member::log::Identity;
use member::rejoin::{Data, abandon_bootstrap, is_outgrown, is_successor};
use net::Dialer;
use node::Handle;
use requester::{Admitted, Requester};
use std::collections::BTreeSet;
use std::time::Duration;
use store::roster::{Member, Roster, identity};
use syntax::url;

const EMPTY: &str = "this member has no data";
/// How often a member that waits for its first leader asks its peers. Another cluster sends it nothing that it accepts.
const SURVEY_INTERVAL: Duration = Duration::from_secs(1);

/// For an empty directory whose flags create a cluster with the member `me`. Returns `None` if it may do that.
pub async fn instead_of_bootstrap(
    config: &Config,
    dialer: &Dialer,
    (me, cluster_id): (&Member, u64),
    peer_urls: &[String],
    survey: Survey,
) -> Result<Option<Plan>, StartError> {
    if peer_urls.is_empty() {
        refuse_interrupted(config)?;
    }
    let mut requester = Requester::new(config, dialer, Data::FirstStart(me.id), Some(cluster_id), peer_urls);
    requester.own_urls.clone_from(&me.peer_urls);
    let has_earlier_cluster = survey.has_earlier_cluster(dialer, cluster_id, &config.initial_cluster_token).await;
    let admitted = requester.run(survey, EMPTY).await?;
    if admitted.is_none() && has_earlier_cluster {
        // The record makes this first start strict, also after a restart while that cluster is down.
        super::refusals::remember_run(config, me.id);
    }
    admitted.map(|admitted| finish(config, admitted, None, EMPTY)).transpose()
}

/// Refuses a cluster of one in a directory whose logs were set aside, and whose record of the peers is lost. The member
/// would serve an empty store to the clients of its cluster.
fn refuse_interrupted(config: &Config) -> Result<(), StartError> {
    if !config.data_dir.join("member").is_dir() {
        return Ok(());
    }
    let files = last_archive(&data_dir::open(config)?);
    let Some(files) = files.map_err(|fault| unreadable(config, fault))? else { return Ok(()) };
    let message = format!(
        "--data-dir {} has only files that were set aside ({files}), as after an interrupted rejoin, and the flags name \
         no other member: list all members in --initial-cluster, with --initial-cluster-state existing. To create an \
         empty cluster, move the data directory aside",
        config.data_dir.display()
    );
    Err(refused(config, message))
}

/// For a directory without a log. Continues a rejoin that has set the old files aside, whatever the flags describe.
pub async fn resume(config: &Config, dialer: &Dialer) -> Result<Option<Plan>, StartError> {
    if !config.data_dir.join(dirs::REJOINING).exists() {
        return Ok(None);
    }
    let recorded = Peers::read(&data_dir::open(config)?).map_err(|fault| unreadable(config, fault))?;
    let Some(Peers { cluster_id, mut urls }) = recorded else { return Ok(None) };
    urls.extend(known_urls(config, &Roster::default()));
    let requester = Requester::new(config, dialer, Data::Empty, Some(cluster_id), &urls);
    let (survey, cause) = (requester.survey().await, format!("a rejoin was interrupted ({})", dirs::REJOINING));
    requester.run(survey, &cause).await?.map(|admitted| finish(config, admitted, None, &cause)).transpose()
}

/// For an empty directory whose flags join a cluster. `joined` is the result that these flags alone have.
pub async fn instead_of_join(
    config: &Config,
    dialer: &Dialer,
    joined: Result<Plan, StartError>,
    peer_urls: &[String],
    survey: Survey,
) -> Result<Plan, StartError> {
    let applies = match &joined {
        Ok(plan) => config.auto_rejoin && is_successor(plan.identity.member_id),
        Err(StartError::DataLost { .. } | StartError::Join(_)) if config.auto_rejoin => !peer_urls.is_empty(),
        // The flags may be those of a member that `etcdctl member replace` has removed.
        Err(StartError::Join(_)) => survey.reports(dialer, None).await.iter().any(|report| !report.removed.is_empty()),
        Err(_) => false,
    };
    if !applies {
        return joined;
    }
    match Requester::new(config, dialer, Data::Empty, None, peer_urls).run(survey, EMPTY).await {
        Ok(Some(admitted)) => finish(config, admitted, None, EMPTY),
        Err(error) if config.auto_rejoin => Err(error),
        _ => joined,
    }
}

/// For a directory with the first-start marker. Returns `None` if that start may continue, or if it was set aside
/// to begin again with a longer list.
pub async fn instead_of_restart(
    config: &Config,
    dialer: &Dialer,
    identity: Identity,
) -> Result<Option<Plan>, StartError> {
    let Identity { member_id, cluster_id } = identity;
    let disk = data_dir::open(config)?;
    let _locks = data_dir::lock_all(config, &disk)?;
    // The overlay keeps this read from changing the files. Damage is reported when the data is opened.
    let roster = member::boot::roster(&Overlay::new(&disk), store_settings(config, identity)).unwrap_or_default();
    let peer_urls = known_urls(config, &roster);
    let mut requester = Requester::new(config, dialer, Data::FirstStart(member_id), Some(cluster_id), &peer_urls);
    requester.files = Some(&disk);
    let (survey, cause) = (requester.survey().await, format!("the files of member {member_id:x} are out of date"));
    if survey.is_blank() && adopt_longer_list(config, &disk, identity, &roster)? {
        return Ok(None);
    }
    requester.run(survey, &cause).await?.map(|admitted| finish(config, admitted, Some(&disk), &cause)).transpose()
}

/// Sets a bootstrap aside if the flags have outgrown it, and returns whether it has. Warns of any other difference.
fn adopt_longer_list(config: &Config, disk: &OsDisk, own: Identity, roster: &Roster) -> Result<bool, StartError> {
    let is_new = config.initial_cluster_state == ClusterState::New && config.discovery.is_none();
    let is_founding = is_new && roster.members().len() > 0 && !roster.members().any(Member::has_run);
    let Some(cluster) = config.join_cluster().ok().filter(|_| is_founding) else { return Ok(false) };
    let (derived, listed) = members_of(&cluster, &config.initial_cluster_token);
    if config.auto_rejoin
        && config.strict_first_start
        && is_outgrown(roster, &Vec::from_iter(listed.into_values()))
        && let Some(files) = abandon_bootstrap(disk, own.member_id).map_err(|fault| unreadable(config, fault))?
    {
        tracing::info!(files, "repeating the first start with the longer --initial-cluster");
        return Ok(true);
    }
    if derived != own.cluster_id {
        tracing::warn!(
            members = Vec::from_iter(roster.members().map(|member| member.name.as_str())).join(","),
            advice = "start these members with the earlier list, because they may have data. If none has, delete this \
                      member's data directory, and start it again",
            "continuing a first start that was made with another --initial-cluster"
        );
    }
    Ok(false)
}

/// For a member that is beyond repair. `peer_urls` are those of the others, and the caller holds the locks of `disk`.
pub async fn replace_damaged(
    config: &Config,
    dialer: &Dialer,
    disk: &OsDisk,
    identity: Option<Identity>,
    peer_urls: &[String],
    cause: &str,
) -> Result<Plan, StartError> {
    let data = identity.map_or(Data::Empty, |identity| Data::Lost(identity.member_id));
    let mut requester = Requester::new(config, dialer, data, identity.map(|identity| identity.cluster_id), peer_urls);
    requester.files = Some(disk);
    let survey = requester.survey().await;
    let admitted = requester.run(survey, cause).await?.expect("a member without usable data never keeps its id");
    finish(config, Admitted { has_lost_data: true, ..admitted }, Some(disk), cause)
}

/// For a running member that has learned of its removal. Returns an error if its next start can join under a new id,
/// and leaves the first-start marker, so that this start asks the peers.
pub async fn check_replaced(
    config: &Config,
    dialer: &Dialer,
    disk: &OsDisk,
    handle: &Handle,
) -> Result<(), StartError> {
    let node::Settings { member_id, cluster_id, .. } = *handle.settings();
    let is_first_start = handle.peers().is_checking_first_start();
    if is_first_start {
        super::refusals::remember_run(config, member_id);
    } else if !config.auto_rejoin {
        return Ok(());
    }
    // A member that has bootstrapped its removed id again may be ahead of the addition.
    if !is_first_start || config.initial_cluster_state == ClusterState::Existing {
        let peer_urls = known_urls(config, handle.view().roster());
        let requester = Requester::new(config, dialer, Data::Intact(member_id), Some(cluster_id), &peer_urls);
        if !requester.may_return().await {
            return Ok(());
        }
    }
    if !is_first_start {
        // A start with intact files asks no peer, and would only learn of its removal again.
        first_start::begin(disk, first_start::Role::Joiner).map_err(|fault| unwritable(config, fault))?;
    }
    let message = format!(
        "--data-dir {} holds member {member_id:x}, which was removed: start again to join in place of it",
        config.data_dir.display()
    );
    Err(StartError::Removed { member_id: member_id.0, message })
}

/// For a member that waits for its first leader. Resolves when a cluster has another id for it, which its next start takes.
///
/// After a change of the size, the flags derive a cluster that will never begin. A member that has started before it was
/// added, or while its peers were down, would wait for that one forever. So would a joining member that has restarted
/// before its first entries, and was removed and added again: it calls no peer, so none reports the removal.
///
/// It also resolves when a peer waits with a longer list. Only a new process can have that list in its flags.
pub async fn until_listed_elsewhere(config: &Config, dialer: &Dialer, handle: &Handle) -> StartError {
    let node::Settings { member_id, cluster_id, .. } = *handle.settings();
    let (own_urls, token) = (url::to_strings(&config.initial_advertise_peer_urls), &config.initial_cluster_token);
    let is_derived = member_id == identity::member_id(&own_urls, token, None);
    let is_waiting =
        || config.auto_rejoin && handle.peers().is_checking_first_start() && handle.status().leader_changes == 0;
    while is_waiting() {
        tokio::time::sleep(SURVEY_INTERVAL).await;
        let peer_urls = known_urls(config, &Roster::default());
        let is_empty = handle.view().roster().members().len() == 0;
        let mut listing = None;
        if is_derived {
            let mut survey = Survey::take(dialer, &peer_urls).await;
            if config.strict_first_start
                && let Err(error) = survey.refuse_longer_list(|listed| is_outgrown(handle.view().roster(), listed))
                && is_waiting()
            {
                return error;
            }
            survey.lists.retain(|(_, list)| list.members.iter().any(Member::has_run));
            listing = survey.original_cluster(dialer, cluster_id, &own_urls, config).await;
        }
        if listing.is_none() && is_empty {
            let requester = Requester::new(config, dialer, Data::Intact(member_id), Some(cluster_id), &peer_urls);
            listing = requester.may_return().await.then_some(cluster_id);
        }
        if let Some(original) = listing
            && is_waiting()
        {
            let message =
                format!("cluster {original:x} has begun already, and lists this member: start again to join it");
            return StartError::Removed { member_id: member_id.0, message };
        }
    }
    std::future::pending().await
}

/// The peer URLs in the flags and in `roster`. Either may be out of date.
fn known_urls(config: &Config, roster: &Roster) -> Vec<String> {
    let named = config.join_cluster().into_iter().flat_map(|cluster| cluster.other_urls(&config.name));
    named.chain(roster.members().flat_map(|member| member.peer_urls.clone())).collect()
}

/// Sets the `old` files aside. Records a repair if the member had lost its data, and not if an operator has only removed
/// and added it.
fn finish(config: &Config, admitted: Admitted, old: Option<&OsDisk>, cause: &str) -> Result<Plan, StartError> {
    let Admitted { plan, has_lost_data } = admitted;
    let Identity { member_id: id, cluster_id } = plan.identity;
    let urls: BTreeSet<_> = plan.join_members.iter().flat_map(|member| member.peer_urls.clone()).collect();
    let peers = Peers { cluster_id, urls: urls.into_iter().collect() };
    // The logs may be the only place that names the peers. Without the record, a start after a crash here would find an
    // empty directory, and follow its flags.
    let files = old.map(|disk| peers.record(disk).and_then(|()| set_aside(disk)));
    let files = files.transpose().map_err(|fault| unreadable(config, fault))?;
    tracing::info!("local-member-id" = format!("{id:x}"), cause, files, "joining the cluster under a new id");
    // A start that failed later may already have recorded this rejoin.
    let prefix = format!("now member {id:x}: ");
    let is_recorded = || repair_log::last_cause(config).is_some_and(|last| last.starts_with(&prefix));
    if (has_lost_data || is_successor(id)) && (files.is_some() || !is_recorded()) {
        repair_log::record(config, repair_log::Kind::Rejoin, &format!("{prefix}{cause}"), files.as_deref());
    }
    Ok(plan)
}
