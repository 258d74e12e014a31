//! Reports a slow unary call.

use super::causes;
use super::recent::{self, SlowCall};
use super::text::{self, Keys, Shape};
use super::warnings::{apply_record, due, emit, format_duration};
use crate::logging::{Level, Record, level, timestamp};
use proto::methods::path;
use std::future::Future;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

/// The placeholder address of a client on a unix socket, as in etcd.
const NO_ADDRESS: &str = "@";

tokio::task_local! {
    /// The address of the client that this task serves.
    static CLIENT: Option<SocketAddr>;
}

/// Runs `served` with the client address that its slow calls are logged with.
pub fn serving<F: Future>(client: Option<SocketAddr>, served: F) -> impl Future<Output = F::Output> {
    CLIENT.scope(client, served)
}

/// A unary call that has ended.
pub struct Call<'a> {
    /// The path of its method.
    pub method: &'static str,
    /// When it began.
    pub started: Instant,
    /// How long it took.
    pub took: Duration,
    /// The beginning of the request.
    pub head: &'a [u8],
    /// The length of the whole request.
    pub size_bytes: usize,
    /// How it ended.
    pub outcome: Outcome<'a>,
}

/// How a call has ended.
#[derive(Clone, Copy)]
pub enum Outcome<'a> {
    /// With a response of this length. The message is empty if it is encoded while it is sent.
    Response(&'a [u8], usize),
    /// With the name of a status code, and a message.
    Error(&'a str, &'a str),
    /// The client has disconnected, or its deadline has passed.
    Canceled,
}

impl Call<'_> {
    /// Logs the call if it took longer than `expected`, or if it is a read and took longer than `expected_read`. Logs
    /// every call at the level debug. `causes` returns the known causes of a delay.
    pub fn report(
        &self,
        expected: Duration,
        expected_read: Duration,
        keys: Keys,
        causes: impl FnOnce() -> Vec<String>,
    ) {
        let &Call { method, started, took, head, size_bytes, outcome } = self;
        let is_slow = took > expected;
        let level = if is_slow { Level::Warn } else { Level::Debug };
        let stats_due = if is_slow || level::is_debug() { due(level, method) } else { None };
        let read = read_kind(method, head, size_bytes).filter(|_| took > expected_read);
        let read_due = read.and_then(|prefix| due(Level::Warn, prefix));
        // When all requests are slow, the work below would make them slower.
        if stats_due.is_none() && read_due.is_none() {
            return;
        }
        let request = Request::new(method, keys, head, size_bytes, outcome);
        if let Some(suppressed) = stats_due {
            emit(stats(method, took, level, &request), suppressed);
        }
        if let (Some(prefix), Some(suppressed)) = (read, read_due) {
            let error = if let Outcome::Error(_, message) = outcome { Some(message) } else { None };
            emit(apply_record(took, expected_read, prefix, &request.content, &request.response, error), suppressed);
        }
        if is_slow || read.is_some() {
            let outcome = match outcome {
                Outcome::Response(..) => "OK".to_owned(),
                Outcome::Error(code, message) => format!("{code}: {message}"),
                Outcome::Canceled => "canceled by the client".to_owned(),
            };
            let causes = causes().into_iter().chain(causes::since(started)).collect();
            let (ended, remote, request) = (SystemTime::now(), remote(), request.content);
            recent::record(method, SlowCall { ended, took, remote, request, outcome, causes });
        }
    }
}

/// etcd's `request stats` record, which tools search for.
fn stats(method: &str, took: Duration, level: Level, request: &Request) -> Record {
    let started = SystemTime::now().checked_sub(took).unwrap_or(SystemTime::UNIX_EPOCH);
    Record::new(level, "request stats")
        .with("start time", timestamp::rfc3339(started, 6))
        .with("time spent", format_duration(took))
        .with("remote", remote())
        .with("response type", method)
        .with("request count", request.count)
        .with("request size", request.size)
        .with("response count", request.response_count)
        .with("response size", request.response_size)
        .with("request content", request.content.as_str())
}

/// A summary of a request and its response. Numbers that do not apply to a method are -1, as in etcd.
struct Request {
    count: i64,
    size: i64,
    response_count: i64,
    response_size: i64,
    content: String,
    /// The response in etcd's log format.
    response: String,
}

/// etcd's log prefix for a read-only request, or `None` for other requests.
fn read_kind(method: &str, head: &[u8], size_bytes: usize) -> Option<&'static str> {
    match method {
        path::RANGE => Some("read-only range "),
        path::TXN if head.len() == size_bytes && text::only_reads(head) => Some("read-only txn "),
        _ => None,
    }
}

impl Request {
    fn new(method: &str, keys: Keys, head: &[u8], size_bytes: usize, outcome: Outcome<'_>) -> Request {
        let shape: Option<&'static Shape> = match method {
            path::RANGE => Some(&text::RANGE),
            path::PUT => Some(&text::PUT),
            path::DELETE_RANGE => Some(&text::DELETE_RANGE),
            path::TXN => Some(&text::TXN),
            _ => None,
        };
        let Some(shape) = shape else {
            let (content, response) = (String::new(), String::new());
            return Request { count: -1, size: -1, response_count: -1, response_size: -1, content, response };
        };
        let (response, response_size) = match outcome {
            Outcome::Response(message, size_bytes) => (message, size_bytes),
            Outcome::Error(..) | Outcome::Canceled => (&[][..], 0),
        };
        let is_complete = head.len() == size_bytes;
        let field = |number| text::number(response, number).cast_signed();
        let (count, response_count) = match method {
            path::PUT => (1, 0),
            path::RANGE => (0, field(4)),
            path::DELETE_RANGE => (0, field(2)),
            // The operations of the branch that was taken.
            _ if is_complete => (saturating_i64(text::count(head, if field(2) == 1 { 2 } else { 3 })), 0),
            _ => (-1, 0),
        };
        let found = match method {
            path::RANGE => format!("range_response_count:{} ", text::count(response, 2)),
            _ => String::new(),
        };
        Request {
            count,
            size: saturating_i64(size_bytes),
            response_count,
            response_size: saturating_i64(response_size),
            content: text::text(shape, head, keys),
            response: format!("{found}size:{response_size}"),
        }
    }
}

fn saturating_i64(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn remote() -> String {
    let client = CLIENT.try_with(|client| *client).ok().flatten();
    client.map_or_else(|| NO_ADDRESS.to_owned(), |client| client.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;
    use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse};

    #[test]
    fn a_range_is_summarized_with_its_response() {
        let range = RangeRequest { key: "a".into(), ..RangeRequest::default() }.encode_to_vec();
        let answer = RangeResponse { kvs: vec![Default::default(); 2], count: 9, ..RangeResponse::default() };
        let answer = answer.encode_to_vec();
        let size = saturating_i64(answer.len());
        let request =
            Request::new(path::RANGE, Keys::Shown, &range, range.len(), Outcome::Response(&answer, answer.len()));
        assert_eq!((request.count, request.size), (0, 3));
        assert_eq!((request.response_count, request.response_size), (9, size));
        assert_eq!(request.content, "key:\"a\"");
        assert_eq!(request.response, format!("range_response_count:2 size:{size}"));
        assert_eq!(read_kind(path::RANGE, &range, range.len()), Some("read-only range "));
    }

    #[test]
    fn puts_hide_values_and_other_methods_have_no_content() {
        let put = PutRequest { key: "a".into(), value: "secret".into(), ..PutRequest::default() }.encode_to_vec();
        let request = Request::new(path::PUT, Keys::Shown, &put[..5], put.len(), Outcome::Canceled);
        assert_eq!((request.count, request.size), (1, saturating_i64(put.len())));
        assert_eq!(request.content, "key:\"a\" value_size:6");
        assert_eq!(read_kind(path::PUT, &put, put.len()), None);
        let request = Request::new(path::AUTHENTICATE, Keys::Shown, &put, put.len(), Outcome::Canceled);
        assert_eq!((request.count, request.size, request.content.as_str()), (-1, -1, ""));
    }

    #[test]
    fn a_txn_counts_the_branch_that_was_taken() {
        let txn =
            TxnRequest { success: vec![Default::default(); 2], failure: vec![Default::default()], compare: vec![] };
        let txn = txn.encode_to_vec();
        assert_eq!(read_kind(path::TXN, &txn, txn.len()), Some("read-only txn "));
        assert_eq!(read_kind(path::TXN, &txn[..1], txn.len()), None, "the rest may write");
        for (succeeded, count) in [(true, 2), (false, 1)] {
            let answer = TxnResponse { succeeded, ..TxnResponse::default() }.encode_to_vec();
            let request =
                Request::new(path::TXN, Keys::Shown, &txn, txn.len(), Outcome::Response(&answer, answer.len()));
            assert_eq!(request.count, count);
        }
    }
}
