//! Measures the copies that a member keeps of data which it has replaced. Only an operator deletes most of them, so
//! they must not grow unseen.

use member::boot::dirs;
use member::ids::Index;
use member::migration::{export, import};
use proto::quoratepb::KeptCopies;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The interval between two measurements.
pub(crate) const INTERVAL: Duration = Duration::from_secs(2);
/// The folders of a repair have two levels. The limit only guards against a loop of mounts.
const DEPTH_MAX: usize = 4;

const DROPPED: &str = "dropped";
/// The names of the copies begin with these words, which also label the metric.
pub(crate) const KINDS: [&str; 5] = [DROPPED, "damaged", "before-snapshot", import::ARCHIVE, export::ARCHIVE];

/// The copies in `data_dir`. `applied` must be read before this call. What cannot be read is skipped.
pub(crate) fn measure(data_dir: &Path, applied: Index) -> KeptCopies {
    let mut kept = KeptCopies { applied: applied.0, ..KeptCopies::default() };

    // A log on another file system has its replaced files beside it.
    for dir in [disk::parent(dirs::LOG), dirs::LOG, dirs::STORE] {
        for entry in fs::read_dir(data_dir.join(dir)).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(kind) = KINDS.into_iter().find(|kind| name.starts_with(kind)) else { continue };

            *kept.bytes.entry(kind.to_owned()).or_default() += size(&entry, DEPTH_MAX);
            if kind == DROPPED {
                kept.last_dropped = kept.last_dropped.max(last_index(&name).unwrap_or(0));
            }
        }
    }
    kept
}

/// The last index in a name of the form `dropped-FIRST-LAST-CHECKSUM`.
fn last_index(name: &str) -> Option<u64> {
    name.split('-').nth(2)?.parse().ok()
}

fn size(entry: &fs::DirEntry, depth: usize) -> u64 {
    match entry.metadata() {
        Ok(found) if found.is_file() => found.len(),
        Ok(found) if found.is_dir() && depth > 0 => {
            fs::read_dir(entry.path()).into_iter().flatten().flatten().map(|inner| size(&inner, depth - 1)).sum()
        }
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_copy_is_counted_and_nothing_else() {
        let root = tempfile::tempdir().unwrap();
        for (path, bytes) in [
            ("dropped-5-9-00000000", 1),
            ("dropped-20-21-00000000", 2),
            ("damaged/log/a.wal", 4),
            ("log/damaged.2/b.wal", 8),
            ("before-snapshot/first.db", 16),
            ("before-import.2/snap/db", 32),
            ("log/c.wal", 64),
            ("reserve", 128),
        ] {
            let path = root.path().join("member").join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, vec![1; bytes]).unwrap();
        }

        let kept = measure(root.path(), Index(30));
        let sizes: Vec<(&str, u64)> = kept.bytes.iter().map(|(kind, bytes)| (kind.as_str(), *bytes)).collect();
        assert_eq!(sizes, [("before-import", 32), ("before-snapshot", 16), ("damaged", 12), ("dropped", 3)]);
        assert_eq!((kept.last_dropped, kept.applied), (21, 30));
    }
}
