//! HTTP/1.1 for `object_store`. It also adds what that library lacks: checksums, patience, and a check of listings.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Method, Response};
use hyper_util::client::legacy::connect::capture_connection;
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
    HttpService,
};
use parking_lot::Mutex;
use socket::backoff::Backoff;
use socket::http1::{self, BodyError};
use tokio::time::{Instant, sleep, timeout};

use super::checksum::Checksums;
use super::dial::Dialer;
use super::variables::Variables;
use crate::error::element;
use crate::{Error, Report};

/// How long a server may be silent.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// An upload gets more time for its size, at this rate.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 64 << 10;
/// Older connections are not used again. A firewall may have forgotten them.
const IDLE_MAX: Duration = Duration::from_secs(15);
/// No object is larger.
const RESPONSE_BYTES_MAX: usize = 1 << 30;
/// How long a reader repeats a request. Its signature stays valid for 15 minutes.
const PATIENCE: Duration = Duration::from_secs(5 * 60);
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(100), max: Duration::from_secs(3) };
const WARNING_INTERVAL: Duration = Duration::from_secs(5);

/// A client whose clones share their connections.
#[derive(Clone)]
pub struct Http(Arc<Pool>);

struct Pool {
    checksums: OnceLock<Checksums>,
    client: Client<Dialer, HttpRequestBody>,
    /// The limit of a whole request.
    timeout: Duration,
    silence_max: Duration,
    has_answered: AtomicBool,
    /// Set for a reader.
    warn: OnceLock<Report>,
    warned_at: Mutex<Option<Instant>>,
}

impl Http {
    pub fn new(variables: &Variables) -> Result<Http, Error> {
        let dialer = Dialer::new(variables)?;
        let timeout = variables.period("TIMEOUT")?;
        let silence_max = variables.period("READ_TIMEOUT")?.or(timeout).unwrap_or(SILENCE_MAX);

        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_MAX);
        Ok(Http(Arc::new(Pool {
            checksums: OnceLock::new(),
            client: builder.build(dialer),
            timeout: timeout.unwrap_or(Duration::MAX),
            silence_max,
            has_answered: AtomicBool::new(false),
            warn: OnceLock::new(),
            warned_at: Mutex::new(None),
        })))
    }

    pub fn add_checksums(&self, checksums: Checksums) {
        self.0.checksums.get_or_init(|| checksums);
    }

    /// Repeats requests while the store is overloaded or down. A restore would otherwise have to begin again.
    pub fn wait_out_failures(&self, warn: Report) {
        self.0.warn.get_or_init(|| warn);
    }
}

impl Pool {
    async fn exchange(&self, mut request: HttpRequest) -> Result<Response<Bytes>, HttpError> {
        super::dial::port(request.uri()).map_err(|error| HttpError::new(HttpErrorKind::Decode, error))?;
        let upload = Duration::from_secs(request.body().content_length() as u64 / UPLOAD_BYTES_PER_SECOND_MIN);

        // The dialer has its own timeout, so the silence counts only once there is a connection.
        let mut connection = capture_connection(&mut request);
        let silence = async {
            drop(connection.wait_for_connection_metadata().await);
            sleep(self.silence_max + upload).await;
        };
        let response = tokio::select! {
            biased;
            response = self.client.request(request) => response.map_err(|error| failed(cause(&error)))?,
            () = silence => return Err(failed(BodyError::Silent)),
        };

        let (head, body) = response.into_parts();
        let content = match http1::read(body, RESPONSE_BYTES_MAX, Some(self.silence_max)).await {
            Ok(content) => content,
            Err(BodyError::TooLarge) => return Err(invalid("the response is too large")),
            Err(error) => return Err(failed(error)),
        };
        self.has_answered.store(true, Ordering::Relaxed);
        Ok(Response::from_parts(head, content))
    }

    async fn exchange_patiently(&self, request: &HttpRequest) -> Result<Response<Bytes>, HttpError> {
        let began = Instant::now();
        let mut pause = Duration::ZERO;
        loop {
            let result = timeout(self.timeout, self.exchange(request.clone())).await;
            let result =
                result.unwrap_or_else(|_| Err(failed(format!("the request timed out after {:?}", self.timeout))));
            let cause = match &result {
                Ok(it) if matches!(it.status().as_u16(), 408 | 429 | 500 | 502..=504) => it.status().to_string(),
                // Without any answer so far, the endpoint is probably wrong.
                Err(it) if it.kind() == HttpErrorKind::Request && self.has_answered.load(Ordering::Relaxed) => {
                    it.to_string()
                }
                _ => return result,
            };
            let Some(warn) = self.warn.get() else { return result };
            if began.elapsed() >= PATIENCE {
                return result;
            }

            let is_due = self.warned_at.lock().is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
            if is_due && !pause.is_zero() {
                *self.warned_at.lock() = Some(Instant::now());
                let seconds = PATIENCE.saturating_sub(began.elapsed()).as_secs();
                warn(format!("the store fails ({cause}); trying again for up to {seconds} s"));
            }
            pause = BACKOFF.after(pause);
            sleep(pause).await;
        }
    }
}

impl fmt::Debug for Http {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Http")
    }
}

impl HttpConnector for Http {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Http {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if request.method() == Method::PUT
            && let Some(checksums) = self.0.checksums.get()
        {
            checksums.add(&mut request).await?;
        }
        let response = self.0.exchange_patiently(&request).await?;
        let mut query = request.uri().query().unwrap_or_default().split('&');
        if response.status().is_success() && query.any(|pair| pair == "list-type=2") {
            check_listing(&String::from_utf8_lossy(response.body()))?;
        }
        Ok(response.map(|content| HttpResponseBody::new(Full::new(content).map_err(|never| match never {}))))
    }
}

/// `object_store` takes any page without a token for the last one. An old state would then pass for the newest.
fn check_listing(page: &str) -> Result<(), HttpError> {
    let has_token = element(page, "NextContinuationToken").is_some_and(|token| !token.is_empty());
    if element(page, "IsTruncated").is_some_and(|it| it.eq_ignore_ascii_case("true") || it == "1") && !has_token {
        return Err(invalid(
            "the listing is truncated, but has no continuation token. The store must support ListObjectsV2",
        ));
    } else if !page.contains("ListBucket") && !page.contains("IsTruncated") {
        return Err(invalid("the response is not a listing. Check the endpoint, and any proxy before it"));
    }
    Ok(())
}

/// The library's own message only names the step that has failed.
fn cause(error: &legacy::Error) -> String {
    std::error::Error::source(error).map_or_else(|| error.to_string(), ToString::to_string)
}

/// A request is repeated after this kind of error. All requests of an archive are idempotent.
fn failed(error: impl ToString) -> HttpError {
    HttpError::new(HttpErrorKind::Request, io::Error::other(error.to_string()))
}

fn invalid(text: &'static str) -> HttpError {
    HttpError::new(HttpErrorKind::Decode, io::Error::other(text))
}
