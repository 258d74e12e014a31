//! Checks that refuse a start because the data directory, the flags and the peers contradict each other.
//!
//! No check writes anything, but a refusal may be remembered. A member that has data is never refused because of a peer alone.

use super::errors::{advice, inaccessible, lost_data, refused, unwritable, with_flag};
use super::tuning::store_settings;
use super::{data_dir, import, v2_keys, wal_dir};
use crate::StartError;
use config::Config;
use disk::Overlay;
use futures_util::future::select_ok;
use member::ids::MemberId;
use member::log::Identity;
use net::Dialer;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use store::roster::{Member, Roster};
use syntax::Url;

/// The timeout for fetching cluster information from another member (etcd: 1 s).
pub const PEER_TIMEOUT: Duration = Duration::from_secs(1);

/// Refuses a data directory that is unusable or has unexpected contents. Writes nothing.
///
/// # Errors
/// One line that names the cause and the flag.
pub fn check_directory(config: &Config) -> Result<(), StartError> {
    let remedy = || config.data_dir.read_dir().err().map(|error| advice(config, &error)).unwrap_or_default();
    config
        .check_data_dir()
        .map_err(|error| inaccessible(config, with_flag("--data-dir", error.to_string()) + &remedy(), error.source))?;
    refuse_foreign_directory(config)
}

/// Refuses a subdirectory of a data directory, where the member would start empty. Also refuses an interrupted restore,
/// etcd data that cannot be imported, and a misplaced write-ahead log.
fn refuse_foreign_directory(config: &Config) -> Result<(), StartError> {
    let data_dir = config.data_dir.display();
    for inside in [["log", "store"], ["wal", "snap"]] {
        if inside.iter().all(|name| config.data_dir.join(name).is_dir()) && !config.data_dir.join("member").exists() {
            let message = format!(
                "--data-dir {data_dir} is a subdirectory of a data directory ({}): give the directory above it",
                inside.join(", ")
            );
            return Err(refused(config, message));
        }
    }
    // The unit's data directory is /var/lib/etcd/default, but a backup is often restored to /var/lib/etcd.
    let has_member = |directory: &Path| directory.join("member").is_dir();
    if config.data_dir.ends_with("default")
        && !has_member(&config.data_dir)
        && let Some(parent) = config.data_dir.parent().filter(|parent| has_member(parent))
    {
        let message = format!(
            "--data-dir {data_dir} is a subdirectory of a data directory (member): give the directory above it, or \
             move {} into it",
            parent.join("member").display()
        );
        return Err(refused(config, message));
    }
    let is_interrupted = config.data_dir.join("restore.partial").exists() && !config.data_dir.join("member").exists();
    if is_interrupted && config.initial_restore.is_none() {
        let message = format!(
            "--data-dir {data_dir} holds a restore that was interrupted (restore.partial): restore the backup again"
        );
        return Err(refused(config, message));
    }
    import::check(config)?;
    v2_keys::check(config)?;
    wal_dir::check(config)
}

/// Refuses a start without data if the peer at `url` reports that this member has run before.
pub fn refuse_lost(config: &Config, identity: Identity, remote: &peer::Cluster, url: &str) -> Result<(), StartError> {
    remote.has_run(identity.member_id).map_or(Ok(()), |me| Err(lost_data(config, me, url)))
}

/// Records that the member `id` has run before, although this directory lacks its data. The reason for the refusal
/// matters more than an error here.
pub fn remember_run(config: &Config, id: MemberId) {
    let remembered = data_dir::open(config)
        .and_then(|disk| member::first_start::remember_run(&disk, id).map_err(|fault| unwritable(config, fault)));
    if let Err(error) = remembered {
        tracing::warn!(%error, "cannot record that this member has run before; do not start it while its peers are down");
    }
}

/// Refuses one member's data at another member's address. Both would be unreachable, and would have the same name.
///
/// The member's own data and a peer of its cluster must agree, because either can be out of date.
pub async fn refuse_exchanged(config: &Config, dialer: &Dialer, identity: Identity) -> Result<(), StartError> {
    if !config.given_for_first_start.contains(&"initial-advertise-peer-urls") {
        return Ok(());
    }
    let Some((url, remote)) = first_peer(config, dialer, identity).await else { return Ok(()) };
    let advertised: Vec<String> = config.initial_advertise_peer_urls.iter().map(Url::to_string).collect();
    let is_owner = |member: &Member| {
        member.id != identity.member_id && member.peer_urls.iter().any(|url| advertised.contains(url))
    };
    let Some(owner) = remote.members.iter().find(|member| is_owner(member)) else { return Ok(()) };
    // The data of an etcd member cannot be read before its import.
    let own = member::boot::roster(&Overlay::new(&data_dir::open(config)?), store_settings(config, identity));
    let stored = remote.members.iter().find(|member| member.id == identity.member_id);
    // The successor of a damaged member has the same address. If only the old log is back, the store is the successor's.
    let is_outdated = |roster: &Roster| roster.is_removed(identity.member_id);
    let is_replaced = stored.is_none() && own.as_ref().map_or_else(member::boot::repair::is_needed_after, is_outdated);
    if (is_replaced && config.auto_rejoin) || own.is_ok_and(|roster| !roster.members().any(is_owner)) {
        return Ok(());
    }
    let message = format!(
        "--data-dir {} holds member {:x} ({}), but at --initial-advertise-peer-urls {} the cluster has member {:x} ({}), \
         according to {url}: were the data directories of two members exchanged, or their flags?",
        config.data_dir.display(),
        identity.member_id,
        stored.map_or("not listed", |member| &member.name),
        advertised.join(","),
        owner.id,
        owner.name
    );
    Err(refused(config, message))
}

/// The URL and the member list of the first peer in `--initial-cluster` that responds for this member's cluster.
async fn first_peer(config: &Config, dialer: &Dialer, identity: Identity) -> Option<(String, peer::Cluster)> {
    let others = config.join_cluster().ok()?.other_urls(&config.name);
    let request = |url: String| async move {
        let remote = peer::fetch_cluster(dialer, &url, PEER_TIMEOUT).await.ok();
        remote.filter(|remote| remote.id == identity.cluster_id).map(|remote| (url, remote)).ok_or(())
    };
    let requests: Vec<_> = others.into_iter().map(|url| Box::pin(request(url))).collect();
    if requests.is_empty() {
        return None;
    }
    select_ok(requests).await.ok().map(|(first, _)| first)
}

/// Resolves `host:port` to its addresses, if it has any.
pub fn resolve(authority: &str) -> Vec<SocketAddr> {
    os::resolve(authority).unwrap_or_default()
}
