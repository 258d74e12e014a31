//! Creates a member of a new cluster from a backup.

use super::{dirs, raft_conf_state};
use crate::log::{Identity, Log};
use crate::{Fault, limits};
use bolt::ReadAt;
use disk::Disk;
use raft::{Append, AppendMark, HardState, SnapshotMeta};
use store::{RestoredCluster, Store};

/// Writes the two logs of a member from a backup. The write-ahead log is empty and starts at the store's position, so
/// members that join later receive a snapshot and not only the later entries.
///
/// All initial members record a vote for the first voter, as members restored by etcd's `etcdutl` do. Both kinds can
/// therefore form one cluster.
///
/// # Errors
/// If a disk operation fails, the disk already holds a member, or the image is incomplete. The written files are then
/// unusable.
pub fn restore(
    disk: &dyn Disk,
    identity: Identity,
    image: &dyn ReadAt,
    beginning: &RestoredCluster,
    settings: store::Settings,
) -> Result<Store, Fault> {
    let mut store = Store::create(disk, dirs::STORE, settings)?;
    store.restore(image, beginning)?;
    let RestoredCluster { index, term, .. } = *beginning;
    let conf_state = raft_conf_state(&store.view().conf_state());
    let vote = conf_state.voters.first().copied().unwrap_or_default();
    begin_log(disk, identity, SnapshotMeta { index, term, conf_state }, HardState { term, vote, commit: index }, &[])?;
    Ok(store)
}

/// Writes a log that starts at a position that the store has already reached.
pub(crate) fn begin_log(
    disk: &dyn Disk,
    identity: Identity,
    position: SnapshotMeta,
    hard_state: HardState,
    entries: &[raft::Entry],
) -> Result<(), Fault> {
    let mut log = Log::create(disk, dirs::LOG, identity, limits::LOG_SEGMENT_BYTES)?;
    let append = Append {
        mark: AppendMark::default(),
        entries: entries.to_vec(),
        hard_state: Some(hard_state),
        snapshot: Some(position),
        must_sync: true,
        dropped: Vec::new(),
    };
    log.append(&[append])?;
    log.close()
}
