//! Executes a range request, applying the options in etcd's order (`server/etcdserver/txn/range.go`).
//!
//! It selects the keys at the requested revision, then filters by revision, sorts and applies the limit. Values are
//! read last, and only for returned keys. Without filters or sorting, the limit ends the walk early. The count ignores
//! the filters and the limit.

use std::ops::ControlFlow;

use bytes::Bytes;
use disk::DiskFile;
use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};

use crate::fault::Fault;
use crate::keys::{Head, KeyRange, Keys};
use crate::read_context::{ReadContext, Version};
use crate::read_error::ReadError;
use crate::refusal::Refusal;
use crate::reply::key_value::KeyValueRef;
use crate::reply::{RangePart, RangeReply};

/// A candidate for the response.
struct Hit {
    version: Version,
    /// The encoded KeyValue, once it is known.
    kv: Option<Bytes>,
}

/// The options of a request, apart from its keys and filters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// The main revision to read at.
    pub(crate) at: i64,
    /// The maximum number of keys to return; 0 for no limit.
    pub(crate) limit: usize,
    pub(crate) target: SortTarget,
    /// Whether the sort target is the key.
    pub(crate) by_key: bool,
    /// Keys are walked backwards.
    pub(crate) back: bool,
    pub(crate) descending: bool,
    /// The number of keys to fetch: the limit plus one if the walk can end early, otherwise unbounded.
    pub(crate) fetch_limit: usize,
}

impl Options {
    /// Refuses a compacted or future revision.
    pub(crate) fn of<F>(context: &ReadContext<'_, F>, request: &RangeRequest) -> Result<Options, Refusal> {
        let at = read_revision(context, request)?;
        let target = SortTarget::try_from(request.sort_target).unwrap_or(SortTarget::Key);
        let order = SortOrder::try_from(request.sort_order).unwrap_or(SortOrder::None);
        let limit = usize::try_from(request.limit).unwrap_or(0);
        // Key order needs no sorting: descending keys are walked backwards.
        let by_key = target == SortTarget::Key;
        let descending = order == SortOrder::Descend;
        let ends_early = limit > 0 && !filters(request) && (by_key || order == SortOrder::None);
        let fetch_limit = if ends_early { limit.saturating_add(1) } else { usize::MAX };
        Ok(Options { at, limit, target, by_key, back: by_key && descending, descending, fetch_limit })
    }

    /// Whether the keys must be sorted before the limit is applied.
    pub(crate) fn limits_after_sort(&self) -> bool {
        self.limit > 0 && !self.by_key && self.fetch_limit == usize::MAX
    }
}

/// Executes a validated range request.
pub(crate) fn range<F: DiskFile>(
    context: &ReadContext<'_, F>,
    request: &RangeRequest,
) -> Result<RangeReply, ReadError> {
    let whole = range_within(context, request, usize::MAX)?;
    Ok(whole.unwrap_or_else(|| unreachable!("no response exceeds usize::MAX")))
}

/// Executes a range request. `None` if the response, or the candidates for it, exceed about `bytes_max`.
pub(crate) fn range_within<F: DiskFile>(
    context: &ReadContext<'_, F>,
    request: &RangeRequest,
    bytes_max: usize,
) -> Result<Option<RangeReply>, ReadError> {
    let revision = context.revision;
    let options = Options::of(context, request)?;
    let Options { at, limit, by_key, .. } = options;
    if request.count_only {
        let count = count(context, KeyRange::from_wire(&request.key, &request.range_end), at)?;
        return Ok(Some(RangeReply { revision, count, ..RangeReply::default() }));
    }
    let Some((mut hits, Walked { count, passed })) = collect(context, request, &options, bytes_max)? else {
        return Ok(None);
    };
    if !by_key {
        sort(context, &mut hits, &options)?;
    }
    let more = limit > 0 && passed > limit;
    if more {
        hits.truncate(limit);
    }
    let mut kvs = Vec::with_capacity(hits.len());
    for hit in hits {
        let kv = match hit.kv {
            Some(kv) => kv,
            None => context.read(&hit.version)?.kv(),
        };
        kvs.push(if request.keys_only { without_value(&kv)? } else { kv });
    }
    Ok(Some(RangeReply { revision, kvs, more, count }))
}

/// The revision to read at.
fn read_revision<F>(context: &ReadContext<'_, F>, request: &RangeRequest) -> Result<i64, Refusal> {
    match request.revision {
        at if at > context.revision => Err(Refusal::FutureRev),
        at if at <= 0 => Ok(context.revision),
        at if at < context.compacted => Err(Refusal::Compacted),
        at => Ok(at),
    }
}

/// Returns keys in key order, starting at `from`, up to `keys_max` or `bytes_max`, and the key to continue at. Ignores
/// the request's sort order, filters and limit.
pub(crate) fn part<F: DiskFile>(
    context: &ReadContext<'_, F>,
    request: &RangeRequest,
    from: &[u8],
    keys_max: usize,
    bytes_max: usize,
) -> Result<RangePart, ReadError> {
    let at = read_revision(context, request)?;
    let mut part = RangePart::default();
    let mut bytes = 0;
    let mut scan = context.keys.scan(KeyRange::from_wire(from, &request.range_end));
    while let Some((key, head)) = scan.next() {
        if part.kvs.len() >= keys_max || bytes >= bytes_max {
            part.rest = Some(Bytes::copy_from_slice(key));
            break;
        }
        let Some(version) = context.version_at(&head, at)? else { continue };
        let kv = if request.keys_only { bare(key, &version).encode() } else { context.read(&version)?.kv() };
        bytes += kv.len();
        part.kvs.push(kv);
    }
    Ok(part)
}

/// How many keys of the range existed at main revision `at`.
pub(crate) fn count<F: DiskFile>(context: &ReadContext<'_, F>, keys: KeyRange<'_>, at: i64) -> Result<i64, Fault> {
    if at == context.revision {
        return Ok(context.keys.count_live(keys) as i64);
    }
    let mut count = 0;
    let mut scan = context.keys.scan(keys);
    while let Some((_, head)) = scan.next() {
        count += i64::from(context.existed_at(&head, at)?);
    }
    Ok(count)
}

/// The live key in a range with the highest create revision below `before`, and that revision. Reads no record.
pub(crate) fn created_before(tree: &Keys, keys: KeyRange<'_>, before: i64) -> Option<(Bytes, i64)> {
    let mut newest: Option<(Bytes, i64)> = None;
    let mut scan = tree.scan(keys);
    while let Some((key, head)) = scan.next() {
        let is_newer = newest.as_ref().is_none_or(|(_, created)| head.created > *created);
        if !head.is_tombstone() && head.created < before && is_newer {
            newest = Some((Bytes::copy_from_slice(key), head.created));
        }
    }
    newest
}

/// The counts from a walk over a range.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Walked {
    /// The keys in the range at the requested revision.
    pub(crate) count: i64,
    /// The fetched keys that passed the filters.
    pub(crate) passed: usize,
}

/// What to do after visiting a key.
#[derive(PartialEq, Eq)]
enum Step {
    Continue,
    Done,
    Aborted,
}

/// Calls `found` for each fetched key in walk order, and only counts the rest. `None` if `found` breaks.
pub(crate) fn walk<F: DiskFile>(
    context: &ReadContext<'_, F>,
    request: &RangeRequest,
    options: &Options,
    mut found: impl FnMut(&[u8], Version) -> Result<ControlFlow<()>, Fault>,
) -> Result<Option<Walked>, Fault> {
    let Options { at, fetch_limit, back, .. } = *options;
    let keys = KeyRange::from_wire(&request.key, &request.range_end);
    let mut walked = Walked::default();
    let mut visit = |key: &[u8], head: &Head| -> Result<Step, Fault> {
        if walked.passed == fetch_limit {
            if at == context.revision {
                walked.count = context.keys.count_live(keys) as i64;
                return Ok(Step::Done);
            }
            walked.count += i64::from(context.existed_at(head, at)?);
            return Ok(Step::Continue);
        }
        let Some(version) = context.version_at(head, at)? else { return Ok(Step::Continue) };
        walked.count += 1;
        if !passes(request, &version) {
            return Ok(Step::Continue);
        }
        walked.passed += 1;
        Ok(if found(key, version)?.is_break() { Step::Aborted } else { Step::Continue })
    };
    if let KeyRange::One(key) = keys {
        let step = context.keys.get(key).map(|head| visit(key, &head)).transpose()?;
        return Ok((step != Some(Step::Aborted)).then_some(walked));
    }
    let mut scan = if back { context.keys.scan_back(keys) } else { context.keys.scan(keys) };
    while let Some((key, head)) = scan.next() {
        match visit(key, &head)? {
            Step::Continue => {}
            Step::Done => break,
            Step::Aborted => return Ok(None),
        }
    }
    Ok(Some(walked))
}

/// The candidates for the response. `None` if they exceed about `bytes_max`.
fn collect<F: DiskFile>(
    context: &ReadContext<'_, F>,
    request: &RangeRequest,
    options: &Options,
    bytes_max: usize,
) -> Result<Option<(Vec<Hit>, Walked)>, Fault> {
    let bare = request.keys_only && options.target != SortTarget::Value;
    let mut hits = Vec::new();
    let mut bytes = 0;
    let walked = walk(context, request, options, |key, version| {
        // All fields except the value and the lease are in memory, so no read is needed, as in etcd 3.7.
        let kv = bare.then(|| self::bare(key, &version).encode());
        bytes += size_of::<Hit>() + kv.as_ref().map_or(version.size_bytes(), Bytes::len);
        hits.push(Hit { version, kv });
        if bytes > bytes_max {
            return Ok(ControlFlow::Break(()));
        }
        // Drop the hits that can no longer be within the limit.
        if options.limits_after_sort() && hits.len() / 2 > options.limit {
            sort(context, &mut hits, options)?;
            hits.truncate(options.limit);
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(walked.map(|walked| (hits, walked)))
}

/// A key without its value and lease.
pub(crate) fn bare<'a>(key: &'a [u8], version: &Version) -> KeyValueRef<'a> {
    KeyValueRef {
        key,
        create_revision: version.created,
        mod_revision: version.modified.main,
        version: version.version,
        ..KeyValueRef::default()
    }
}

pub(crate) fn without_value(kv: &Bytes) -> Result<Bytes, Fault> {
    crate::reply::key_value::without_value(kv).map_err(|error| Fault::corrupt("a record", 0, error.to_string()))
}

fn filters(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
}

/// Whether a version is within the request's bounds.
pub(crate) fn passes(request: &RangeRequest, version: &Version) -> bool {
    let within = |number: i64, min: i64, max: i64| (min == 0 || number >= min) && (max == 0 || number <= max);
    within(version.modified.main, request.min_mod_revision, request.max_mod_revision)
        && within(version.created, request.min_create_revision, request.max_create_revision)
}

/// Sorts by a target other than the key. Ties stay in key order, even when descending. etcd does the same for small
/// results, for which its sort is stable.
fn sort<F: DiskFile>(context: &ReadContext<'_, F>, hits: &mut Vec<Hit>, options: &Options) -> Result<(), Fault> {
    if options.descending {
        hits.reverse();
    }
    match options.target {
        SortTarget::Key => {}
        SortTarget::Version => hits.sort_by_key(|hit| hit.version.version),
        SortTarget::Create => hits.sort_by_key(|hit| hit.version.created),
        SortTarget::Mod => hits.sort_by_key(|hit| hit.version.modified.main),
        SortTarget::Value => {
            let mut valued = Vec::with_capacity(hits.len());
            for hit in hits.drain(..) {
                let record = context.read(&hit.version)?;
                let value = record.share(record.change().kv_fields.value);
                valued.push((value, Hit { kv: Some(record.kv()), ..hit }));
            }
            valued.sort_by(|left, right| left.0.cmp(&right.0));
            hits.extend(valued.into_iter().map(|(_, hit)| hit));
        }
    }
    if options.descending {
        hits.reverse();
    }
    Ok(())
}
