//! Lets the data of `etcdutl cluster restore` start only once.
//!
//! The operator keeps the folders, and may copy them to the hosts again after the next loss. A majority of such members
//! would serve the state of that restore under the id of the real cluster. Other restores may go back on purpose, so
//! only this command marks its data.

use super::data_dir;
use super::errors::refused;
use super::rejoin::Survey;
use super::tuning::store_settings;
use crate::StartError;
use config::Config;
use disk::Overlay;
use member::boot::dirs;
use member::log::Identity;
use net::Dialer;
use store::roster::Member;

/// Whether this start would begin a cluster with such data. Fails if the cluster has gone on, and does not await it.
pub(super) async fn begins_cluster(config: &Config, dialer: &Dialer, identity: Identity) -> Result<bool, StartError> {
    if config.begin_anew || !config.data_dir.join(dirs::RESTORED).exists() {
        return Ok(false);
    }
    let _lock = data_dir::lock(config)?;
    // An older build leaves the marker when it runs. Damage is reported when the data is opened.
    let roster = member::boot::roster(Overlay::new(data_dir::open(config)?), store_settings(config, identity));
    let Some(roster) = roster.ok().filter(|roster| !roster.members().any(Member::has_run)) else { return Ok(false) };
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
        None => Ok(survey.begun(identity.cluster_id).next().is_none()),
    }
}
