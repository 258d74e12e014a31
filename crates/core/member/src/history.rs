//! Keeps members apart that have the same ids and different histories (`docs/decisions/029-histories.md`).
//!
//! Members show each other a [`Card`], and exchange no entries if the cards are [apart](Relation::Apart). That stops
//! nobody. Only a history that is [unconfirmed] stops serving, and only when a peer proves that it has replaced an
//! older one.

mod card;
pub mod unconfirmed;

use crate::core::entry::store_entry;
use crate::ids::Index;
use raft::Entry;

pub use card::Card;
pub use store::{Lineage, Relation};

/// The lineage of a store once it has applied the `entries` of its write-ahead log up to `commit`. The revision does
/// not advance, so it is a lower bound.
pub fn committed(store: &Lineage, entries: &[Entry], commit: Index) -> Lineage {
    let mut lineage = store.clone();
    for entry in entries.iter().filter(|entry| store.applied < entry.index && entry.index <= commit) {
        lineage.push(&store_entry(entry.clone()));
    }
    lineage
}
