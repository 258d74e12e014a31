//! API version 2 on one member. `cluster/v2.rs` and `access/auth/v2.rs` have further tests.

mod answers;
mod refusals;
mod storage;
mod waits;
#[cfg(feature = "all")]
mod with_etcd;

use crate::single::Single;
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use quorate_client::range::FROM_KEY;
use testkit::v2::ENABLE;

/// A member that serves the API.
async fn start(flags: &[&str]) -> Single {
    Single::start_as(testkit::our_program(), &[&[ENABLE], flags].concat()).await
}

/// All keys, as a client of version 3 sees them.
async fn stored(member: &Single) -> RangeResponse {
    let all = RangeRequest { key: FROM_KEY, range_end: FROM_KEY, ..RangeRequest::default() };
    member.client().range(all).await.expect("a range")
}
