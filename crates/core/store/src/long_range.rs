//! A range response that is too large to hold in memory. It is measured first and then encoded in pieces.
//!
//! A gRPC message starts with its length, so the keys are walked twice. The first walk takes the sizes
//! from the index. The second encodes one piece at a time, as fast as the caller consumes them. Both use the same
//! immutable view. Only the last key is kept between pieces. A response that is not in key order also needs a few bytes
//! per key. One with only the keys of an old revision keeps its beginning, because finding it again would double its cost.
//!
//! The result must equal that of [`range`](crate::range::range) for the same request. The tests compare the two.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::range_request::SortTarget;

use crate::fault::Fault;
use crate::keys::{KeyRange, Location};
use crate::range::{self, KVS, Options, SUMMARY_BYTES_MAX, Walked};
use crate::read_context::{ReadContext, Version};
use crate::read_error::ReadError;
use crate::reply::key_value::KeyValueRef;
use crate::reply::wire::{delimited_len, put_bytes, scalar_len};
use crate::reply::{Header, RangeReply};
use crate::revision::Revision;
use crate::versions::each_version;
use crate::view::View;

/// The memory needed per key of a response that is not in key order.
const SORTED_BYTES: usize = size_of::<Sorted>();

/// A sorted `keys_only` response keeps the KeyValues of records of this size or more, instead of reading them.
const KEPT_RECORD_BYTES_MIN: usize = 1 << 10;
/// The memory for the KeyValues that a response keeps: for each key of the range, and in all.
const KEPT_BYTES_PER_KEY: usize = 256;
const KEPT_BYTES_MAX: usize = 16 << 20;
/// The memory of a kept KeyValue, apart from its bytes.
const KEPT_ENTRY_BYTES: usize = 128;

/// A range response that is measured first and encoded in pieces. Holds its view.
#[derive(Debug)]
pub struct LongRange {
    view: View,
    request: RangeRequest,
    options: Options,
    more: bool,
    count: i64,
    /// The size of all KeyValues, including their tags and length prefixes.
    kvs_bytes: usize,
    /// The size of the largest record.
    record_bytes_max: usize,
    /// The mean size of a KeyValue as a field. At least 1.
    field_bytes_mean: usize,
    part: Part,
    /// The fields that were encoded while measuring, and are not written yet. They precede the rest.
    encoded: Bytes,
    rest: Rest,
    /// KeyValues without their values, by revision, and their memory.
    kept: BTreeMap<Revision, Bytes>,
    kept_bytes: usize,
}

/// The part of the message that comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Header,
    Kvs,
    Done,
}

/// The KeyValues that are not written yet.
#[derive(Debug)]
enum Rest {
    /// In key order: the number of keys left, and the last key written.
    Keys(usize, Option<Vec<u8>>),
    Sorted(std::vec::IntoIter<Sorted>),
}

/// One key of a response that is not in key order.
#[derive(Clone, Copy, Debug)]
struct Sorted {
    /// The sort key. When sorting by value, the [`rank`] in the latest pass.
    by: u64,
    revision: Revision,
    location: Location,
}

impl Sorted {
    fn version(&self) -> Version {
        Version::new(self.revision, self.location)
    }
}

/// The peak memory that [`LongRange::measure`] uses for sorting and for the KeyValues that it keeps, in bytes.
pub(crate) fn sorted_bytes(context: &ReadContext<'_>, request: &RangeRequest) -> usize {
    let Some(options) = Options::of(context, request).ok() else { return 0 };
    if request.count_only {
        return 0;
    }

    let sorted = if options.by_key { 0 } else { sorted_max(context, request, &options) };
    sorted * SORTED_BYTES + kept_bytes_max(context, request, &options)
}

impl View {
    /// Measures the response to a validated range that is too large to hold in memory. Takes time linear in the number
    /// of keys.
    pub fn long_range(&self, request: &RangeRequest) -> Result<LongRange, ReadError> {
        LongRange::measure(self, request)
    }
}

impl LongRange {
    /// Measures the response to a validated request.
    pub(crate) fn measure(view: &View, request: &RangeRequest) -> Result<LongRange, ReadError> {
        let context = view.context();
        let mut measured = LongRange {
            options: Options::of(&context, request)?,
            view: view.clone(),
            request: request.clone(),
            more: false,
            count: 0,
            kvs_bytes: 0,
            record_bytes_max: 0,
            field_bytes_mean: 1,
            part: Part::Header,
            encoded: Bytes::new(),
            rest: Rest::Keys(0, None),
            kept: BTreeMap::new(),
            kept_bytes: 0,
        };
        if request.count_only {
            measured.count = range::count(&context, keys_of(request), measured.options.at);
        } else if measured.options.by_key {
            measured.measure_keys(&context)?;
        } else {
            measured.measure_sorted(&context)?;
        }
        Ok(measured)
    }

    /// Length of the response message, without gRPC's prefix.
    pub fn encoded_len(&self, header: &Header) -> usize {
        let header = header.at(self.view.revision());
        header.field_len() + self.kvs_bytes + scalar_len(3, self.more.into()) + scalar_len(4, self.count as u64)
    }

    /// The memory held for the keys that are not written yet, in bytes.
    pub fn held_bytes(&self) -> usize {
        match &self.rest {
            Rest::Sorted(hits) if hits.len() > 0 => hits.len() * SORTED_BYTES + self.kept_bytes,
            _ => self.encoded.len(),
        }
    }

    /// The next piece of the response message. It exceeds `bytes` by about one KeyValue at most. `None` after the last.
    ///
    /// # Errors
    /// If the disk cannot be read, or its content differs from what was measured.
    pub fn next_piece(&mut self, header: &Header, bytes: usize) -> Result<Option<Bytes>, Fault> {
        if self.is_done() {
            return Ok(None);
        }
        let view = self.view.clone();
        let mut piece = Vec::with_capacity((bytes + self.record_bytes_max).min(self.kvs_bytes) + 2 * SUMMARY_BYTES_MAX);
        if self.part == Part::Header {
            header.at(view.revision()).put_field(&mut piece);
            self.part = Part::Kvs;
        }
        if self.write_kvs(&view.context(), bytes, &mut piece)? {
            range::put_trailer(self.more, self.count, &mut piece);
            self.part = Part::Done;
        }
        Ok((!piece.is_empty()).then(|| piece.into()))
    }

    /// Whether the last piece has been returned.
    pub fn is_done(&self) -> bool {
        self.part == Part::Done
    }

    /// The size of its largest record. A piece can be that long.
    pub fn record_bytes_max(&self) -> usize {
        self.record_bytes_max
    }

    /// The next KeyValues of a response that is not in key order. They exceed `bytes` by at most one KeyValue. None are
    /// left when [`LongRange::held_bytes`] is zero.
    ///
    /// # Errors
    /// If the disk cannot be read, or its content differs from what was measured.
    pub fn next_sorted(&mut self, bytes: usize) -> Result<Vec<Bytes>, Fault> {
        let view = self.view.clone();
        let mut kvs: Vec<Bytes> = Vec::new();
        let mut length = 0;
        self.prefetch_sorted(&view.context(), bytes);
        while length < bytes
            && let Some(kv) = self.next_sorted_kv(&view.context())?
        {
            length += kv.len();
            kvs.push(kv);
        }
        Ok(kvs)
    }

    /// The response without its KeyValues.
    pub fn summary(&self) -> RangeReply {
        RangeReply { revision: self.view.revision(), kvs: Vec::new(), more: self.more, count: self.count }
    }

    fn measure_keys(&mut self, context: &ReadContext<'_>) -> Result<(), Fault> {
        let LongRange { request, options, .. } = &*self;
        let limit = if options.limit == 0 { usize::MAX } else { options.limit };
        let (mut returned, mut bytes, mut largest) = (0, 0, 0);

        let encoded_max = kept_bytes_max(context, request, options);
        let mut encoded = Vec::with_capacity(encoded_max);
        let mut encoded_keys = 0;
        let mut last_encoded = Vec::new();

        let walked = range::walk(context, request, options, |key, version| {
            if returned == limit {
                return Ok(ControlFlow::Continue(()));
            }

            let bare = request.keys_only.then(|| range::bare(context, key, version)).transpose()?;
            let size = bare.as_ref().map_or_else(|| context.kv_size(&version), |kv| Ok(kv.encoded_len()))?;
            returned += 1;
            bytes += delimited_len(KVS, size);
            largest = largest.max(if request.keys_only { size } else { version.size_bytes() });

            if let Some(kv) = bare
                && bytes <= encoded_max
            {
                put_bytes(KVS, &kv.encode(), &mut encoded);
                encoded_keys += 1;
                key.clone_into(&mut last_encoded);
            }
            Ok(ControlFlow::Continue(()))
        })?;

        let Walked { count, passed } = walked.expect("the callback never breaks");
        (self.count, self.kvs_bytes, self.record_bytes_max) = (count, bytes, largest);
        self.field_bytes_mean = (bytes / returned.max(1)).max(1);
        self.more = passed > limit;

        encoded.shrink_to_fit();
        self.encoded = encoded.into();
        self.rest = Rest::Keys(returned - encoded_keys, (encoded_keys > 0).then_some(last_encoded));
        Ok(())
    }

    fn measure_sorted(&mut self, context: &ReadContext<'_>) -> Result<(), Fault> {
        let LongRange { request, options, .. } = &*self;
        let limit = options.limit;
        let mut hits: Vec<Sorted> = Vec::with_capacity(sorted_max(context, request, options));
        let (mut kept, mut kept_bytes, kept_max) = (BTreeMap::new(), 0, kept_bytes_max(context, request, options));
        let walked = range::walk(context, request, options, |key, mut version| {
            let by = range::sort_number(context, options.target, &mut version)? as u64;
            let bytes = key.len() + KEPT_ENTRY_BYTES;
            if version.size_bytes() >= KEPT_RECORD_BYTES_MIN && kept_bytes + bytes <= kept_max {
                kept.insert(version.modified, range::bare(context, key, version)?.encode());
                kept_bytes += bytes;
            }
            hits.push(Sorted { by, revision: version.modified, location: version.location });
            // Drop the hits that can no longer be within the limit.
            if options.limits_after_sort() && hits.len() / 2 > limit {
                sort(context, options, &mut hits)?;
                hits.truncate(limit);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        let Walked { count, passed } = walked.expect("the callback never breaks");
        sort(context, options, &mut hits)?;
        (self.count, self.kept, self.kept_bytes) = (count, kept, kept_bytes);
        self.more = limit > 0 && passed > limit;
        if self.more {
            hits.truncate(limit);
        }
        hits.shrink_to_fit();
        for hit in &hits {
            let size = match self.request.keys_only {
                true => self.sorted_kv(context, hit)?.len(),
                false => context.kv_size(&hit.version())?,
            };
            self.record_bytes_max = self.record_bytes_max.max(size);
            self.kvs_bytes += delimited_len(KVS, size);
        }
        self.rest = Rest::Sorted(hits.into_iter());
        Ok(())
    }

    /// Writes KeyValues until the piece has about `bytes`. Returns true if none are left.
    fn write_kvs(&mut self, context: &ReadContext<'_>, bytes: usize, piece: &mut Vec<u8>) -> Result<bool, Fault> {
        if !self.encoded.is_empty() {
            piece.extend_from_slice(&self.encoded.split_to(bytes.clamp(1, self.encoded.len())));
            return Ok(self.encoded.is_empty() && matches!(self.rest, Rest::Keys(0, _)));
        }

        let (mut left, last_key) = match &mut self.rest {
            Rest::Keys(left, last_key) => (*left, last_key.take()),
            Rest::Sorted(_) => {
                self.prefetch_sorted(context, bytes);
                while let Some(kv) = self.next_sorted_kv(context)? {
                    put_bytes(KVS, &kv, piece);
                    if piece.len() >= bytes {
                        return Ok(false);
                    }
                }
                return Ok(true);
            }
        };
        let back = self.options.back;
        let resume = last_key.map(|key| if back { key } else { [&key[..], b"\0"].concat() });
        let keys = match (keys_of(&self.request), &resume) {
            (keys, None) => keys,
            (KeyRange::One(key), Some(_)) => KeyRange::Span { from: key, end: key },
            (KeyRange::From(from), Some(end)) if back => KeyRange::Span { from, end },
            (KeyRange::From(_), Some(from)) => KeyRange::From(from),
            (KeyRange::Span { from, .. }, Some(end)) if back => KeyRange::Span { from, end },
            (KeyRange::Span { end, .. }, Some(from)) => KeyRange::Span { from, end },
        };
        if left == 0 {
            return Ok(true);
        }
        let (request, mut last, mut versions, mut length) = (&self.request, None, Vec::new(), piece.len());
        let expected = left.min((bytes / self.field_bytes_mean).saturating_add(1));
        let scan = range::scan(context.keys, keys, request, &self.options);
        each_version(context, scan, self.options.at, expected, |key, mut version| {
            if !range::passes(context, request, &mut version)? {
                return Ok(ControlFlow::Continue(()));
            }
            if request.keys_only {
                put_bytes(KVS, &range::bare(context, key, version)?.encode(), piece);
                length = piece.len();
            } else {
                versions.push(version);
                length += version.size_bytes();
            }
            left -= 1;
            last = (length >= bytes).then(|| key.to_vec());
            Ok(if left == 0 || last.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        context.put_kvs(KVS, versions.iter(), piece)?;
        assert!(left == 0 || last.is_some(), "the second walk over a view finds as many keys as the first");
        self.rest = Rest::Keys(left, last);
        Ok(left == 0)
    }

    /// Prepares to read the records for the next `bytes` of a response with values.
    fn prefetch_sorted(&self, context: &ReadContext<'_>, bytes: usize) {
        let (Rest::Sorted(hits), false) = (&self.rest, self.request.keys_only) else { return };
        let (hits, mut length) = (hits.as_slice(), 0);
        let last = hits.iter().position(|hit| {
            length += hit.location.size_bytes as usize;
            length >= bytes
        });
        let next = &hits[..last.map_or(hits.len(), |last| last + 1)];
        context.log.prefetch(next.iter().map(|hit| (hit.location, hit.revision)));
    }

    fn next_sorted_kv(&mut self, context: &ReadContext<'_>) -> Result<Option<Bytes>, Fault> {
        let Rest::Sorted(hits) = &mut self.rest else { return Ok(None) };
        hits.next().map(|hit| self.sorted_kv(context, &hit)).transpose()
    }

    fn sorted_kv(&self, context: &ReadContext<'_>, hit: &Sorted) -> Result<Bytes, Fault> {
        if let Some(kv) = self.kept.get(&hit.revision) {
            return Ok(kv.clone());
        }
        let record = context.read(&hit.version())?;
        if !self.request.keys_only {
            return Ok(record.kv());
        }
        match self.options.target {
            // As in etcd, sorting by value reads the records, so the lease is returned too.
            SortTarget::Value => range::without_value(&record.kv()),
            _ => Ok(KeyValueRef { value: &[], lease: 0, ..record.change().kv_fields }.encode()),
        }
    }
}

/// The maximum number of keys held while sorting a range.
fn sorted_max(context: &ReadContext<'_>, request: &RangeRequest, options: &Options) -> usize {
    // Deleted keys are still in the tree, so this also bounds reads at past revisions.
    let keys = context.keys.count(keys_of(request));
    if options.limit == 0 { keys } else { keys.min(options.limit.saturating_add(1).saturating_mul(2)) }
}

/// The memory for the KeyValues that a response keeps. With a limit after sorting, most of them would not be returned.
fn kept_bytes_max(context: &ReadContext<'_>, request: &RangeRequest, options: &Options) -> usize {
    let is_cheap = options.by_key && options.at == context.revision;
    if !request.keys_only || is_cheap || options.target == SortTarget::Value || options.limits_after_sort() {
        return 0;
    }
    sorted_max(context, request, options).saturating_mul(KEPT_BYTES_PER_KEY).min(KEPT_BYTES_MAX)
}

/// A stable sort: ties stay in key order, even in a descending response.
fn sort(context: &ReadContext<'_>, options: &Options, hits: &mut [Sorted]) -> Result<(), Fault> {
    let by_number = |hits: &mut [Sorted]| hits.sort_by_key(|hit| if options.descending { !hit.by } else { hit.by });
    if options.target != SortTarget::Value {
        by_number(hits);
        return Ok(());
    }
    // Values do not fit in memory. Each pass reads the values of an unsorted run once, and ranks them against one.
    let mut runs = vec![hits];
    while let Some(run) = runs.pop() {
        let Some(middle) = run.get(run.len() / 2) else { continue };
        let pivot = context.read(&middle.version())?;
        for hit in &mut *run {
            hit.by = rank(context.read(&hit.version())?.change().kv_fields.value, pivot.change().kv_fields.value);
        }
        by_number(run);
        let ties = run.chunk_by_mut(|left, right| left.by == right.by);
        runs.extend(ties.filter(|ties| ties.len() > 1 && ties[0].by != EQUAL));
    }
    Ok(())
}

/// The rank of a value that equals the pivot.
const EQUAL: u64 = 1 << 63;

/// A number that never decreases with `value`: its side of `pivot`, their common length, and the next four bytes.
fn rank(value: &[u8], pivot: &[u8]) -> u64 {
    let common = value.iter().zip(pivot).take_while(|(left, right)| left == right).count();
    let next = (common..common + 4).fold(0, |next, at| next << 8 | u64::from(value.get(at).copied().unwrap_or(0)));
    // A record is shorter than 2³⁰ bytes.
    match value.get(common).cmp(&pivot.get(common)) {
        Ordering::Less => (common as u64) << 32 | next,
        Ordering::Equal => EQUAL,
        Ordering::Greater => !((common as u64 + 1) << 32) & !u64::from(u32::MAX) | next,
    }
}

fn keys_of(request: &RangeRequest) -> KeyRange<'_> {
    KeyRange::from_wire(&request.key, &request.range_end)
}
