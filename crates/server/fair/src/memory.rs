//! The table that divides the memory of the process (`docs/decisions/034-memory.md`).
//!
//! The shares take less than three quarters of a limit. The rest is for the program, its connections and the index.

use crate::flow::Flow;
use crate::scheduler::{Backlog, Holding, Limits, Scheduler};
use std::sync::OnceLock;

/// Open gRPC calls, their short requests, and responses that clients have not read.
pub static CALLS: Share = Share::new("calls", 512 << 20, 10);
/// Long gRPC requests. Their handlers make a copy, so this counts twice.
pub static UPLOADS: Share = Share::new("uploads", 256 << 20, 3).with_reserve(4, 1 << 20);
/// Long responses. The guarantee covers two lists.
pub static RESPONSES: Share = Share::new("responses", 160 << 20, 5).with_reserve(5, 1 << 20);
/// Watchers, without their events.
pub static WATCHERS: Share = Share::new("watchers", 1088 << 20, 8).with_reserve(17, 1 << 20);
/// Events that wait for their streams. Further ones are sent as long watch responses.
pub static EVENTS: Share = Share::new("events", 32 << 20, 1);
/// The pieces of such responses, while clients have much unread.
pub static LONG_EVENTS: Share = Share::new("long_events", 128 << 20, 1);
/// Other requests over HTTP/2. Each stands for a connection of HTTP/1, and likewise comes on top of the shares.
pub static HTTP_STREAMS: Share = Share::new("http_streams", 1024 << 20, 40);
/// Long bodies over HTTP/1 wait for twice their length of this. Their memory is in the following shares. The large
/// reserve lets a body of a sixteenth of this share pass the slow ones of another client.
pub static HTTP_UPLOADS: Share = Share::new("http_uploads", 256 << 20, 2).with_reserve(2, 1 << 20);
/// Calls at the gateway that can last without end, such as watches. Each usually occupies a connection. Like other
/// connections, they come on top of the shares.
pub static GATEWAY_CONNECTIONS: Share = Share::new("gateway_connections", UNLIMITED, 40);
/// Requests at the JSON gateway that are being received or served.
pub static GATEWAY_REQUESTS: Share = Share::new("gateway_requests", 256 << 20, 2);
/// Long lines of the gateway that are being built or sent.
pub static GATEWAY_LINES: Share = Share::new("gateway_lines", 64 << 20, 1);
/// Requests in API version 2.
pub static V2_REQUESTS: Share = Share::new("v2_requests", 256 << 20, 2);
/// Values and files that the console sends for conversion.
pub static CONSOLE_REQUESTS: Share = Share::new("console_requests", 64 << 20, 1);
/// Entries of the log. Their queues refer to the same buffers, and [shrink together](Share::scale).
pub static ENTRIES: Share = Share::new("entries", 256 << 20, 8);

static TABLE: [&Share; 14] = [
    &CALLS,
    &UPLOADS,
    &RESPONSES,
    &WATCHERS,
    &EVENTS,
    &LONG_EVENTS,
    &HTTP_UPLOADS,
    &HTTP_STREAMS,
    &GATEWAY_REQUESTS,
    &GATEWAY_LINES,
    &GATEWAY_CONNECTIONS,
    &V2_REQUESTS,
    &CONSOLE_REQUESTS,
    &ENTRIES,
];

/// A size that is never reached, and leaves space for sums.
const UNLIMITED: usize = usize::MAX / 2;
/// The table gives each share so many parts of the limit.
const PARTS: u64 = 64;
/// A lower limit counts as this one. The queues of entries must hold a whole message.
pub const LIMIT_BYTES_MIN: u64 = 128 << 20;
/// The memory of a client connection with unread responses. An idle one takes a fifth.
const CONNECTION_BYTES: u64 = 100 << 10;
/// No share shrinks below this multiple of the largest request, which can be four times as long in JSON.
const REQUESTS_MIN: usize = 6;
/// The highest cost of a request that can use a reserve. It covers a txn on the largest value.
const CHEAP_BYTES_MAX: usize = 4 << 20;

static SIZE: OnceLock<Size> = OnceLock::new();

/// What the shares are derived from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Without a limit, each share has its full size.
    pub limit_bytes: Option<u64>,
    /// `--max-request-bytes`.
    pub request_bytes: usize,
}

impl Size {
    /// Sizes the shares, unless that was done or one has been used. Returns the size that is in effect.
    pub fn apply(self) -> Size {
        *SIZE.get_or_init(|| self)
    }

    /// The most client connections, if `open` are open and the process takes `used_bytes`.
    ///
    /// Each has buffers and exemptions that are in no share. Most need far less than the worst case, so further ones are
    /// accepted while half of the limit stays free. They must close if the process nears the limit after all.
    pub fn connections_max(self, open: usize, used_bytes: impl FnOnce() -> u64) -> usize {
        let Some(limit) = self.limit_bytes else { return usize::MAX };
        let fitting = |bytes: u64| usize::try_from(bytes / CONNECTION_BYTES).unwrap_or(usize::MAX);
        match used_bytes() {
            used if used > limit / 8 * 7 => fitting(limit),
            used => fitting(limit).max(open.saturating_add(fitting((limit / 2).saturating_sub(used)))),
        }
    }

    /// The size that is in effect.
    pub fn current() -> Size {
        Size::default().apply()
    }
}

/// The memory for one purpose.
#[derive(Debug)]
pub struct Share {
    name: &'static str,
    full_bytes: usize,
    parts: u64,
    reserve_divisor: usize,
    guarantee_bytes: usize,
    scheduler: OnceLock<Scheduler>,
}

impl Share {
    /// A share of `full_bytes`, or of so many sixty-fourths of the limit if that is less. An eighth is its reserve.
    pub const fn new(name: &'static str, full_bytes: usize, parts: u64) -> Share {
        Share { name, full_bytes, parts, reserve_divisor: 8, guarantee_bytes: 4 << 20, scheduler: OnceLock::new() }
    }

    /// Sets the fraction that is the reserve, and [`Limits::guarantee`].
    pub const fn with_reserve(mut self, divisor: usize, guarantee_bytes: usize) -> Share {
        (self.reserve_divisor, self.guarantee_bytes) = (divisor, guarantee_bytes);
        self
    }

    /// Its size, with the reserve.
    pub fn bytes(&self) -> usize {
        self.bytes_at(Size::current())
    }

    fn bytes_at(&self, Size { limit_bytes, request_bytes }: Size) -> usize {
        let part = limit_bytes.and_then(|limit| usize::try_from(limit.max(LIMIT_BYTES_MIN) / PARTS * self.parts).ok());
        part.unwrap_or(usize::MAX).max(request_bytes.saturating_mul(REQUESTS_MIN)).min(self.full_bytes)
    }

    /// Lowers a limit by the factor by which this share is below its full size.
    pub fn scale(&self, full: usize) -> usize {
        (full as u64 * self.bytes() as u64 / self.full_bytes as u64) as usize
    }

    /// The capacity of its scheduler, in bytes.
    pub fn limits(&self) -> Limits {
        let reserve = self.bytes() / self.reserve_divisor;
        // A group that has its guarantee must leave the last quarter to others.
        let guarantee = self.guarantee_bytes.min(reserve / 4);
        Limits { shared: self.bytes() - reserve, reserve, guarantee, cheap: CHEAP_BYTES_MAX, alternates: false }
    }

    /// The scheduler of the process for this share.
    pub fn scheduler(&self) -> &Scheduler {
        self.scheduler.get_or_init(|| Scheduler::new(self.name, self.limits()))
    }

    /// Whether more than a quarter is in use. From then on, its memory should go only to work that is under way.
    pub fn is_crowded(&self) -> bool {
        self.scheduler().used() > self.bytes() / 4
    }

    /// A holding of zero bytes for [the current flow](Flow::current), which can always have [`crate::EXEMPT_BYTES`].
    pub fn holding(&self) -> Holding {
        self.scheduler().holding(Flow::current()).with_exemption()
    }
}

/// The part of [`CALLS`] from which unread responses begin to displace calls.
pub fn unread_bytes_max() -> usize {
    CALLS.bytes() / 8
}

/// The requests that wait for a share, or were recently refused one.
pub fn backlogs() -> Vec<Backlog> {
    TABLE.iter().filter_map(|share| share.scheduler.get()).flat_map(Scheduler::backlogs).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(limit_mib: u64) -> Size {
        Size { limit_bytes: Some(limit_mib << 20), request_bytes: 3 << 19 }
    }

    #[test]
    fn the_shares_leave_a_quarter_of_the_limit() {
        for mib in [512, 1_024, 4_096] {
            let sum: usize = TABLE.into_iter().chain([&UPLOADS]).map(|share| share.bytes_at(size(mib))).sum();
            let connections = HTTP_STREAMS.bytes_at(size(mib)) + GATEWAY_CONNECTIONS.bytes_at(size(mib));
            let sum = sum - HTTP_UPLOADS.bytes_at(size(mib)) - connections;
            assert!(sum as u64 <= (mib << 20) / 4 * 3, "{sum} bytes of {mib} MiB");
        }
    }

    #[test]
    fn the_manual_has_the_sizes_of_all_shares() {
        let page = std::fs::read_to_string("../../../docs/reference/memory.md").unwrap().replace(',', "");
        for share in TABLE {
            let row = page.lines().find(|line| line.starts_with(&format!("| `{}` |", share.name))).expect(share.name);
            let sizes = [size(512), Size::default()].map(|size| match share.bytes_at(size) {
                UNLIMITED => "unlimited".to_owned(),
                bytes => format!("{} MiB", bytes >> 20),
            });
            assert!(row.contains(&format!("| {} |", sizes.join(" | "))), "{row}: expected {sizes:?}");
        }
    }

    #[test]
    fn connections_above_the_worst_case_need_free_memory() {
        let most = |(open, used_mib): (usize, u64)| size(1_000).connections_max(open, || used_mib << 20);
        assert_eq!([(0, 800), (20_000, 400), (20_000, 800), (20_000, 900)].map(most), [10_240, 21_024, 20_000, 10_240]);
    }

    #[test]
    fn a_share_is_between_a_few_requests_and_its_full_size() {
        assert_eq!([1, 512, 1 << 40].map(|mib| CALLS.bytes_at(size(mib)) >> 20), [20, 80, 512]);
        assert_eq!(CALLS.bytes_at(Size { request_bytes: 20 << 20, ..size(512) }), 120 << 20);
        assert_eq!(CALLS.bytes_at(Size::default()), 512 << 20);
    }
}
