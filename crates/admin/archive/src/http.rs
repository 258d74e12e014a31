//! HTTP/1.1 for `object_store`, over the connections and the TLS of the crate `client`.

use locks::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use http1::{BodyError, SendRequest};
use hyper::header::{HOST, HeaderValue};
use hyper::{Response, Uri};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
    HttpService,
};
use quorate_client::Tls;
use quorate_client::internal::Connector;
use tokio::time::{Instant, timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a server may be silent.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// An upload gets more time for its size, at this rate.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 64 << 10;
/// Older connections are not used again. A firewall may have forgotten them.
const IDLE_MAX: Duration = Duration::from_secs(15);
/// No object is larger.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// A pool of connections. It has at most as many as there were concurrent requests.
#[derive(Clone, Debug)]
pub struct Http {
    tls: Tls,
    idle: Arc<Mutex<Vec<Connection>>>,
}

#[derive(Debug)]
struct Connection {
    endpoint: String,
    requests: SendRequest<HttpRequestBody>,
    used: Instant,
}

impl Http {
    pub fn new(tls: Tls) -> Http {
        Http { tls, idle: Arc::default() }
    }

    async fn connection(&self, endpoint: String) -> Result<Connection, HttpError> {
        let reusable = {
            let mut idle = self.idle.lock();
            idle.retain(|it| !it.requests.is_closed() && it.used.elapsed() < IDLE_MAX);
            idle.iter().rposition(|it| it.endpoint == endpoint && it.requests.is_ready()).map(|at| idle.remove(at))
        };
        if let Some(connection) = reusable {
            return Ok(connection);
        }
        let connector = Connector::new(&endpoint, Some(&self.tls), CONNECT_TIMEOUT);
        let connector = connector.map_err(|error| HttpError::new(HttpErrorKind::InvalidRequest, error))?;
        let stream = connector.connect().await.map_err(|error| {
            HttpError::new(HttpErrorKind::Connect, io::Error::other(format!("{endpoint}: {error}")))
        })?;
        let (requests, driver) = http1::connect(stream, drop).await.map_err(broken)?;
        driver.detach();
        Ok(Connection { endpoint, requests, used: Instant::now() })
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
        let uri = request.uri().clone();
        let (Some(scheme), Some(authority), Some(path)) = (uri.scheme_str(), uri.authority(), uri.path_and_query())
        else {
            return Err(HttpError::new(HttpErrorKind::InvalidRequest, io::Error::other("the URL is incomplete")));
        };
        let port = authority.port_u16().unwrap_or(if scheme == "https" { 443 } else { 80 });
        let mut connection = self.connection(format!("{scheme}://{}:{port}", authority.host())).await?;
        let host = HeaderValue::from_str(authority.as_str()).expect("an authority is a valid header");
        request.headers_mut().entry(HOST).or_insert(host);
        *request.uri_mut() = Uri::from(path.clone());

        let upload = Duration::from_secs(request.body().content_length() as u64 / UPLOAD_BYTES_PER_SECOND_MIN);
        let response = timeout(SILENCE_MAX + upload, connection.requests.send_request(request)).await;
        let (head, body) = response.map_err(|_| silent())?.map_err(broken)?.into_parts();
        let content = http1::read(body, RESPONSE_BYTES_MAX, Some(SILENCE_MAX)).await.map_err(|error| match error {
            BodyError::Broken(error) => broken(error),
            BodyError::TooLarge => HttpError::new(HttpErrorKind::Decode, io::Error::other("the response is too large")),
            BodyError::Silent => silent(),
        })?;
        if let Ok(Ok(())) = timeout(SILENCE_MAX, connection.requests.ready()).await {
            let connection = Connection { used: Instant::now(), ..connection };
            self.idle.lock().push(connection);
        }
        let content = Full::new(content).map_err(|never| match never {});
        Ok(Response::from_parts(head, HttpResponseBody::new(content)))
    }
}

/// `object_store` repeats a request after this kind of error. All requests of an archive are idempotent.
fn broken(error: hyper::Error) -> HttpError {
    HttpError::new(HttpErrorKind::Request, error)
}

fn silent() -> HttpError {
    HttpError::new(HttpErrorKind::Request, io::Error::other(BodyError::Silent))
}
