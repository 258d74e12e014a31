//! The record of what a folder of damaged files had committed. A folder without one is never deleted.
//!
//! The file has one lineage per line, and then the CRC-32C of those lines in hexadecimal.

use crate::boot::archive::Archive;
use crate::history::Lineage;
use crate::{Fault, files};
use disk::Disk;

/// What later data must contain before it makes the folder redundant.
pub struct Proof {
    /// The position up to which the files have marks.
    pub marked: Lineage,
    /// The ends of the logs. They often have no marks of their own, so they can only contradict.
    pub ends: Vec<Lineage>,
}

impl Proof {
    /// Whether `present` has everything that the files had committed.
    pub fn is_met_by(&self, present: &Lineage) -> bool {
        let is_reached = |end: &Lineage| end.applied <= present.applied && !end.is_apart_from(present);
        self.marked.is_ancestor_of(present) && self.ends.iter().all(is_reached)
    }

    pub fn write(&self, disk: &dyn Disk, archive: &Archive) -> Result<(), Fault> {
        let lines: String = [&self.marked].into_iter().chain(&self.ends).map(|it| it.to_string() + "\n").collect();
        files::write(disk, &archive.record(), format!("{lines}{}", checksum(&lines)).as_bytes())
    }

    /// `None` unless the record is readable and intact.
    pub fn read(disk: &dyn Disk, archive: &Archive) -> Option<Proof> {
        let bytes = files::read(disk, &archive.record()).ok()?;
        let text = str::from_utf8(&bytes).ok()?;

        let (lines, sum) = text.split_at(text.trim_end().rfind('\n')? + 1);
        if sum != checksum(lines) {
            return None;
        }

        let mut lineages = lines.lines();
        let marked = lineages.next()?.parse::<Lineage>().ok()?;
        let ends = lineages.map(|line| line.parse().ok()).collect::<Option<Vec<Lineage>>>()?;
        Some(Proof { marked, ends })
    }
}

fn checksum(lines: &str) -> String {
    format!("{:08x}\n", crc32c::crc32c(lines.as_bytes()))
}
