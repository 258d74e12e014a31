//! The requests that most tests need. A test that sets further fields writes `..put_request(key, value)`.

use bytes::Bytes;
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest};
use quorate_client::Client;

use crate::wait::until;

/// A put without options.
pub fn put_request(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> PutRequest {
    let [key, value] = [key.as_ref(), value.as_ref()].map(Bytes::copy_from_slice);
    PutRequest { key, value, ..PutRequest::default() }
}

/// A linearizable read of one key.
pub fn get_request(key: impl AsRef<[u8]>) -> RangeRequest {
    RangeRequest { key: Bytes::copy_from_slice(key.as_ref()), ..RangeRequest::default() }
}

/// Writes a key, which must succeed at once. Returns the revision.
pub async fn put(client: &Client, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> i64 {
    put_leased(client, key, value, 0).await
}

/// Like [`put`], with a lease.
pub async fn put_leased(client: &Client, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, lease: i64) -> i64 {
    let response = client.put(PutRequest { lease, ..put_request(key, value) }).await;
    response.expect("a put").header.expect("a header").revision
}

/// Repeats a put until it succeeds, and returns the revision. It may have been applied several times.
pub async fn put_eventually(client: &Client, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> i64 {
    let request = put_request(key, value);
    until("a put succeeds", async || Some(client.put(request.clone()).await.ok()?.header?.revision)).await
}

/// Grants a lease, and returns its id. The cluster chooses one if `id` is 0.
pub async fn grant_lease(client: &Client, id: i64, ttl: i64) -> i64 {
    client.lease_grant(LeaseGrantRequest { id, ttl }).await.expect("a lease").id
}
