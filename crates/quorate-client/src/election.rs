//! Leader election. The first entry of a queue leads, and its value is public.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::Stream;
use futures_util::future::BoxFuture;
use proto::etcdserverpb::ResponseHeader;
use proto::etcdserverpb::range_request::SortOrder;
use proto::mvccpb::KeyValue;
use proto::mvccpb::event::EventType;

use crate::Client;
use crate::error::{Code, Error, Result, Status};
use crate::error_kind::LEADERSHIP_LOST;
use crate::events::Changes;
use crate::queue::{Waiter, by_age, pause_after, prefix_of};
use crate::range::{key_range, prefix_range};
use crate::reader::{Reader, Source, Step};
use crate::session::Session;
use crate::txn::{Compare, Op};

impl Session {
    /// Waits until this candidate leads the election. Order, cancellation and errors are as for [`Session::lock`].
    pub async fn campaign(&self, election: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Leadership> {
        let waiter = self.enqueue(election, value).await?;
        waiter.turn().await?;
        Ok(Leadership(waiter))
    }
}

/// A won election. Dropping it resigns in the background. If the cluster refuses that, the session ends.
#[derive(Debug)]
#[must_use = "dropping the leadership resigns"]
pub struct Leadership(Waiter);

impl Leadership {
    /// The leader's key.
    pub fn key(&self) -> &[u8] {
        self.0.key()
    }

    /// The fencing revision: the create revision of the key. Every later leader has a higher one.
    pub fn revision(&self) -> i64 {
        self.0.revision()
    }

    /// The condition for a transaction that this candidate still leads.
    pub fn is_owner(&self) -> Compare {
        self.0.is_queued()
    }

    /// Waits until the session is lost, or the key is deleted or cannot be read. Cancel safe. Each call opens a watch.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Replaces the leader's value. Fails with [`LeadershipLost`](crate::ErrorKind::LeadershipLost) if the key no longer
    /// exists.
    pub async fn proclaim(&self, value: impl AsRef<[u8]>) -> Result<()> {
        let session = self.0.session();
        let put = Op::put_with_lease(self.key(), value, session.lease());
        match session.client().kv().txn().when(self.is_owner()).then(put).commit().await?.succeeded() {
            true => Ok(()),
            false => Err(Error::Status(Status::new(Code::FailedPrecondition, LEADERSHIP_LOST))),
        }
    }

    /// Lets the next candidate lead. The result is as for [`Waiter::leave`].
    pub async fn resign(self) -> Result<()> {
        self.0.leave().await
    }
}

impl Client {
    /// The election with this name, for reading. Candidates use [`Session::campaign`].
    pub fn election(&self, name: impl AsRef<[u8]>) -> Election {
        Election { client: self.clone(), prefix: prefix_of(name.as_ref()) }
    }
}

/// Reads the leader of an election. This needs no session.
#[derive(Clone, Debug)]
pub struct Election {
    client: Client,
    prefix: Vec<u8>,
}

impl Election {
    /// The key and value of the leader, or `None` if there is no candidate.
    pub async fn leader(&self) -> Result<Option<KeyValue>> {
        Ok(self.read().await?.1)
    }

    /// Follows the leaders and their values.
    pub fn observe(&self) -> Observer {
        let leaders = Leaders { election: self.clone(), state: State::Unknown, unread: VecDeque::new() };
        Observer { header: ResponseHeader::default(), reader: Reader::new(leaders) }
    }

    async fn read(&self) -> Result<(ResponseHeader, Option<KeyValue>)> {
        let mut found = self.client.range(by_age(&self.prefix, SortOrder::Ascend)).await?;
        Ok((found.header.unwrap_or_default(), found.kvs.pop()))
    }
}

/// The leaders of an election and their values, in order: the current leader first, then each new leader or value.
///
/// As in Go, a time without a leader is not reported, and a leader that has already resigned may be skipped. After a
/// compaction or a refused watch, it continues with the current leader. As a [stream](crate#streams), it always ends
/// with an error.
#[derive(Debug)]
pub struct Observer {
    header: ResponseHeader,
    reader: Reader<Leaders>,
}

impl Observer {
    /// Waits for the next leader or value. Cancel safe. After an error, it continues with the current leader.
    pub async fn recv(&mut self) -> Result<KeyValue> {
        let found = self.reader.recv().await?.expect("leaders have no end");
        Ok(self.deliver(found))
    }

    /// The header of the response that contained the last value.
    pub fn header(&self) -> ResponseHeader {
        self.header
    }

    fn deliver(&mut self, (header, leader): (ResponseHeader, KeyValue)) -> KeyValue {
        self.header = header;
        leader
    }
}

impl Stream for Observer {
    type Item = Result<KeyValue>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.reader.poll_next(context).map_ok(|found| self.deliver(found))
    }
}

#[derive(Debug)]
struct Leaders {
    election: Election,
    state: State,
    /// Values from one response, each with its header.
    unread: VecDeque<(ResponseHeader, KeyValue)>,
}

#[derive(Debug)]
enum State {
    Unknown,
    /// Watches the queue for the first candidate.
    Vacant(Changes),
    /// Watches the leader's key, whose values up to this revision are known.
    Led(Changes, i64),
}

impl Source for Leaders {
    type Item = (ResponseHeader, KeyValue);

    fn step(&mut self) -> BoxFuture<'_, Step<Self::Item>> {
        Box::pin(async {
            while self.unread.is_empty() {
                if let Err(error) = self.advance().await {
                    match std::mem::replace(&mut self.state, State::Unknown) {
                        State::Vacant(changes) | State::Led(changes, _) if changes.is_cancelled() => {
                            pause_after(&error).await;
                        }
                        _ => return Err(error),
                    }
                }
            }
            Ok(self.unread.pop_front())
        })
    }
}

impl Leaders {
    async fn advance(&mut self) -> Result<()> {
        match &mut self.state {
            State::Unknown => match self.election.read().await? {
                (header, Some(leader)) => self.follow(header, leader),
                (header, None) => {
                    let Election { client, prefix } = &self.election;
                    self.state = State::Vacant(Changes::new(client, prefix_range(prefix), header.revision));
                }
            },
            State::Vacant(changes) => {
                let response = changes.receive().await?;
                let puts = response.events.into_iter().filter(|event| event.r#type() == EventType::Put);
                // Among the candidates of one txn, the lowest key leads, as in a read of the queue.
                let first = puts.filter_map(|event| event.kv).min_by_key(|kv| (kv.mod_revision, kv.key.clone()));
                if let Some(leader) = first {
                    let revision = leader.mod_revision;
                    self.follow(ResponseHeader { revision, ..response.header.unwrap_or_default() }, leader);
                }
            }
            State::Led(changes, known) => {
                let (response, known) = (changes.receive().await?, *known);
                for event in response.events {
                    if event.r#type() == EventType::Delete {
                        self.state = State::Unknown;
                        break;
                    }
                    if let Some(leader) = event.kv.filter(|kv| kv.mod_revision > known) {
                        self.unread.push_back((response.header.unwrap_or_default(), leader));
                    }
                }
            }
        }
        Ok(())
    }

    fn follow(&mut self, header: ResponseHeader, leader: KeyValue) {
        // The watch includes the known revision, for the same reason as that of a waiter.
        let changes = Changes::new(&self.election.client, key_range(&leader.key), header.revision);
        self.state = State::Led(changes, header.revision);
        self.unread.push_back((header, leader));
    }
}
