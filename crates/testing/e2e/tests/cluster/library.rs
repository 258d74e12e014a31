//! `quorate-client` behaves the same with Quorate and with etcd.

mod keys;
mod queues;

use quorate_client::etcdserverpb::CompactionRequest;
use quorate_client::{Client, ErrorKind, Session};
use std::path::PathBuf;
use std::time::Duration;
use testkit::{Cluster, ELECTIONS};

/// Finds `etcd` or `etcdctl` of one implementation.
type Programs = fn(&str) -> PathBuf;

macro_rules! tests {
    ($programs:path) => {
        tests!($programs:
            keys::plain_calls_and_transactions
            keys::a_listing_has_one_revision_and_its_watch_follows
            keys::a_compaction_hides_no_delete
            keys::tls_with_users
            queues::a_mutex_has_one_holder
            queues::dropping_leaves_no_key
            queues::a_lost_session_ends_its_waits
            queues::a_waiter_survives_a_compaction
            queues::a_lock_survives_the_loss_of_the_leader
            queues::an_election_is_observed
            queues::etcdctl_and_the_lock_service_share_the_queue
            queues::holders_notice_an_unlock_through_the_service
        );
    };
    ($programs:path: $($module:ident::$name:ident)+) => {$(
        #[tokio::test]
        async fn $name() {
            // A build of the programs does not count towards the timeout.
            $programs("etcd");
            testkit::in_time("the test ends", crate::library::$module::$name($programs)).await.unwrap();
        }
    )+};
}

tests!(testkit::ours);

#[cfg(feature = "all")]
mod with_etcd {
    mod v3_5 {
        tests!(testkit::etcd_3_5);
    }
    mod v3_7 {
        tests!(testkit::etcd_3_7);
    }
}

async fn start(programs: Programs, count: usize) -> (Cluster, Client) {
    let mut cluster = Cluster::plan_of("library", vec![programs("etcd"); count], &ELECTIONS);
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.client();
    (cluster, client)
}

/// A session that outlasts the test, so that no key disappears by expiry.
async fn session(client: &Client) -> Session {
    client.session(Duration::from_secs(3600)).await.unwrap()
}

/// Compacts the current revision and the next one.
async fn compact(client: &Client) -> quorate_client::Result<()> {
    client.kv().put("filler", "").await?;
    let revision = client.kv().put("filler", "").await?;
    client.compact(CompactionRequest { revision, physical: true }).await.map(drop)
}

/// The kind of the error. The bound checks that the future can be spawned.
async fn failure<T>(call: impl Future<Output = quorate_client::Result<T>> + Send) -> Option<ErrorKind> {
    call.await.err().map(|error| error.kind())
}
