//! The loads of `bench clients`, and their figures.

use crate::figure::{self, Figure, Line, Measurement, Sample, Unit};

/// The program that sends a load.
#[derive(Clone, Copy)]
pub enum Driver {
    /// `compat/clients/go/load`, with the row's name as its workload, beside so many processes that each fill a core.
    Go { busy: usize },
    /// etcd's `benchmark`, with so many connections and clients.
    Benchmark(Requests, (u32, u32)),
    /// `h2load`, with 100 requests in flight on each of 10 connections.
    H2load(Requests),
}

/// Equal requests for one key.
#[derive(Clone, Copy)]
pub struct Requests {
    pub call: Call,
    pub to: Members,
    pub count: u32,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Call {
    Put,
    Range,
    Serializable,
}

#[derive(Clone, Copy)]
pub enum Members {
    Leader,
    All,
}

/// One load.
pub struct Row {
    pub name: &'static str,
    pub title: &'static str,
    pub driver: Driver,
}

/// So many rows at the start of [`ROWS`] have the requests of Kubernetes.
pub const KUBERNETES: usize = 4;

/// Every load. Those with many clients have a fifth of the requests of etcd's performance guide.
#[rustfmt::skip]
pub const ROWS: [Row; 14] = {
    use {Call::*, Driver::*, Members::*};
    const fn row(name: &'static str, title: &'static str, driver: Driver) -> Row {
        Row { name, title, driver }
    }
    const fn one(call: Call, to: Members) -> Driver {
        Benchmark(Requests { call, to, count: 10_000 }, (1, 1))
    }
    const fn many(call: Call, to: Members) -> Driver {
        Benchmark(Requests { call, to, count: 20_000 }, (100, 1_000))
    }
    [
        row("create", "create 4 KiB by txn, 100 clients", Go { busy: 0 }),
        row("update", "update 4 KiB, three watchers with `prev_kv`", Go { busy: 0 }),
        row("million", "txns of 100 keys, a million in random order", Go { busy: 0 }),
        row("list", "list 600 values of 4 KiB", Go { busy: 0 }),
        row("login", "40 logins beside two busy processes", Go { busy: 2 }),
        row("put-one", "`benchmark`: put, one client", one(Put, Leader)),
        row("put-leader", "`benchmark`: put to the leader, 1,000 clients", many(Put, Leader)),
        row("put-all", "`benchmark`: put to all members, 1,000 clients", many(Put, All)),
        row("range-one", "`benchmark`: linearizable range, one client", one(Range, All)),
        row("range", "`benchmark`: linearizable range, 1,000 clients", many(Range, All)),
        row("serializable-one", "`benchmark`: serializable range, one client", one(Serializable, All)),
        row("serializable", "`benchmark`: serializable range, 1,000 clients", many(Serializable, All)),
        row("h2load-put", "`h2load`: put", H2load(Requests { call: Put, to: Leader, count: 60_000 })),
        row("h2load-range", "`h2load`: linearizable range", H2load(Requests { call: Range, to: Leader, count: 120_000 })),
    ]
};

impl Row {
    /// The rate, the servers' CPU time, the p99 and the peak memory.
    pub fn lines(&self, samples: &[Sample]) -> [Line; 4] {
        let line = |name, unit, samples: &[Sample], read: fn(&Measurement) -> f64| {
            figure::line(Figure { name, load: self.name, unit, goal: None, read }, samples)
        };
        // h2load has no percentiles, and its log of all requests would slow it down.
        let with_p99: &[Sample] = if matches!(self.driver, Driver::H2load(_)) { &[] } else { samples };
        [
            line(self.title, Unit::PerSecond, samples, |m| m.rate),
            line("  servers' CPU for each", Unit::Microseconds, samples, |m| m.server_us_per_request),
            line("  p99", Unit::Milliseconds, with_p99, |m| m.p99_us / 1e3),
            line("  peak memory of a member", Unit::Megabytes, samples, figure::highest_peak),
        ]
    }
}
