//! The checkers, one file per guarantee. They inspect the record of a run.

pub mod agree;
pub mod auth;
pub mod availability;
pub mod chain;
pub mod lease;
pub mod once;
pub mod order;
pub mod queues;
pub mod raft;
pub mod reads;
pub mod record;
pub mod repair;
pub mod revocations;
mod verdict;
pub mod watch;
pub mod writes;

use crate::check::record::Record;
use crate::model::Model;
use auth::Decisions;
use member::ids::Index;
use prost::Message;
use proto::etcdserverpb::InternalRaftRequest;
use std::collections::BTreeMap;
use store::{Entry, EntryKind, Refusal, View};

pub use verdict::{guarantee, violated};

/// Checks everything. Returns the counts of decisions about permissions.
///
/// # Panics
/// If a guarantee is violated. The message names it.
pub fn all(record: &Record, views: Vec<View>) -> Decisions {
    agree::check(&views);
    for (expected, &index) in record.initial.0.next().onward().zip(record.committed.keys()) {
        assert_eq!(index, expected, "the committed log has no holes");
    }
    let (model, decisions) = responses(record);
    agree::with_model(&views, &model);
    decisions
}

/// Checks that all responses were correct, and returns the model after the committed log. Nothing more can be checked
/// in a cluster that cannot recover.
///
/// # Panics
/// If a guarantee is violated.
pub fn responses(record: &Record) -> (Model, Decisions) {
    let (index, mut model) = record.initial.clone();
    let mut reads = reads::Reads::new(record);
    let mut permissions = auth::Checker::new(&record.auth);
    // A member that has just joined holds nothing yet.
    for (index, model) in [(Index(0), &Model::default()), (index, &model)] {
        reads.at(index, model);
        permissions.at(index, model);
        agree::held_at(record, index, model);
    }
    for (&index, entry) in &record.committed {
        if let Some(request) = request_of(entry) {
            command(record, &mut model, &mut permissions, index, request);
        }
        reads.at(index, &model);
        permissions.at(index, &model);
        agree::held_at(record, index, &model);
    }
    reads.finish();
    writes::all_committed(record);
    watch::check(record, &model);
    (model, permissions.finish())
}

/// Returns the model after the committed log up to `index`.
pub fn model_at(record: &Record, index: Index) -> Model {
    let (_, mut model) = record.initial.clone();
    for entry in record.committed.range(..=index).map(|(_, entry)| entry) {
        execute(&mut model, entry);
    }
    model
}

/// A member that still runs at the end.
pub struct Survivor {
    /// Its newest state.
    pub view: View,
    /// Whether a fault has corrupted its disk.
    pub is_damaged: bool,
}

/// Checks a cluster that may be unable to recover. All responses must be correct. Each running member must match the
/// model at its applied index. Only damaged members may fail the read.
///
/// # Panics
/// If a guarantee is violated.
pub fn served(record: &Record, survivors: Vec<Survivor>) -> Decisions {
    let (_, decisions) = responses(record);
    let mut waiting: BTreeMap<Index, Vec<Survivor>> = BTreeMap::new();
    for survivor in survivors {
        waiting.entry(survivor.view.applied()).or_default().push(survivor);
    }
    let mut model = Model::default();
    for (&index, entry) in &record.committed {
        execute(&mut model, entry);
        for Survivor { view, is_damaged } in waiting.remove(&index).unwrap_or_default() {
            let is_readable = agree::compare_if_readable(&view, &model);
            assert!(is_readable || is_damaged, "a member with an intact disk cannot read its keys at index {index}");
        }
    }
    assert!(
        waiting.keys().all(|index| *index == Index(0)),
        "members have applied uncommitted indexes: {:?}",
        waiting.keys()
    );
    decisions
}

/// Applies a committed command to the model, and checks its outcome.
fn command(
    record: &Record,
    model: &mut Model,
    permissions: &mut auth::Checker,
    index: Index,
    request: InternalRaftRequest,
) {
    let id = request.header.as_ref().map_or(0, |header| header.id);
    revocations::check(&record.ends, model, id, &request);
    // Alarms refuse a request before its permissions are checked.
    if record.answers.get(&id).is_some_and(|answer| !matches!(answer.outcome, Err(Refusal::NoSpace | Refusal::Corrupt)))
    {
        permissions.decisions.count(model, model.may_apply(&request));
    }
    let response = model.apply(&request);
    writes::check(record, id, index, &response);
    if response.is_ok() {
        request.lease_revoke.iter().for_each(|revoke| lease::revoked(record, revoke.id, id));
        permissions.succeeded(index, request);
    }
}

/// Applies a committed entry to the model without a check.
fn execute(model: &mut Model, entry: &Entry) {
    if let Some(request) = request_of(entry) {
        let _ = model.apply(&request);
    }
}

/// Decodes an entry if it is a command.
fn request_of(entry: &Entry) -> Option<InternalRaftRequest> {
    let is_command = entry.kind == EntryKind::Normal && !entry.data.is_empty();
    is_command.then(|| InternalRaftRequest::decode(entry.data.clone()).expect("simulated requests decode"))
}
