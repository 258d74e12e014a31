//! Names of objects for the tests of planning.

use std::ops::Range;

use crate::Time;
use crate::catalog::Catalog;
use crate::name::{Chunk, Label, Manifest, Name, Part, TimelineId};

pub const HOUR: i64 = 3_600_000;

/// A timeline in which hour `n` has chunk `n`, and ends at revision `10 n + 20`. Snapshots begin the given hours.
pub fn timeline(cluster: u64, name: &str, hours: Range<i64>, snapshots: &[i64]) -> Vec<Name> {
    let id = TimelineId { cluster, name: format!("20261229T140000Z-{name:0>8}") };
    let chunks = hours.map(|sequence| {
        let end = Time((sequence + 1) * HOUR);
        Label::Chunk(Chunk { sequence, revision: 10 * sequence + 20, arrived: end, confirmed: end })
    });
    let snapshots = snapshots.iter().flat_map(|&sequence| {
        let (time, revision) = (Time(sequence * HOUR), 10 * sequence + 10);
        let part = |index| Label::Part(Part { sequence, time, index });
        [part(0), part(1), Label::Manifest(Manifest { sequence, time, oldest: revision - 5, revision, parts: 2 })]
    });
    chunks.chain(snapshots).map(|label| Name::of(&id, label, false, b"")).collect()
}

pub fn catalog(names: &[Name]) -> Catalog {
    let mut catalog = Catalog::default();
    names.iter().rev().for_each(|name| catalog.add(name.clone(), 1));
    catalog.sort();
    catalog
}
