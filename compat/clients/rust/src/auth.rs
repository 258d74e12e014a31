//! Enables authentication, works as a user who may access one prefix, and disables it again.

use crate::{Fixture, connect, options, refused, settle, watch};
use etcd_client::{Client, LockOptions, Permission, WatchOptions};

pub async fn passwords(fixture: Fixture) {
    let first = &fixture.endpoints[..1];
    let log_in = |name, password| Client::connect(first, Some(options().with_user(name, password)));
    let mut admin = connect(first).await;
    for name in ["root", "alice"] {
        admin.user_add(name, "secret", None).await.unwrap();
        admin.role_add(name).await.unwrap();
        admin.user_grant_role(name, name).await.unwrap();
    }
    admin.role_grant_permission("alice", Permission::read_write("auth/").with_prefix()).await.unwrap();
    admin.auth_enable().await.unwrap();

    refused(log_in("alice", "wrong").await, "etcdserver: authentication failed, invalid user ID or password");
    let mut alice = log_in("alice", "secret").await.unwrap();
    refused(alice.put("other", "1", None).await, "etcdserver: permission denied");
    let revision = alice.put("auth/a", "1", None).await.unwrap().header().unwrap().revision();
    let mut seen = alice.watch("auth/a", Some(WatchOptions::new().with_start_revision(revision))).await.unwrap();
    assert_eq!(watch::events(&mut seen, 1).await, "PUT auth/a=1");
    alice.delete("auth/a", None).await.unwrap();
    let lease = alice.lease_grant(60, None).await.unwrap().id();
    alice.lock("auth/lock", Some(LockOptions::new().with_lease(lease))).await.unwrap();
    alice.lease_revoke(lease).await.unwrap();

    log_in("root", "secret").await.unwrap().auth_disable().await.unwrap();
    settle(&fixture).await;
}
