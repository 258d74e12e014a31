//! Times unary calls and reports the slow ones.

use super::causes;
use super::recent::{self, SlowCall};
use super::text::{self, Keys, Shape};
use super::warnings::{apply_note, due, emit, format_duration};
use crate::grpc::{Answer, Code, Status};
use crate::handle::Handle;
use crate::logging::{Level, Note, level, timestamp};
use proto::methods::{METHODS, path};
use std::future::Future;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

/// The length of the request prefix that is kept for logging until the call ends.
const HEAD_BYTES: usize = 256;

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

/// Times a unary call. It is dropped without a response if the client disconnects or the deadline passes.
pub struct Call<'a> {
    handle: &'a Handle,
    started: Instant,
    /// The beginning of the request.
    head: Box<[u8]>,
    /// The integer types are narrow, because every call carries this struct.
    size_bytes: u32,
    /// The method's index in [`METHODS`].
    index: u16,
    is_answered: bool,
}

impl Call<'_> {
    /// Starts the timer.
    pub fn begin<'a>(handle: &'a Handle, index: usize, message: &[u8]) -> Call<'a> {
        let head = message[..message.len().min(HEAD_BYTES)].into();
        let size_bytes = u32::try_from(message.len()).unwrap_or(u32::MAX);
        let index = u16::try_from(index).expect("there are few methods");
        Call { handle, started: Instant::now(), head, size_bytes, index, is_answered: false }
    }

    /// Ends the call, and logs it if it was slow.
    pub fn end(mut self, answer: &Result<Answer, Status>) {
        self.is_answered = true;
        self.check_duration(Some(answer));
    }

    fn check_duration(&self, answer: Option<&Result<Answer, Status>>) {
        let took = self.started.elapsed();
        let settings = self.handle.settings();
        let threshold = settings.warning_unary_request_duration.min(settings.warning_apply_duration);
        if took > threshold || level::is_debug() {
            self.report(took, answer);
        }
    }

    #[cold]
    fn report(&self, took: Duration, answer: Option<&Result<Answer, Status>>) {
        let settings = self.handle.settings();
        let method = METHODS[usize::from(self.index)].path;
        let size_bytes = self.size_bytes as usize;
        let is_slow = took > settings.warning_unary_request_duration;
        let level = if is_slow { Level::Warn } else { Level::Debug };
        let stats_due = if is_slow || level::is_debug() { due(level, method) } else { None };
        let read = read_kind(method, &self.head, size_bytes).filter(|_| took > settings.warning_apply_duration);
        let read_due = read.and_then(|prefix| due(Level::Warn, prefix));
        // When all requests are slow, the work below would make them slower.
        if stats_due.is_none() && read_due.is_none() {
            return;
        }
        let keys = Keys::hidden_if(self.handle.is_auth_enabled());
        let request = Request::new(method, keys, &self.head, size_bytes, answer);
        if let Some(suppressed) = stats_due {
            emit(stats(method, took, level, &request), suppressed);
        }
        if let (Some(prefix), Some(suppressed)) = (read, read_due) {
            let error = answer.and_then(|answer| answer.as_ref().err()).map(Status::message);
            let expected = settings.warning_apply_duration;
            emit(apply_note(took, expected, prefix, &request.content, &request.response, error), suppressed);
        }
        if is_slow || read.is_some() {
            let slow = SlowCall {
                ended: SystemTime::now(),
                took,
                remote: remote(),
                request: request.content,
                outcome: outcome(answer, self.is_answered),
                causes: known_causes(self.handle, self.started),
            };
            recent::record(method, slow);
        }
    }
}

/// etcd's `request stats` record, which tools search for.
fn stats(method: &str, took: Duration, level: Level, request: &Request) -> Note {
    let started = SystemTime::now().checked_sub(took).unwrap_or(SystemTime::UNIX_EPOCH);
    Note::new(level, "request stats")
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

impl Drop for Call<'_> {
    fn drop(&mut self) {
        if !self.is_answered {
            self.check_duration(None);
        }
    }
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
    fn new(
        method: &str,
        keys: Keys,
        head: &[u8],
        size_bytes: usize,
        answer: Option<&Result<Answer, Status>>,
    ) -> Request {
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
        let answer = answer.and_then(|answer| answer.as_ref().ok());
        // A long response is encoded while it is sent, so only its length is known.
        let response: &[u8] = match answer {
            Some(Answer::Whole(message)) => message,
            _ => &[],
        };
        let response_size = answer.map_or(0, Answer::size_bytes);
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

/// The known causes of delays since `started`.
fn known_causes(handle: &Handle, started: Instant) -> Vec<String> {
    let conditions = [
        (!handle.has_leader()).then_some("there is no leader"),
        handle.elected_since(started).then_some("a leader was elected"),
        handle.is_full().then_some("the disk is full"),
    ];
    conditions.into_iter().flatten().map(str::to_owned).chain(causes::since(started)).collect()
}

fn remote() -> String {
    let client = CLIENT.try_with(|client| *client).ok().flatten();
    client.map_or_else(|| NO_ADDRESS.to_owned(), |client| client.to_string())
}

fn outcome(answer: Option<&Result<Answer, Status>>, is_answered: bool) -> String {
    match answer {
        Some(Ok(_)) => Code::Ok.name().to_owned(),
        Some(Err(status)) => format!("{}: {}", status.code().name(), status.message()),
        None => {
            assert!(!is_answered, "an answered call has a response");
            "canceled by the client".to_owned()
        }
    }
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
            Request::new(path::RANGE, Keys::Shown, &range, range.len(), Some(&Ok(Answer::Whole(answer.into()))));
        assert_eq!((request.count, request.size), (0, 3));
        assert_eq!((request.response_count, request.response_size), (9, size));
        assert_eq!(request.content, "key:\"a\"");
        assert_eq!(request.response, format!("range_response_count:2 size:{size}"));
        assert_eq!(read_kind(path::RANGE, &range, range.len()), Some("read-only range "));
    }

    #[test]
    fn puts_hide_values_and_other_methods_have_no_content() {
        let put = PutRequest { key: "a".into(), value: "secret".into(), ..PutRequest::default() }.encode_to_vec();
        let request = Request::new(path::PUT, Keys::Shown, &put[..5], put.len(), None);
        assert_eq!((request.count, request.size), (1, saturating_i64(put.len())));
        assert_eq!(request.content, "key:\"a\" value_size:6");
        assert_eq!(read_kind(path::PUT, &put, put.len()), None);
        let request = Request::new(path::AUTHENTICATE, Keys::Shown, &put, put.len(), None);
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
                Request::new(path::TXN, Keys::Shown, &txn, txn.len(), Some(&Ok(Answer::Whole(answer.into()))));
            assert_eq!(request.count, count);
        }
    }
}
