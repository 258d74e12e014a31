//! Sends each case to a running member. The status must have etcd's code and message, as recorded in `refusals.txt`,
//! and a refused request must change nothing.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{RangeRequest, RangeResponse, WatchCreateRequest, WatchRequest, WatchResponse};
use proto::v3lockpb::{UnlockRequest, UnlockResponse};
use tokio::time::timeout;

use super::background::BackgroundClient;
use super::cases::{Case, Form, cases, valid_message};
use super::member::{IGNORED_PREFIX, delete_users_and_roles, disarm, revoke, start, state};
use super::schema::{Method, Schema};
use super::{refusals, wire};
use crate::single::Single;
use testkit::http2::{Client, Reader, frame};

/// The id of a watch whose creation proves that the previous request was processed.
const MARKER: i64 = 4242;
/// The prefix of the error for undecodable bytes: in a unary call, and in a stream.
const UNREADABLE: [&str; 2] = ["grpc: error unmarshalling request", "grpc: failed to unmarshal the received message"];
/// The status codes that are allowed for any case.
const CODES: [&str; 9] = ["0", "2", "3", "5", "8", "9", "11", "12", "13"];
/// The nesting depth that `--max-txn-ops` allows: each txn may have one operation fewer than its parent.
const NESTED_MAX: usize = 127;
/// The greatest depth that is decoded.
const READ_MAX: usize = store::nested::DEPTH_MAX - 1;

const TOO_MANY: &str = "etcdserver: too many operations in txn request";

type Outcome = (String, String);

/// Sends a case. Returns the code, and the message or the cancel reason of a watch.
async fn send(client: &mut Client, method: &Method, case: &Case) -> Outcome {
    let message = &case.message;
    let (code, text) = match method.name.as_str() {
        "Watch" => watch(client, &method.path, message).await,
        "Election/Observe" | "Health/Watch" if case.form != Form::Malformed => {
            begin(client, &method.path, message).await
        }
        _ => client.call(&method.path, &[], frame(message)).await.grpc(),
    };
    match UNREADABLE.iter().find(|unreadable| text.starts_with(**unreadable)) {
        Some(unreadable) => (code, (*unreadable).to_owned()),
        None => (code, text),
    }
}

/// The status for undecodable bytes.
fn unreadable(is_streaming: bool) -> Outcome {
    ("13".to_owned(), UNREADABLE[usize::from(is_streaming)].to_owned())
}

/// Starts a call that never ends unless it is refused. It counts as accepted if the next call is answered first.
async fn begin(client: &mut Client, path: &str, message: &[u8]) -> Outcome {
    let mut call = client.begin(path, &[]);
    call.send.send_data(Bytes::from(frame(message)), true).expect("the connection is open");
    let status = client.call(proto::methods::path::STATUS, &[], frame(b"")).await;
    assert_eq!(status.grpc().0, "0");
    match timeout(Duration::ZERO, call.response).await {
        Ok(head) => {
            let head = head.expect("response headers");
            let field = |name| head.headers().get(name).map_or("", |value| value.to_str().unwrap_or("?")).to_owned();
            match field("grpc-status") {
                code if code.is_empty() => ("0".to_owned(), String::new()),
                code => (code, field("grpc-message")),
            }
        }
        Err(_) => ("0".to_owned(), String::new()),
    }
}

async fn watch(client: &mut Client, path: &str, message: &[u8]) -> Outcome {
    let key = Bytes::from(format!("{IGNORED_PREFIX}marker"));
    let marker = WatchCreateRequest { key, watch_id: MARKER, ..Default::default() };
    let marker = WatchRequest { request_union: Some(RequestUnion::CreateRequest(marker)) };
    let mut call = client.begin(path, &[]);
    let frames = [frame(message), frame(&marker.encode_to_vec())].concat();
    call.send.send_data(Bytes::from(frames), false).expect("the connection is open");
    let received = async {
        let head = call.response.await.expect("response headers");
        if let Some(code) = head.headers().get("grpc-status") {
            let text = head.headers().get("grpc-message").map_or("", |text| text.to_str().unwrap_or("?"));
            return (code.to_str().unwrap_or("?").to_owned(), text.to_owned());
        }
        let (mut reader, mut reason) = (Reader::new(head.into_body()), String::new());
        while let Some(response) = reader.next::<WatchResponse>().await {
            if response.created && response.watch_id == MARKER {
                return ("0".to_owned(), reason);
            }
            reason.push_str(&response.cancel_reason);
        }
        reader.end().await
    };
    testkit::in_time("the response to a watch", received).await
}

/// The result of one case.
struct Answer {
    form: Form,
    outcome: Outcome,
    /// The expected status if the case is undecodable.
    unreadable: Outcome,
}

/// Runs the cases that `wanted` selects. Returns their results by title, and any failures.
async fn run_cases(
    server: &Single,
    wanted: impl Fn(&Method, &Case) -> bool,
) -> (BTreeMap<String, Answer>, Vec<String>) {
    let schema = Schema::read();
    // All cases share one connection, which none may break.
    let mut client = server.grpc().await;
    let (mut answers, mut wrong) = (BTreeMap::new(), Vec::new());
    for method in &schema.methods {
        let whole = ["Cluster", "Maintenance"].iter().any(|service| method.path.contains(service));
        let mut before = state(&mut client, whole).await;
        for case in cases(&schema, method).into_iter().filter(|case| wanted(method, case)) {
            let outcome = send(&mut client, method, &case).await;
            match method.name.as_str() {
                "Lock/Lock" | "Election/Campaign" | "Election/Proclaim" => release_locks(&mut client).await,
                // etcd grants an unused lease for this call.
                "Election/Resign" => revoke(&mut client).await,
                "Alarm" if outcome.0 == "0" => disarm(&mut client).await,
                "LeaseGrant" if outcome.0 == "0" => revoke(&mut client).await,
                "UserAdd" | "RoleAdd" if outcome.0 == "0" => delete_users_and_roles(&mut client).await,
                _ => {}
            }
            let after = state(&mut client, whole).await;
            if outcome.0 != "0" && before != after {
                wrong.push(format!("{} was refused and changed something: {before:?} {after:?}", case.title));
            }
            before = after;
            let unreadable = unreadable(method.is_streaming);
            let answer = Answer { form: case.form, outcome, unreadable };
            answers.insert(case.title, answer);
        }
    }
    (answers, wrong)
}

/// Deletes the keys of all locks and elections, so that the next one need not wait.
async fn release_locks(client: &mut Client) {
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), keys_only: true, ..Default::default() };
    let all: RangeResponse = client.unary(proto::methods::path::RANGE, all).await;
    for kv in all.kvs.into_iter().filter(|kv| kv.key.contains(&b'/')) {
        let request = UnlockRequest { key: kv.key };
        let _: UnlockResponse = client.unary(proto::methods::path::UNLOCK, request).await;
    }
    revoke(client).await;
}

#[tokio::test]
async fn every_field_with_every_invalid_value() {
    let server = start(testkit::our_program()).await;
    let background = BackgroundClient::start(&server).await;
    let (answers, mut wrong) = run_cases(&server, |_, _| true).await;
    background.end().await;
    assert!(answers.len() > 4000, "{} cases", answers.len());
    for (title, Answer { form, outcome, unreadable }) in &answers {
        if !CODES.contains(&outcome.0.as_str()) {
            wrong.push(format!("{title}: {outcome:?}"));
        }
        if *form == Form::Malformed && outcome != unreadable {
            wrong.push(format!("{title} is malformed: {outcome:?}"));
        }
    }
    let refused = |(_, answer): &(&String, &Answer)| {
        let (code, text) = &answer.outcome;
        answer.form == Form::WellFormed && (code != "0" || !text.is_empty())
    };
    let outcome =
        answers.iter().filter(refused).map(|(title, answer)| (title.clone(), answer.outcome.clone())).collect();
    wrong.extend(refusals::compare(&outcome));
    assert!(wrong.is_empty(), "{} cases failed:\n{}", wrong.len(), wrong.join("\n"));
}

/// A txn with `depth` levels of nested txns.
fn nested(depth: usize) -> Vec<u8> {
    (0..depth).fold(valid_message(".etcdserverpb.TxnRequest"), |inner, _| wire::bytes(2, &wire::bytes(4, &inner)))
}

/// Sends read-only txns nested to these depths and returns their statuses.
async fn send_nested(program: PathBuf, depths: impl IntoIterator<Item = usize>) -> Vec<(usize, Outcome)> {
    let server = start(program).await;
    let background = BackgroundClient::start(&server).await;
    let mut client = server.grpc().await;
    let before = state(&mut client, true).await;
    let mut answers = Vec::new();
    for depth in depths {
        let answer = client.call(proto::methods::path::TXN, &[], frame(&nested(depth))).await;
        answers.push((depth, answer.grpc()));
    }
    assert_eq!(state(&mut client, true).await, before);
    background.end().await;
    answers
}

fn expect(answers: Vec<(usize, Outcome)>) {
    for (depth, (code, text)) in answers {
        if depth <= NESTED_MAX {
            assert_eq!(code, "0", "{depth}: {text}");
        } else if depth <= READ_MAX {
            assert_eq!((&*code, &*text), ("3", TOO_MANY), "{depth}");
        } else {
            assert!(code == "13" && text.starts_with(UNREADABLE[0]), "{depth}: {code} {text}");
        }
    }
}

/// Txns may be nested as deeply as in etcd. Beyond the decoder's limit, any depth is refused as undecodable.
#[tokio::test]
async fn txn_nesting_is_limited() {
    let depths = (0..140).chain([READ_MAX, READ_MAX + 1, 1_000, 20_000]);
    expect(send_nested(testkit::our_program(), depths).await);
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    /// etcd returns the same statuses for the same cases.
    #[tokio::test]
    async fn etcd_refuses_the_same_cases_with_the_same_messages() {
        let wanted = |method: &Method, case: &Case| {
            let absent = ["RangeStream", "Defragment", "Snapshot", "Downgrade", "MoveLeader", "Election/Observe"];
            let served = !absent.contains(&method.name.as_str());
            let other = ["Auth", "grpc.", "quoratepb."].iter().any(|service| method.path.contains(service));
            let reads = !method.path.contains("Cluster") || method.name == "MemberList";
            served && !other && reads && case.form != Form::Random && refusals::excluded(&case.title).is_none()
        };
        assert!(compare_with(testkit::etcd_3_5("etcd"), wanted).await > 1000);
    }

    /// etcd 3.5.1 validates neither permissions nor the length of passwords, so these cases go to 3.7.
    #[tokio::test]
    async fn etcd_refuses_the_same_users_and_roles() {
        let wanted = |method: &Method, case: &Case| {
            // etcd exits when it stores such a name.
            let is_fatal = case.title.ends_with("Add.name = long");
            method.path.contains("Auth") && case.form == Form::WellFormed && !is_fatal
        };
        assert!(compare_with(testkit::etcd_3_7("etcd"), wanted).await > 150);
    }

    /// Compares the statuses of a real etcd with the recorded ones. Returns the number of cases.
    async fn compare_with(program: PathBuf, wanted: impl Fn(&Method, &Case) -> bool) -> usize {
        let server = start(program).await;
        let (answers, mut wrong) = run_cases(&server, wanted).await;
        let expected = refusals::read();
        for (title, Answer { form, outcome, unreadable }) in &answers {
            let ok = ("0".to_owned(), String::new());
            let expected = if *form == Form::Malformed { unreadable } else { expected.get(title).unwrap_or(&ok) };
            if outcome != expected {
                wrong.push(format!("{title}\n  written  {expected:?}\n  answered {outcome:?}"));
            }
        }
        assert!(wrong.is_empty(), "{} cases failed:\n{}", wrong.len(), wrong.join("\n"));
        answers.len()
    }

    #[tokio::test]
    async fn etcd_accepts_the_same_txn_nesting() {
        expect(send_nested(testkit::etcd_3_5("etcd"), (0..140).chain([READ_MAX])).await);
    }
}
