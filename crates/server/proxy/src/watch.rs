//! Coalesced watches.
//!
//! The streams of one user share a *session*: one stream to a member, on which each *feed* is one watcher. `table`
//! decides which watchers share a feed, and `session` runs it. Users never share a session, so the member's decision
//! about a feed holds for all of its watchers.
//!
//! ```text
//! member ─▶ session ─▶ table ─▶ queue ─▶ a client's stream
//!              ▲                               │
//!              └─── one request at a time ─────┘
//! ```

mod batch;
mod queue;
mod session;
mod silence;
mod table;

use crate::namespace::Namespace;
use crate::streams::{Messages, Responses};
use crate::upstream::{Upstream, decode, encode, is_transient};
use bytes::Bytes;
use grpc::{Code, Metadata, Status};
use lru::LruCache;
use parking_lot::Mutex;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse, ResponseHeader, WatchRequest};
use queue::{Item, Queue};
use quorate_client::internal::relay::Route;
use session::{Command, Session, UNREACHABLE_TIMEOUT, unreachable};
use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use table::{StreamId, expired_token, refusal};
use tokio::sync::mpsc::{self, UnboundedSender, WeakUnboundedSender};

/// The number of tokens whose user is remembered.
const LOGINS_MAX: NonZeroUsize = NonZeroUsize::new(16_384).unwrap();
/// A longer token or name is not remembered.
const LOGIN_BYTES_MAX: usize = 2048;
/// The limit on the keys of a watch. A member ends the whole stream at a request that is too long, and it accepts this
/// much with any `--max-request-bytes`.
const KEYS_BYTES_MAX: usize = 500 << 10;

/// Whose permissions apply to a stream.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Caller {
    /// The token was issued through this proxy.
    User(String),
    Token(Option<Bytes>),
}

/// The watch service.
pub(crate) struct Watches {
    upstream: Arc<Upstream>,
    namespace: Namespace,
    users: Mutex<LruCache<Bytes, String>>,
    /// By caller, `hasleader` and route. A session ends with its last stream.
    sessions: Mutex<HashMap<(Caller, bool, Route), WeakUnboundedSender<Command>>>,
    next_stream: AtomicU64,
}

/// A stream's part in its session. Commands are bounded, because a stream waits for the end of each request.
struct Membership {
    stream: StreamId,
    commands: UnboundedSender<Command>,
}

impl Membership {
    fn send(&self, command: Command) {
        let sent = self.commands.send(command);
        // The session is gone only if its thread has stopped. The queue then reports the end.
        drop(sent);
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.send(Command::Close(self.stream));
    }
}

impl Watches {
    pub fn new(upstream: Arc<Upstream>, namespace: Namespace) -> Watches {
        let users = Mutex::new(LruCache::sparse(LOGINS_MAX));
        Watches { upstream, namespace, users, sessions: Mutex::default(), next_stream: AtomicU64::new(0) }
    }

    /// Remembers the user of a token from a successful login.
    pub fn logged_in(&self, request: Bytes, response: Bytes) -> Result<(), Status> {
        let (name, token) =
            (decode::<AuthenticateRequest>(request)?.name, decode::<AuthenticateResponse>(response)?.token);
        if name.len() + token.len() <= LOGIN_BYTES_MAX {
            self.users.lock().put(token.into(), name);
        }
        Ok(())
    }

    /// The caller's name, if its token was issued through this proxy.
    pub fn user(&self, metadata: &Metadata) -> Option<String> {
        metadata.token.as_ref().and_then(|token| self.users.lock().get(token).cloned())
    }

    /// Serves one stream. The next request is read when the client has received the response to the previous one.
    pub async fn serve(
        &self,
        route: Route,
        flow: fair::Flow,
        metadata: &Metadata,
        messages: Messages<'_>,
    ) -> Result<(), Status> {
        let Messages { mut requests, responses } = messages;
        responses.ready().await?;
        let user = self.user(metadata);
        let shares_token = user.is_some();
        let membership =
            self.join(route, user.map_or_else(|| Caller::Token(metadata.token.clone()), Caller::User), metadata);
        let (queue, mut deliveries) = Queue::new();
        membership.send(Command::Open(membership.stream, queue, flow));
        let (mut has_more, mut is_waiting) = (true, false);
        loop {
            tokio::select! {
                request = requests.next(), if has_more && !is_waiting => {
                    let Some(request) = request? else {
                        has_more = false;
                        continue;
                    };
                    // The check is large, and most streams never make it.
                    match Box::pin(self.admit(route, request, metadata, shares_token)).await? {
                        Ok(request) => {
                            membership.send(Command::Request(membership.stream, request, metadata.token.clone()));
                            is_waiting = true;
                        }
                        Err(reason) => {
                            responses.send(encode(&refusal(ResponseHeader::default(), reason)))?;
                            responses.ready().await?;
                        }
                    }
                }
                delivery = deliveries.recv() => {
                    let mut delivery = delivery.ok_or_else(|| Status::new(Code::Unavailable, "etcdserver: server stopped"))?;
                    for item in delivery.items.drain(..) {
                        match item {
                            Item::Events { id, from, batch } => send_events(&responses, id, from, &batch).await?,
                            Item::Response(response) => {
                                responses.send(response)?;
                                responses.ready().await?;
                            }
                            Item::Done => is_waiting = false,
                            Item::Parked => {
                                if shares_token {
                                    Box::pin(self.check_token(route, metadata)).await?;
                                }
                                membership.send(Command::Resume(membership.stream));
                            }
                            Item::End(status) => return Err(*status),
                        }
                    }
                }
            }
        }
    }

    fn join(&self, route: Route, caller: Caller, metadata: &Metadata) -> Membership {
        // A client can invent any number of tokens, so their sessions count as its own calls.
        let route = Route { owner: route.owner.filter(|_| matches!(caller, Caller::Token(Some(_)))), ..route };
        let (key, mut sessions) = ((caller, metadata.require_leader, route), self.sessions.lock());
        let commands = sessions.get(&key).and_then(WeakUnboundedSender::upgrade).unwrap_or_else(|| {
            // Ended sessions are removed before the table would grow.
            if sessions.len() == sessions.capacity() {
                sessions.retain(|_, commands| commands.strong_count() > 0);
            }
            let (commands, receiver) = mpsc::unbounded_channel();
            tokio::spawn(Session::new(self.upstream.clone(), route, self.namespace.clone(), metadata).run(receiver));
            sessions.insert(key, commands.downgrade());
            commands
        });
        Membership { stream: self.next_stream.fetch_add(1, Ordering::Relaxed), commands }
    }

    /// Waits for a member as long as a session does.
    async fn check_read(&self, route: Route, metadata: &Metadata, key: Bytes, range_end: Bytes) -> Result<(), Status> {
        tokio::select! {
            checked = self.upstream.check_read(route, metadata, key, range_end) => checked,
            () = tokio::time::sleep(UNREACHABLE_TIMEOUT), if metadata.require_leader => Err(unreachable()),
        }
    }

    /// A member cannot end parked watchers. Their user may have been deleted, and the name given to another.
    async fn check_token(&self, route: Route, metadata: &Metadata) -> Result<(), Status> {
        match self.check_read(route, metadata, quorate_client::range::FROM_KEY, Bytes::new()).await {
            Err(status) if is_transient(&status) => Err(status),
            Err(status) if status.code() != Code::PermissionDenied => Err(expired_token()),
            _ => Ok(()),
        }
    }

    /// Translates a request for the session, or returns the reason for refusing a watch. The session may use another
    /// token of the same user, so the caller's own token is checked here.
    async fn admit(
        &self,
        route: Route,
        request: Bytes,
        metadata: &Metadata,
        shares_token: bool,
    ) -> Result<Result<Box<WatchRequest>, String>, Status> {
        let mut request: Box<WatchRequest> = Box::new(decode(request)?);
        let Some(RequestUnion::CreateRequest(create)) = &mut request.request_union else { return Ok(Ok(request)) };
        self.namespace.range(&mut create.key, &mut create.range_end);
        if create.key.len() + create.range_end.len() > KEYS_BYTES_MAX {
            return Ok(Err("etcdserver: request is too large".to_owned()));
        }
        if shares_token && create.start_revision >= 0 {
            let key = if create.key.is_empty() { quorate_client::range::FROM_KEY } else { create.key.clone() };
            match self.check_read(route, metadata, key, create.range_end.clone()).await {
                Ok(()) => {}
                Err(status) if is_transient(&status) => return Err(status),
                Err(status) => return Ok(Err(status.to_string())),
            }
        }
        Ok(Ok(request))
    }
}

/// Sends the events of a batch from revision `from` on.
async fn send_events(responses: &Responses<'_>, id: i64, from: i64, batch: &batch::Batch) -> Result<(), Status> {
    for (first, second) in batch.responses(id, from) {
        match second {
            Some(second) => responses.send_pieces(first, second)?,
            None => responses.send(first)?,
        }
        responses.ready().await?;
    }
    Ok(())
}
