//! Compares a file with the cluster at one revision, and decides what a load changes.
//!
//! The plan holds no copy of a value, so that a million changes fit into memory beside the file.

use std::ops::Range;

use bytes::Bytes;
use inspect::words::{count, grouped};
use keyfile::{Entries, Entry};
use proto::etcdserverpb::RangeRequest;
use proto::mvccpb::KeyValue;
use quorate_client::{Client, Code, Listing};

use super::input::Input;
use crate::change::{Change, Scope};
use crate::error::{Error, Result};
use crate::expiry::drop_ended_ttls;
use crate::guards::{broken_json, check_name, check_value};
use crate::objects::ObjectCheck;

/// A range is read as a whole if it has at most so many keys more than twice those of the file.
const OTHER_KEYS_MAX: u64 = 1000;
/// The progress line changes after so many entries.
const PROGRESS_KEYS: usize = 1000;

/// What the user allows.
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
    /// These are missing.
    pub created: u64,
    /// These have another value.
    pub changed: u64,
    /// These are pruned.
    pub deleted: u64,
    /// These have the value of the file.
    pub unchanged: u64,
    /// These need [`Leases::may_change`].
    pub protected: u64,
    /// These need [`Leases::for_new_keys`].
    pub without_lease: u64,
    /// Nodes of API version 2 whose TTL has ended.
    pub expired: u64,
}

/// Receives each change with both of its values.
type Show<'a> = &'a mut (dyn FnMut(&Change) + Send);
type Progress<'a> = &'a (dyn Fn(String) + Sync);

/// The changes of a load.
pub struct Plan<'a> {
    input: &'a Input,
    leases: Leases,
    /// The revision that was compared, or 0 if there was nothing to compare.
    pub revision: i64,
    /// What happens to the keys.
    pub counts: Counts,
    /// The keys whose valid JSON is replaced by something else.
    pub broken_json: Vec<Bytes>,
    /// Whether Kubernetes may delete objects because of the changes.
    pub objects: ObjectCheck,
    /// Without pruning: the prefix that the file states, and the number of further keys that have it, if there are any.
    pub unlisted: Option<(Vec<u8>, u64)>,
    /// The entries whose key exists.
    existing: u64,
    steps: Vec<Step>,
    /// The keys that are deleted.
    pruned: Entries,
    /// The changes of nodes of API version 2, which depend on each other and are checked together.
    pub nodes: Vec<Change>,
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
    /// Compares at a revision, which is the current one for 0.
    pub async fn make(
        client: &Client,
        input: &'a Input,
        leases: Leases,
        revision: i64,
        show: Show<'_>,
        progress: Progress<'_>,
    ) -> Result<Plan<'a>> {
        let mut plan = Plan {
            input,
            leases,
            revision,
            counts: Counts::default(),
            broken_json: Vec::new(),
            objects: ObjectCheck::default(),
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
            let keys = plan.list(client, Scope::Prefix.range(prefix)).await?;
            plan.compare(keys, within, true, show, progress).await?;
        }
        plan.compare_entries(client, rest, show, progress).await?;

        plan.unlisted = plan.count_unlisted(client).await;
        // If a key is renamed and the load is interrupted, one of the names must exist.
        plan.steps.sort_unstable_by_key(|step| step.action);

        plan.counts.expired = drop_ended_ttls(&mut plan.nodes, true);
        for change in &plan.nodes {
            plan.counts.add(change);
            show(change);
        }
        Ok(plan)
    }

    /// The number of changes.
    pub fn len(&self) -> usize {
        self.steps.len() + self.nodes.len()
    }

    /// Whether there is no change.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A key that differs from the file at a later revision, or now for 0, although the plan leaves it alone.
    pub async fn missed(&self, client: &Client, revision: i64) -> Result<Option<Bytes>> {
        if self.counts.unchanged == 0 && self.input.prune.is_none() {
            return Ok(None);
        }

        let mut missed = None;
        let mut note = |change: &Change| {
            if missed.is_none() && !self.writes(change.key()) {
                missed = Some(change.key().clone());
            }
        };
        Plan::make(client, self.input, self.leases, revision, &mut note, &drop).await?;
        Ok(missed)
    }

    fn writes(&self, key: &Bytes) -> bool {
        let (puts, deletes) = self.steps.split_at(self.steps.len() - self.pruned.len());
        let has = |steps: &[Step]| steps.binary_search_by(|step| self.key(step).cmp(key)).is_ok();
        has(puts) || has(deletes) || self.nodes.binary_search_by(|node| node.key().cmp(key)).is_ok()
    }

    fn key(&self, step: &Step) -> Bytes {
        match step.action {
            Action::Put(at) => self.input.key(at as usize),
            Action::Delete(at) => Bytes::copy_from_slice(self.pruned.get(at as usize).expect("the key was added").key),
        }
    }

    /// The changes, for writing. Their earlier sides may lack all but the key and its revision.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = Change> + Clone {
        let change = |step: &Step| {
            let (key, after) = match step.action {
                Action::Put(at) => {
                    let after = self.written(at as usize, step.lease);
                    (after.key.clone(), Some(after))
                }
                Action::Delete(_) => (self.key(step), None),
            };
            let before = (step.seen > 0).then(|| KeyValue { key, mod_revision: step.seen, ..KeyValue::default() });
            Change { before, after }
        };
        self.steps.iter().map(change).chain(self.nodes.iter().cloned())
    }

    async fn list(&self, client: &Client, (key, range_end): (Bytes, Bytes)) -> Result<Listing> {
        let range = RangeRequest { key, range_end, revision: self.revision, ..RangeRequest::default() };
        client.list(range).await.map_err(Error::while_listing(self.revision))
    }

    /// It is only a hint, and the user may lack the permission for it.
    async fn count_unlisted(&self, client: &Client) -> Option<(Vec<u8>, u64)> {
        let prefix = self.input.stated_prefix()?;
        if self.input.prune.is_some() || self.revision <= 0 {
            return None;
        }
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
        progress: Progress<'_>,
    ) -> Result<()> {
        let mut pending = vec![positions];
        while let Some(part) = pending.pop() {
            let range = match part.len() {
                0 => continue,
                1 => Scope::Key.range(&self.input.key(part.start)),
                _ => (self.input.key(part.start), [&self.input.key(part.end - 1)[..], b"\0"].concat().into()),
            };
            match self.list(client, range).await {
                Ok(listing) if listing.key_count() > 2 * part.len() as u64 + OTHER_KEYS_MAX => {}
                Err(Error::Client(error)) if part.len() > 1 && error.code() == Some(Code::PermissionDenied) => {}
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
        mut keys: Listing,
        positions: Range<usize>,
        prunes: bool,
        show: Show<'_>,
        progress: Progress<'_>,
    ) -> Result<()> {
        self.revision = keys.revision();
        let failed = Error::while_listing(self.revision);
        for at in positions {
            let key = self.input.key(at);
            let mut current = None;
            while keys.peek().await.map_err(failed)?.is_some_and(|kv| kv.key <= key) {
                match keys.recv().await.map_err(failed)? {
                    Some(kv) if kv.key == key => current = Some(kv),
                    Some(kv) if prunes => self.delete(kv, show)?,
                    _ => {}
                }
            }
            self.existing += u64::from(current.is_some());
            self.put(at, current, show)?;

            if at % PROGRESS_KEYS == 0 {
                progress(format!("compared {} of {}", grouped(at as u64), count(self.input.len() as u64, "key")));
            }
        }

        while prunes && let Some(kv) = keys.recv().await.map_err(failed)? {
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
        if !self.input.allows_partial_name {
            check_name(self.input.prune.as_deref().unwrap_or_default(), &current.key)?;
        }
        self.add(Change { before: Some(current), after: None }, Action::Delete(narrow(self.pruned.len())), show)
    }

    fn add(&mut self, change: Change, action: Action, show: Show) -> Result<()> {
        if v2keys::Path::of_key(change.key()).is_some() {
            self.nodes.push(change);
            return Ok(());
        }

        check_value(&change)?;
        self.objects.add(&change);
        match (&change.before, &change.after) {
            (_, None) => self.pruned.push(Entry { key: change.key(), ..Entry::default() }),
            (Some(old), Some(new)) if broken_json(&old.value, &new.value).is_some() => {
                self.broken_json.push(new.key.clone())
            }
            _ => {}
        }

        let seen = change.before.as_ref().map_or(0, |kv| kv.mod_revision);
        self.steps.push(Step { action, seen, lease: change.after.as_ref().map_or(0, |kv| kv.lease) });
        self.counts.add(&change);
        show(&change);
        Ok(())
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
