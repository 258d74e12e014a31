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
pub(crate) fn numbers(histories: &[StoredHistory]) -> Vec<usize> {
    let mut numbers: Vec<usize> = Vec::new();
    for history in histories {
        let free = (1..=histories.len()).find(|&number| fits(history, number, histories, &numbers));
        numbers.push(free.expect("one number is still unused"));
    }
    numbers
}

/// Whether `history` is apart from none of those that already have `number`. `numbers` are those of the first of `all`.
fn fits(history: &StoredHistory, number: usize, all: &[StoredHistory], numbers: &[usize]) -> bool {
    let is_apart = |other: &StoredHistory| matches!(history.relation(other), Relation::Apart { .. });
    !numbers.iter().zip(all).any(|(&given, other)| given == number && is_apart(other))
}

/// The last revision that `one` is known to share with every history from which it is apart.
pub(crate) fn shared_revision(one: &StoredHistory, all: &[StoredHistory]) -> Option<i64> {
    let shared = |other| match one.relation(other) {
        Relation::Apart { shared } => Some(shared),
        Relation::Same | Relation::Unknown => None,
    };
    // `None` is the minimum, so one unknown revision makes the result unknown.
    all.iter().filter_map(shared).min().flatten()
}

/// The sentence about what two histories have in common.
pub fn describe_shared(revision: Option<i64>) -> String {
    revision.map_or_else(
        || "No revision is known to be shared".to_owned(),
        |revision| format!("They share the writes up to revision {revision}"),
    )
}

/// Refuses sources of one cluster that have different histories. The merge reports what cannot be read, and other
/// clusters.
pub(crate) fn check_one_history(sources: &[Source]) -> Result<(), Error> {
    if sources.len() < 2 {
        return Ok(());
    }

    let read: Vec<_> = sources.iter().filter_map(|source| Some((source, stored_history(&*source.disk)?))).collect();
    for (at, (one, history)) in read.iter().enumerate() {
        for (other, other_history) in &read[at + 1..] {
            if let Relation::Apart { shared } = history.relation(other_history)
                && may_share_cluster(&*one.disk, &*other.disk)
            {
                return Err(Error::Refused(format!(
                    "{} and {} have two histories, which cannot be merged. {}. Keep both, and give only the \
                     directories of one history (docs/guides/repair.md, \"Two histories\")",
                    one.name,
                    other.name,
                    describe_shared(shared)
                )));
            }
        }
    }
    Ok(())
}

/// Whether two directories have the same cluster id, or that of one cannot be read.
fn may_share_cluster(one: &dyn Disk, other: &dyn Disk) -> bool {
    cluster_id(one).zip(cluster_id(other)).is_none_or(|(one, other)| one == other)
}

/// The history in a directory that may be damaged, or `None` if its store cannot be read.
fn stored_history(disk: &dyn Disk) -> Option<StoredHistory> {
    let survey = Survey::of(disk, dirs::STORE).ok()?;
    let log = Log::open(&Overlay::new(disk), dirs::LOG, LOG_SEGMENT_BYTES).ok().map(|(_, recovered)| recovered);

    // Damage can hide a later roster.
    let roster = survey.damage.is_none().then_some(&*survey.roster);
    let lineage = survey.lineage.clone().continuing(saved::read(disk).as_ref());
    Some(StoredHistory::new(&lineage, roster, log.as_ref()))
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
