//! HTTP/1.1 for `object_store`. It also adds what that library lacks: checksums, patience, and a check of listings.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use backoff::Backoff;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use http1::{BodyError, SendRequest};
use hyper::header::{HOST, HeaderValue};
use hyper::{Method, Response, Uri};
use locks::Mutex;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
    HttpService,
};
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

/// A pool of connections. It has at most as many as there were concurrent requests.
#[derive(Clone)]
pub struct Http(Arc<Pool>);

struct Pool {
    checksums: OnceLock<Checksums>,
    dialer: Dialer,
    /// The limit of a whole request.
    timeout: Duration,
    silence_max: Duration,
    idle: Mutex<Vec<Connection>>,
    has_answered: AtomicBool,
    /// Set for a reader.
    warn: OnceLock<Report>,
    warned_at: Mutex<Option<Instant>>,
}

struct Connection {
    endpoint: String,
    requests: SendRequest<HttpRequestBody>,
    used: Instant,
}

impl Http {
    pub fn new(variables: &Variables) -> Result<Http, Error> {
        let (dialer, timeout) = (Dialer::new(variables)?, variables.period("TIMEOUT")?);
        let silence_max = variables.period("READ_TIMEOUT")?.or(timeout).unwrap_or(SILENCE_MAX);
        let (timeout, (checksums, idle, has_answered, warn, warned_at)) =
            (timeout.unwrap_or(Duration::MAX), Default::default());
        Ok(Http(Arc::new(Pool { checksums, dialer, timeout, silence_max, idle, has_answered, warn, warned_at })))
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
    async fn connection(&self, endpoint: String) -> Result<Connection, HttpError> {
        let reusable = {
            let mut idle = self.idle.lock();
            idle.retain(|it| !it.requests.is_closed() && it.used.elapsed() < IDLE_MAX);
            idle.iter().rposition(|it| it.endpoint == endpoint && it.requests.is_ready()).map(|at| idle.remove(at))
        };
        if let Some(connection) = reusable {
            return Ok(connection);
        }
        let stream = self.dialer.connect(&endpoint).await.map_err(|error| failed(format!("{endpoint}: {error}")))?;
        let (requests, driver) = http1::connect(stream, drop).await.map_err(failed)?;
        driver.detach();
        Ok(Connection { endpoint, requests, used: Instant::now() })
    }

    async fn exchange(&self, mut request: HttpRequest) -> Result<Response<Bytes>, HttpError> {
        let uri = request.uri().clone();
        let (Some(scheme), Some(authority), Some(path)) = (uri.scheme_str(), uri.authority(), uri.path_and_query())
        else {
            return Err(invalid("the URL is incomplete"));
        };
        let port = super::dial::port(&uri).map_err(|error| HttpError::new(HttpErrorKind::Decode, error))?;
        let mut connection = self.connection(format!("{scheme}://{}:{port}", authority.host())).await?;
        let host = HeaderValue::from_str(authority.as_str()).expect("an authority is a valid header");
        request.headers_mut().entry(HOST).or_insert(host);
        *request.uri_mut() = Uri::from(path.clone());

        let upload = Duration::from_secs(request.body().content_length() as u64 / UPLOAD_BYTES_PER_SECOND_MIN);
        let response = timeout(self.silence_max + upload, connection.requests.send_request(request)).await;
        let (head, body) = response.map_err(|_| failed(BodyError::Silent))?.map_err(failed)?.into_parts();
        let content =
            http1::read(body, RESPONSE_BYTES_MAX, Some(self.silence_max)).await.map_err(|error| match error {
                BodyError::TooLarge => invalid("the response is too large"),
                other => failed(other),
            })?;
        if let Ok(Ok(())) = timeout(SILENCE_MAX, connection.requests.ready()).await {
            self.idle.lock().push(Connection { used: Instant::now(), ..connection });
        }
        self.has_answered.store(true, Ordering::Relaxed);
        Ok(Response::from_parts(head, content))
    }

    async fn exchange_patiently(&self, request: &HttpRequest) -> Result<Response<Bytes>, HttpError> {
        let (began, mut pause) = (Instant::now(), Duration::ZERO);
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
            let Some(warn) = self.warn.get().filter(|_| began.elapsed() < PATIENCE) else { return result };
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
        if let Some(checksums) = self.0.checksums.get().filter(|_| request.method() == Method::PUT) {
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

/// A request is repeated after this kind of error. All requests of an archive are idempotent.
fn failed(error: impl ToString) -> HttpError {
    HttpError::new(HttpErrorKind::Request, io::Error::other(error.to_string()))
}

fn invalid(text: &'static str) -> HttpError {
    HttpError::new(HttpErrorKind::Decode, io::Error::other(text))
}
