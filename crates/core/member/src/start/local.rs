//! What the data directory contains. The rest of the start knows no file names.
//!
//! Loading both logs takes as long as the start itself, and an ordinary restart needs only the identity and the
//! markers. The logs are therefore read in a step of their own, if the decision asks for that.

use super::flags::Flags;
use crate::boot::repair::{self, Contents, Options, Outcome, Peers, Report};
use crate::boot::{self, Rosters, dirs, rollback};
use crate::ids::{Index, MemberId};
use crate::log::Identity;
use crate::{Fault, files, first_start, rejoin};
use disk::{Disk, Overlay};
use store::{Roster, Store};

/// The state of a data directory. The default is that of a directory which does not exist.
#[derive(Default)]
pub struct LocalState {
    pub(super) files: Files,
    /// The id in `has-run`.
    pub(super) has_run: Option<MemberId>,
    /// `None` until [`LocalState::read_logs`].
    pub(super) logs: Option<Logs>,
}

/// The kinds of data directories.
#[derive(Default)]
pub(super) enum Files {
    /// It has no member.
    #[default]
    Empty,
    /// It has no member, but this folder with the logs of an earlier one.
    SetAside(String),
    /// A rejoin has set the logs aside, and has not created new ones.
    Rejoining(Peers),
    /// It has a member, and no damage was found so far.
    Stored(Stored),
    /// It has a member that cannot be opened.
    Damaged(Damage),
}

/// A member, and the markers in its directory.
#[derive(Clone, Copy)]
pub(super) struct Stored {
    pub identity: Identity,
    /// Whether its first start is incomplete.
    pub is_first_start: bool,
    /// Whether `etcdutl cluster restore` has written it, and it has not found a leader since.
    pub is_restored: bool,
    /// Whether its last start had `--force-new-cluster`.
    pub was_forced: bool,
}

/// What the two logs show.
pub(super) struct Logs {
    pub rosters: Result<Rosters, Unreadable>,
    /// Present if a new id may replace these logs.
    pub contents: Option<Contents>,
    /// Whether this member has begun a cluster, and has nothing but the entries of that bootstrap.
    pub is_bootstrap: bool,
}

/// Why the roster is unknown. The cause is reported when the data is opened.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unreadable {
    Damage,
    /// The files are still those of etcd, or a disk operation has failed.
    Other,
}

/// Files that cannot be opened, and what has been tried.
#[derive(Clone, Debug)]
pub struct Damage {
    /// How far the repair has come.
    pub stage: Stage,
    /// The member, once a repair has found its id.
    pub identity: Option<Identity>,
    /// The peer URLs in the files. The runtime may add others.
    pub peer_urls: Vec<String>,
    /// The damage in one line, once a repair has examined it.
    pub cause: String,
    has_log: bool,
    is_rolled_back: bool,
}

/// How far the repair of damaged files has come.
#[derive(Clone, Debug)]
pub enum Stage {
    /// No repair was tried.
    Found,
    /// See [`Outcome::NotDamage`].
    NotDamage,
    /// The store must come from a peer that has applied this index.
    NeedsImage(Index),
    /// No peer has sent one.
    NoImage {
        /// The error of each peer.
        reasons: Vec<String>,
        /// Whether one of them has reported that this member was removed.
        is_removed: bool,
    },
    /// The member may have lost a vote or an acknowledged entry.
    BeyondRepair {
        /// Whether `--force-new-cluster` would repair it.
        can_force: bool,
    },
}

impl LocalState {
    /// Reads the identity and the markers. `imported` is the etcd member in this directory, if there is one. Changes
    /// nothing.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn read(disk: &dyn Disk, imported: Option<Identity>) -> Result<LocalState, Fault> {
        let identity = if imported.is_some() { imported } else { boot::identity(disk)? };

        let files = if let Some(identity) = identity {
            Files::Stored(Stored {
                identity,
                is_first_start: files::exists(disk, dirs::FIRST_START)?,
                is_restored: files::exists(disk, dirs::RESTORED)?,
                was_forced: files::exists(disk, dirs::FORCED)?,
            })
        } else if let Some(peers) = Peers::read(disk)? {
            Files::Rejoining(peers)
        } else {
            repair::last_archive(disk)?.map_or(Files::Empty, Files::SetAside)
        };

        Ok(LocalState { files, has_run: first_start::recorded_run(disk)?, logs: None })
    }

    /// The state of a directory in which reading or opening has found damage. `has_log` is false if the directory of
    /// the write-ahead log has no file.
    ///
    /// # Errors
    /// If a marker cannot be read.
    pub fn damaged(disk: &dyn Disk, has_log: bool) -> Result<LocalState, Fault> {
        let damage = Damage {
            stage: Stage::Found,
            identity: None,
            peer_urls: Vec::new(),
            cause: String::new(),
            has_log,
            is_rolled_back: rollback::is_marked(disk)?,
        };
        Ok(LocalState { files: Files::Damaged(damage), has_run: first_start::recorded_run(disk)?, logs: None })
    }

    /// Reads both logs. The ids in `settings` do not matter. Changes nothing.
    ///
    /// # Errors
    /// If a disk operation fails. Damage is no error here.
    pub fn read_logs(&mut self, disk: &dyn Disk, settings: store::Settings) -> Result<(), Fault> {
        assert!(self.logs.is_none(), "the logs are read once");

        let Some(stored) = self.stored() else {
            let contents = Some(Contents::read(disk)?);
            self.logs = Some(Logs { rosters: Err(Unreadable::Damage), contents, is_bootstrap: false });
            return Ok(());
        };

        let Identity { member_id, cluster_id } = stored.identity;
        let rosters = match boot::rosters(&Overlay::new(disk), store::Settings { member_id, cluster_id, ..settings }) {
            Ok(rosters) => Ok(rosters),
            Err(fault) if repair::is_needed_after(&fault) => Err(Unreadable::Damage),
            Err(_) => Err(Unreadable::Other),
        };

        let contents = if stored.is_first_start { Some(Contents::read(disk)?) } else { None };
        let is_bootstrap = match &contents {
            Some(contents) if rosters.is_ok() => rejoin::holds_only_bootstrap(disk, &contents.summaries(member_id))?,
            _ => false,
        };
        self.logs = Some(Logs { rosters, contents, is_bootstrap });
        Ok(())
    }

    /// Notes that the record of a run of `id` was written, or that this has failed and is not tried again.
    pub(super) fn note_run(&mut self, id: MemberId) {
        self.has_run = Some(id);
    }

    /// The damage that a repair works on.
    pub(super) fn damage_mut(&mut self) -> &mut Damage {
        let Files::Damaged(damage) = &mut self.files else { panic!("only damaged files are repaired") };
        damage
    }

    /// Whether only the flags tell the member its cluster.
    pub fn is_empty(&self) -> bool {
        matches!(self.files, Files::Empty | Files::SetAside(_))
    }

    /// Whether the directory has the logs of a member.
    pub fn has_member(&self) -> bool {
        matches!(self.files, Files::Stored(_) | Files::Damaged(_))
    }

    /// Whether the first start of the member is incomplete.
    pub fn is_first_start(&self) -> bool {
        self.stored().is_some_and(|stored| stored.is_first_start)
    }

    /// The members as of the last entry that is known to be committed, if the logs were read and are intact.
    pub fn roster(&self) -> Option<&Roster> {
        Some(&self.logs.as_ref()?.rosters.as_ref().ok()?.committed)
    }

    pub(super) fn stored(&self) -> Option<Stored> {
        match self.files {
            Files::Stored(stored) => Some(stored),
            _ => None,
        }
    }

    pub(super) fn damage(&self) -> Option<&Damage> {
        match &self.files {
            Files::Damaged(damage) => Some(damage),
            _ => None,
        }
    }

    /// Whether the decision depends on the logs whatever the peers answer, and they have not been read.
    pub(super) fn lacks_logs(&self, flags: &Flags) -> bool {
        let needs_logs = match &self.files {
            Files::Stored(stored) if flags.is_forced => stored.was_forced || stored.is_restored,
            Files::Stored(stored) => stored.is_first_start || stored.is_restored,
            Files::Damaged(damage) => damage.needs_new_id(flags),
            Files::Empty | Files::SetAside(_) | Files::Rejoining(_) => false,
        };
        needs_logs && self.logs.is_none()
    }

    /// The roster of data from `etcdutl cluster restore` that has never run. An older build leaves the marker when it
    /// runs.
    pub(super) fn unused_restore(&self) -> Option<&Roster> {
        let is_restored = self.stored().is_some_and(|stored| stored.is_restored);
        self.roster().filter(|roster| is_restored && !roster.members().any(|member| member.has_run()))
    }
}

impl Damage {
    /// Repairs the files if they suffice, and otherwise records the next stage.
    ///
    /// # Errors
    /// If a disk operation fails.
    pub fn repair(&mut self, disk: &dyn Disk, options: &Options) -> Result<Option<Report>, Fault> {
        let outcome = if self.has_log { repair::repair(disk, options)? } else { without_log(disk, options) };

        let peers = match outcome {
            Outcome::Repaired(report) => return Ok(Some(report)),
            Outcome::NotDamage => {
                self.stage = Stage::NotDamage;
                Vec::new()
            }
            Outcome::NeedsImage { identity, index_min, peers, cause } => {
                self.stage = Stage::NeedsImage(index_min);
                self.identity = Some(identity);
                self.cause = cause;
                peers
            }
            Outcome::BeyondRepair { identity, peers, cause, can_force } => {
                self.stage = Stage::BeyondRepair { can_force };
                self.identity = identity;
                self.cause = cause;
                peers
            }
        };
        self.peer_urls.extend(peers.into_iter().flat_map(|member| member.peer_urls));
        Ok(None)
    }

    /// Whether no repair can bring the data back.
    pub(super) fn is_lost(&self, flags: &Flags) -> bool {
        // A log without any file may be on a volume that is not mounted, so no new log may take its place. Only a
        // forced start accepts the loss of the entries that a rollback has taken.
        !self.has_log || (self.is_rolled_back && !flags.is_forced)
    }

    /// The URLs of the other members. Those in the files and those in the flags may both be incomplete or out of date.
    pub(super) fn other_urls(&self, flags: &Flags) -> Vec<String> {
        let mut urls: Vec<String> = flags.other_urls().chain(&self.peer_urls).cloned().collect();
        urls.retain(|url| !flags.advertised_urls.contains(url));
        urls.sort();
        urls.dedup();
        urls
    }

    /// Whether the member is going to ask its cluster for a new id.
    pub(super) fn needs_new_id(&self, flags: &Flags) -> bool {
        let is_beyond_repair = match self.stage {
            Stage::BeyondRepair { .. } => true,
            // An operator may be replacing this member. Any other failure is no reason to give up its id: its vote and
            // its entries are intact, and the peers may only be down.
            Stage::NoImage { is_removed, .. } => is_removed,
            Stage::Found | Stage::NotDamage | Stage::NeedsImage(_) => false,
        };
        is_beyond_repair && flags.may_replace_damaged() && !self.other_urls(flags).is_empty()
    }
}

/// The outcome for a member without a write-ahead log. Its store may still name the peers.
fn without_log(disk: &dyn Disk, options: &Options) -> Outcome {
    let store = Store::open(&Overlay::new(disk), dirs::STORE, options.store.clone());
    let peers = store.map(|store| store.view().roster().members().cloned().collect()).unwrap_or_default();
    let cause = "the write-ahead log is missing".to_owned();
    Outcome::BeyondRepair { identity: None, peers, cause, can_force: false }
}
