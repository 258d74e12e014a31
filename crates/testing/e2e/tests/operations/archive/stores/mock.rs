//! A bucket in memory, with the part of S3's protocol that an archive uses. It computes no signature or checksum.

use crate::archive::support::Archive;
use bytes::Bytes;
use http::request::Parts;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::net::TcpListener;
use tokio::sync::watch;

/// How the store departs from a plain bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Quirk {
    #[default]
    None,
    OmitsToken,
    IgnoresToken,
    IgnoresStartAfter,
    /// The second page of a listing is a web page.
    WebPage,
    DemandsChecksum,
    DeniesDeletes,
    LacksBulkDelete,
    /// Each upload is stored and then fails, and no object can be overwritten.
    LosesResponses,
    /// So many more reads of a snapshot's part fail.
    SlowDown(usize),
}

#[derive(Default)]
pub struct State {
    pub objects: BTreeMap<String, Bytes>,
    pub quirk: Quirk,
    /// Requests with this method wait until it changes.
    pub held: watch::Sender<Option<&'static str>>,
    /// This object can be neither read nor deleted.
    pub locked: Option<String>,
    /// These objects are deleted when the first part of a snapshot is read.
    pub expiring: Vec<String>,
    pub page_size: usize,
    pub requests: Vec<Parts>,
    /// The number of listed pages with an object. That of empty ones depends on timing.
    pub pages: usize,
}

#[derive(Clone)]
pub struct Mock(Arc<Mutex<State>>);

impl Mock {
    /// Serves until the test ends. The archive has the endpoints and the keys of all schemes.
    pub async fn start(scheme: &str) -> (Mock, Archive) {
        let mock = Mock(Arc::new(Mutex::new(State { page_size: 1000, ..State::default() })));
        let (listener, shared) = (TcpListener::bind("127.0.0.1:0").await.expect("a port"), mock.clone());
        let address = listener.local_addr().expect("an address").to_string();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let mock = shared.clone();
                let service = service_fn(move |request| mock.clone().serve(request));
                tokio::spawn(Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        let (mut archive, url) =
            (Archive::in_bucket(&format!("{scheme}://bucket/prefix")), format!("http://{address}"));
        archive.set(&["AWS_ENDPOINT_URL", "GOOGLE_BASE_URL", "AZURE_STORAGE_ENDPOINT"], &url);
        archive.set(&["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "GOOGLE_BEARER_TOKEN"], "test");
        archive.set(&["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT_KEY"], "test");
        // If the check for keys breaks, the search for an instance's credentials ends here.
        archive.set(&["AWS_METADATA_ENDPOINT", "AZURE_MSI_ENDPOINT"], &url);
        archive.set(&["GCE_METADATA_HOST", "GCE_METADATA_ROOT", "GCE_METADATA_IP"], &address);
        (mock, archive)
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }

    /// The number of objects whose keys contain `text`.
    pub fn count(&self, text: &str) -> usize {
        self.keys(text).len()
    }

    /// Their keys, in order.
    pub fn keys(&self, text: &str) -> Vec<String> {
        self.state().objects.keys().filter(|key| key.contains(text)).cloned().collect()
    }

    async fn serve(self, request: Request<Incoming>) -> hyper::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        self.state().requests.push(head.clone());
        let mut held = self.state().held.subscribe();
        drop(held.wait_for(|held| *held != Some(head.method.as_str())).await);
        let (status, body) = self.state().answer(&head, body);
        let response = Response::builder().status(status).header("content-length", body.len()).header("etag", "\"1\"");
        Ok(response.header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT").body(Full::new(body)).expect("a response"))
    }
}

impl State {
    fn answer(&mut self, head: &Parts, body: Bytes) -> (u16, Bytes) {
        let key = decode(head.uri.path()).trim_start_matches("/bucket").trim_start_matches('/').to_owned();
        let login = head.headers.get("authorization").and_then(|it| it.to_str().ok()).unwrap_or_default();
        // Amazon refuses a checksum that the signature does not cover.
        let has_checksum = login.contains("content-md5") || login.contains("x-amz-checksum-");
        if key.contains("-part-") {
            self.expiring.drain(..).for_each(|key| drop(self.objects.remove(&key)));
        }

        match (head.method.as_str(), self.quirk) {
            _ if self.locked.as_ref() == Some(&key) => error(403, "AccessDenied"),
            ("GET", _) if key.is_empty() => (200, self.list(head.uri.query().unwrap_or_default()).into()),
            ("GET", Quirk::SlowDown(left @ 1..)) if key.contains("-part-") => {
                self.quirk = Quirk::SlowDown(left - 1);
                error(503, "SlowDown")
            }
            ("GET" | "HEAD", _) => {
                self.objects.get(&key).map_or_else(|| error(404, "NoSuchKey"), |it| (200, it.clone()))
            }
            ("PUT", Quirk::DemandsChecksum) if !has_checksum => error(400, "InvalidRequest"),
            ("PUT", Quirk::LosesResponses) => match self.objects.insert(key, body) {
                None => error(504, "GatewayTimeout"),
                Some(_) => error(403, "AccessDenied"),
            },
            ("PUT", _) => {
                self.objects.insert(key, body);
                (200, Bytes::new())
            }
            ("DELETE", Quirk::DeniesDeletes) => error(403, "AccessDenied"),
            ("DELETE", _) => {
                self.objects.remove(&key);
                (204, Bytes::new())
            }
            ("POST", Quirk::LacksBulkDelete) => error(501, "NotImplemented"),
            ("POST", _) if key.is_empty() => (200, self.delete(&String::from_utf8_lossy(&body)).into()),
            _ => error(405, "MethodNotAllowed"),
        }
    }

    /// S3 refuses each key by itself, in a successful response.
    fn delete(&mut self, request: &str) -> String {
        let mut results = String::new();
        for (key, _) in request.split("<Key>").filter_map(|rest| rest.split_once("</Key>")) {
            if self.quirk == Quirk::DeniesDeletes || self.locked.as_deref() == Some(key) {
                results += &format!("<Error><Key>{key}</Key><Code>AccessDenied</Code><Message>no</Message></Error>");
            } else {
                self.objects.remove(key);
                results += &format!("<Deleted><Key>{key}</Key></Deleted>");
            }
        }
        format!("<DeleteResult>{results}</DeleteResult>")
    }

    /// A token is the first key of its page.
    fn list(&mut self, query: &str) -> String {
        let get = |name: &str| query.split('&').find_map(|pair| pair.strip_prefix(name)).map(decode);
        let token = get("continuation-token=").filter(|_| self.quirk != Quirk::IgnoresToken);
        if token.is_some() && self.quirk == Quirk::WebPage {
            return "<html><body>Please sign in</body></html>".to_owned();
        }
        let after = get("start-after=").filter(|_| self.quirk != Quirk::IgnoresStartAfter).map(|key| key + "\0");
        let prefix = get("prefix=").unwrap_or_default();
        let first = token.or(after).unwrap_or_default().max(prefix.clone());
        let mut objects = self.objects.range(first..).take_while(|(key, _)| key.starts_with(&prefix)).peekable();
        self.pages += usize::from(objects.peek().is_some());
        let (mut page, time) = (String::new(), "<LastModified>2026-01-01T00:00:00Z</LastModified>");
        for (key, object) in objects.by_ref().take(self.page_size) {
            page += &format!("<Contents><Key>{key}</Key><Size>{}</Size>{time}</Contents>", object.len());
        }
        let next = objects.next();
        if let Some((key, _)) = next
            && self.quirk != Quirk::OmitsToken
        {
            page += &format!("<NextContinuationToken>{key}</NextContinuationToken>");
        }
        format!("<ListBucketResult><IsTruncated>{}</IsTruncated>{page}</ListBucketResult>", next.is_some())
    }
}

fn error(status: u16, code: &str) -> (u16, Bytes) {
    (status, format!("<Error><Code>{code}</Code><Message>refused</Message></Error>").into())
}

/// The keys of an archive have no other special characters.
fn decode(text: &str) -> String {
    text.replace("%2F", "/").replace("%2D", "-").replace("%2E", ".")
}
