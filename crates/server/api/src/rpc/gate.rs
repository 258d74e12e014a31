//! The only way from a request to its handler.
//!
//! A [`Gate`] passes a request on after its [`Rule`] is met, together with a [`Permit`]. No other module can create a
//! permit.

use super::answer::{status_of, without_code};
use super::audited;
use super::need::{ErrorStyle, Need, Rule};
use super::streams::{Messages, Requests, Responses};
use crate::client::Client;
use crate::reads::Reads;
use bytes::Bytes;
use fair::{Flow, Grant};
use grpc::{Agent, Answer, Code, Metadata, Status};
use node::access::{Access, Credentials, Freshness, lasting};
use node::shares::Length;
use node::{Error, Handle, Origin, View};
use prost::Message;
use proto::etcdserverpb::InternalRaftRequest;
use std::pin::Pin;
use store::auth::{Caller, Operation};
use store::{AlarmKind, Refusal, check};

/// The boxed future of a call. Each is boxed separately, because a combined future would be as large as that of the
/// largest method.
pub(super) type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, Status>> + Send + 'a>>;

/// A call whose caller has not been checked.
#[derive(Clone, Copy)]
pub(super) struct Gate<'a> {
    access: Access<'a>,
    client: &'a Client,
    allows_batches: bool,
    requires_leader: bool,
    retries: bool,
    agent: Agent,
}

impl<'a> Gate<'a> {
    pub(super) fn new(access: Access<'a>, client: &'a Client) -> Gate<'a> {
        Gate { access, client, allows_batches: false, requires_leader: false, retries: false, agent: Agent::Other }
    }

    /// Records whether the caller repeats a failed range and resumes a watch, at its next endpoint.
    pub(super) fn with_retries(self, retries: bool) -> Gate<'a> {
        Gate { retries, ..self }
    }

    /// Records what a watch stream must know of its caller.
    pub(super) fn for_stream(self, metadata: &Metadata) -> Gate<'a> {
        let Metadata { allows_batches, require_leader, agent, .. } = *metadata;
        Gate { allows_batches, requires_leader: require_leader, agent, ..self }
    }

    /// Serves a call with one request and one response.
    pub(super) fn unary<M, A, F>(
        self,
        request: Result<M, Status>,
        rule: Rule<M>,
        handler: impl FnOnce(Permit<'a>, M) -> F + Send + 'a,
    ) -> Pending<'a, Answer>
    where
        M: Send + Sync + 'static,
        A: Into<Answer>,
        F: Future<Output = Result<A, Status>> + Send,
    {
        Box::pin(async move {
            let request = request?;
            let permit = {
                let need = rule(&request, self.access.handle.settings())?;
                self.admit(&need).await.map_err(|error| status(need.style, &error))?
            };

            handler(permit, request).await.map(Into::into)
        })
    }

    /// Serves a call with one request and many responses.
    pub(super) fn stream<M, F>(
        self,
        messages: Messages<'a>,
        rule: Rule<M>,
        handler: impl FnOnce(Permit<'a>, M, Responses<'a>) -> F + Send + 'a,
    ) -> Pending<'a, ()>
    where
        M: Message + Default + 'static,
        F: Future<Output = Result<(), Status>> + Send,
    {
        let Messages { mut inbound, outbound } = messages;
        Box::pin(async move {
            let request = inbound.next().await?.ok_or_else(|| Status::new(Code::Unknown, "EOF"))?;
            let permit = {
                let need = rule(&request, self.access.handle.settings())?;
                match self.admit(&need).await {
                    Ok(permit) => permit,
                    Err(Error::Refused(_)) if need.style == ErrorStyle::Silent => return Ok(()),
                    Err(error) => return Err(status(need.style, &error)),
                }
            };
            handler(permit, request, outbound).await
        })
    }

    /// Serves a call with many requests. Each one is checked separately.
    pub(super) fn duplex<M, F>(
        self,
        messages: Messages<'a>,
        rule: fn(&M) -> Need<'_>,
        handler: impl FnOnce(Guarded<'a, M>, Responses<'a>) -> F,
    ) -> Pending<'a, ()>
    where
        F: Future<Output = Result<(), Status>> + Send + 'a,
    {
        Box::pin(handler(Guarded { gate: self, rule, inbound: messages.inbound }, messages.outbound))
    }

    async fn admit(self, need: &Need<'_>) -> Result<Permit<'a>, Error> {
        let Some(operation) = need.operation().filter(|_| !self.access.is_unrestricted(need.freshness)) else {
            if let Some(operation) = need.operation() {
                audited::permitted(self.access, self.client, "", operation);
            }
            return Ok(Permit { gate: self, caller: Caller::default(), user_flow: None });
        };

        match Box::pin(self.authorize(operation, need.freshness)).await {
            Ok((caller, _)) => {
                audited::permitted(self.access, self.client, &caller.user, operation);
                let user_flow = Some(self.client.identified_as(&caller.user));
                Ok(Permit { gate: self, caller, user_flow })
            }
            Err(Error::Refused(refusal)) if refusal != Refusal::InvalidAuthToken => {
                Err(earlier_refusal(self.access.handle, operation).unwrap_or(refusal).into())
            }
            Err(error) => Err(error),
        }
    }

    /// [`Access::authorize`], which also reports the caller or the refusal to the audit log.
    async fn authorize(self, operation: Operation<'_>, freshness: Freshness) -> Result<(Caller, View), Error> {
        let decided = self.access.authorize(operation, freshness).await;

        match &decided {
            Ok((caller, _)) if caller.user.is_empty() => {}
            Ok((caller, _)) => audited::current(self.access.handle).iter().for_each(|it| it.identify(&caller.user)),
            Err(Error::Refused(refusal)) => {
                if let Some(entry) = audited::entry(self.access, self.client) {
                    entry.identify(&Box::pin(self.access.user()).await);
                    audited::refused(&entry, operation, refusal.message());
                }
            }
            Err(_) => {}
        }

        decided
    }
}

fn status(style: ErrorStyle, error: &Error) -> Status {
    match style {
        ErrorStyle::Coded => status_of(error),
        ErrorStyle::Uncoded | ErrorStyle::Silent => without_code(error),
    }
}

/// The refusal of a write that takes precedence over a missing permission. etcd checks the permission only when it
/// applies the entry, after its size and the alarms.
fn earlier_refusal(handle: &Handle, operation: Operation<'_>) -> Option<Refusal> {
    let mut command = InternalRaftRequest::default();
    match operation {
        Operation::Put(put) => command.put = Some(put.clone()),
        Operation::DeleteRange(delete) => command.delete_range = Some(delete.clone()),
        Operation::Txn(txn) if !check::is_read_only(txn) => command.txn = Some(txn.clone()),
        _ => return None,
    }

    let view = handle.view();
    if command.encoded_len() > handle.settings().max_request_bytes {
        Some(Refusal::RequestTooLarge)
    } else if view.alarms().any(AlarmKind::CORRUPT) {
        Some(Refusal::Corrupt)
    } else if view.alarms().any(AlarmKind::NO_SPACE) && store::request_cost_bytes(&command) > 0 {
        Some(Refusal::NoSpace)
    } else {
        None
    }
}

/// The proof that a request has met its rule.
pub(super) struct Permit<'a> {
    gate: Gate<'a>,
    caller: Caller,
    user_flow: Option<Flow>,
}

impl<'a> Permit<'a> {
    pub(super) fn handle(&self) -> &'a Handle {
        self.gate.access.handle
    }

    /// See [`Gate::with_retries`].
    pub(super) fn retries(&self) -> bool {
        self.gate.retries
    }

    /// The flow that the request counts against.
    pub(super) fn flow(&self) -> &Flow {
        self.user_flow.as_ref().unwrap_or(self.gate.access.flow)
    }

    /// The client of the request's proposals.
    pub(super) fn origin(&self) -> Origin<'_> {
        Origin { caller: &self.caller, flow: self.flow() }
    }

    /// See [`node::shares::Shares::read`].
    pub(super) fn read<T: Send + 'static>(
        &self,
        length: Length,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = T> + Send {
        self.handle().shares().read(self.flow(), length, work)
    }

    /// See [`node::shares::Shares::read_reserved`].
    pub(super) fn read_reserved<T: Send + 'static>(
        &self,
        length: Length,
        reservation: &mut Option<Grant>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = T> + Send {
        self.handle().shares().read_reserved(self.flow(), length, reservation, work)
    }

    /// See [`node::shares::Shares::read_records`].
    pub(super) fn read_records<T: Send + 'static>(
        &self,
        length: Length,
        reservation: &mut Option<Grant>,
        work: impl Fn() -> T + Send + 'static,
    ) -> impl Future<Output = T> + Send {
        self.handle().shares().read_records(self.flow(), length, reservation, work)
    }

    /// The linearizable reads of the connection.
    pub(super) fn reads(&self) -> &'a Reads {
        &self.gate.client.reads
    }

    /// Whether the client calls through the JSON gateway.
    pub(super) fn uses_gateway(&self) -> bool {
        self.gate.client.uses_gateway
    }

    /// The token of the request, to forward it to the leader.
    pub(super) fn token(&self) -> Option<Bytes> {
        match self.gate.access.credentials {
            Credentials::Token(token) => Some(token.clone()),
            _ => None,
        }
    }

    /// The caller for the header of an entry. It is nobody while authentication is off.
    pub(super) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// The caller for work that may outlast the token, such as a watch. A certificate names its user even while
    /// authentication is off, so that the work continues when it is enabled.
    pub(super) fn lasting_caller(&self) -> Caller {
        match self.gate.access.credentials {
            Credentials::CommonName(name) => lasting(name),
            _ if self.caller == Caller::default() => Caller::default(),
            _ => lasting(&self.caller.user),
        }
    }

    /// Whether the caller is this user, or has connected with its certificate.
    pub(super) fn is_from(&self, user: &str) -> bool {
        self.caller.user == user || self.gate.client.common_name.as_deref() == Some(user)
    }

    /// The View to read from. The operation is allowed in this very View.
    pub(super) async fn view(&mut self, operation: Operation<'_>) -> Result<View, Error> {
        let view = self.handle().view();
        if view.may(&self.caller, operation).is_ok() {
            return Ok(view);
        }
        // Users or roles have changed since the permit was issued.
        let (caller, view) = Box::pin(self.gate.authorize(operation, Freshness::Local)).await?;
        self.caller = caller;
        Ok(view)
    }

    /// Like [`Permit::view`], for the calls that are ranges or read-only txns in etcd. These also refuse a JWT with an
    /// auth revision that the cluster has not reached, such as one from before a restore.
    pub(super) async fn range_view(&mut self, operation: Operation<'_>) -> Result<View, Error> {
        let view = self.handle().view();
        if !self.is_ahead_of(&view) && view.may(&self.caller, operation).is_ok() {
            return Ok(view);
        }
        drop(view);
        Box::pin(async {
            // The token may be valid and this member behind. Only a read round shows the difference.
            let is_current = self.is_ahead_of(&self.handle().view()) && self.gate.access.catch_up().await;
            let view = self.view(operation).await?;
            if !is_current || !self.is_ahead_of(&view) {
                return Ok(view);
            }
            if let Some(entry) = audited::entry(self.gate.access, self.gate.client) {
                entry.identify(&self.caller.user);
                audited::refused(&entry, operation, Refusal::AuthOldRevision.message());
            }
            Err(Refusal::AuthOldRevision.into())
        })
        .await
    }

    fn is_ahead_of(&self, view: &View) -> bool {
        self.caller.revision > view.auth().revision() && view.auth().is_enabled()
    }
}

/// The requests of a stream.
pub(super) struct Guarded<'a, M> {
    gate: Gate<'a>,
    rule: fn(&M) -> Need<'_>,
    inbound: Requests<'a>,
}

impl<'a, M: Message + Default> Guarded<'a, M> {
    pub(super) fn allows_batches(&self) -> bool {
        self.gate.allows_batches
    }

    pub(super) fn requires_leader(&self) -> bool {
        self.gate.requires_leader
    }

    /// The library of the caller.
    pub(super) fn agent(&self) -> Agent {
        self.gate.agent
    }

    /// See [`Gate::with_retries`].
    pub(super) fn retries(&self) -> bool {
        self.gate.retries
    }

    /// The linearizable reads of the connection.
    pub(super) fn reads(&self) -> &'a Reads {
        &self.gate.client.reads
    }

    /// The member and the credentials of the stream.
    pub(super) fn access(&self) -> Access<'a> {
        self.gate.access
    }

    /// The next request, or `None` after the last. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Unchecked<'a, M>>, Status> {
        let request = self.inbound.next().await?;
        Ok(request.map(|request| Unchecked { gate: self.gate, rule: self.rule, request }))
    }
}

/// A request of a stream. It can be read only after its check.
pub(super) struct Unchecked<'a, M> {
    gate: Gate<'a>,
    rule: fn(&M) -> Need<'_>,
    request: M,
}

impl<'a, M> Unchecked<'a, M> {
    /// Like [`Unchecked::check`], for a stream whose user is known otherwise than by its token.
    pub(super) async fn check_as(mut self, credentials: Credentials<'a>) -> Result<(Permit<'a>, M), Error> {
        self.gate.access.credentials = credentials;
        self.check().await
    }

    pub(super) async fn check(self) -> Result<(Permit<'a>, M), Error> {
        let permit = self.gate.admit(&(self.rule)(&self.request)).await?;
        Ok((permit, self.request))
    }

    /// Checks requests that have all arrived, up to the first that is refused. Returns those before it, and the refusal.
    ///
    /// The read round of the first begins after the arrival of the others, so they need none of their own.
    pub(super) async fn check_batch(requests: Vec<Self>) -> (Vec<M>, Result<(), Error>) {
        let mut allowed = Vec::with_capacity(requests.len());
        for Unchecked { gate, rule, request } in requests {
            let mut need = rule(&request);
            if need.freshness == Freshness::Prompt && !allowed.is_empty() {
                need.freshness = Freshness::Rechecked;
            }

            if let Err(error) = gate.admit(&need).await {
                return (allowed, Err(error));
            }
            allowed.push(request);
        }
        (allowed, Ok(()))
    }
}
