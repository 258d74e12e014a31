//! The metrics and the versions of a member. These are the only requests that use HTTP/1 instead of gRPC.

use std::time::SystemTime;

use futures_util::future::BoxFuture;
use http_body_util::Empty;
use hyper::header::{DATE, HOST};
use hyper::{Request, StatusCode};
use tls::verify::CertificateInfo;
use tokio::time::Instant;

use crate::Client;
use crate::address::Address;
use crate::call::with_deadline;
use crate::cause::Reason;
use crate::dial::{self, Dialer};
use crate::endpoints::unreachable;
use crate::error::Result;

/// The size limit of the response. A member has about 100 kB of metrics.
const METRICS_BYTES_MAX: usize = 16 << 20;

/// A page, and what its response tells about the member.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Page {
    /// The body.
    pub text: String,
    /// The member's clock, rounded down to a second.
    pub date: Option<SystemTime>,
    /// The subject of the member's certificate, and its expiry in seconds since 1970.
    pub certificate: Option<(String, i64)>,
    /// Whether the member waits before it opens its data. The text is then the reason, whatever the path was.
    pub is_waiting: bool,
}

impl Client {
    /// Fails if the member is waiting.
    pub(super) async fn page(&self, path: &str) -> Result<Page> {
        let page = self.page_or_wait(path).await?;
        if page.is_waiting {
            let endpoint = self.config().endpoints.first().map_or("", String::as_str);
            let reason = Reason::new(page.text.trim());
            return Err(unreachable(endpoint, &reason.text, reason.cause));
        }
        Ok(page)
    }

    pub(super) async fn page_or_wait(&self, path: &str) -> Result<Page> {
        let config = self.config();
        let endpoint = config.endpoints.first().map_or("", String::as_str);
        let address = Address::of(endpoint)?;
        let host = address.authority();
        let tls = match (&config.tls, address.is_tls) {
            (_, Some(false)) | (None, None) => None,
            (settings, _) => Some(dial::tls(&settings.clone().unwrap_or_default(), &["http/1.1"])?),
        };
        let dialer = Dialer::new(config, endpoint, address, tls)?;
        let connect_deadline = Instant::now() + config.connect_timeout;
        let fetch = async {
            get(&dialer, &host, path, connect_deadline)
                .await
                .map_err(|reason| unreachable(endpoint, &reason.text, reason.cause))
        };
        with_deadline(self.deadline(), fetch).await
    }
}

fn get<'a>(
    dialer: &'a Dialer,
    host: &'a str,
    path: &'a str,
    connect_deadline: Instant,
) -> BoxFuture<'a, std::result::Result<Page, Reason>> {
    Box::pin(async move {
        let stream = dialer.connect(connect_deadline).await?;
        let certificate = stream.peer_certificate().and_then(|certificate| CertificateInfo::of(certificate).ok());
        let (mut requests, driver) = socket::http1::connect(stream, drop).await.map_err(Reason::of)?;
        driver.detach();
        let request = Request::get(path).header(HOST, host).body(Empty::<&[u8]>::new());
        let response = requests.send_request(request.map_err(Reason::of)?).await.map_err(Reason::of)?;
        let is_waiting = response.headers().contains_key(proto::WAITING_HEADER);
        if response.status() != StatusCode::OK && !is_waiting {
            return Err(Reason::new(format!("{path} returned {}", response.status())));
        }
        let date = response.headers().get(DATE).and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        let body = socket::http1::read(response.into_body(), METRICS_BYTES_MAX, None).await.map_err(Reason::of)?;
        let text = String::from_utf8_lossy(&body).into_owned();
        Ok(Page { text, date, certificate: certificate.map(|info| (info.subject, info.not_after)), is_waiting })
    })
}
