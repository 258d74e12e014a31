//! A snapshot replaces the Store while watches are active.

use super::*;

/// Installs a snapshot of another store that has applied `requests`.
pub(super) fn replace(fixture: &mut Fixture, requests: Vec<pb::InternalRaftRequest>) {
    let ahead = SimDisk::new(4, SimFaults::default());
    let mut other = Store::create(&ahead, "store", settings()).unwrap();
    let entries: Vec<Entry> = requests.into_iter().zip(1..).map(|(request, index)| entry(index, request)).collect();
    other.apply(&entries, &|_| false).unwrap();
    let mut image = Vec::new();
    let plan = other.view().image().unwrap();
    plan.write(&mut |bytes| {
        image.extend_from_slice(bytes);
        Ok(())
    })
    .unwrap();
    let (index, term) = other.applied();
    fixture.store.install(&Image(image), index, term, other.view().conf_state()).unwrap();
    fixture.hub.replaced(fixture.store.view());
    fixture.receive();
    assert!(fixture.disk.operations() > 0);
}

struct Image(Vec<u8>);

impl bolt::ReadAt for Image {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> std::io::Result<()> {
        let from = offset as usize;
        let part = self.0.get(from..from + buffer.len()).ok_or(std::io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(part);
        Ok(())
    }

    fn len(&self) -> u64 {
        self.0.len() as u64
    }
}

/// `count` puts of `a`: revisions 2 to count + 1.
fn puts(count: i64) -> Vec<pb::InternalRaftRequest> {
    (0..count).map(|number| put("a", &number.to_string())).collect()
}

fn expected(revisions: std::ops::RangeInclusive<i64>) -> Vec<String> {
    revisions.map(|revision| format!("a@{revision}")).collect()
}

#[test]
fn a_synced_watch_reads_the_snapshots_history_and_continues() {
    let mut fixture = Fixture::new();
    fixture.publish(puts(3));
    fixture.watch(watch("a", "", 0));
    replace(&mut fixture, puts(10));
    fixture.catch_up();
    fixture.put("a", "live");
    assert_eq!(fixture.events()[&0], expected(5..=12), "each once, in order (etcd #15271)");
}

#[test]
fn a_watch_without_events_does_not_rewind() {
    let mut fixture = Fixture::new();
    fixture.watch(watch("a", "", 0));
    fixture.publish(vec![put("b", "x"), put("b", "y"), put("b", "z")]);
    replace(&mut fixture, [vec![put("b", "x"), put("b", "y"), put("b", "z")], puts(2)].concat());
    fixture.catch_up();
    assert_eq!(fixture.events()[&0], expected(5..=6));
}

#[test]
fn a_watch_that_was_behind_continues_from_its_cursor() {
    let mut fixture = Fixture::new();
    fixture.publish(puts(3));
    fixture.watch(watch("a", "", 3));
    replace(&mut fixture, puts(10));
    fixture.catch_up();
    assert_eq!(fixture.events()[&0], expected(3..=11));
}

#[test]
fn a_watch_from_a_future_revision_keeps_waiting() {
    let mut fixture = Fixture::new();
    fixture.publish(puts(3));
    fixture.watch(watch("a", "", 13));
    fixture.watch(watch("a", "", 8));
    replace(&mut fixture, puts(10));
    fixture.catch_up();
    fixture.put("a", "twelve");
    fixture.put("a", "thirteen");
    let received = fixture.events();
    assert_eq!(received[&0], expected(13..=13), "etcd #20221");
    assert_eq!(received[&1], expected(8..=13), "the snapshot contains its start revision");
}

#[test]
fn a_watch_whose_next_revision_is_compacted_in_the_snapshot_ends() {
    let mut fixture = Fixture::new();
    fixture.publish(puts(3));
    fixture.watch(watch("a", "", 0));
    fixture.watch(watch("a", "", 9));
    fixture.received();
    replace(&mut fixture, [puts(10), vec![compact(8)]].concat());
    fixture.catch_up();
    assert_eq!(
        fixture.received(),
        ["1: watch 0 canceled at 0 compacted 8", "1: watch 1 at 11: PUT a=7@9, PUT a=8@10, PUT a=9@11"]
    );
}

#[test]
fn progress_waits_until_the_snapshots_events_are_sent() {
    let mut fixture = Fixture::new();
    fixture.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 0) });
    replace(&mut fixture, puts(5));
    fixture.received();
    fixture.request_progress();
    fixture.time(2 * INTERVAL_MS);
    assert_eq!(fixture.received(), [""; 0], "the events that it would cover are unsent");
    fixture.catch_up();
    fixture.request_progress();
    assert_eq!(fixture.received().last().unwrap(), "1: watch -1 at 6");
}

#[test]
fn two_consecutive_snapshots_yield_one_history() {
    let mut fixture = Fixture::new();
    fixture.watch(watch("a", "", 0));
    replace(&mut fixture, puts(5));
    replace(&mut fixture, puts(9));
    fixture.catch_up();
    assert_eq!(fixture.events()[&0], expected(2..=10));
}
