//! Clients that grant leases, renew them for a while, and then revoke them or let them expire.

use super::request::send;
use crate::history::{Outcome, Request, Response};
use crate::recorder::Recorder;
use fastrand::Rng;
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest};
use quorate_client::Client;
use std::sync::Arc;
use std::time::Duration;

/// The maximum number of renewals per lease.
const RENEWALS_MAX: u32 = 8;
/// Pause after a failed grant.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Limits a renewal, which the client library retries until it gets a response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Holds one lease at a time until the load stops.
pub async fn hold(number: usize, client: Client, recorder: Arc<Recorder>, seed: u64) {
    let mut rng = Rng::with_seed(seed ^ (number as u64) << 48);
    let mut count = 0;
    while !recorder.stopped() {
        count += 1;
        let id = ((number as i64 + 1) << 32) | count;
        hold_one(id, number, &client, &recorder, &mut rng).await;
    }
}

async fn hold_one(id: i64, number: usize, client: &Client, recorder: &Recorder, rng: &mut Rng) {
    let (keys, seconds) = (rng.u32(1..4), rng.i64(1..5));
    let Some(granted) = grant(id, keys, seconds, number, client, recorder).await else { return };
    let third = granted.unsigned_abs() * 1_000 / 3;
    for _ in 0..rng.u32(0..RENEWALS_MAX) {
        // Usually early, occasionally just before the deadline.
        let late = if rng.u8(0..6) == 0 { 3 * third } else { third };
        recorder.pause(Duration::from_millis(rng.u64(third / 2..late + 1))).await;
        if recorder.stopped() {
            return;
        }
        if !renew(id, number, client, recorder).await {
            break;
        }
    }
    if rng.u8(0..5) == 0 {
        request(number, client, recorder, Request::Revoke(id), REQUEST_TIMEOUT).await;
    }
}

/// Grants a lease and attaches `keys` keys. Returns the granted TTL, or None after a pause if the grant fails.
pub async fn grant(
    id: i64,
    keys: u32,
    seconds: i64,
    number: usize,
    client: &Client,
    recorder: &Recorder,
) -> Option<i64> {
    let grant = Request::Grant(LeaseGrantRequest { ttl: seconds, id });
    let Outcome::Answered(Response::Grant(granted)) = request(number, client, recorder, grant, REQUEST_TIMEOUT).await
    else {
        recorder.pause(RETRY_PAUSE).await;
        return None;
    };
    for key in 0..keys {
        let put = PutRequest {
            key: format!("l/{id:x}/{key}").into(),
            value: format!("{id}.{key}").into(),
            lease: id,
            ..PutRequest::default()
        };
        request(number, client, recorder, Request::Put(put), REQUEST_TIMEOUT).await;
    }
    Some(granted.ttl)
}

/// Renews a lease. Returns whether the request was answered.
pub async fn renew(id: i64, number: usize, client: &Client, recorder: &Recorder) -> bool {
    matches!(request(number, client, recorder, Request::Renew(id), REQUEST_TIMEOUT).await, Outcome::Answered(_))
}

/// Sends a request with a timeout and records its outcome.
pub async fn request(
    number: usize,
    client: &Client,
    recorder: &Recorder,
    request: Request,
    timeout: Duration,
) -> Outcome {
    let begin = recorder.now();
    let outcome = match tokio::time::timeout(timeout, send(client, &request)).await {
        Ok(outcome) => outcome,
        Err(_) => Outcome::Unknown("timed out".to_owned()),
    };
    recorder.record_op(number, begin, request, outcome.clone());
    outcome
}
