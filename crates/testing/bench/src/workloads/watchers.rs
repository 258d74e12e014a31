//! Watchers on one stream, and the check of their events.

use std::ops::Range;

use anyhow::{Context, Result, bail, ensure};
use proto::etcdserverpb::WatchCreateRequest;
use proto::mvccpb::{self, event::EventType};
use quorate_client::{Client, WatchStream};

use crate::dataset::{Dataset, Entry};

/// An event without its bytes: the new entry, and `prev_kv`.
pub type Event = (Entry, Option<Entry>);

/// What one watcher asks for.
pub struct Watch {
    pub numbers: Range<usize>,
    pub start: i64,
    pub prev_kv: bool,
}

impl Watch {
    /// The events that the watcher must receive for the writes so far.
    pub fn expected(&self, dataset: &Dataset) -> Vec<Event> {
        let event =
            |entry: Entry| (entry, dataset.entry(entry.number, entry.mod_revision - 1).filter(|_| self.prev_kv));
        dataset.changes(self.numbers.clone(), self.start).into_iter().map(event).collect()
    }
}

/// The watchers of one stream. The id of a watcher is its index plus one.
pub struct Watchers {
    stream: WatchStream,
    created: usize,
    events: usize,
    received: Vec<Vec<Event>>,
}

impl Watchers {
    /// Opens a stream and requests the watchers, without waiting for a response.
    pub async fn open(client: &Client, dataset: &Dataset, watches: &[Watch]) -> Result<Self> {
        let mut requests = watches.iter().zip(1..).map(|(watch, watch_id)| {
            let (key, range_end) = dataset.bounds(&watch.numbers);
            let Watch { start: start_revision, prev_kv, .. } = *watch;
            WatchCreateRequest { key, range_end, start_revision, prev_kv, watch_id, ..Default::default() }
        });
        let stream = client.watch_stream(requests.next().expect("a stream has a watcher")).await?;
        for request in requests {
            stream.create(request).await;
        }
        Ok(Self { stream, created: 0, events: 0, received: vec![Vec::new(); watches.len()] })
    }

    /// Receives until all watchers are created and have this many events in total.
    pub async fn receive(&mut self, dataset: &Dataset, events: usize) -> Result<()> {
        while self.created < self.received.len() || self.events < events {
            let response = self.stream.recv().await?.context("the server closed a watch stream")?;
            ensure!(!response.canceled, "a watcher was canceled: {}", response.cancel_reason);
            let received = self.received.get_mut((response.watch_id as usize).wrapping_sub(1));
            let received = received.with_context(|| format!("a response for watcher {}", response.watch_id))?;
            for event in &response.events {
                received.push(parse(dataset, event)?);
            }
            self.created += usize::from(response.created);
            self.events += response.events.len();
        }
        Ok(())
    }

    /// Checks that each watcher has received exactly its expected events, in order.
    pub fn check(&self, expected: &[Vec<Event>]) -> Result<()> {
        self.received.iter().zip(expected).try_for_each(|(received, expected)| check(received, expected))
    }
}

fn parse(dataset: &Dataset, event: &mvccpb::Event) -> Result<Event> {
    ensure!(event.r#type() == EventType::Put, "an event that is not a put");
    let entry = dataset.parse(event.kv.as_ref().context("an event without a key")?)?;
    Ok((entry, event.prev_kv.as_ref().map(|kv| dataset.parse(kv)).transpose()?))
}

fn check(received: &[Event], expected: &[Event]) -> Result<()> {
    match (0..received.len().max(expected.len())).find(|index| received.get(*index) != expected.get(*index)) {
        Some(index) => bail!("event {index} is {:?}, expected {:?}", received.get(index), expected.get(index)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dataset::tests::{dataset, kv};

    #[test]
    fn events_must_be_complete_and_in_order_with_their_prev_kv() {
        let dataset = dataset();
        let event = |number, revision, previous: Option<i64>| {
            let prev_kv = previous.map(|revision| kv(&dataset, number, revision));
            let event = mvccpb::Event { kv: Some(kv(&dataset, number, revision)), prev_kv, ..Default::default() };
            parse(&dataset, &event).unwrap()
        };
        let expected = |prev_kv| Watch { numbers: 0..2, start: 3, prev_kv }.expected(&dataset);
        let (created, updated) = (event(1, 4, None), event(0, 5, Some(2)));
        assert!(check(&[created, updated], &expected(true)).is_ok());
        assert!(check(&[created, event(0, 5, None)], &expected(false)).is_ok());
        assert!(check(&[created, updated], &expected(false)).is_err());
        for wrong in [
            vec![created],
            vec![updated, created],
            vec![created, updated, updated],
            vec![created, event(0, 5, None)],
            vec![created, event(0, 5, Some(5))],
        ] {
            assert!(check(&wrong, &expected(true)).is_err(), "{wrong:?}");
        }
    }
}
