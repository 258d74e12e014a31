//! Recovers the state of a cluster from damaged data directories of its members.
//!
//! The revision logs are merged up to their first hole ([`store::salvage`]), and the write-ahead logs continue from
//! there. If those have a hole too, the result so far joins the revision logs, and the merge is repeated. Whatever cannot
//! be proven complete is a [`Loss`].
//!
//! This module never changes a source.

mod entries;
mod loss;
mod source;

use disk::Disk;
use store::salvage::{Copies, Missing, Point, Survey};
use store::{Settings, Store};

use crate::boot::{self, dirs};
use crate::ids::Index;
use entries::Entries;

pub use loss::Loss;
pub use source::{Error, Source};

/// The most merges. Each reads all revision logs twice.
const ROUNDS_MAX: usize = 32;
/// The cache of a temporary store.
const RESIDENT_BYTES: usize = 4 << 20;

/// The result of [`salvage`].
pub struct Salvaged {
    /// The recovered state.
    pub store: Store,
    /// Empty if the state has every write that the sources' members have acknowledged.
    pub losses: Vec<Loss>,
    /// Whether the sources include a member of every majority. If not, others may have acknowledged later writes.
    pub has_quorum: bool,
    /// No record or entry of the sources can have a higher revision.
    pub revision_max: i64,
}

/// Builds a store on `scratch`, which must be empty and needs space for two.
///
/// # Errors
/// If a file cannot be read or written, or the sources are not of one history.
pub fn salvage(sources: &[Source], scratch: &dyn Disk) -> Result<Salvaged, Error> {
    let mut work = Work { scratch, stores: 0, copies: Copies::default(), entries: Entries::new(sources) };
    for (number, source) in sources.iter().enumerate() {
        let applied = work.copies.add(&source.name, &*source.disk, dirs::STORE).map_err(|fault| source.error(fault))?;
        work.entries.read(number, applied)?;
        work.add_snapshots(source)?;
    }
    // This ends, because each repetition needs a later compaction among the entries.
    let (store, survey, mut losses) = loop {
        let (store, survey, losses) = work.recover()?;
        if !work.copies.note_compaction(store.compacted()) {
            break (store, survey, losses);
        }
    };
    let view = store.view();
    let end = work.entries.end(view.roster(), view.applied());
    let last_batch = index_of(survey.last_batch);
    // A record after the last batch belongs to a later entry.
    let last = end.index.max(last_batch + u64::from(survey.end != survey.last_batch));
    if view.applied() < last {
        losses.push(Loss::Entries { indexes: view.applied() + 1..=last, revision: view.revision() });
    }
    losses.extend(end.damaged.into_iter().map(Loss::EndOfLog));
    let revision_max = view.revision().max(survey.end.revision().saturating_add_unsigned(last - last_batch));
    Ok(Salvaged { store, losses, has_quorum: end.has_quorum, revision_max })
}

struct Work<'a> {
    scratch: &'a dyn Disk,
    /// The number of stores that were created.
    stores: usize,
    copies: Copies,
    entries: Entries<'a>,
}

impl Work<'_> {
    /// Adds the snapshots that a member has received and not installed, if they are intact.
    fn add_snapshots(&mut self, source: &Source) -> Result<(), Error> {
        for name in source.disk.list(dirs::SNAPSHOTS).unwrap_or_default() {
            let index = name.strip_suffix(".snap.db").and_then(|index| u64::from_str_radix(index, 16).ok().map(Index));
            let Some(index) = index else { continue };
            let (dir, mut store) = self.create()?;
            match boot::received::install_verified(&*source.disk, &mut store, index) {
                Err(fault) if fault.disk_error().is_some() => return Err(source.error(fault)),
                Ok(true) => drop(self.copies.add(&source.name, self.scratch, &dir)?),
                Ok(false) | Err(_) => {}
            }
        }
        Ok(())
    }

    fn recover(&mut self) -> Result<(Store, Survey, Vec<Loss>), Error> {
        let (mut merged, mut reached) = (None::<String>, Index(0));
        let mut survey = self.survey(None)?;
        for _ in 0..ROUNDS_MAX {
            let applied = index_of(survey.complete);
            if survey.complete != survey.end && self.entries.last_after(applied) <= applied.max(reached) {
                break;
            }
            let (dir, mut store, missing) = self.fill(survey.complete)?;
            if missing.deleted_after.is_some() {
                self.remove(&dir)?;
                survey = self.survey(missing.deleted_after)?;
                continue;
            }
            self.entries.apply(&mut store)?;
            if has_reached(&store, &survey) {
                return Ok((store, survey, Loss::of(missing)));
            }
            reached = store.sync()?;
            self.copies.set_merged(self.scratch, &dir, survey.complete.revision())?;
            merged.replace(dir).map_or(Ok(()), |old| self.remove(&old))?;
            survey = self.survey(None)?;
        }
        let (store, losses) = self.recover_rest(&survey)?;
        Ok((store, survey, losses))
    }

    /// Takes every intact record, also after holes.
    fn recover_rest(&mut self, survey: &Survey) -> Result<(Store, Vec<Loss>), Error> {
        let (dir, mut store, missing) = self.fill(survey.last_batch)?;
        self.entries.apply(&mut store)?;
        if !has_reached(&store, survey) {
            drop(store);
            self.remove(&dir)?;
            let (_, store, missing) = self.fill(survey.end)?;
            return Ok((store, Loss::of(missing)));
        }
        let (mut losses, replayed) = (Loss::of(missing), index_of(survey.last_batch) + 1..=store.applied().0);
        if !losses.is_empty() && !replayed.is_empty() {
            losses.push(Loss::Replayed(replayed));
        }
        Ok((store, losses))
    }

    fn survey(&mut self, limit: Option<Point>) -> Result<Survey, Error> {
        let survey = store::salvage::survey(&self.copies, limit)?;
        self.entries.choose(&survey.terms)?;
        Ok(survey)
    }

    fn fill(&mut self, until: Point) -> Result<(String, Store, Missing), Error> {
        let (dir, mut store) = self.create()?;
        let missing = store::salvage::fill(&mut store, &self.copies, until)?;
        Ok((dir, store, missing))
    }

    fn create(&mut self) -> Result<(String, Store), Error> {
        self.stores += 1;
        let dir = format!("merged.{}", self.stores);
        let settings = Settings { resident_bytes: RESIDENT_BYTES, ..Settings::default() };
        let store = Store::create(self.scratch, &dir, settings)?;
        Ok((dir, store))
    }

    fn remove(&self, dir: &str) -> Result<(), Error> {
        let remove =
            |names: Vec<String>| names.iter().try_for_each(|name| self.scratch.remove(&format!("{dir}/{name}")));
        Ok(self.scratch.list(dir).and_then(remove).map_err(|error| store::Fault::disk(dir, error))?)
    }
}

fn index_of(batch: Point) -> Index {
    batch.applied().expect("the point is the end of a batch")
}

/// Whether no revision log has anything later than the store.
fn has_reached(store: &Store, survey: &Survey) -> bool {
    store.applied().0 >= index_of(survey.last_batch) && store.view().revision() >= survey.end.revision()
}
