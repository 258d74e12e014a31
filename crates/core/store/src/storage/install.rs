//! Replaces a log with a snapshot.
//!
//! The new log is written after the old one: first durable parts with all rows, then a segment whose checkpoint names
//! the first part as the start of the log. The switch is atomic. Until that checkpoint is durable, opening the log
//! removes the parts. Afterwards it removes the old segments.

use super::layout::{Layout, remove};
use super::name::Name;
use super::part::Part;
use super::writer::Writer;
use crate::chain::Chain;
use crate::fault::Fault;
use crate::keys::{Head, Keys};
use crate::records::Record;
use crate::reply::key_value::KeyValueRef;
use crate::revision::Revision;
use crate::state::State;

/// Writes the new log.
pub(crate) struct Installer {
    layout: Layout,
    base: u64,
    part: Part,
    name: Name,
    names: Vec<Name>,
    next_id: u32,
    keys: Keys,
}

impl Installer {
    /// Starts a new log after that of `writer`.
    pub(crate) fn new(writer: &Writer) -> Result<Installer, Fault> {
        let layout = writer.layout.clone();
        remove_after(&layout, writer.active.last)?;
        let name = Name::of(writer.active.last + 1);
        let next_id = writer.next_id;
        let part = Part::create(&*layout.disk, name.path(&layout.dir), name.last, 0, next_id, None)?;
        Ok(Installer {
            layout,
            base: name.first,
            part,
            name,
            names: Vec::new(),
            next_id: next_id + 1,
            keys: Keys::new(),
        })
    }

    /// Adds a row. Rows must come in revision order.
    pub(crate) fn row(&mut self, row: &Record) -> Result<(), Fault> {
        if self.part.size_bytes() >= self.layout.segment_bytes {
            self.next_part()?;
        }
        let Record { revision, tombstone, ref key, ref kv } = *row;
        let deleted = KeyValueRef { key, mod_revision: revision.main, ..KeyValueRef::default() };
        let fields = match tombstone {
            true => deleted,
            // The row that raises the revision. No request can name its key, but it counts in hashes.
            false if key.is_empty() => KeyValueRef { create_revision: revision.main, version: 1, ..deleted },
            false => KeyValueRef::decode(kv).map_err(|error| Fault::Image(error.to_string()))?,
        };
        let previous: Option<Revision> = self.keys.get(key).map(|head| head.modified);
        let location = self.part.change(tombstone, revision, previous, &fields)?;
        let KeyValueRef { create_revision: created, version, lease, .. } = fields;
        self.keys.insert(key, Head { modified: revision, created, version, lease, location });
        Ok(())
    }

    /// The contribution of the rows so far to the hash chain.
    pub(crate) fn sum(&self) -> u64 {
        self.part.sum()
    }

    fn next_part(&mut self) -> Result<(), Fault> {
        let name = Name::of(self.name.last + 1);
        self.part.continue_in(&*self.layout.disk, name.path(&self.layout.dir), name.last, self.next_id)?;
        self.names.push(self.name);
        self.name = name;
        self.next_id += 1;
        Ok(())
    }

    /// Commits the new log and removes the old one. `state` has everything except the keys and the hash chain, which is
    /// `chain`.
    pub(crate) fn finish(self, mut state: State, chain: Chain, old: &Writer) -> Result<(Writer, State), Fault> {
        let Installer { layout, base, mut part, name, mut names, next_id, keys } = self;
        part.close()?;
        let log = part.into_log();
        names.push(name);
        state.keys = keys;
        state.chain = chain;
        state.lineage = super::origin::lineage_of(&state, &log)?;
        let writer = Writer::after(layout, base, next_id, Some((names, log)), &state)?;
        old.remove_files()?;
        Ok((writer, state))
    }

    /// Removes the new files, best effort. The old log stays in use.
    pub(crate) fn abort(self) {
        let Installer { layout, part, name, names, .. } = self;
        drop(part);
        for name in names.into_iter().chain([name]) {
            // Leftover files are removed when the log is opened.
            let _ = remove(&layout, &name.file());
        }
    }
}

/// Removes the segments after `last`, left by an installation that ran out of space. The newest is removed first,
/// because only it can hold the checkpoint that would commit the others.
fn remove_after(layout: &Layout, last: u64) -> Result<(), Fault> {
    let files = layout.disk.list(&layout.dir).map_err(|error| Fault::disk(&layout.dir, error))?;
    let mut left: Vec<(u64, String)> = files
        .into_iter()
        .filter_map(|file| Some((Name::parse(&file)?.last, file)))
        .filter(|(at, _)| *at > last)
        .collect();
    left.sort_unstable();
    left.iter().rev().try_for_each(|(_, file)| remove(layout, file))
}
