//! The record of the latest repairs of a member's data. Repairs precede the start, so metrics are derived from it.
//!
//! The file has one line for each repair, oldest first: time, kind, folder and cause, separated by tabs. A fifth
//! field marks one that has found no damage. No decision may depend on the file, because an operator may delete it.

use disk::{Disk, OpenMode};
use member::Fault;
use parking_lot::Mutex;
use std::io;
use std::time::SystemTime;

/// The file, relative to the data directory.
pub const PATH: &str = "member/repairs";
/// The end of the line of a repair that has found no damage. Older builds skip such a line.
const NO_DAMAGE: &str = "\tno-damage";
const REPAIRS_MAX: usize = 100;
const FIELD_BYTES_MAX: usize = 1000;
const FILE_BYTES_MAX: usize = REPAIRS_MAX * 3 * FIELD_BYTES_MAX;

/// What was repaired, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The revision log, from the write-ahead log.
    StoreFromLog,
    /// The revision log, from a snapshot of a peer.
    StoreFromPeer,
    /// The write-ahead log, from its intact part and the revision log.
    Wal,
    /// All data. The member has joined under a new id.
    Rejoin,
    /// Nothing. The write-ahead log may have lost acknowledged entries, and no peer has shown otherwise.
    PossibleLoss,
}

impl Kind {
    pub(crate) const ALL: [Kind; 5] =
        [Kind::StoreFromLog, Kind::StoreFromPeer, Kind::Wal, Kind::Rejoin, Kind::PossibleLoss];

    /// Its name in the file, the log and the metrics.
    pub fn label(self) -> &'static str {
        match self {
            Kind::StoreFromLog => "store-from-log",
            Kind::StoreFromPeer => "store-from-peer",
            Kind::Wal => "wal",
            Kind::Rejoin => "rejoin",
            Kind::PossibleLoss => "possible-loss",
        }
    }
}

/// One repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    /// In seconds since 1970.
    pub time: u64,
    /// What was repaired.
    pub kind: Kind,
    /// The folder to which damaged files were moved. Empty if there were none.
    pub files: String,
    /// The damage that was found.
    pub cause: String,
    /// False if the data was only missing or outdated, as after the replacement of a volume. That calls for no alert.
    pub has_damage: bool,
}

impl Repair {
    fn line(&self) -> String {
        let field = |text: &str| text[..text.floor_char_boundary(FIELD_BYTES_MAX)].replace(char::is_control, " ");
        let end = if self.has_damage { "" } else { NO_DAMAGE };
        format!("{}\t{}\t{}\t{}{end}\n", self.time, self.kind.label(), field(&self.files), field(&self.cause))
    }

    fn parse(line: &str) -> Option<Repair> {
        let (line, has_damage) = line.strip_suffix(NO_DAMAGE).map_or((line, true), |rest| (rest, false));
        let [time, kind, files, cause] = line.split('\t').collect::<Vec<_>>()[..] else { return None };
        let kind = Kind::ALL.into_iter().find(|known| known.label() == kind)?;
        Some(Repair { time: time.parse().ok()?, kind, files: files.to_owned(), cause: cause.to_owned(), has_damage })
    }
}

/// The recorded repairs, oldest first. What cannot be read is skipped.
pub fn read(disk: &dyn Disk) -> Vec<Repair> {
    let mut bytes = Vec::new();
    let _ = disk.open(PATH, OpenMode::Read).and_then(|file| file.read_to_vec(0, FILE_BYTES_MAX, &mut bytes));
    String::from_utf8_lossy(&bytes).lines().filter_map(Repair::parse).collect()
}

/// The record of a running member.
#[derive(Debug, Default)]
pub struct Repairs(Mutex<Vec<Repair>>);

impl Repairs {
    /// Reads the file.
    pub fn read(disk: &dyn Disk) -> Repairs {
        Repairs(Mutex::new(read(disk)))
    }

    /// All repairs, oldest first.
    pub fn list(&self) -> Vec<Repair> {
        self.0.lock().clone()
    }

    /// Records that acknowledged writes may be lost, and returns the time of that record.
    pub fn add_loss(&self, disk: &dyn Disk, cause: String) -> u64 {
        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let loss = Repair { time, kind: Kind::PossibleLoss, files: String::new(), cause, has_damage: true };
        if let Err(error) = append(disk, loss.clone()) {
            tracing::warn!(%error, "cannot write {PATH}; a restart will forget the possible loss");
        }

        let mut repairs = self.0.lock();
        if repairs.len() >= REPAIRS_MAX {
            repairs.remove(0);
        }
        repairs.push(loss);
        time
    }

    /// Removes one possible loss that was recorded at `time`.
    pub(crate) fn withdraw_loss(&self, disk: &dyn Disk, time: u64) -> Result<(), Fault> {
        let mut recorded = read(disk);
        remove_loss(&mut recorded, time);
        write(disk, &recorded).map_err(|source| Fault::File { path: PATH.to_owned(), source })?;

        remove_loss(&mut self.0.lock(), time);
        Ok(())
    }
}

fn remove_loss(repairs: &mut Vec<Repair>, time: u64) {
    if let Some(at) = repairs.iter().position(|repair| repair.kind == Kind::PossibleLoss && repair.time == time) {
        repairs.remove(at);
    }
}

/// Adds a repair durably, and drops the oldest one if the record is full.
///
/// # Errors
/// If a disk operation fails. The earlier repairs remain.
pub fn append(disk: &dyn Disk, repair: Repair) -> io::Result<()> {
    let mut repairs = read(disk);
    repairs.push(repair);
    write(disk, &repairs)
}

fn write(disk: &dyn Disk, repairs: &[Repair]) -> io::Result<()> {
    let text: String = repairs[repairs.len().saturating_sub(REPAIRS_MAX)..].iter().map(Repair::line).collect();
    let (dir, new) = (disk::parent(PATH), format!("{PATH}.tmp"));
    disk.create_dir(dir)?;
    disk.remove_if_exists(&new)?;
    let file = disk.open(&new, OpenMode::Create)?;
    file.write_at(0, &[text.as_bytes()])?;
    file.sync()?;
    disk.rename(&new, PATH)?;
    disk.sync_dir(dir)
}
