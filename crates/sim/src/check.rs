//! The checkers, one file per guarantee. They inspect the record of a run.

pub mod agree;
pub mod chain;
pub mod lease;
pub mod once;
pub mod order;
pub mod queues;
pub mod raft;
pub mod reads;
pub mod revocations;
pub mod watch;
pub mod writes;

use crate::model::{Model, ModelResponse};
use crate::record::Record;
use disk::SimDisk;
use prost::Message;
use proto::etcdserverpb::InternalRaftRequest;
use std::collections::BTreeMap;
use store::{Entry, EntryKind, Refusal, View};

/// Checks everything.
///
/// # Panics
/// If a guarantee is violated. The message names it.
pub fn all(record: &Record, views: Vec<View<SimDisk>>) {
    agree::check(&views);
    for (expected, &index) in (record.initial.0 + 1..).zip(record.committed.keys()) {
        assert_eq!(index, expected, "the committed log has no holes");
    }
    let model = responses(record);
    agree::with_model(&views, &model);
}

/// Checks that all responses were correct, and returns the model after the committed log. Nothing more can be checked
/// in a cluster that cannot recover.
///
/// # Panics
/// If a guarantee is violated.
pub fn responses(record: &Record) -> Model {
    let (index, mut model) = record.initial.clone();
    let mut reads = reads::Reads::new(record);
    // A member that has just joined holds nothing yet.
    reads.at(0, &Model::default());
    reads.at(index, &model);
    for (&index, entry) in &record.committed {
        if let Some((id, response)) = execute(record, &mut model, entry) {
            writes::check(record, id, index, &response);
        }
        reads.at(index, &model);
    }
    reads.finish();
    writes::all_committed(record);
    watch::check(record, &model);
    model
}

/// Returns the model after the committed log up to `index`.
pub fn model_at(record: &Record, index: u64) -> Model {
    let (_, mut model) = record.initial.clone();
    for entry in record.committed.range(..=index).map(|(_, entry)| entry) {
        execute(record, &mut model, entry);
    }
    model
}

/// Checks a cluster that may be unable to recover. All responses must be correct. Each running member must match the
/// model at its applied index, or fail the read.
///
/// # Panics
/// If a guarantee is violated.
pub fn served(record: &Record, views: Vec<View<SimDisk>>) {
    responses(record);
    let mut waiting: BTreeMap<u64, Vec<View<SimDisk>>> = BTreeMap::new();
    views.into_iter().for_each(|view| waiting.entry(view.applied()).or_default().push(view));
    let mut model = Model::default();
    for (&index, entry) in &record.committed {
        execute(record, &mut model, entry);
        for view in waiting.remove(&index).unwrap_or_default() {
            agree::compare_if_readable(&view, &model);
        }
    }
    assert!(waiting.keys().all(|index| *index == 0), "members have applied uncommitted indexes: {:?}", waiting.keys());
}

/// Applies a committed entry to the model. Returns its request id and response, if it is a command.
fn execute(record: &Record, model: &mut Model, entry: &Entry) -> Option<(u64, Result<ModelResponse, Refusal>)> {
    if entry.kind != EntryKind::Normal || entry.data.is_empty() {
        return None;
    }
    let request = InternalRaftRequest::decode(entry.data.clone()).expect("simulated requests decode");
    let id = request.header.as_ref().map_or(0, |header| header.id);
    revocations::check(&record.ends, model, id, &request);
    Some((id, model.apply(&request)))
}
