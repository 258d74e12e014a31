//! etcd's `.snap` files. Each holds a raft snapshot whose data is the v2 store.

use crate::Fault;
use crate::boot::dirs;
use crate::files;
use disk::Disk;
use prost::Message;
use proto::{raftpb, snappb, walpb};

/// The file of the snapshot that the log records at this position.
pub fn path(of: &walpb::Snapshot) -> String {
    format!("{}/{:016x}-{:016x}.snap", dirs::SNAPSHOTS, of.term, of.index)
}

/// Returns `None` if the file is missing or corrupt. etcd then uses an older one.
pub fn read(disk: &dyn Disk, of: &walpb::Snapshot) -> Result<Option<raftpb::Snapshot>, Fault> {
    if !files::exists(disk, &path(of))? {
        return Ok(None);
    }
    let sealed = snappb::Snapshot::decode(files::read(disk, &path(of))?).ok();
    let sealed = sealed.filter(|sealed| crc32c::crc32c(&sealed.data) == sealed.crc);
    Ok(sealed.and_then(|sealed| raftpb::Snapshot::decode(sealed.data).ok()))
}

/// The contents of the file for a snapshot with this data.
pub fn encode(of: &walpb::Snapshot, data: Vec<u8>) -> Vec<u8> {
    let metadata = raftpb::SnapshotMetadata { conf_state: of.conf_state.clone(), index: of.index, term: of.term };
    let data = raftpb::Snapshot { data: data.into(), metadata: Some(metadata) }.encode_to_vec();
    snappb::Snapshot { crc: crc32c::crc32c(&data), data: data.into() }.encode_to_vec()
}
