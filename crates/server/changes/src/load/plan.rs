//! Compares a file with the cluster at one revision, and decides what a load changes.
//!
//! The plan holds no copy of a value, so that a million changes fit into memory beside the file.

use std::ops::Range;

use bytes::Bytes;
use cmdline::fail::Result;
use cmdline::progress::Progress;
use inspect::words::{count, grouped};
use keyfile::{Entries, Entry};
use past::{Change, Keys, Scope};
use proto::etcdserverpb::RangeRequest;
use proto::mvccpb::KeyValue;
use quorate_client::{Client, Code};

use super::input::Input;
use crate::cmd::v2_nodes;

/// A range is read as a whole if it has at most so many keys more than twice those of the file.
const OTHER_KEYS_MAX: u64 = 1000;
/// The progress line changes after so many entries.
const PROGRESS_KEYS: usize = 1000;

/// What the flags allow.
#[derive(Clone, Copy)]
pub struct Leases {
    /// Whether existing keys are changed or deleted if they have a lease, or had one in the file.
    pub may_change: bool,
    /// The lease for missing keys that had one in the file. Without it, they are skipped.
    pub for_new_keys: Option<i64>,
}

/// Numbers of keys.
#[derive(Default)]
pub struct Counts {
    pub created: u64,
    pub changed: u64,
    pub deleted: u64,
    pub unchanged: u64,
    /// These need [`Leases::may_change`].
    pub protected: u64,
    /// These need [`Leases::for_new_keys`].
    pub without_lease: u64,
    /// Nodes of API version 2 whose TTL has ended.
    pub expired: u64,
}

/// Receives each change with both of its values.
pub type Show<'a> = &'a mut dyn FnMut(&Change) -> Result<()>;

pub struct Plan<'a> {
    input: &'a Input,
    leases: Leases,
    /// The revision that was compared, or 0 if there was nothing to compare.
    pub revision: i64,
    pub counts: Counts,
    pub warnings: Vec<String>,
    /// Without pruning: the prefix that the file states, and the number of further keys that have it, if there are any.
    pub unlisted: Option<(Vec<u8>, u64)>,
    /// The entries whose key exists.
    existing: u64,
    steps: Vec<Step>,
    /// The keys that are deleted.
    pruned: Entries,
    /// The changes of nodes of API version 2, which depend on each other and are checked together.
    nodes: Vec<Change>,
}

struct Step {
    action: Action,
    /// The revision of the key's last change, or 0 if it is missing.
    seen: i64,
    lease: i64,
}

/// With a position in the input, or in [`Plan::pruned`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    Put(u32),
    Delete(u32),
}

impl<'a> Plan<'a> {
    pub async fn make(
        client: &Client,
        input: &'a Input,
        leases: Leases,
        show: Show<'_>,
        progress: &Progress,
    ) -> Result<Plan<'a>> {
        let mut plan = Plan {
            input,
            leases,
            revision: 0,
            counts: Counts::default(),
            warnings: Vec::new(),
            unlisted: None,
            existing: 0,
            steps: Vec::new(),
            pruned: Entries::default(),
            nodes: Vec::new(),
        };

        let mut rest = 0..input.len();
        if let Some(prefix) = &input.prune {
            let within = input.positions(prefix);
            rest.start = within.end;
            plan.compare_entries(client, 0..within.start, show, progress).await?;
            let keys = Keys::list(client, &Scope::Prefix.range(prefix), plan.revision).await?;
            plan.compare(keys, within, true, show, progress).await?;
        }
        plan.compare_entries(client, rest, show, progress).await?;

        plan.unlisted = plan.count_unlisted(client).await;
        // If a key is renamed and the load is interrupted, one of the names must exist.
        plan.steps.sort_unstable_by_key(|step| step.action);

        plan.counts.expired = v2_nodes::drop_ended_ttls(&mut plan.nodes, true);
        plan.warnings = v2_nodes::warnings(client, &plan.nodes).await?;
        for change in &plan.nodes {
            plan.counts.add(change);
            show(change)?;
        }
        Ok(plan)
    }

    /// The number of changes.
    pub fn len(&self) -> usize {
        self.steps.len() + self.nodes.len()
    }

    /// The changes, for writing. Their earlier sides may lack all but the key and its revision.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = Change> {
        let change = |step: &Step| {
            let (key, after) = match step.action {
                Action::Put(at) => {
                    let after = self.written(at as usize, step.lease);
                    (after.key.clone(), Some(after))
                }
                Action::Delete(at) => {
                    (Bytes::copy_from_slice(self.pruned.get(at as usize).expect("the key was added").key), None)
                }
            };
            let before = (step.seen > 0).then(|| KeyValue { key, mod_revision: step.seen, ..KeyValue::default() });
            Change { before, after }
        };
        self.steps.iter().map(change).chain(self.nodes.iter().cloned())
    }

    /// It is only a hint, and the user may lack the permission for it.
    async fn count_unlisted(&self, client: &Client) -> Option<(Vec<u8>, u64)> {
        let prefix = self.input.stated_prefix().filter(|_| self.input.prune.is_none() && self.revision > 0)?;
        let (key, range_end) = Scope::Prefix.range(&prefix);
        let request = RangeRequest { key, range_end, revision: self.revision, count_only: true, ..Default::default() };
        let keys = u64::try_from(client.range(request).await.ok()?.count).ok()?.checked_sub(self.existing)?;
        (keys > 0).then_some((prefix, keys))
    }

    /// Reads the range from the first to the last of these entries. It is halved while it has many keys that are not
    /// in the file, or one that the user may not read.
    async fn compare_entries(
        &mut self,
        client: &Client,
        positions: Range<usize>,
        show: Show<'_>,
        progress: &Progress,
    ) -> Result<()> {
        let mut pending = vec![positions];
        while let Some(part) = pending.pop() {
            let range = match part.len() {
                0 => continue,
                1 => Scope::Key.range(&self.input.key(part.start)),
                _ => (self.input.key(part.start), [&self.input.key(part.end - 1)[..], b"\0"].concat().into()),
            };
            match Keys::list(client, &range, self.revision).await {
                Ok(Keys::Cluster(listing)) if listing.key_count() > 2 * part.len() as u64 + OTHER_KEYS_MAX => {}
                Err(past::Error::Client(error)) if part.len() > 1 && error.code() == Some(Code::PermissionDenied) => {}
                keys => {
                    self.compare(keys?, part, false, show, progress).await?;
                    continue;
                }
            }
            let middle = part.start.midpoint(part.end);
            pending.extend([middle..part.end, part.start..middle]);
        }
        Ok(())
    }

    /// Compares entries with the keys of a range that contains them. `prunes` deletes its other keys.
    async fn compare(
        &mut self,
        mut keys: Keys,
        positions: Range<usize>,
        prunes: bool,
        show: Show<'_>,
        progress: &Progress,
    ) -> Result<()> {
        self.revision = keys.point().revision;
        for at in positions {
            let key = self.input.key(at);
            let mut current = None;
            while keys.peek().await?.is_some_and(|kv| kv.key <= key) {
                match keys.next().await? {
                    Some(kv) if kv.key == key => current = Some(kv),
                    Some(kv) if prunes => self.delete(kv, show)?,
                    _ => {}
                }
            }
            self.existing += u64::from(current.is_some());
            self.put(at, current, show)?;

            if at % PROGRESS_KEYS == 0 {
                progress.set(format!("compared {} of {}", grouped(at as u64), count(self.input.len() as u64, "key")));
            }
        }

        while prunes && let Some(kv) = keys.next().await? {
            self.delete(kv, show)?;
        }
        Ok(())
    }

    fn put(&mut self, at: usize, current: Option<KeyValue>, show: Show) -> Result<()> {
        let entry = self.input.entry(at);
        let skipped = match (&current, self.leases.for_new_keys) {
            (Some(kv), _) if kv.value == entry.value => &mut self.counts.unchanged,
            (Some(kv), _) if (kv.lease != 0 || entry.is_leased) && !self.leases.may_change => {
                &mut self.counts.protected
            }
            (None, None) if entry.is_leased => &mut self.counts.without_lease,
            (_, for_new_keys) => {
                let new = for_new_keys.filter(|_| entry.is_leased).unwrap_or(0);
                let after = Some(self.written(at, current.as_ref().map_or(new, |kv| kv.lease)));
                return self.add(Change { before: current, after }, Action::Put(narrow(at)), show);
            }
        };
        *skipped += 1;
        Ok(())
    }

    fn delete(&mut self, current: KeyValue, show: Show) -> Result<()> {
        if current.lease != 0 && !self.leases.may_change {
            self.counts.protected += 1;
            return Ok(());
        }
        let action = Action::Delete(narrow(self.pruned.len()));
        self.pruned.push(Entry { key: &current.key, ..Entry::default() });
        self.add(Change { before: Some(current), after: None }, action, show)
    }

    fn add(&mut self, change: Change, action: Action, show: Show) -> Result<()> {
        if v2keys::Path::of_key(change.key()).is_some() {
            self.nodes.push(change);
            return Ok(());
        }
        let seen = change.before.as_ref().map_or(0, |kv| kv.mod_revision);
        self.steps.push(Step { action, seen, lease: change.after.as_ref().map_or(0, |kv| kv.lease) });
        self.counts.add(&change);
        show(&change)
    }

    fn written(&self, at: usize, lease: i64) -> KeyValue {
        let value = Bytes::copy_from_slice(self.input.entry(at).value);
        KeyValue { key: self.input.key(at), value, lease, ..KeyValue::default() }
    }
}

impl Counts {
    fn add(&mut self, change: &Change) {
        match (&change.before, &change.after) {
            (None, _) => self.created += 1,
            (_, None) => self.deleted += 1,
            _ => self.changed += 1,
        }
    }
}

fn narrow(position: usize) -> u32 {
    u32::try_from(position).expect("four billion keys do not fit into memory")
}
