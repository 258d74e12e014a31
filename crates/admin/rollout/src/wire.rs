//! What the operator's program and that on a host tell each other.
//!
//! A request is a line of JSON, and so is its answer. The content of a large file follows such a line as raw bytes.
//!
//! The program on a host is the one that is to be installed. In a rollback that is the released one, so the names in
//! this JSON must not change, and a new field of an answer must be optional.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::files::Files;

/// The first line of the program on a host. Its number changes with the meaning of any message.
pub const GREETING: &str = "quorate host 1";
/// With this variable, `etcdutl` runs a part of this crate in place of a command.
pub const ROLE_VARIABLE: &str = "QUORATE_HOST_ROLE";
/// The operator's program sends an empty line this often, between its requests.
pub const HEARTBEAT: Duration = Duration::from_secs(5);
/// After this time without any input, a host gives its lock up. `ssh` has ended by then.
pub const SILENCE_MAX: Duration = Duration::from_secs(45);
const LINE_BYTES_MAX: u64 = 64 << 20;
/// Each smaller piece would wake the process at the other end of the pipe.
const COPY_BYTES: usize = 256 << 10;

/// Each variant names its answer, unless that is `()`.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Keeps other operators out until the connection ends.
    Lock,
    /// [`Facts`]. The member is at `location` unless the unit names another folder. `names` are files to read.
    Facts { location: PathBuf, names: BTreeSet<String> },
    /// [`UnitStatus`]
    #[serde(rename = "Pulse")]
    UnitStatus,
    /// The members as the installed one sees them: an encoded `SurveyResponse`.
    Survey,
    /// The same, without asking the members at these peer URLs. Only a program that knows replicas has this request.
    SurveyWithout(Vec<String>),
    /// `(String, bool)`: sends bytes to the member's client port, over a new connection if `is_first`. Returns what has
    /// arrived since, and whether the connection is still open. Both directions are in base64.
    Relay { is_first: bool, bytes: String },
    /// `Option<Process>`: finds a member that systemd runs in any unit. Later requests are about it, until `Restart`.
    Discover,
    /// `bool`: whether this directory has the data of a member.
    HasData(PathBuf),
    /// Records the former unit, and keeps the files that `Install` replaces. Its member keeps running.
    TakeOver(Former),
    /// Stops the member in either unit, until the next start or boot.
    Pause,
    /// Stops the member, and gives its data and its files back to the former unit.
    HandBack { location: PathBuf },
    /// [`UnitStatus`]: starts the former unit.
    StartFormer,
    /// Ends a return.
    ForgetFormer,
    /// `Option<Offer>`: offers the answering program for installation, if it has this digest.
    OfferSelf { digest: String },
    /// [`Offer`]: offers the program or the package that follows.
    Offer { bytes: u64 },
    /// [`Checked`]. Listens at the free ports of these settings until the next `Release`.
    Check { location: PathBuf, files: Files, data_bytes: u64 },
    /// `Vec<String>`: the errors of connecting to these URLs.
    Reach { urls: Vec<String> },
    /// Ends the listening of `Check`.
    Release,
    /// Creates the user and the archive's directory, and fails unless the member can use the archive.
    Prepare { location: PathBuf, files: Files },
    /// Records that these files are applied.
    Accept { token: String, files: Files },
    /// Stops the unit, also for the next boot.
    Stop,
    /// `Position` of the stopped member.
    Position,
    /// `Vec<PathBuf>`: renames the folders of the installed member and at `location`, and returns their new paths.
    SetAside { location: Option<PathBuf>, retired: Option<String> },
    /// Stages an entry of the data directory at `location`. The empty path begins anew. A file's content follows.
    PutData { location: PathBuf, path: PathBuf, bytes: Option<u64> },
    /// Writes files, and keeps the old ones until `Commit` or `Revert`.
    Install(Installation),
    /// [`UnitStatus`]: enables the unit, and starts or restarts it.
    Restart,
    /// Ends an installation.
    Commit,
    /// `bool`: stops the member, and undoes the installation. Returns false if the new program had to stay.
    Revert,
    /// `String`: the last error of the member.
    LastError,
    /// `Vec<DataFile>` of the installed member.
    ListData,
    /// The answer is followed by this file of `ListData`.
    GetData(DataFile),
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Installation {
    pub location: PathBuf,
    pub token: String,
    /// All files, also those that do not change.
    pub files: Files,
    /// The files from which the plan was made, unless the folder is new to the host.
    pub seen: Option<Files>,
    /// The files that an earlier run has installed, and the folder has no more.
    pub obsolete: Vec<String>,
    /// It is merged into that of the host.
    pub ledger: String,
    /// Whether the offered program is installed.
    pub has_program: bool,
    /// Whether the staged data directory is.
    pub has_data: bool,
}

/// What a host has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Facts {
    /// In seconds since 1970.
    pub time: f64,
    #[serde(rename = "pulse")]
    pub unit_status: UnitStatus,
    pub is_enabled: bool,
    /// Whether the unit runs the program of Quorate's Debian package.
    pub is_packaged: bool,
    /// Where Quorate's program is, or would be installed.
    pub program_path: PathBuf,
    /// What the unit starts, if that is not this program.
    pub foreign_command: Option<String>,
    /// Whether a purge of Debian's etcd-server would delete files of the member.
    #[serde(default)]
    pub is_exposed_to_purge: bool,
    /// Whether the answering program knows [`Request::Relay`].
    #[serde(default)]
    pub can_relay: bool,
    pub program: Option<Program>,
    /// The digest of the program that the member runs.
    pub running: Option<String>,
    pub member: Option<Installed>,
    pub record: Record,
    #[serde(default)]
    pub former: Option<Former>,
    /// A file that this unit needs, and that is gone or replaced.
    #[serde(default)]
    pub lost_by_former: Option<PathBuf>,
}

/// A member that no run has installed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Process {
    /// Without the fields that only the operator knows.
    pub former: Former,
    pub settings: provision::Values,
    /// The text of a unit for Quorate, with what its own has chosen.
    pub unit: String,
    /// The lines of the variables that its archiver needs.
    pub variables: String,
    /// The names in its certificates.
    pub names: Vec<String>,
    /// The certificates that its peer port and its client port trust.
    pub trusted: [String; 2],
    /// What a switch does not keep.
    pub notes: Vec<String>,
    /// Why it cannot be switched.
    pub obstacles: Vec<String>,
}

/// How a member ran before its adoption. It is also the format of a file on the host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Former {
    /// That of the folders.
    pub token: String,
    /// Such as `etcd.service`.
    pub unit: String,
    pub was_enabled: bool,
    pub program: PathBuf,
    /// The release of etcd. `None` if the program is Quorate.
    pub release: Option<String>,
    pub data_dir: PathBuf,
    pub wal_dir: Option<PathBuf>,
    /// Its certificates and keys.
    pub needed: Vec<PathBuf>,
    /// The paths that an installation replaces, each with its new name if it existed.
    pub moved: Vec<(PathBuf, Option<PathBuf>)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitStatus {
    pub state: UnitState,
    /// It changes with each start.
    pub invocation: String,
    /// Whether the member accepts connections at an advertised client URL.
    pub is_listening: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnitState {
    #[default]
    Stopped,
    /// It has exited, and systemd will start it again.
    Failing,
    /// It runs, and has not seen a quorum yet.
    Starting,
    Ready,
}

impl UnitState {
    pub fn has_process(self) -> bool {
        matches!(self, UnitState::Starting | UnitState::Ready)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    pub digest: String,
    /// `None` if it is not Quorate.
    pub version: Option<String>,
    pub commit: String,
}

/// A program that a host can install.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Offer {
    pub program: Program,
    pub is_package: bool,
    #[serde(default)]
    pub knows_replicas: bool,
}

/// The member's folder on a host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Installed {
    pub location: PathBuf,
    /// `None` if its settings are not readable.
    pub token: Option<String>,
    /// The host that its keys name.
    pub holder: Option<String>,
    pub files: Files,
    /// Both of its ledgers, merged.
    pub ledger: String,
    pub data: Data,
    /// Whether the folder is a mount point, which cannot be renamed.
    pub is_mounted: bool,
}

impl Installed {
    pub fn has_data(&self) -> bool {
        self.data != Data::Absent
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Data {
    #[default]
    Absent,
    /// That of a restore or of a first start, with which the member has not served.
    Unused,
    Used,
}

/// What was applied to a host. It is also the format of a file there.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The cluster to which the next two fields belong.
    pub token: String,
    pub files: Files,
    pub unfinished: Option<Unfinished>,
    /// The digests of the programs, the current one last.
    pub programs: Vec<String>,
    /// The tokens of the clusters that a restore has replaced here.
    pub retired: BTreeSet<String>,
}

/// Installations that were neither committed nor reverted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Unfinished {
    /// The files before the first of them.
    pub previous: Files,
    /// The files of each.
    pub written: Vec<Files>,
    /// The digest of the program before the first that had another one. The host has a copy of it.
    pub previous_program: Option<String>,
}

/// What would keep a member from running with some settings.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Checked {
    /// Why the member would refuse them, or could not listen.
    pub errors: Vec<String>,
    /// What it would warn of, each with the top-level key if that is, or contains, an unknown one.
    pub warnings: Vec<(String, Option<String>)>,
    pub archive_error: Option<String>,
    /// Whether the settings have an archive, and say nothing about its encryption. `None` if the program examines neither
    /// that nor the disk of the archive.
    pub lacks_recipient: Option<bool>,
    /// Set if the archive is a directory on a disk of the host.
    pub local_archive: Option<LocalArchive>,
    /// The quota of the store, if it has one.
    pub quota_bytes: Option<u64>,
    /// Set if there is too little space.
    pub space_error: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LocalArchive {
    pub location: String,
    /// See [`archive::LocalDirectory::id`].
    pub id: u64,
    /// Whether it has another mount than the system and the data.
    pub is_mounted: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFile {
    /// Relative to the data directory.
    pub path: PathBuf,
    pub bytes: u64,
    /// The time of its last change, in seconds and nanoseconds.
    pub changed: (i64, i64),
}

pub fn send(output: &mut dyn Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    output.write_all(&line)?;
    output.flush()
}

pub fn receive<T: DeserializeOwned>(input: &mut dyn BufRead) -> io::Result<T> {
    Ok(serde_json::from_str(&read_line(input)?)?)
}

/// A whole line, without its end.
pub fn read_line(input: &mut dyn BufRead) -> io::Result<String> {
    let mut line = Vec::new();
    input.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    match line.pop() {
        Some(b'\n') => Ok(String::from_utf8_lossy(&line).into_owned()),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

/// Copies exactly this many bytes.
pub fn copy(input: &mut dyn Read, output: &mut dyn Write, bytes: u64) -> io::Result<()> {
    if io::copy(&mut BufReader::with_capacity(COPY_BYTES, input.take(bytes)), output)? < bytes {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    output.flush()
}
