//! Neither the cache nor a shared watch gives a caller what a member would refuse.

use super::*;
use proto::authpb::Permission;
use proto::etcdserverpb::{self as pb, RangeResponse};
use testkit::{put, put_request};
use tonic::Code;

async fn call<M: prost::Message + 'static, R: prost::Message + Default + 'static>(
    to: &Member,
    token: &str,
    path: &'static str,
    message: M,
) -> Result<R, Status> {
    let mut request = tonic::Request::new(message);
    if !token.is_empty() {
        request.metadata_mut().insert("token", token.parse().expect("ASCII"));
    }
    grpc::request(&grpc::channel(to), path, request).await
}

async fn manage(to: &Member, token: &str, path: &'static str, message: impl prost::Message + 'static) {
    call::<_, ()>(to, token, path, message).await.expect(path);
}

async fn log_in(to: &Member, name: &str) -> String {
    let request = pb::AuthenticateRequest { name: name.into(), password: "p".into() };
    call::<_, pb::AuthenticateResponse>(to, "", path::AUTHENTICATE, request).await.expect("a login").token
}

/// All changes of permissions bypass the proxy.
async fn check(program: PathBuf) {
    let mut cluster = Cluster::plan_of("proxy-permissions", vec![program.clone()], &["--bcrypt-cost=4"]);
    cluster.start_all();
    cluster.leader().await;
    let (proxy, member) = (grpc_proxy(&cluster, &[]).await, &cluster.members[0]);
    for name in ["root", "reader", "other"] {
        manage(
            member,
            "",
            path::USER_ADD,
            pb::AuthUserAddRequest { name: name.into(), password: "p".into(), ..Default::default() },
        )
        .await;
        manage(member, "", path::ROLE_ADD, pb::AuthRoleAddRequest { name: name.into() }).await;
        manage(
            member,
            "",
            path::USER_GRANT_ROLE,
            pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() },
        )
        .await;
    }
    let perm = Some(Permission { key: "k".into(), ..Permission::default() });
    manage(member, "", path::ROLE_GRANT_PERMISSION, pb::AuthRoleGrantPermissionRequest { name: "reader".into(), perm })
        .await;
    put(&cluster.client(), "k", "secret").await;
    let read = async |token: &str| {
        let response = call::<_, RangeResponse>(&proxy, token, path::RANGE, serializable("k")).await;
        response.map(|response| response.kvs.len()).map_err(|status| status.code())
    };
    assert_eq!(read("").await, Ok(1));

    manage(member, "", path::AUTH_ENABLE, pb::AuthEnableRequest {}).await;
    let (root, other) = (log_in(member, "root").await, log_in(&proxy, "other").await);
    let (first, second) = (log_in(&proxy, "reader").await, log_in(&proxy, "reader").await);
    until("a cached range is refused to one user and served to another", async || {
        assert_eq!(read("").await, Err(Code::InvalidArgument));
        assert_eq!(read(&other).await, Err(Code::PermissionDenied));
        assert_eq!(read(&first).await, Ok(1));
        (metric(&proxy, "/proxy/metrics", "etcd_grpc_proxy_cache_hits_total").await == 1).then_some(())
    })
    .await;
    assert_eq!(http1::get(proxy.client_port, "/health").await.status, 200);

    // Two logins of one user share a watch.
    let (mut one, _) = watch(&proxy, &[("token", &first)], create("k")).await;
    let (mut two, _) = watch(&proxy, &[("token", &second)], create("k")).await;
    assert_eq!(metric(&proxy, "/proxy/metrics", "etcd_grpc_proxy_watchers_coalescing_total").await, 1);
    let refusal = async |metadata: &[(&'static str, &str)]| watch(&proxy, metadata, create("k")).await.1.cancel_reason;
    assert!(refusal(&[("token", &other)]).await.ends_with("permission denied"));
    assert!(refusal(&[]).await.starts_with("rpc error: "));

    // A new password ends the old tokens. Their watches continue, as at a member.
    let change =
        pb::AuthUserChangePasswordRequest { name: "reader".into(), password: "p".into(), ..Default::default() };
    manage(member, &root, path::USER_CHANGE_PASSWORD, change).await;
    let third = log_in(&proxy, "reader").await;
    let (mut three, created) = watch(&proxy, &[("token", &third)], create("k")).await;
    assert!(!created.canceled, "{created:?}");
    assert!(refusal(&[("token", &first)]).await.ends_with("invalid auth token"));
    assert_eq!(read(&first).await, Err(Code::Unauthenticated));
    manage(member, &root, path::PUT, put_request("k", "")).await;
    for stream in [&mut one, &mut two, &mut three] {
        assert_eq!(revisions_until(stream, 3).await, [3]);
    }

    assert_eq!(read(&third).await, Ok(1));
    let revoke = pb::AuthUserRevokeRoleRequest { name: "reader".into(), role: "reader".into() };
    manage(member, &root, path::USER_REVOKE_ROLE, revoke).await;
    assert_eq!(read(&third).await, Err(Code::PermissionDenied));
    assert!(refusal(&[("token", &third)]).await.ends_with("permission denied"));
    // A member of etcd checks a watch only when it is created.
    if program == testkit::our_program() {
        for stream in [&mut one, &mut two, &mut three] {
            assert!(stream.next().await.cancel_reason.ends_with("permission denied"));
        }
    }
}

async fn add_administrator(to: &Member, token: &str, name: &str) {
    let user = pb::AuthUserAddRequest { name: name.into(), password: "p".into(), ..Default::default() };
    manage(to, token, path::USER_ADD, user).await;
    let role = pb::AuthUserGrantRoleRequest { user: name.into(), role: "root".into() };
    manage(to, token, path::USER_GRANT_ROLE, role).await;
}

#[tokio::test]
async fn a_slow_stream_of_a_deleted_user_does_not_continue_as_a_new_user_of_that_name() {
    const VALUES: i64 = 48;
    let cluster = Cluster::start("proxy-deleted", 1, &["--bcrypt-cost=4"]).await;
    let (proxy, member) = (grpc_proxy(&cluster, &[]).await, &cluster.members[0]);
    add_administrator(member, "", "root").await;
    add_administrator(member, "", "app").await;
    manage(member, "", path::AUTH_ENABLE, pb::AuthEnableRequest {}).await;
    let (root, old) = (log_in(member, "root").await, log_in(&proxy, "app").await);
    let (mut slow, _) = watch(&proxy, &[("token", &old)], create("k")).await;
    let (mut fast, _) = watch(&proxy, &[("token", &old)], create("k")).await;
    let value = put_request("k", vec![0; 512 << 10]);
    for revision in 2..VALUES + 2 {
        manage(member, &root, path::PUT, value.clone()).await;
        revisions_until(&mut fast, revision).await;
    }
    manage(member, &root, path::USER_DELETE, pb::AuthUserDeleteRequest { name: "app".into() }).await;
    add_administrator(member, &root, "app").await;
    let _new = watch(&proxy, &[("token", &log_in(&proxy, "app").await)], create("k")).await;
    manage(member, &root, path::PUT, value).await;
    let status = loop {
        match slow.try_next().await {
            Ok(response) => assert!(response.events.iter().all(|event| event.kv.as_ref().unwrap().version <= VALUES)),
            Err(status) => break status,
        }
    };
    assert_eq!(status.message(), "grpc-proxy: the token has expired; watch again");
}

#[tokio::test]
async fn every_caller_is_checked_by_a_member() {
    check(testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    /// A cluster with a paused follower, a proxy that has used all members, and a token.
    async fn with_hung_follower() -> (Cluster, Member, String) {
        let cluster = Cluster::start("proxy-user-hang", 3, &["--bcrypt-cost=4"]).await;
        let (leader, proxy) = (cluster.leader().await, grpc_proxy(&cluster, &[]).await);
        let member = &cluster.members[leader];
        add_administrator(member, "", "root").await;
        manage(member, "", path::AUTH_ENABLE, pb::AuthEnableRequest {}).await;
        let (token, mut reached) = (log_in(&proxy, "root").await, std::collections::BTreeSet::new());
        let write = put_request("k", "");
        until("the proxy uses all members", async || {
            let response: pb::PutResponse = call(&proxy, &token, path::PUT, write.clone()).await.ok()?;
            reached.insert(response.header?.member_id);
            (reached.len() == 3).then_some(())
        })
        .await;

        cluster.members[cluster.others(leader)[0]].pause();
        (cluster, proxy, token)
    }

    #[tokio::test]
    async fn only_one_login_is_lost_at_a_member_that_hangs() {
        let (_cluster, proxy, _) = with_hung_follower().await;
        let mut lost = 0;
        for _ in 0..12 {
            let login = tokio::time::timeout(std::time::Duration::from_secs(2), log_in(&proxy, "root"));
            lost += usize::from(login.await.is_err());
        }
        assert_eq!(lost, 1);
    }

    #[tokio::test]
    async fn a_user_gets_new_watches_while_a_member_hangs() {
        let (_cluster, proxy, token) = with_hung_follower().await;
        let write = put_request("k", "");
        let metadata = [("token", token.as_str())];
        let open = |_| watch(&proxy, &metadata, WatchCreateRequest { start_revision: 2, ..create("k") });
        for (mut stream, _) in futures_util::future::join_all((0..9).map(open)).await {
            assert_eq!(revisions_until(&mut stream, 2).await[0], 2);
        }
        // Writes are not hedged, so they would wait at the follower.
        for _ in 0..3 {
            manage(&proxy, &token, path::PUT, write.clone()).await;
        }
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    #[tokio::test]
    async fn every_caller_is_checked_by_a_member_of_etcd() {
        super::check(testkit::etcd_3_7("etcd")).await;
    }
}
