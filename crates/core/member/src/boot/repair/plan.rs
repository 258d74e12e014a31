//! Decides how a damaged member is repaired. Changes nothing.
//!
//! Raft relies on each member to remember its vote and the entries that it has acknowledged. One that continues without
//! them can vote twice in a term, or elect a leader that lacks a committed entry. A peer can supply the store, which is
//! a function of committed entries, but it cannot supply these.
//!
//! The plan therefore rests on what the intact parts of the files prove, and treats whatever a gap may hide as lost.
//!
//! Invariants:
//!
//! - A member keeps its id only if it provably keeps its vote and every entry that it has acknowledged. The only member
//!   of a cluster needs no vote.
//! - Only `--force-new-cluster` continues without that proof, and a single member whose store lacks at most the writes
//!   of its last moments. Both use no peer's image, and keep the replaced files.
//! - The repaired store gets only committed entries, and all that are known to be committed.

use super::contents::Contents;
use super::outcome::{Kind, Options, Outcome};
use super::proof::Proof;
use super::replay::{self, Doubt};
use super::stop::{self, Stop, is_sole_member};
use super::suffix::Suffix;
use crate::Fault;
use crate::boot::progress::{Progress, is_vote_outdated};
use crate::boot::received::{check_image, read_sidecar, sidecar_path, snapshot_path};
use crate::boot::{dirs, force_new, rollback};
use crate::core::entry::store_entry;
use crate::fault::ROLLBACK_CAUSE;
use crate::files;
use crate::history::{self, Lineage};
use crate::ids::{Index, MemberId, Term};
use crate::log::{Identity, Log, Recovered, VoteRecord, recover_vote};
use disk::Disk;
use raft::{Entry, HardState};
use store::{AcceptedMembers, Prefix, Roster, Settings, Survey};

/// The steps of a repair.
pub struct Plan {
    pub kind: Kind,
    pub cause: String,
    pub has_damage: bool,
    /// Whether the member must doubt the end of its log. A hidden hard state counts as a torn one.
    pub is_torn: bool,
    /// The contents of a new write-ahead log, if one is needed.
    pub log: Option<Recovered>,
    /// The part of the revision log that remains. Without one, the store starts empty or from a received snapshot.
    pub prefix: Option<Prefix>,
    /// The highest index that is known to be committed.
    pub commit: Index,
    /// The lineage of the repaired store.
    pub lineage: Lineage,
    /// What makes the replaced files redundant. Nothing does after a forced start.
    pub proof: Option<Proof>,
    /// What the files show about the results of the entries.
    pub accepted_members: AcceptedMembers,
    /// The uncommitted entries that an image replaces, and may lack. The proof covers only committed ones.
    pub dropped: Vec<Entry>,
}

/// A plan, or why there is none.
pub type Decision = Result<Plan, Outcome>;

/// What the files of a member prove.
pub struct Evidence {
    /// See [`has_damage`](super::has_damage).
    pub has_damage: bool,
    log: Suffix,
    /// Whether `member/vote` is current, so that the start can take a hidden vote from it.
    has_vote_record: bool,
    store: Survey,
    contents: Contents,
    stop: Option<Stop>,
    progress: Option<Progress>,
    /// The highest index that is known to be committed.
    commit: Index,
    /// A loss that only `--force-new-cluster` accepts, whatever the logs contain.
    loss: Option<String>,
    /// The lineage of a valid received snapshot that ends at the base of the log.
    image: Option<Lineage>,
    /// Whether the log has changed to begin at such a snapshot.
    is_rebased: bool,
    /// Why the entries of the log may not rebuild the store.
    doubt: Option<Doubt>,
    /// For [`Plan::dropped`].
    dropped: Vec<Entry>,
}

/// What puts a member beyond repair.
struct Loss<'a> {
    what: &'a str,
    /// Whether `--force-new-cluster` can continue in spite of it.
    can_force: bool,
}

impl Evidence {
    /// Reads both logs. A fault that [`Fault::is_damage`] means that a file does not belong to this member.
    pub fn read(disk: &dyn Disk) -> Result<Evidence, Fault> {
        let mut log = Suffix::read(disk)?;
        let store = Survey::of(disk, dirs::STORE)?;
        let stop = stop::read(disk)?;
        if stop.is_some_and(|stop| *log.identity.get_or_insert(stop.identity) != stop.identity) {
            return Err(Fault::corrupt(dirs::LOG, format!("{} belongs to another member", dirs::LOG)));
        }

        let has_vote_record = match log.identity {
            Some(identity) if !is_vote_outdated(disk)? => {
                recover_vote(disk, identity, &mut log.hard_state.clone())? != VoteRecord::Unknown
            }
            _ => false,
        };

        let contents = Contents::of(disk, &log, &store);
        // Ids follow from the flags, so they do not tell two histories apart. A repair would apply the entries of one
        // to the store of the other.
        if contents.is_mixed() {
            return Err(Fault::corrupt(dirs::STORE, format!("{} has another history than {}", dirs::STORE, dirs::LOG)));
        }

        let has_log = Log::exists(disk, dirs::LOG)?;
        let has_store = files::list(disk, dirs::STORE)?.iter().flatten().any(|name| Survey::is_after(None, name));
        let is_corrupt = (has_log && log.damage.is_some()) || (has_store && store.damage.is_some());
        // The log of an id that was replaced is merely on an old volume.
        let must_fit = has_log && has_store && !log.identity.is_some_and(|it| store.roster.is_removed(it.member_id));

        let term = log.hard_state.term.max(log.term_at(log.last()).unwrap_or(Term(0)));
        // An older build leaves the record in place when it runs, and may have acknowledged more since.
        let stop = stop.filter(|stop| stop.is_current(store.applied.0, term.max(store.applied.1)));
        // No repair brings back what both logs have lost. The start judges that (`boot/older_copy.rs`).
        let stop = stop.filter(|stop| stop.applied.0 <= log.last().max(store.applied.0));

        let applied = stop.map_or(store.applied, |stop| stop.applied);
        // Store applies only committed entries, and the commit index in the log may lag behind it.
        let commit = log.hard_state.commit.max(applied.0);
        // An applied entry was durable in the log. A log without it has lost its end, even if it shows no gap.
        log.has_end &= commit <= log.last() && !log.contradicts(applied);
        if !log.has_end {
            let shortfall = stop.and_then(|stop| stop.shortfall(dirs::LOG, log.last()));
            log.damage.get_or_insert(shortfall.unwrap_or_else(|| format!("the end of {} is missing", dirs::LOG)));
        }

        let loss = match (files::exists(disk, dirs::LOG)?, rollback::is_marked(disk)?) {
            (false, _) => Some(format!("{} does not exist", dirs::LOG)),
            (_, true) => Some(ROLLBACK_CAUSE.to_owned()),
            _ => None,
        };
        let image = match log.base_term {
            Some(term) => verify_image(disk, (log.base, term))?.ok().filter(|image| !contents.refuses(image)),
            None => None,
        };
        let fits = log.damage.is_none() && store.prefix.as_ref().is_some_and(|prefix| log.continues(prefix.applied));
        Ok(Evidence {
            has_damage: is_corrupt || (must_fit && !fits),
            log,
            has_vote_record,
            store,
            contents,
            stop,
            progress: Progress::read(disk)?,
            commit,
            loss,
            image,
            is_rebased: false,
            doubt: None,
            dropped: Vec::new(),
        })
    }

    /// Whether nothing needs a repair.
    pub fn is_whole(&self) -> bool {
        self.log.damage.is_none() && self.store.damage.is_none() && self.loss.is_none() && self.prefix().is_some()
    }

    /// Determines the settings with which the entries get their original results, and doubts those that may not.
    pub fn examine_replay(&mut self, options: &Options) -> Settings {
        let (mut settings, (roster, applied)) = (options.store.clone(), self.roster_before_replay());
        let witness = self.store.witness.as_ref().map(|(index, roster)| (*index, &**roster));
        settings.accepted_members.add_roster(&self.store.roster, witness.map_or(Index(0), |(index, _)| index));
        let entries = &self.log.entries[self.log.entries.partition_point(|entry| entry.index <= applied)..];
        settings.accepted_members.add_entries(&roster, entries.iter().cloned().map(store_entry));
        if self.store_damage().is_some() && self.start().is_some() && !self.uses_image() && !options.is_forced {
            let committed = &entries[..entries.partition_point(|entry| entry.index <= self.commit)];
            self.doubt = replay::doubt(&roster, committed, &settings, witness);
        }
        settings
    }

    /// Uses the received snapshot at this position if the store needs one.
    pub fn add_image(&mut self, disk: &dyn Disk, (index, term): (Index, Term)) -> Result<(), Fault> {
        if self.start().is_some() || !self.accepts_image() {
            return Ok(());
        }
        // An older image would leave entries that are in neither place, or that may not be applied again.
        let verified = if index < self.image_index_min() {
            Err(format!("it ends at index {index}, but the write-ahead log needs {}", self.image_index_min()))
        } else if index <= self.commit && self.log.contradicts((index, term)) {
            Err(format!("its entry {index} has term {term}, unlike the committed one of this member"))
        } else {
            verify_image(disk, (index, term))?
        };
        let image = verified.map_err(store::Fault::Image)?;
        if self.contents.refuses(&image) {
            let problem = "it has another history than this member's files, which may be the last copy of theirs";
            return Err(store::Fault::Image(problem.to_owned()).into());
        }
        self.store.damage = self.store_damage();
        let follows_log = self.log.entries.last().is_some_and(|last| last.term == term && last.index < index);
        if !follows_log && !self.log.continues((index, term)) {
            let uncommitted = self.log.entries.iter().filter(|entry| entry.index > self.commit);
            self.dropped = uncommitted.filter(|entry| !entry.data.is_empty()).cloned().collect();
        }
        self.log.begin_at((index, term));
        self.doubt = None;
        (self.commit, self.image, self.is_rebased) = (self.commit.max(index), Some(image), true);
        Ok(())
    }

    /// Fails if a forced new cluster has an entry that this version cannot apply.
    pub fn decide(mut self, options: &Options, settings: Settings) -> Result<Decision, Fault> {
        self.drop_superseded_entries();
        let committed = self.roster_at(self.commit, &settings);
        let newest = self.roster_at(Index::MAX, &settings);
        let identity = self.log.identity.or(options.identity.filter(|own| committed.get(own.member_id).is_some()));
        let me = identity.map_or(MemberId::NONE, |identity| identity.member_id);

        // Both rosters count. An addition may be committed without this log showing it, and a removal may never be.
        let is_sole = is_sole_member(&committed, me) && is_sole_member(&newest, me);
        let mut peers: Vec<_> = committed.members().filter(|member| member.id != me).cloned().collect();
        peers.extend(newest.members().filter(|new| new.id != me && committed.get(new.id).is_none()).cloned());

        let doubt = self.doubt.as_ref().map(|doubt| doubt.cause.clone());
        let cause =
            [self.log.damage.clone(), self.store_damage(), doubt].into_iter().flatten().collect::<Vec<_>>().join("; ");
        let beyond_repair = |Loss { what, can_force }: Loss<'_>| {
            let cause = if cause.is_empty() { what.to_owned() } else { format!("{cause}; {what}") };
            Ok(Err(Outcome::BeyondRepair { identity: self.log.identity, peers: peers.clone(), cause, can_force }))
        };

        let Some(identity) = identity else {
            return beyond_repair(Loss { what: "the member's id is lost", can_force: false });
        };
        let start = if self.has_committed_entries() { self.start() } else { None };
        let Some(start) = start else {
            // A roster from before the base of the log can lack members.
            let (index_min, is_alone) = (self.image_index_min(), is_sole && self.store.applied.0 >= self.log.base);
            // Only the sole member of a cluster records its stop, so with that record there is no peer to ask.
            if self.accepts_image() && !is_alone && self.stop.is_none() {
                return Ok(Err(Outcome::NeedsImage { identity, index_min, peers, cause }));
            }
            if self.doubt.is_some() && self.has_committed_entries() {
                return beyond_repair(Loss {
                    what: "the members are uncertain",
                    can_force: committed.get(me).is_some(),
                });
            }
            return beyond_repair(Loss { what: "some entries are intact in neither log", can_force: false });
        };

        // A sole member has no rival for its vote, but it still needs every acknowledged write. Either the log has its
        // end, or the record of an orderly stop shows that the store has them all.
        let is_safe = self.is_proven()
            || is_sole && !self.uses_image() && self.loss.is_none() && (self.log.has_end || self.stop.is_some());
        let can_force = committed.get(me).is_some() && !self.uses_image();
        let lacks_only_end = !is_safe && is_sole && self.loss.is_none() && self.store_reaches_progress(identity);
        if !(is_safe || lacks_only_end || can_force && options.is_forced) {
            let loss = match (self.log.has_end, self.log.has_vote) {
                (false, _) => format!("entries after index {} may be lost", self.log.last()),
                (_, false) => "the last vote may be lost".to_owned(),
                _ => "the cluster's id is lost".to_owned(),
            };
            return beyond_repair(Loss { what: self.loss.as_ref().unwrap_or(&loss), can_force });
        }
        assert!(self.commit <= self.log.last(), "a repair has every entry that is known to be committed");
        if self.uses_image() {
            assert!(self.is_proven(), "only a member with its vote and its entries continues from an image");
        }

        let kind = match self.store_damage() {
            None if lacks_only_end => Kind::WalWithoutEnd,
            None => Kind::Wal,
            Some(_) if self.uses_image() => Kind::StoreFromPeer,
            Some(_) => Kind::StoreFromLog,
        };
        let prefix = self.prefix().cloned();
        let commit = self.commit;
        let first = prefix.as_ref().map(|prefix| prefix.lineage.clone()).or(self.image.clone()).unwrap_or_default();
        let lineage = history::committed(&first, &self.log.entries, commit);

        let proof = match (options.is_forced || lacks_only_end, self.uses_image()) {
            (true, _) => None,
            (_, true) => self.contents.proof_of_committed(),
            (_, false) => Some(self.contents.proof_of_store()),
        };
        if !is_safe {
            assert!(proof.is_none(), "a repair that may lose writes never makes the replaced files redundant");
        }

        let dropped = std::mem::take(&mut self.dropped);
        let has_damage = self.has_damage;
        let is_torn = kind == Kind::WalWithoutEnd || is_safe && !is_sole && !self.log.has_vote;
        let mut log = (self.log.damage.is_some() || self.is_rebased || !is_safe).then(|| self.new_log(identity, start));
        if !is_safe && let Some(log) = &mut log {
            // The new log must never be opened as a member of the old cluster, not even after a crash.
            let roster = prefix.as_ref().map(|prefix| prefix.roster.clone()).unwrap_or_default();
            force_new::remove_others(log, start.0, &roster, &settings)?;
        }
        Ok(Ok(Plan {
            kind,
            cause,
            has_damage,
            is_torn,
            log,
            prefix,
            commit,
            lineage,
            proof,
            accepted_members: settings.accepted_members,
            dropped,
        }))
    }

    /// Whether the store is intact, and has the entry in `member/progress`. A copy of a running member looks like this
    /// if its write-ahead log was copied first. A crash with damage does too, and then loses at most a second of
    /// writes.
    fn store_reaches_progress(&self, identity: Identity) -> bool {
        let Some(progress) = self.progress.filter(|progress| progress.identity == identity) else { return false };
        self.store_damage().is_none() && progress.is_only_voter && progress.applied.0 <= self.store.applied.0
    }

    fn image_index_min(&self) -> Index {
        self.doubt.as_ref().map_or(self.log.base, |doubt| doubt.index)
    }

    /// Whether the files have the identity, the last vote, and all entries after the base of the log.
    fn is_proven(&self) -> bool {
        let has_vote = self.log.has_vote || self.has_vote_record;
        self.log.identity.is_some() && has_vote && self.log.has_end && self.loss.is_none()
    }

    /// Whether an image can replace the entries up to the base. No member may ever apply one that is not committed.
    fn accepts_image(&self) -> bool {
        self.is_proven() && (self.log.damage.is_none() || self.log.base <= self.commit)
    }

    /// Restarts a damaged log at the store's position, if it has no acknowledged entry after that.
    fn drop_superseded_entries(&mut self) {
        let Some(Prefix { applied, .. }) = self.store.prefix else { return };
        if self.log.damage.is_some() && self.stop.is_some_and(|stop| stop.applied == applied) {
            self.log.begin_at(applied);
            self.commit = self.commit.min(self.log.last());
        } else if !self.log.has_end && applied.0 >= self.log.base {
            self.log.begin_at(applied);
        }
    }

    /// Whether the log reaches the commit index, with entries that no later leader can have replaced in a gap.
    fn has_committed_entries(&self) -> bool {
        let Evidence { log, store, commit, .. } = self;
        let is_final = log.has_end || *commit == store.applied.0 || log.term_at(*commit) >= Some(log.hard_state.term);
        *commit <= log.last() && !log.contradicts(store.applied) && is_final
    }

    /// The prefix of the revision log, if the write-ahead log continues it.
    fn prefix(&self) -> Option<&Prefix> {
        self.store.prefix.as_ref().filter(|prefix| self.log.continues(prefix.applied))
    }

    fn uses_image(&self) -> bool {
        self.image.is_some() && self.prefix().is_none()
    }

    /// The position from which the store can be rebuilt: that of its prefix, of an image, or of the empty store.
    fn start(&self) -> Option<(Index, Term)> {
        if self.doubt.is_some() {
            return None;
        }

        let base = (self.image.is_some() || self.log.base == Index(0))
            .then_some((self.log.base, self.log.base_term.unwrap_or(Term(0))));
        self.prefix().map(|prefix| prefix.applied).or(base)
    }

    fn store_damage(&self) -> Option<String> {
        let behind = || format!("{} ends at index {}", dirs::STORE, self.store.applied.0);
        self.store.damage.clone().or_else(|| self.prefix().is_none().then(behind))
    }

    /// The members after the entries up to `index`. It is exact if the store can be rebuilt without an image.
    fn roster_at(&self, index: Index, settings: &Settings) -> Roster {
        let (roster, applied) = self.roster_before_replay();
        let entries = self.log.entries.iter().filter(|entry| applied < entry.index && entry.index <= index);
        force_new::roster_after(roster, entries, settings)
    }

    /// The roster to which the entries after the returned index are applied.
    fn roster_before_replay(&self) -> (Roster, Index) {
        match self.prefix() {
            Some(prefix) => (Roster::clone(&prefix.roster), prefix.applied.0),
            None if self.log.base == Index(0) && self.log.last() >= self.commit => (Roster::default(), Index(0)),
            None => (Roster::clone(&self.store.roster), Index(0)),
        }
    }

    fn new_log(mut self, identity: Identity, base: (Index, Term)) -> Recovered {
        self.log.begin_at(base);
        let old = self.log.hard_state;
        // A crash can keep the entries of a new term and lose the hard state that follows them. The old vote belongs to
        // the old term, and must not count in that one.
        let term = old.term.max(self.log.entries.last().map_or(base.1, |entry| entry.term));
        let hard_state =
            HardState { term, vote: if term == old.term { old.vote } else { MemberId::NONE }, commit: self.commit };
        Recovered { identity, hard_state, base, entries: self.log.entries, torn_tail: None }
    }
}

/// The lineage of the received snapshot at this position, or why it cannot be installed.
fn verify_image(disk: &dyn Disk, (index, term): (Index, Term)) -> Result<Result<Lineage, String>, Fault> {
    let path = snapshot_path(index);
    // The sidecar has the hash chain, which verifies the image.
    for path in [&path, &sidecar_path(index)] {
        if !files::exists(disk, path)? {
            return Ok(Err(format!("{path} is missing")));
        }
    }
    match read_sidecar(disk, index).and_then(|sidecar| check_image(disk, &path, &sidecar).map(|()| sidecar)) {
        // An older build sends no lineage, and the revision 0 stands for an unknown one.
        Ok(sidecar) => Ok(Ok(store::snapshot::lineage(&sidecar).unwrap_or(Lineage::unmarked(index, term, 0)))),
        Err(Fault::Store(store::Fault::Image(what)) | Fault::Incomplete { what, .. }) => Ok(Err(what)),
        Err(fault) => Err(fault),
    }
}
