//! Measures how long Hub takes to find that a put matches none of many prefix watches: `cargo bench -p quorate-member`.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use bytes::Bytes;
use disk::{SimDisk, SimFaults};
use member::hub::{Hub, Settings};
use member::ids::{Index, MemberId, Term};
use prost::Message;
use proto::etcdserverpb as pb;
use std::time::Instant;
use store::{Entry, EntryKind, Store};

const PUTS: usize = 10_000;

fn main() {
    for watches in [0, 1_000, 10_000, 100_000] {
        run(watches);
    }
}

/// A prefix watch as in Kubernetes. All prefixes are distinct but share their beginning.
fn watch(number: usize) -> pb::WatchCreateRequest {
    let prefix = format!("/registry/pods/ns-{number:06}/");
    let end = format!("/registry/pods/ns-{number:06}0");
    pb::WatchCreateRequest { key: prefix.into(), range_end: end.into(), ..Default::default() }
}

fn run(watches: usize) {
    let settings = store::Settings { member_id: MemberId(1), cluster_id: 2, ..Default::default() };
    let disk = SimDisk::new(1, SimFaults::default());
    let mut store = Store::create(&disk, "store", settings).expect("the store is created");
    let mut hub = Hub::new(Settings::new(1 << 40, 1 << 20), store.view());
    hub.open(1);
    let mut out = Vec::new();
    let begun = Instant::now();
    for number in 0..watches {
        hub.create(1, &watch(number));
    }
    let created = begun.elapsed();
    hub.take(&mut out);
    hub.credit(1, out.len(), 0);
    out.clear();

    let views: Vec<_> = (0..PUTS)
        .map(|number| {
            // The keys are spread over the key space, each just before a watched prefix.
            let key = format!("/registry/pods/ns-{:06}-/pod", number * 7_919 % 100_000);
            let put =
                Some(pb::PutRequest { key: key.into(), value: Bytes::from_static(&[7; 256]), ..Default::default() });
            let data = pb::InternalRaftRequest { put, ..Default::default() }.encode_to_vec().into();
            let index = number as u64 + 1;
            let entry = Entry { index: Index(index), term: Term(1), kind: EntryKind::Normal, data };
            let applied = store.apply(&[entry], &|_| false).expect("the disk is healthy");
            (store.view(), applied.events)
        })
        .collect();
    let begun = Instant::now();
    // The views stay alive so that dropping them is not measured.
    for (view, changes) in &views {
        hub.publish(view.clone(), changes).expect("the disk is healthy");
    }
    let published = begun.elapsed();
    let begun = Instant::now();
    hub.close(1);
    let closed = begun.elapsed();
    let each = |spent: std::time::Duration, count: usize| spent.as_nanos() as f64 / 1_000.0 / count.max(1) as f64;
    println!(
        "{watches:>7} prefix watches: put {:.2} µs, create {:.2} µs, close {:.2} µs",
        each(published, PUTS),
        each(created, watches),
        each(closed, watches),
    );
}
