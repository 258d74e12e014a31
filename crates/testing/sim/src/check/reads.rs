//! Checks that a read returns the state at some index. For a linearizable read, that index is at least the highest one
//! that clients knew when the read was sent.

use member::ids::Index;

use super::writes::same_bytes;
use crate::check::record::{Read, Record};
use crate::model::Model;
use std::collections::BTreeMap;

/// Reads waiting for the model to reach their index.
pub struct Reads<'a> {
    waiting: BTreeMap<Index, Vec<&'a Read>>,
}

impl<'a> Reads<'a> {
    /// All reads of a run.
    pub fn new(record: &'a Record) -> Reads<'a> {
        let mut waiting: BTreeMap<Index, Vec<&Read>> = BTreeMap::new();
        for read in &record.reads {
            assert!(
                read.applied >= read.known_before,
                "a linearizable read was answered from index {} when {} was known before it was sent: {:?}",
                read.applied,
                read.known_before,
                read.request
            );
            waiting.entry(read.applied).or_default().push(read);
        }
        Reads { waiting }
    }

    /// Checks the reads at `index` against the model at that index.
    pub fn at(&mut self, index: Index, model: &Model) {
        for read in self.waiting.remove(&index).unwrap_or_default() {
            let expected = model.range(&read.request);
            match (&read.outcome, &expected) {
                (Ok(bytes), Ok(expected)) => same_bytes("a read", expected, &read.header, bytes),
                (Err(got), Err(expected)) => assert_eq!(got, expected, "read at index {index}: {:?}", read.request),
                (got, expected) => {
                    panic!("read at index {index}: {:?}: {got:?}, expected {expected:?}", read.request)
                }
            }
        }
    }

    /// Asserts that all reads were checked.
    pub fn finish(self) {
        assert!(self.waiting.is_empty(), "reads were answered from uncommitted indexes: {:?}", self.waiting);
    }
}
