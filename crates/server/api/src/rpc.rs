//! The gRPC services.
//!
//! [`Router`] is the entry point. It asks `failover` and `admission` whether this member serves the call, finds the
//! RPC's row in `table`, and records metrics. The row's rule validates the request, and `gate` checks the caller. The
//! handler then calls the [`Handle`] and encodes the response. Each service has one file.
//!
//! This module must not depend on HTTP/2, sockets or the transport of a message. All decisions about keys are left to
//! Store.

mod actor;
mod admission;
mod answer;
mod archiver;
mod attempts;
mod audited;
mod auth;
mod budget;
mod cluster;
mod election;
mod failover;
mod gate;
mod health;
mod inspect;
mod kv;
mod lease;
mod lock;
mod login;
mod maintenance;
mod need;
mod queue;
mod range_stream;
mod reflection;
mod revocations;
mod rules;
mod snapshot;
mod streams;
mod table;
mod timer;
mod traced;
mod watch;
mod watch_login;
mod watch_long;
mod watch_piece;
mod watch_wire;

#[cfg(test)]
mod tests;

use crate::client::Client;
use crate::metrics::CallKind;
use admission::Admission;
use answer::{decode, status_of};
use bytes::Bytes;
use failover::{Failover, Retries};
use gate::{Gate, Pending};
use grpc::{Answer, Code, HttpBody, Inbound, Metadata, Method, Outbound, Service, Status};
use node::access::{Access, Credentials};
use node::{Handle, Unavailable};
use proto::methods::{METHODS, path};
use std::pin::Pin;
use store::Refusal;
use streams::Messages;
use table::{Row, StartUnary};
use telemetry::calls::CallMetrics;
use timer::Timer;
use traced::TracedCall;

/// How often a request is served if users or roles keep changing between its check and its entry.
const ATTEMPTS_MAX: usize = 8;

/// All services of one member, for one connection.
pub struct Router {
    handle: Handle,
    admission: Admission,
    failover: Failover,
    client: Client,
    http: HttpHandler,
}

/// Handles the requests of a gRPC connection that are not gRPC.
pub type HttpHandler =
    fn(Handle, Client, ::http::Request<HttpBody>) -> Pin<Box<dyn Future<Output = ::http::Response<HttpBody>> + Send>>;

/// A unary call that has been admitted.
enum Started<'a> {
    Answered(Bytes),
    Pending(Pending<'a, Answer>),
}

impl Router {
    /// The services of the member behind `handle`.
    pub fn new(handle: Handle, client: Client, http: HttpHandler) -> Router {
        Router { admission: Admission::new(handle.clone()), failover: Failover::new(), handle, client, http }
    }

    fn access<'a>(&'a self, metadata: &'a Metadata) -> Access<'a> {
        Access { handle: &self.handle, flow: &self.client.flow, credentials: credentials(metadata, &self.client) }
    }

    fn gate<'a>(&'a self, metadata: &'a Metadata) -> Gate<'a> {
        Gate::new(self.access(metadata), &self.client)
            .with_retries(Retries::of(metadata, &self.client) == Retries::Often)
    }

    /// The check of a call during an outage. It is boxed, to keep it out of the future of every call.
    fn check_outage<'a>(
        &'a self,
        path: &'a str,
        metadata: &'a Metadata,
        message: Option<&'a Bytes>,
    ) -> Pending<'a, ()> {
        let checked = self.failover.check(self.access(metadata), &self.client, path, metadata, message);
        Box::pin(async move { checked.await.inspect_err(|_| answer::count_refusal(&self.handle, path, message)) })
    }

    /// As [`Router::start_traced`], with an entry in the audit log if there is one. The gate records ranges itself.
    fn start_audited<'a>(
        &'a self,
        index: usize,
        metadata: &'a Metadata,
        message: Bytes,
    ) -> Result<Started<'a>, Status> {
        let method = &METHODS[index];
        let Some(log) = self.handle.settings().audit.as_ref().filter(|_| method.path != path::RANGE) else {
            return self.start_traced(method.path, metadata, message);
        };
        let pending = match self.start_traced(method.path, metadata, message.clone()) {
            Ok(Started::Pending(pending)) => pending,
            Err(status) => Box::pin(std::future::ready(Err(status))),
            answered => return answered,
        };
        Ok(Started::Pending(audited::call(log, self.access(metadata), &self.client, method, message, pending)))
    }

    /// As [`Router::start`], with spans if the call is sampled. They are boxed, so the future of every call is unchanged.
    fn start_traced<'a>(
        &'a self,
        path: &'static str,
        metadata: &'a Metadata,
        message: Bytes,
    ) -> Result<Started<'a>, Status> {
        let traced = TracedCall::begin(&self.handle, &self.client, path, metadata, Some(&message));
        let started = self.start(path, metadata, message);
        match (traced, started) {
            (None, started) => started,
            (Some(traced), Ok(Started::Pending(pending))) => Ok(Started::Pending(traced.unary(pending))),
            (Some(traced), ended) => {
                traced.end(ended.as_ref().err());
                ended
            }
        }
    }

    /// Admits a unary call and starts it. This is not `async`, to keep the request out of the future of every call.
    fn start<'a>(&'a self, path: &'static str, metadata: &'a Metadata, message: Bytes) -> Result<Started<'a>, Status> {
        self.admission.check_api_version(metadata, CallKind::Unary)?;
        self.admission.check_not_corrupt(path)?;
        let pending = match table::row(path) {
            Some(Row::Range(start)) => {
                let request = decode(message)?;
                self.admission.check_range(metadata, &request)?;
                if let Some(answer) = kv::range_now(&self.handle, &request) {
                    return answer.map(Started::Answered);
                }
                start(self.gate(metadata), request)
            }
            Some(Row::Unary(start)) => {
                self.admission
                    .check(metadata, matches!(path, path::STATUS | path::USAGE | path::SURVEY | path::ACTIVITY))?;
                match credentials(metadata, &self.client) {
                    Credentials::None if self.client.may_list_members && path == path::MEMBER_LIST => {
                        let access =
                            Access { credentials: Credentials::MemberListCertificate, ..self.access(metadata) };
                        start(Gate::new(access, &self.client), message)
                    }
                    Credentials::None => start(self.gate(metadata), message),
                    // A login proposes nothing in a caller's name, and must not keep its message while it waits.
                    _ if matches!(path, path::AUTHENTICATE | path::SURVEY) => start(self.gate(metadata), message),
                    _ => Box::pin(self.with_retries(start, metadata, message)),
                }
            }
            Some(Row::Stream(_)) | None => return Err(unknown(path)),
        };
        Ok(Started::Pending(pending))
    }

    /// Serves a request again if its entry was refused because the caller in its header was out of date. Such an entry
    /// has no effect, and this member has caught up by applying it.
    async fn with_retries(&self, start: StartUnary, metadata: &Metadata, message: Bytes) -> Result<Answer, Status> {
        let state = || self.handle.with_auth(|auth| (auth.is_enabled(), auth.revision()));
        for _ in 1..ATTEMPTS_MAX {
            let before = state();
            match start(self.gate(metadata), message.clone()).await {
                Err(status) if is_outdated_caller(&status) && state() != before => {}
                answer => return answer,
            }
        }
        start(self.gate(metadata), message).await
    }

    async fn serve_stream(
        &self,
        method: &'static proto::methods::Method,
        metadata: &Metadata,
        messages: Messages<'_>,
        traced: Option<&TracedCall>,
    ) -> Result<(), Status> {
        let (handle, path) = (&self.handle, method.path);
        if failover::applies(handle, metadata) {
            self.check_outage(path, metadata, None).await?;
        }
        self.admission.check_api_version(metadata, CallKind::Stream)?;
        self.admission.check(metadata, path == path::SNAPSHOT)?;
        self.admission.check_not_corrupt(path)?;
        let Some(Row::Stream(start)) = table::row(path) else { return Err(unknown(path)) };
        let moves = failover::is_resumed(path, metadata, &self.client);
        if moves && self.access(metadata).has_local_token() {
            Box::pin(self.failover.check_local_token(self.access(metadata), metadata)).await?;
        }
        let mut served = start(self.gate(metadata).for_stream(metadata).with_retries(moves), messages);
        if let Some(log) = &handle.settings().audit {
            served = audited::call(log, self.access(metadata), &self.client, method, Bytes::new(), served);
        }
        if let Some(traced) = traced {
            served = traced.scope(served);
        }
        if path == path::ELECTION_OBSERVE && self.access(metadata).has_local_token() {
            served = Box::pin(failover::with_local_token(handle, served));
        }
        tokio::select! {
            ended = served => ended,
            // The handler of a watch decides this itself.
            status = failover::until_sent_away(handle, path), if moves && path != path::WATCH => Err(status),
            status = self.admission.until_corrupt(path) => Err(status),
            reason = handle.stream_ends(metadata.require_leader) => Err(status_of(&reason.into())),
        }
    }
}

/// Resolves when a lasting stream must end, because the member stops or leaves. The handler of renewals ends earlier,
/// unless it still has some to answer.
async fn until_cut_off(handle: &Handle, path: &str) {
    handle.until_closing().await;
    if path == path::LEASE_KEEP_ALIVE {
        tokio::time::sleep(lease::LAST_RENEWALS_TIMEOUT).await;
    }
}

/// The credentials of a call. The certificate of a gateway does not identify the gateway's clients.
fn credentials<'a>(metadata: &'a Metadata, client: &'a Client) -> Credentials<'a> {
    match (&metadata.token, &client.common_name) {
        (Some(token), _) => Credentials::Token(token),
        (None, Some(name)) if !metadata.is_from_gateway => Credentials::CommonName(name),
        (None, _) => Credentials::None,
    }
}

/// Compares the message, because locks and elections replace the code.
fn is_outdated_caller(status: &Status) -> bool {
    [Refusal::UserEmpty, Refusal::AuthOldRevision].iter().any(|refusal| refusal.message() == status.message())
}

fn unknown(path: &str) -> Status {
    Status::new(Code::Unimplemented, proto::methods::unknown(path))
}

impl Service for Router {
    fn flow(&self) -> fair::Flow {
        self.client.last_flow()
    }

    fn reads_trace_context(&self) -> bool {
        traces::is_enabled()
    }

    fn find(&self, path: &str) -> Result<Method, Status> {
        archiver::check(&self.client, path)?;
        match METHODS.iter().position(|method| method.path == path) {
            Some(index) => {
                let method = METHODS[index];
                Ok(Method { index, streaming: method.client_streaming || method.server_streaming })
            }
            None => Err(unknown(path)),
        }
    }

    async fn unary(&self, method: Method, metadata: &Metadata, message: Bytes) -> Result<Answer, Status> {
        let counted = CallMetrics::begin(method.index, metadata.deadline);
        counted.received(message.len());
        if failover::applies(&self.handle, metadata)
            && let Err(status) = self.check_outage(METHODS[method.index].path, metadata, Some(&message)).await
        {
            counted.end(status.code() as u8);
            return Err(status);
        }
        let call = Timer::begin(&self.handle, &self.client, method.index, &message);
        let answer = match self.start_audited(method.index, metadata, message) {
            Ok(Started::Answered(message)) => Ok(Answer::Whole(message)),
            Ok(Started::Pending(pending)) => pending.await,
            Err(status) => Err(status),
        };
        if let Ok(answer) = &answer {
            counted.sent(answer.size_bytes());
        }
        counted.end(Code::of(&answer) as u8);
        call.end(&answer);
        answer
    }

    async fn stream(
        &self,
        method: Method,
        metadata: Metadata,
        inbound: &mut Inbound,
        outbound: Outbound,
    ) -> Result<(), Status> {
        let counted = CallMetrics::begin(method.index, metadata.deadline);
        let method = &METHODS[method.index];
        let path = method.path;
        let is_lasting = method.is_lasting();
        if is_lasting {
            outbound.set_lasting();
        }

        let messages = Messages::new(inbound, outbound, &counted);
        let traced = TracedCall::begin(&self.handle, &self.client, path, &metadata, None);
        let ended = tokio::select! {
            biased;
            ended = self.serve_stream(method, &metadata, messages, traced.as_deref()) => ended,
            () = until_cut_off(&self.handle, path), if is_lasting => Err(status_of(&Unavailable::Stopped.into())),
        };
        counted.end(Code::of(&ended) as u8);
        if let Some(traced) = traced {
            traced.end(ended.as_ref().err());
        }
        ended
    }

    async fn plain(&self, request: ::http::Request<HttpBody>) -> ::http::Response<HttpBody> {
        (self.http)(self.handle.clone(), self.client.clone(), request).await
    }
}
