//! Reads a copy of `member/snap/db`, as a backup job from the time of etcd makes it.
//!
//! That directory is a [`Mirror`] of the store's segments. Like a copy of etcd's database, it lacks the writes that only
//! the write-ahead log has. The copy is never modified.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use disk::{Disk, Mirror, OsDisk, Overlay};
use member::boot::dirs;
use member::migration::DATABASE;
use proto::quoratepb::recorded_event::Kind;
use store::{SEGMENT_SUFFIX, Settings, Store};

use crate::stray::entries;
use crate::{Error, advice};

/// What the directory with the name of etcd's database contains.
pub const MIRROR: Mirror =
    Mirror { dir: DATABASE, source: dirs::STORE, suffix: SEGMENT_SUFFIX, companion: dirs::EVENTS, now_ms };

/// Where a copy of `db`, of `snap` or of the directories above has the segments.
const PLACES: [&str; 4] = ["", "db", "snap/db", DATABASE];
const REMEDY: &str = "Use another backup, and make the next ones with `etcdctl snapshot save`";

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// Whether a copy may end in the middle of a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TornEnd {
    Accepted,
    Refused,
}

fn places(path: &Path) -> impl Iterator<Item = PathBuf> {
    PLACES.into_iter().map(|place| if place.is_empty() { path.to_owned() } else { path.join(place) })
}

fn has_list(dir: &Path) -> bool {
    let names: Vec<String> = entries(dir).filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect();
    Mirror::newest_list(&names).is_some()
}

/// Whether a directory has a list of segments, and is not beside the store that they belong to.
pub(crate) fn is_copy(dir: &Path) -> bool {
    let has_store = |dir: PathBuf| dir.ends_with("snap/db") && dir.join("../../store").is_dir();
    has_list(dir) && !dir.canonicalize().is_ok_and(has_store)
}

/// Whether there is a copy at or below `path`.
pub(crate) fn exists(path: &Path) -> bool {
    places(path).any(|dir| is_copy(&dir))
}

/// A further sentence for the refusal of a directory, if it may be a copy without a list. Otherwise it is empty.
pub(crate) fn explain_missing(path: &Path) -> String {
    let is_segment = |path: PathBuf| path.to_string_lossy().ends_with(SEGMENT_SUFFIX);
    match places(path).filter(|dir| dir.is_dir()).last() {
        Some(dir) if entries(&dir).next().is_none() => format!(
            "\nIf it is a copy of {DATABASE}, it has no data: the member ran an earlier build, or could not create hard \
             links. {REMEDY}"
        ),
        Some(dir) if !has_list(&dir) && entries(&dir).any(is_segment) => {
            format!("\nIf it is a copy of {DATABASE}, it lacks the file *.list that names its segments. {REMEDY}")
        }
        _ => String::new(),
    }
}

/// Opens the copy at or below `path`, and verifies all of it.
pub(crate) fn open(path: &Path, torn_end: TornEnd) -> Result<Store, Error> {
    let dir = find(path)?;
    let refusal = |why: String| Error::Refused(format!("{} is a copy of {DATABASE} that {why}", dir.display()));
    let disk = Overlay::new(&OsDisk::new(&dir).map_err(Error::file("open", &dir))?);
    let names = disk.list("").map_err(Error::file("open", &dir))?;

    let (listed_ms, list) = Mirror::newest_list(&names).ok_or_else(|| refusal("has no list".to_owned()))?;
    let text = fs::read(dir.join(list)).map_err(Error::file("open", &dir.join(list)))?;
    let text = String::from_utf8_lossy(&text);
    let listed: Vec<&str> = text.lines().collect();
    let Some(last) = listed.last().filter(|_| text.ends_with('\n')) else {
        return Err(refusal(format!("is incomplete: {list} is truncated. {REMEDY}")));
    };
    if let Some(missing) = listed.iter().find(|name| !names.iter().any(|found| found == *name)) {
        return Err(refusal(format!(
            "is incomplete: {missing} is missing. The member may have replaced it during the copy. {REMEDY}"
        )));
    }
    if last_start_ms(&dir).is_some_and(|started_ms| started_ms > listed_ms + 1) {
        return Err(refusal(format!(
            "is out of date: the member was started again without updating that directory, as an earlier build does. \
             {REMEDY}"
        )));
    }

    // Earlier copies to the same place have left their files.
    for name in names.iter().filter(|name| name.ends_with(SEGMENT_SUFFIX) && !listed.contains(&name.as_str())) {
        disk.remove(name).map_err(Error::file("open", &dir))?;
    }
    let store = Store::open(&disk, "", Settings::default()).map_err(|fault| match member::Fault::from(fault) {
        fault if fault.is_damage() => refusal(format!("is damaged: {fault}. {REMEDY}")),
        fault => refusal(format!("cannot be read: {fault}")),
    })?;

    let is_torn = store.stats().torn_bytes > 0 || !disk.exists(last).map_err(Error::file("stat", &dir))?;
    if is_torn && torn_end == TornEnd::Refused {
        return Err(refusal(format!(
            "ends in the middle of a write, after revision {}: it is truncated, or the member was writing. If the job \
             that made it has succeeded, restore it with --skip-hash-check",
            store.view().revision()
        )));
    }
    Ok(store)
}

/// The directory of the copy. A repeated `cp -a db DIR` puts the later copies inside the first one.
fn find(path: &Path) -> Result<PathBuf, Error> {
    let mut found = places(path).skip_while(|dir| !is_copy(dir));
    let outer = found.next().unwrap_or_else(|| path.to_owned());
    let Some(inner) = found.find(|inner| inner.exists()) else { return Ok(outer) };

    Err(Error::Refused(format!(
        "{} has two copies of {DATABASE}, because `cp` puts a later one inside the first. Give {} for the later one, or \
         move that elsewhere to use the first",
        path.display(),
        advice::argument(&inner)
    )))
}

/// The time of the member's last start, rounded. Every build appends it to the linked record of events, but only one
/// that keeps the links renews their list afterwards.
fn last_start_ms(dir: &Path) -> Option<u64> {
    let is_start = |kind| matches!(kind, Kind::Started | Kind::StartedAfterCrash);
    linked_events(dir)?.lines().rev().filter_map(event).find(|(_, kind)| is_start(*kind)).map(|(time, _)| time)
}

/// Whether the mirror in a data directory was replaced by a copy after the member had stopped. Only that is certain,
/// because a copy of a running member's whole directory can also have two versions of its events.
pub(crate) fn has_replaced_mirror(data_dir: &Path) -> bool {
    let own = read_text(&data_dir.join(dirs::EVENTS)).unwrap_or_default();
    let is_stopped = own.lines().next_back().and_then(event).is_some_and(|(_, kind)| kind == Kind::Stopped);
    is_stopped && linked_events(&data_dir.join(DATABASE)).is_some_and(|linked| linked != own)
}

fn linked_events(dir: &Path) -> Option<String> {
    read_text(&dir.join(Path::new(dirs::EVENTS).file_name()?))
}

/// Opening a FIFO would block.
fn read_text(path: &Path) -> Option<String> {
    let bytes = path.is_file().then(|| fs::read(path))?.ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// The milliseconds since 1970 and the kind in a line of the record of events.
fn event(line: &str) -> Option<(u64, Kind)> {
    let mut fields = line.split('\t');
    Some((fields.next()?.replace('.', "").parse().ok()?, Kind::from_str_name(fields.next()?)?))
}
