//! Unary calls: endpoint selection, deadlines and retries.
//!
//! The rules are etcd's. A call waits for a connection until its deadline, and is only sent to a server that has
//! completed the HTTP/2 handshake. It is retried if:
//!
//! - no server can have processed it (see `attempt`),
//! - a member refused it because the token or the auth revision is stale, or the member is a learner, or
//! - it is `Retry::Safe` and the response is `Unavailable`, or `Cancelled` or `DeadlineExceeded` before the call's
//!   own deadline. etcd's client also repeats a write after the last two, which can apply it twice.
//!
//! A pause follows each round over the endpoints, except the first round of lost connections, which are replaced
//! immediately. Only `queue` and `listing` add retries of their own, for calls that are idempotent.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use prost::Message;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};
use tonic::client::Grpc;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request};

use crate::API_VERSION;
use crate::attempt::{Failed, is_past, send_unary};
use crate::backoff::{back_off, back_off_after_loss};
use crate::cause::Cause;
use crate::config::Config;
use crate::encoded::Encoded;
use crate::endpoints::{ConnectionRef, Endpoints};
use crate::error::{Error, Result, Status, Trouble, connection_error};
use crate::token::Token;
use crate::transport::Transport;

/// The maximum number of attempts of a call that was sent, and of dials per endpoint for a call without a deadline.
pub(crate) const ATTEMPTS_MAX: usize = 100;

/// Whether a call may be sent again although a member may have seen it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The call is read-only or idempotent.
    Safe,
    /// The call is not idempotent.
    Never,
}

/// The connection on which a call is currently waiting for a response.
pub(crate) type Pending<'a> = Option<ConnectionRef<'a>>;

/// A handle to a cluster. Clones share the connections and the auth token.
///
/// It connects at its first call, balances calls over the endpoints that respond, and skips the others. Nothing is
/// cached.
///
/// Most programs need only [`Client::kv`] and [`Client::session`]. Beside them, each RPC has one method, which takes
/// and returns the messages of [`etcdserverpb`](crate::etcdserverpb) unchanged.
///
/// # Retries
///
/// A read-only or idempotent call is repeated while the cluster is unavailable. A call that changes keys or members is
/// repeated only if no member can have processed it, so it is never applied twice.
///
/// A client with a name and a password logs in at its first call. It logs in again and repeats the call, a limited
/// number of times, if the token has expired, if it predates a change of permissions, or if authentication was enabled
/// since. This includes streams. A client whose certificate names its user repeats a call that a change of permissions
/// has overtaken.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    timeout: Option<Duration>,
    require_leader: bool,
    pub(crate) allows_batches: bool,
    pub(crate) resumes_watches: bool,
}

#[derive(Debug)]
struct Shared {
    config: Config,
    endpoints: Arc<Endpoints>,
    login: Arc<Login>,
}

/// The auth token, and the endpoints that issue it.
#[derive(Debug)]
pub(crate) struct Login {
    pub(crate) endpoints: Arc<Endpoints>,
    /// The lock is held during a login, so concurrent calls share one login.
    pub(crate) token: Mutex<Token>,
}

impl Client {
    /// Creates a client, which connects on its first call.
    ///
    /// Fails on invalid endpoints, on unusable TLS files, and outside a tokio runtime. Unreachable endpoints are only
    /// detected by the first call.
    pub fn new(config: Config) -> Result<Self> {
        Self::with_login(config, None)
    }

    fn with_login(config: Config, login: Option<Arc<Login>>) -> Result<Self> {
        Ok(Self::with_endpoints(Endpoints::new(&config)?, config, login))
    }

    pub(crate) fn with_endpoints(endpoints: Endpoints, config: Config, login: Option<Arc<Login>>) -> Self {
        let endpoints = Arc::new(endpoints);
        let login = login.unwrap_or_else(|| Arc::new(Login { endpoints: endpoints.clone(), token: Mutex::default() }));
        Self {
            timeout: config.timeout,
            require_leader: config.require_leader,
            allows_batches: false,
            resumes_watches: false,
            shared: Arc::new(Shared { config, endpoints, login }),
        }
    }

    /// A client with the same settings and its own connection to one endpoint, for requests to a specific member.
    /// It fails like [`Client::to`].
    pub fn at(&self, endpoint: &str) -> Result<Self> {
        self.to([endpoint])
    }

    /// A client with the same settings and its own connections to these endpoints.
    ///
    /// # Errors
    /// As for [`Client::new`]. A client that has credentials and an endpoint with TLS also refuses a new endpoint
    /// without TLS, so that a URL from the member list cannot expose its password or token.
    pub fn to<I>(&self, endpoints: I) -> Result<Self>
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        Self::new(self.protected_config(endpoints)?)
    }

    /// Like [`Client::to`], for members of the same cluster. The new client shares the auth token, and logs in at this
    /// client's endpoints. It can therefore reach a learner, which refuses logins.
    pub fn to_members(&self, endpoints: impl IntoIterator<Item: Into<String>>) -> Result<Self> {
        Self::with_login(self.protected_config(endpoints)?, Some(self.shared.login.clone()))
    }

    /// Whether this client uses TLS, and would lose it at a URL that is not among its endpoints.
    #[doc(hidden)]
    pub fn is_downgrade(&self, url: &str) -> bool {
        syntax::endpoint::is_downgrade(self.endpoints(), url, self.config().tls.is_some())
    }

    fn protected_config(&self, endpoints: impl IntoIterator<Item: Into<String>>) -> Result<Config> {
        const PLAIN: &str = "it has no TLS, so it gets the credentials only if it is among the given endpoints";
        let mut config = self.config_for(endpoints);
        if config.credentials.is_none() {
            return Ok(config);
        }
        if let Some(url) = config.endpoints.iter().find(|url| self.is_downgrade(url)) {
            return Err(Error::bad_endpoint(url, PLAIN));
        }
        // An endpoint without a scheme keeps the TLS that it has from the first one.
        if syntax::endpoint::split(&self.endpoints()[0]).is_tls() == Some(true) {
            config.tls.get_or_insert_default();
        }
        Ok(config)
    }

    pub(crate) fn config_for(&self, endpoints: impl IntoIterator<Item: Into<String>>) -> Config {
        Config {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            timeout: self.timeout,
            require_leader: self.require_leader,
            ..self.shared.config.clone()
        }
    }

    /// Sets the timeout of each call. Connections stay shared.
    pub fn with_timeout(mut self, timeout: Option<Duration>) -> Self {
        self.timeout = timeout;
        self
    }

    /// Makes members refuse calls while they have no leader. Connections stay shared.
    pub fn with_require_leader(mut self) -> Self {
        self.require_leader = true;
        self
    }

    /// The endpoints whose last attempt failed, with the reasons.
    pub fn troubles(&self) -> Vec<Trouble> {
        self.shared.endpoints.troubles()
    }

    /// Whether any endpoint has an established connection.
    pub fn is_connected(&self) -> bool {
        self.shared.endpoints.is_any_up()
    }

    /// The endpoints as given.
    pub fn endpoints(&self) -> &[String] {
        &self.shared.config.endpoints
    }

    pub(crate) fn config(&self) -> &Config {
        &self.shared.config
    }

    /// The deadline of a call that starts now.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.timeout.map(|timeout| Instant::now() + timeout)
    }

    /// Adds the failing endpoints to a deadline error. `pending` is the connection that did not respond, or `None` if
    /// the call was waiting for a connection.
    pub(crate) fn explain_timeout<T>(&self, result: Result<T>, pending: Pending<'_>) -> Result<T> {
        let Err(Error::Deadline { .. }) = result else { return result };
        match pending {
            Some(connection) => connection.timed_out(),
            None => self.shared.endpoints.all_timed_out(),
        }
        Err(Error::Deadline { troubles: self.troubles() })
    }

    /// Makes a unary call.
    pub(crate) async fn unary<M, R>(&self, path: &'static str, retry: Retry, message: M) -> Result<R>
    where
        M: Message,
        R: Message + Default,
    {
        self.check_size(&message)?;
        let Encoded(response) = self.unary_encoded(path, retry, Encoded(message.encode_to_vec().into())).await?;
        R::decode(response).map_err(|error| {
            Error::Status(Status { code: Code::Internal, message: error.to_string(), source: Cause::new(error) })
        })
    }

    /// It is not generic, so it is compiled once for all RPCs.
    fn unary_encoded(&self, path: &'static str, retry: Retry, message: Encoded) -> BoxFuture<'_, Result<Encoded>> {
        Box::pin(async move {
            let deadline = self.deadline();
            let mut pending = None;
            let result = with_deadline(deadline, self.tries(path, retry, message, deadline, &mut pending)).await;
            self.explain_timeout(result, pending)
        })
    }

    async fn tries<'a>(
        &'a self,
        path: &'static str,
        retry: Retry,
        message: Encoded,
        deadline: Option<Instant>,
        pending: &mut Pending<'a>,
    ) -> Result<Encoded> {
        let endpoints = &self.shared.endpoints;
        let mut tries = 0;
        let mut refreshes = self.refreshes();
        let mut refused: Vec<ConnectionRef<'_>> = Vec::new();
        let mut refusal = None;
        loop {
            let token = self.token(pending).await?;
            let (connection, channel) = match endpoints.pick(self.dials_max(&refused), &refused).await {
                Ok(pick) => pick,
                Err(error) => return Err(refusal.unwrap_or(error)),
            };
            let mut request = self.request(message.clone(), token.value());
            if let Some(at) = deadline {
                request.set_timeout(at.saturating_duration_since(Instant::now()));
            }
            *pending = Some(connection);
            let Failed { status, is_unprocessed } = match send_unary(self.grpc(channel), path, request, deadline).await
            {
                Ok(response) => {
                    connection.answered();
                    return Ok(response);
                }
                Err(failed) => failed,
            };

            // The message may have been withheld because of the deadline. The response then says nothing about the
            // member, and must not replace what the earlier attempts have recorded.
            if is_unprocessed && is_past(deadline) {
                return Err(Error::deadline());
            }
            *pending = None;
            tries += 1;
            let error = token.failed(connection.failed(&status, deadline));
            let is_lost = connection_error(&status).is_some();
            if is_unprocessed {
                if deadline.is_none() && tries >= ATTEMPTS_MAX {
                    return Err(error);
                }
            } else if refreshes.should_retry(&error).await {
                continue;
            } else if refused_by_learner(&error) && refused.len() + 1 < endpoints.len() {
                refused.push(connection);
                refusal = Some(error);
                continue;
            } else {
                if retry == Retry::Never || !is_temporary(&error) || tries >= ATTEMPTS_MAX {
                    return Err(error);
                }
                if !is_lost {
                    connection.refused(status.message());
                }
            }
            if is_lost {
                back_off_after_loss(tries, endpoints.len()).await;
            } else if tries.is_multiple_of(endpoints.len()) {
                back_off(tries / endpoints.len()).await;
            }
        }
    }

    /// The number of failed dials per endpoint before a call gives up. It is unlimited if the call has a deadline, and
    /// 1 if a member has already refused the call.
    pub(crate) fn dials_max(&self, refused: &[ConnectionRef<'_>]) -> usize {
        match self.timeout {
            _ if !refused.is_empty() => 1,
            Some(_) => usize::MAX,
            None => ATTEMPTS_MAX,
        }
    }

    /// Wraps a message with the metadata that every call carries.
    pub(crate) fn request<M>(&self, message: M, token: Option<&MetadataValue<Ascii>>) -> Request<M> {
        let mut request = Request::new(message);
        let metadata = request.metadata_mut();
        metadata.insert("client-api-version", MetadataValue::from_static(API_VERSION));
        if self.require_leader {
            metadata.insert("hasleader", MetadataValue::from_static("true"));
        }
        if self.allows_batches {
            metadata.insert("quorate-watch-batches", MetadataValue::from_static("true"));
        }
        if self.resumes_watches {
            metadata.insert("quorate-watch-resumes", MetadataValue::from_static("true"));
        }
        if let Some(token) = token {
            metadata.insert("token", token.clone());
        }
        request
    }

    pub(crate) fn grpc(&self, channel: Channel) -> Grpc<Transport> {
        Grpc::new(Transport { channel, frames: None }).max_decoding_message_size(self.shared.config.response_bytes_max)
    }

    pub(crate) fn shared_endpoints(&self) -> &Endpoints {
        &self.shared.endpoints
    }

    pub(crate) fn login(&self) -> &Login {
        &self.shared.login
    }

    pub(crate) fn check_size<M: Message>(&self, message: &M) -> Result<()> {
        let (size, max) = (message.encoded_len(), self.shared.config.request_bytes_max);
        if size <= max {
            return Ok(());
        }
        Err(Error::Status(Status::new(
            Code::ResourceExhausted,
            format!("trying to send message larger than max ({size} vs. {max})"),
        )))
    }
}

/// Runs `work` until the deadline. If the deadline has passed, `work` does not start: a timer alone would let it run
/// until the next tick.
pub(crate) async fn with_deadline<T>(deadline: Option<Instant>, work: impl Future<Output = Result<T>>) -> Result<T> {
    match deadline {
        None => work.await,
        Some(_) if is_past(deadline) => Err(Error::deadline()),
        Some(at) => timeout_at(at, work).await.unwrap_or_else(|_| Err(Error::deadline())),
    }
}

/// Whether a member could not serve the call, or gave up on it while the caller still waits.
pub(crate) fn is_temporary(error: &Error) -> bool {
    use Code::{Cancelled, DeadlineExceeded, Unavailable};
    matches!(error, Error::Status(Status { code: Unavailable | Cancelled | DeadlineExceeded, .. }))
}

pub(crate) fn refused_by_learner(error: &Error) -> bool {
    error.has_message("etcdserver: rpc not supported for learner")
        && matches!(error.code(), Some(Code::Unavailable | Code::FailedPrecondition))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_oversized_write_is_not_sent() {
        let mut config = Config::to(["127.0.0.1:1"]);
        config.request_bytes_max = 8;
        let client = Client::new(config).unwrap();
        let put = proto::etcdserverpb::PutRequest { key: "0123456789".into(), ..Default::default() };
        let error = client.put(put).await.unwrap_err();
        assert_eq!(error.code(), Some(Code::ResourceExhausted));
        assert!(error.to_string().ends_with("trying to send message larger than max (12 vs. 8)"));
    }
}
