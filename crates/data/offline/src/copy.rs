//! Reads a copy of `member/snap/db`, as a backup job from the time of etcd makes it.
//!
//! That directory is a [`Mirror`] of the store's segments. Like a copy of etcd's database, it lacks the writes that only
//! the write-ahead log has. The copy is never modified.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use disk::{Disk, Mirror, OsDisk, Overlay};
use member::boot::dirs;
use member::migration::DATABASE;
use proto::quoratepb::recorded_event::Kind;
use store::{SEGMENT_SUFFIX, Settings, Store};

use crate::file::Backup;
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

fn names(dir: &Path) -> Vec<String> {
    entries(dir).filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect()
}

fn has_list(dir: &Path) -> bool {
    Mirror::newest_list(&names(dir)).is_some()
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
    if let Some(database) = places(path).find(|place| place.is_file()) {
        return format!("\nIf it is a copy of etcd's files, give {}", advice::argument(&database));
    }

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
    let links = Mirror::links(&names, listed_ms);
    if let Some(missing) = listed.iter().find(|name| !links.contains_key(*name)) {
        return Err(refusal(format!(
            "is incomplete: {missing} is missing. The member may have replaced it during the copy. {REMEDY}"
        )));
    }
    let events = links.values().find(|link| MIRROR.is_companion(link));
    if events.and_then(|link| last_start_ms(&dir.join(link))).is_some_and(|started_ms| started_ms > listed_ms + 1) {
        return Err(refusal(format!(
            "is out of date: the member was started again without updating that directory, as an earlier build does. \
             {REMEDY}"
        )));
    }

    // Earlier copies to the same place have left their files.
    for name in &listed {
        disk.rename(links[name], name).map_err(Error::file("open", &dir))?;
    }
    let present = disk.list("").map_err(Error::file("open", &dir))?;
    for name in present.iter().filter(|name| name.ends_with(SEGMENT_SUFFIX) && !listed.contains(&name.as_str())) {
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
             that made it has succeeded, restore it with `etcdutl snapshot restore --skip-hash-check`",
            store.view().revision()
        )));
    }
    if store.view().roster().members().next().is_none() {
        return Err(refusal(format!("has no data, because its member was still joining the cluster. {REMEDY}")));
    }
    Ok(store)
}

/// Whether `path` has one state of a cluster, as a snapshot file or as a copy of `member/snap/db`.
pub fn is_snapshot(path: &Path) -> bool {
    path.is_file() || exists(path)
}

/// Writes the state of a copy to an empty file, as an image.
///
/// # Errors
/// If the copy is not complete, or the file cannot be written.
pub fn image_of_copy(path: &Path, file: File, file_path: &Path) -> Result<Backup, Error> {
    Backup::of_view(&open(path, TornEnd::Refused)?.view(), file, file_path)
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
fn last_start_ms(events: &Path) -> Option<u64> {
    let is_start = |kind| matches!(kind, Kind::Started | Kind::StartedAfterCrash);
    read_text(events)?.lines().rev().filter_map(event).find(|(_, kind)| is_start(*kind)).map(|(time, _)| time)
}

/// Whether a copy was put into the mirror of a data directory. It has other events than the member. That proves it only
/// beside the member's own link or after a stop, because a copy of a running member's whole directory can differ too.
pub(crate) fn has_replaced_mirror(data_dir: &Path) -> bool {
    let (own, dir) = (read_text(&data_dir.join(dirs::EVENTS)).unwrap_or_default(), data_dir.join(DATABASE));
    let is_stopped = own.lines().next_back().and_then(event).is_some_and(|(_, kind)| kind == Kind::Stopped);

    let links = names(&dir).into_iter().filter(|name| MIRROR.is_companion(name));
    let linked: Vec<String> = links.filter_map(|name| read_text(&dir.join(name))).filter(|it| !it.is_empty()).collect();
    (is_stopped || linked.contains(&own)) && linked.iter().any(|events| *events != own)
}

/// The segments that are empty in the store but not in its mirror, each with its link. Some programs, such as
/// `kubectl cp`, copy the second name of a file as an empty file.
pub(crate) fn emptied_segments(data_dir: &Path) -> Vec<(PathBuf, PathBuf)> {
    let (dir, store) = (data_dir.join(DATABASE), data_dir.join(dirs::STORE));
    let bytes = |path: &Path| fs::metadata(path).ok().map(|found| found.len());

    let names = names(&dir);
    let pairs = Mirror::links(&names, u64::MAX).into_iter().map(|(name, link)| (store.join(name), dir.join(link)));
    pairs.filter(|(segment, link)| bytes(segment) == Some(0) && bytes(link) > Some(0)).collect()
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
