//! Reports the parts of a request that are ignored. etcd ignores them silently, so the result must stay the same.

use http::Response;
use http::header::{HeaderValue, WARNING};
use net::page::Body;
use parking_lot::Mutex;
use std::sync::Arc;

/// The maximum number of warnings about one call.
pub(crate) const WARNINGS_MAX: usize = 4;

/// Logs a warning about a call. The arguments are the path of the RPC and the text. It must limit its own rate.
pub type Log = fn(&'static str, &str);

/// The warnings of one call. Clones share them.
#[derive(Clone)]
pub(crate) struct Warnings {
    path: &'static str,
    log: Log,
    texts: Arc<Mutex<Vec<String>>>,
}

impl Warnings {
    pub fn new(path: &'static str, log: Log) -> Warnings {
        Warnings { path, log, texts: Arc::default() }
    }

    /// Logs a warning in printable ASCII, and keeps it for the response.
    pub fn add(&self, text: String) {
        (self.log)(self.path, &text);
        let mut texts = self.texts.lock();
        if texts.len() < WARNINGS_MAX {
            texts.push(text);
        }
    }

    /// Adds a `Warning` header for each warning so far (RFC 7234, section 5.5).
    pub fn add_headers(&self, response: &mut Response<Body>) {
        for text in self.texts.lock().iter() {
            if let Ok(value) = HeaderValue::from_str(&format!("299 - {text:?}")) {
                response.headers_mut().append(WARNING, value);
            }
        }
    }
}
