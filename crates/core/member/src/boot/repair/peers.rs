//! The record of where a member that rejoins finds its cluster. The logs that it sets aside may be the only other source.
//!
//! The file has the cluster id in hexadecimal and then the peer URLs, one per line. It exists until there is a new log.

use crate::boot::dirs::REJOINING;
use crate::{Fault, files};
use disk::Disk;

/// The contents of the record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peers {
    /// The cluster that the member rejoins.
    pub cluster_id: u64,
    /// The peer URLs of its other members.
    pub urls: Vec<String>,
}

impl Peers {
    /// Writes the record durably. Call this before [`set_aside`](super::set_aside).
    ///
    /// # Errors
    /// If a disk operation fails.
    pub fn record(&self, disk: &dyn Disk) -> Result<(), Fault> {
        files::write(disk, REJOINING, format!("{:x}\n{}\n", self.cluster_id, self.urls.join("\n")).as_bytes())
    }

    /// The record, if there is a readable one.
    ///
    /// # Errors
    /// If a disk operation fails.
    pub fn read(disk: &dyn Disk) -> Result<Option<Peers>, Fault> {
        if !files::exists(disk, REJOINING)? {
            return Ok(None);
        }
        let bytes = files::read(disk, REJOINING)?;
        let text = String::from_utf8_lossy(&bytes);
        let mut words = text.split_whitespace();
        let cluster_id = words.next().and_then(|id| u64::from_str_radix(id, 16).ok());
        Ok(cluster_id.map(|cluster_id| Peers { cluster_id, urls: words.map(str::to_owned).collect() }))
    }
}
