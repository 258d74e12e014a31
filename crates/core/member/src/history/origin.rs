//! A record of how a member's history has begun, which outlasts a downgrade and an export.
//!
//! Older builds and etcd drop the lineage of a store. Without this record, a member that returns from them would be a
//! stranger to the peers of a [native](Lineage::is_native) history that have missed it.
//!
//! The file has the text of a lineage without marks, a space, and its CRC-32C in hexadecimal.

use crate::dirs::ORIGIN;
use crate::{Fault, files};
use disk::Disk;
use store::Lineage;

/// Records the origin of a native history durably. Returns false if that is not known yet.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn record<D: Disk>(disk: &D, lineage: &Lineage) -> Result<bool, Fault> {
    let is_due = lineage.is_native() && lineage.id().is_some();
    if is_due && recall(disk).is_none_or(|recorded| recorded.id() != lineage.id()) {
        files::replace(disk, ORIGIN, line(&lineage.shortened(0).to_string()).as_bytes())?;
    }
    Ok(is_due)
}

/// The argument for [`Lineage::or_origin_of`], if the record is readable and intact.
pub fn recall<D: Disk>(disk: &D) -> Option<Lineage> {
    let bytes = files::read(disk, ORIGIN).ok()?;
    let (text, _) = str::from_utf8(&bytes).ok()?.split_once(' ')?;
    text.parse().ok().filter(|_| line(text).as_bytes() == bytes)
}

/// Removes the record with the data that it describes.
pub(crate) fn forget<D: Disk>(disk: &D) -> Result<(), Fault> {
    files::remove(disk, ORIGIN)
}

fn line(text: &str) -> String {
    format!("{text} {:08x}\n", crc32c::crc32c(text.as_bytes()))
}
