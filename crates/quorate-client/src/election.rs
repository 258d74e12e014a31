//! Leader election. The first entry of a queue leads, and its value is public.

use std::collections::VecDeque;

use proto::etcdserverpb::ResponseHeader;
use proto::etcdserverpb::range_request::SortOrder;
use proto::mvccpb::KeyValue;
use proto::mvccpb::event::EventType;

use crate::Client;
use crate::error::{Code, Error, Result, Status};
use crate::error_kind::LEADERSHIP_LOST;
use crate::events::Events;
use crate::queue::{Waiter, by_age, pause_after, prefix_of};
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
        Observer { election: self.clone(), state: State::Unknown, unread: VecDeque::new(), header: Default::default() }
    }

    async fn read(&self) -> Result<(ResponseHeader, Option<KeyValue>)> {
        let mut found = self.client.range(by_age(&self.prefix, SortOrder::Ascend)).await?;
        Ok((found.header.unwrap_or_default(), found.kvs.pop()))
    }
}

/// The leaders of an election and their values, in order.
#[derive(Debug)]
pub struct Observer {
    election: Election,
    state: State,
    /// Values from one response.
    unread: VecDeque<KeyValue>,
    header: ResponseHeader,
}

#[derive(Debug)]
enum State {
    Unknown,
    /// Watches the queue for the first candidate.
    Vacant(Events),
    /// Watches the leader's key, whose values up to this revision are known.
    Led(Events, i64),
}

impl Observer {
    /// Returns the current leader first, then waits for each new leader or value. Cancel safe.
    ///
    /// As in Go, a time without a leader is not reported, and a leader that has already resigned may be skipped. After
    /// an error, a compaction or a refused watch, it continues with the current leader.
    pub async fn next(&mut self) -> Result<KeyValue> {
        loop {
            if let Some(leader) = self.unread.pop_front() {
                return Ok(leader);
            }
            if let Err(error) = self.advance().await {
                match std::mem::replace(&mut self.state, State::Unknown) {
                    State::Vacant(events) | State::Led(events, _) if events.is_cancelled() => pause_after(&error).await,
                    _ => return Err(error),
                }
            }
        }
    }

    /// The header of the response that contained the last value.
    pub fn header(&self) -> ResponseHeader {
        self.header
    }

    async fn advance(&mut self) -> Result<()> {
        match &mut self.state {
            State::Unknown => match self.election.read().await? {
                (header, Some(leader)) => self.follow(header, leader),
                (header, None) => {
                    let Election { client, prefix } = &self.election;
                    self.state = State::Vacant(client.kv().watch_prefix(prefix, header.revision));
                }
            },
            State::Vacant(events) => {
                let response = events.next_response().await?;
                let put = response.events.into_iter().find(|event| event.r#type() == EventType::Put);
                if let Some(leader) = put.and_then(|event| event.kv) {
                    let revision = leader.mod_revision;
                    self.follow(ResponseHeader { revision, ..response.header.unwrap_or_default() }, leader);
                }
            }
            State::Led(events, known) => {
                let (response, known) = (events.next_response().await?, *known);
                for event in response.events {
                    if event.r#type() == EventType::Delete {
                        self.state = State::Unknown;
                        break;
                    }
                    if let Some(leader) = event.kv.filter(|kv| kv.mod_revision > known) {
                        self.header = response.header.unwrap_or_default();
                        self.unread.push_back(leader);
                    }
                }
            }
        }
        Ok(())
    }

    fn follow(&mut self, header: ResponseHeader, leader: KeyValue) {
        // The watch includes the known revision, for the same reason as that of a waiter.
        self.state = State::Led(self.election.client.kv().watch(&leader.key, header.revision), header.revision);
        self.header = header;
        self.unread.push_back(leader);
    }
}
