//! Confirms and writes previewed changes, for `revert` and `restore-namespace`.
//!
//! Each write is guarded by the revision that the preview has shown, so no concurrent change is overwritten.

use std::io::IsTerminal;

use bytes::Bytes;
use clap::ArgMatches;
use client::{Client, Code};
use inspect::words::{count, grouped};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use proto::mvccpb::KeyValue;

use super::past::TIME;
use crate::fail::{Exit, Failure, Result};
use crate::flag::Flag;
use crate::out;
use crate::print::keys::Change;
use crate::progress::Progress;

pub const DRY_RUN: Flag = Flag::switch("dry-run", "Show all changes, and make none");
pub const YES: Flag = Flag::switch("yes", "Do not ask for confirmation").short('y');

/// The limits of one txn. They are below the defaults of `--max-txn-ops` and `--max-request-bytes`.
const TXN_KEYS_MAX: usize = 128;
const TXN_BYTES_MAX: usize = 1 << 20;
/// The number of entries in a list of the preview, except in a dry run.
const PREVIEW_MAX: usize = 20;

/// A list of the preview. Each entry ends with a line break.
pub fn excerpt(entries: impl ExactSizeIterator<Item = String>, is_dry: bool) -> String {
    let (all, shown) = (entries.len(), if is_dry { usize::MAX } else { PREVIEW_MAX });
    let mut text: String = entries.take(shown).collect();
    if all > shown {
        text += &format!("Not shown: {} more. --dry-run shows all.\n", grouped((all - shown) as u64));
    }
    text
}

/// Succeeds with `--yes`, or if the user at a terminal agrees.
pub fn confirm(matches: &ArgMatches, is_json: bool, keys: usize) -> Result<()> {
    if YES.is_on(matches) {
        return Ok(());
    }
    if is_json || !std::io::stdin().is_terminal() || !out::is_terminal() {
        return Err(Failure::new(Exit::Error, "nothing was changed; add --yes to make these changes"));
    }
    out::write(format!("Change {}? [y/N] ", count(keys as u64, "key")).as_bytes())?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Exit::Error, "nothing was changed")),
    }
}

/// Writes the changes of one command.
pub struct Writer {
    client: Client,
    /// Further conditions of every txn.
    pub guards: Vec<Compare>,
    /// The number of changes that were made.
    pub applied: usize,
    /// The end of `3 of 5 keys were reverted`.
    of_all: String,
    /// The advice after an interruption.
    pub again: String,
    keys_max: usize,
}

impl Writer {
    /// For `keys` changes that lead to `revision`. Messages say that keys were `done`.
    pub fn new(client: Client, matches: &ArgMatches, revision: i64, keys: usize, done: &str) -> Writer {
        let instead = if TIME.is_given(matches) { " in place of --time" } else { "" };
        Writer {
            client,
            guards: Vec::new(),
            applied: 0,
            of_all: format!("of {} were {done}", count(keys as u64, "key")),
            again: format!("Run the command again with --rev {revision}{instead}, and check the new preview"),
            keys_max: TXN_KEYS_MAX,
        }
    }

    /// Makes changes in their order, in as few txns as possible.
    pub async fn write(&mut self, mut changes: &[Change], progress: &Progress) -> Result<()> {
        while !changes.is_empty() {
            let mut bytes = 0;
            let fits = |change: &&Change| {
                bytes += 2 * change.key().len() + change.after.as_ref().map_or(0, |kv| kv.value.len());
                bytes <= TXN_BYTES_MAX
            };
            let keys = changes.iter().take(self.keys_max - self.guards.len()).take_while(fits).count().max(1);
            let (done, again) = (format!("{} {}", grouped(self.applied as u64), self.of_all), &self.again);
            progress.set(done.clone());
            match self.client.txn(txn(&changes[..keys], &self.guards)).await {
                Ok(response) if response.succeeded => (self.applied, changes) = (self.applied + keys, &changes[keys..]),
                Ok(_) => {
                    let text = format!("a key has changed since the preview; {done}. {again}");
                    return Err(Failure::new(Exit::Error, text));
                }
                // The server has lower limits.
                Err(error) if keys > 1 && is_too_large(&error) => self.keys_max = keys / 2 + self.guards.len(),
                Err(error) if is_refusal(&error) => return Err(Failure::new(Exit::Error, format!("{error}; {done}"))),
                Err(error) => {
                    let text = format!("{error}; at least {done}. {again}");
                    return Err(Failure::new(Exit::Error, text).with_troubles(&error));
                }
            }
        }
        Ok(())
    }
}

fn is_too_large(error: &client::Error) -> bool {
    ["too many operations", "too large", "larger than max"].iter().any(|text| error.to_string().contains(text))
}

/// Whether the txn has certainly had no effect.
fn is_refusal(error: &client::Error) -> bool {
    matches!(error.code(), Some(Code::PermissionDenied | Code::InvalidArgument | Code::ResourceExhausted))
}

/// The condition that a key still has this version, or is still missing.
pub fn unchanged(key: &Bytes, seen: Option<&KeyValue>) -> Compare {
    Compare {
        key: key.clone(),
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(seen.map_or(0, |kv| kv.mod_revision))),
        ..Compare::default()
    }
}

fn txn(changes: &[Change], guards: &[Compare]) -> TxnRequest {
    let write = |change: &Change| {
        let key = change.key().clone();
        let request = match &change.after {
            Some(old) => Request::RequestPut(PutRequest {
                key,
                value: old.value.clone(),
                lease: old.lease,
                ..Default::default()
            }),
            None => Request::RequestDeleteRange(DeleteRangeRequest { key, ..Default::default() }),
        };
        RequestOp { request: Some(request) }
    };
    let compare = changes.iter().map(|change| unchanged(change.key(), change.before.as_ref()));
    TxnRequest {
        compare: compare.chain(guards.iter().cloned()).collect(),
        success: changes.iter().map(write).collect(),
        failure: Vec::new(),
    }
}
