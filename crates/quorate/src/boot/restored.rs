//! Lets the data of `etcdutl cluster restore` start only once.
//!
//! The operator keeps the folders, and may copy them to the hosts again after the next loss. A majority of such members
//! would serve the state of that restore under the id of the real cluster. Other restores may go back on purpose, so
//! only this command marks its data.

use super::data_dir;
use super::errors::{refused, unwritable};
use super::rejoin::Survey;
use super::tuning::store_settings;
use crate::StartError;
use config::Config;
use disk::{OsDisk, Overlay};
use member::boot::dirs;
use member::log::Identity;
use net::Dialer;
use node::Handle;
use store::roster::Member;

/// Returns [`Plan::begins_at`](super::Plan::begins_at). Fails if the cluster has gone on, and does not await this data.
pub(super) async fn check(config: &Config, dialer: &Dialer, identity: Identity) -> Result<Option<i64>, StartError> {
    if !config.data_dir.join(dirs::RESTORED).exists() {
        return Ok(None);
    }
    let _lock = data_dir::lock(config)?;
    // An older build leaves the marker when it runs. Damage is reported when the data is opened.
    let roster = member::boot::roster(&Overlay::new(&data_dir::open(config)?), store_settings(config, identity));
    let Some(roster) = roster.ok().filter(|roster| !roster.members().any(Member::has_run)) else { return Ok(None) };
    let others = roster.members().filter(|member| member.id != identity.member_id);
    let survey = Survey::take(dialer, &others.flat_map(|member| member.peer_urls.clone()).collect::<Vec<_>>()).await;
    let is_awaited =
        |member: &Member| member.id == identity.member_id && !member.has_run() && !config.force_new_cluster;
    match survey.begun(identity.cluster_id).find(|(_, list)| !list.members.iter().any(is_awaited)) {
        Some((url, _)) => Err(refused(
            config,
            format!(
                "this member has the data of an earlier restore, and the peer at {url} shows that the cluster has gone on \
                 since. Move {} aside, and start the member without it. If only a minority has later data, run \
                 `etcdctl doctor` there",
                config.data_dir.display()
            ),
        )),
        None => Ok(known_revision(&survey, identity.cluster_id)),
    }
}

/// The highest revision of the peers that await this member, or 1. They may have missed its earlier run, unless one has a
/// leader. An older build does not tell, and is believed.
fn known_revision(survey: &Survey, cluster_id: u64) -> Option<i64> {
    survey.begun(cluster_id).try_fold(1, |highest, (_, list)| {
        Some(list.summary.as_ref().filter(|summary| !summary.has_leader)?.lineage.revision.max(highest))
    })
}

/// Removes the marker, which must be gone before a peer can see this member run. A start without a leader keeps it.
pub async fn use_restore(config: &Config, handle: &Handle, disk: &OsDisk) -> Result<(), StartError> {
    if config.data_dir.join(dirs::RESTORED).exists() && !handle.view().roster().members().any(Member::has_run) {
        handle.until_leader().await;
        if handle.is_stopping() {
            return std::future::pending().await;
        }
    }
    member::boot::use_restore(disk).map_err(|fault| unwritable(config, fault))
}
