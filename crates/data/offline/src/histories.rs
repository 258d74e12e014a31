//! Tells data directories with different histories apart, before they are ranked or merged.

use disk::{Disk, Overlay};
use member::boot::dirs;
use member::history::{Relation, StoredHistory, saved};
use member::limits::LOG_SEGMENT_BYTES;
use member::log::{self, Log, Record, Scanned};
use member::salvage::Source;
use store::Survey;

use crate::Error;

/// Numbers the histories from 1. A directory that precedes several of them counts for the first.
pub(crate) fn numbers(stored_histories: &[StoredHistory]) -> Vec<usize> {
    let mut numbers: Vec<usize> = Vec::new();
    for stored_history in stored_histories {
        let is_apart = |other: &StoredHistory| matches!(stored_history.relation(other), Relation::Apart { .. });
        let fits =
            |number: &usize| !numbers.iter().zip(stored_histories).any(|(it, other)| it == number && is_apart(other));
        numbers.push((1..=stored_histories.len()).find(fits).expect("one number is still unused"));
    }
    numbers
}

/// The last revision that `one` is known to share with every history from which it is apart.
pub(crate) fn shared_revision(one: &StoredHistory, all: &[StoredHistory]) -> Option<i64> {
    let shared = |other| match one.relation(other) {
        Relation::Apart { shared } => Some(shared),
        Relation::Same | Relation::Unknown => None,
    };
    all.iter().filter_map(shared).min().flatten()
}

/// The sentence about what two histories have in common.
pub fn describe_shared(revision: Option<i64>) -> String {
    revision.map_or_else(
        || "No revision is known to be shared".to_owned(),
        |revision| format!("They share the writes up to revision {revision}"),
    )
}

/// Refuses sources of one cluster that have different histories. The merge reports what cannot be read, and other clusters.
pub(crate) fn check_one_history(sources: &[Source]) -> Result<(), Error> {
    if sources.len() < 2 {
        return Ok(());
    }
    let read: Vec<_> = sources.iter().filter_map(|source| Some((source, stored_history(&*source.disk)?))).collect();
    for (at, (one, stored_history)) in read.iter().enumerate() {
        for (other, others) in &read[at + 1..] {
            if let Relation::Apart { shared } = stored_history.relation(others)
                && cluster_id(&*one.disk).zip(cluster_id(&*other.disk)).is_none_or(|(one, other)| one == other)
            {
                return Err(Error::Refused(format!(
                    "{} and {} have two histories, which cannot be merged. {}. Keep both, and give only the directories \
                     of one history (docs/guides/repair.md, \"Two histories\")",
                    one.name,
                    other.name,
                    describe_shared(shared)
                )));
            }
        }
    }
    Ok(())
}

fn stored_history(disk: &dyn Disk) -> Option<StoredHistory> {
    let survey = Survey::of(disk, dirs::STORE).ok()?;
    let log = Log::open(&Overlay::new(disk), dirs::LOG, LOG_SEGMENT_BYTES).ok().map(|(_, recovered)| recovered);
    // Damage can hide a later roster.
    let roster = survey.damage.is_none().then_some(&*survey.roster);
    Some(StoredHistory::new(&survey.lineage.clone().continuing(saved::read(disk).as_ref()), roster, log.as_ref()))
}

fn cluster_id(disk: &dyn Disk) -> Option<u64> {
    let mut id = None;
    let scanned = log::scan(disk, dirs::LOG, |scanned| {
        if let Scanned::Record(Record::Identity(identity)) = scanned {
            id = Some(identity.cluster_id);
        }
    });
    scanned.ok().and(id)
}
