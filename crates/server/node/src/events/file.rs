//! The file `member/events`. `docs/format.md` describes its lines.
//!
//! It does not use the member's [`disk`], which refuses all writes after a fault, and a fault is an event too.

use proto::quoratepb::RecordedEvent;
use proto::quoratepb::recorded_event::Kind;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::SystemTime;

/// The writer keeps the file far below this size. The rest of a larger one counts as damaged.
const READ_BYTES_MAX: u64 = 8 << 20;

/// What could be read.
#[derive(Debug, Default, PartialEq)]
pub struct Contents {
    /// Oldest first.
    pub events: Vec<RecordedEvent>,
    /// Events may be missing.
    pub is_damaged: bool,
}

/// When the member that has written the file was last running.
pub fn last_seen(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|found| found.modified()).ok()
}

/// Sets [`last_seen`] to now. That writes no data, and waits for no disk.
pub fn touch(path: &Path) -> io::Result<()> {
    File::open(path)?.set_modified(SystemTime::now())
}

/// A missing file has no events.
pub fn read(path: &Path) -> Contents {
    let mut bytes = Vec::new();
    let result = File::open(path).and_then(|file| file.take(READ_BYTES_MAX).read_to_end(&mut bytes));
    let mut contents = parse(&String::from_utf8_lossy(&bytes));
    contents.is_damaged |= result.is_err_and(|error| error.kind() != io::ErrorKind::NotFound);
    contents
}

/// Adds events. The kernel writes them back later, so that they never compete with the syncs of an election.
pub fn append(path: &Path, events: &[RecordedEvent]) -> io::Result<()> {
    write(OpenOptions::new().append(true).create(true), path, events).map(drop)
}

/// Damages the last line, which needs no free space. The next start then knows that events may be missing.
pub fn mark_incomplete(path: &Path) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    file.set_len(file.metadata()?.len().saturating_sub(1))
}

/// Replaces the file atomically.
pub fn replace(path: &Path, events: &[RecordedEvent]) -> io::Result<()> {
    let new = path.with_extension("tmp");
    let written = write(OpenOptions::new().write(true).create(true).truncate(true), &new, events);
    let replaced = written.and_then(|file| file.sync_data()).and_then(|()| fs::rename(&new, path));
    if replaced.is_err() {
        // On a full disk, the logs need the space more.
        let _ = fs::remove_file(&new);
    }
    replaced
}

fn write(options: &mut OpenOptions, path: &Path, events: &[RecordedEvent]) -> io::Result<File> {
    let mut file = options.mode(0o600).open(path)?;
    file.write_all(events.iter().map(line).collect::<String>().as_bytes())?;
    Ok(file)
}

fn line(event: &RecordedEvent) -> String {
    let RecordedEvent { time, member, term, seconds, detail, .. } = event;
    let kind = event.kind().as_str_name();
    let peers = event.peers.iter().map(|id| syntax::hex(*id)).collect::<Vec<_>>().join(",");
    let fields = format!("{time:.3}\t{kind}\t{member:x}\t{term}\t{peers}\t{seconds}\t{detail}");
    format!("{fields}\t{}", ending(&fields))
}

/// The checksum, and the end of the line.
fn ending(fields: &str) -> String {
    format!("{:08x}\n", crc32c::crc32c(fields.as_bytes()))
}

fn parse(text: &str) -> Contents {
    let mut contents = Contents::default();
    for line in text.split_inclusive('\n') {
        match line.rsplit_once('\t').filter(|(fields, end)| *end == ending(fields)) {
            // An intact line that cannot be parsed is from a later version.
            Some((fields, _)) => contents.events.extend(parse_fields(fields)),
            None => contents.is_damaged = true,
        }
    }
    contents
}

fn parse_fields(fields: &str) -> Option<RecordedEvent> {
    let id = |text| u64::from_str_radix(text, 16).ok();
    let [time, kind, member, term, peers, seconds, detail, ..] = fields.split('\t').collect::<Vec<_>>()[..] else {
        return None;
    };
    Some(RecordedEvent {
        time: time.parse().ok()?,
        kind: Kind::from_str_name(kind)?.into(),
        member: id(member)?,
        term: term.parse().ok()?,
        peers: peers.split_terminator(',').map(id).collect::<Option<_>>()?,
        seconds: seconds.parse().ok()?,
        detail: detail.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event() -> RecordedEvent {
        RecordedEvent {
            time: 1_800_000_000.25,
            kind: Kind::QuorumLost.into(),
            member: 0xa1,
            term: 7,
            peers: vec![0xb2, 0xc3],
            seconds: 1.5,
            detail: "a b".to_owned(),
        }
    }

    #[test]
    fn a_line_keeps_its_format() {
        let text = "1800000000.250\tQUORUM_LOST\ta1\t7\tb2,c3\t1.5\ta b\t7b2baebd\n";
        assert_eq!(line(&event()), text);
        assert_eq!(parse(text), Contents { events: vec![event()], is_damaged: false });
    }

    #[test]
    fn damage_loses_events_and_changes_none() {
        let text = line(&event()).repeat(3);
        for at in 0..text.len() {
            let mut flipped = text.clone().into_bytes();
            flipped[at] ^= 1;
            let contents = parse(&String::from_utf8_lossy(&flipped));
            assert!(contents.is_damaged, "at {at}");
            assert!(!contents.events.is_empty(), "at {at}");
            assert!(contents.events.iter().all(|it| *it == event()), "at {at}");
        }
        assert!(parse(text.trim_end()).is_damaged, "the next line would continue this one");
    }
}
