//! Plain calls, transactions, listings, watches and the kinds of their errors.

use super::{Programs, compact, failure, session, start};
use quorate_client::CompareResult::{Equal, Greater, Less};
use quorate_client::authpb::{Permission, permission};
use quorate_client::etcdserverpb::RangeRequest;
use quorate_client::{Client, Compare, Config, Credentials, ErrorKind, EventType, Op, Result, Tls};
use testkit::{Cluster, certificates};

pub async fn plain_calls_and_transactions(programs: Programs) -> Result<()> {
    let (_cluster, client) = start(programs, 1).await;
    let (kv, session) = (client.kv(), session(&client).await);
    assert_eq!(kv.get("a/1").await?, None);
    let created = kv.put("a/1", "old").await?;
    let modified = kv.put(String::from("a/1"), b"\xff").await?;
    kv.put_with_lease(b"a/2", vec![2], session.lease()).await?;
    kv.put("a0", "outside").await?;
    assert_eq!(kv.get("a/1").await?.unwrap().value, b"\xff"[..]);
    assert_eq!((kv.get_prefix("a/").await?.len(), kv.get_prefix("").await?.len()), (2, 3));

    let txn = kv
        .txn()
        .when(Compare::exists("a/1"))
        .when(Compare::missing("b"))
        .when(Compare::value("a/1", Greater, "old"))
        .when(Compare::version("a/1", Equal, 2))
        .when(Compare::create_revision("a/1", Less, modified))
        .when(Compare::mod_revision("a/1", Greater, created))
        .when(Compare::lease("a/2", Equal, session.lease()))
        .then(Op::get_prefix("a/"))
        .then(Op::delete_prefix("a/"))
        .then(Op::put("b", "new"))
        .otherwise(Op::get("b"));
    let (first, second) = (txn.clone().commit().await?, txn.commit().await?);
    assert_eq!((first.succeeded(), first.kvs().count(), first.deleted(), first.get("b")), (true, 2, 2, None));
    assert_eq!((second.succeeded(), second.get("b").unwrap().mod_revision), (false, first.revision()));
    assert_eq!((kv.delete("b").await?, kv.delete("b").await?, kv.delete_prefix("a").await?), (true, false, 1));

    assert_eq!(failure(kv.get("")).await, Some(ErrorKind::InvalidArgument));
    assert_eq!(failure(kv.put_with_lease("a", "", 1)).await, Some(ErrorKind::LeaseNotFound));
    assert_eq!(failure(kv.put("a", vec![0; 1_600_000])).await, Some(ErrorKind::RequestTooLarge));
    assert_eq!(failure(client.session(std::time::Duration::MAX)).await, Some(ErrorKind::InvalidArgument));
    let twice = kv.txn().then(Op::put("a", "")).then(Op::put("a", "")).commit().await.unwrap_err();
    assert_eq!((twice.kind(), twice.is_outcome_unknown()), (ErrorKind::DuplicateKey, false));
    Ok(())
}

pub async fn a_listing_has_one_revision_and_its_watch_follows(programs: Programs) -> Result<()> {
    let (_cluster, client) = start(programs, 1).await;
    // Not even the first page fits into a response.
    let mut config = Config::to(client.endpoints());
    config.response_bytes_max = 2000;
    let kv = Client::new(config)?.kv();
    let keys: Vec<String> = (0..100).map(|number| format!("k/{number:02}")).collect();
    keys.iter().fold(client.kv().txn(), |txn, key| txn.then(Op::put(key, [0; 100]))).commit().await?;
    // The watch also receives the listed revision, which must fit.
    let filled = kv.put("k/00", [1; 100]).await?;
    let (mut listing, mut late) = (kv.list("k/").await?, kv.list("k/").await?);
    kv.txn().then(Op::put("k/00", "")).then(Op::delete("k/99")).then(Op::put("l", "")).commit().await?;
    for key in &keys {
        assert_eq!(listing.recv().await?.unwrap().key, key);
    }
    assert_eq!((listing.recv().await?, listing.key_count(), listing.revision()), (None, 100, filled));
    let events = listing.watch().recv().await?;
    assert_eq!(events.iter().map(|event| event.r#type()).collect::<Vec<_>>(), [EventType::Put, EventType::Delete]);

    // An error is never followed by an end that looks complete.
    compact(&client).await?;
    while let Ok(Some(_)) = late.recv().await {}
    let mut events = late.watch();
    for _ in 0..2 {
        assert_eq!(failure(late.recv()).await, Some(ErrorKind::Compacted));
        assert_eq!(failure(events.recv()).await, Some(ErrorKind::Compacted));
    }
    assert_eq!(failure(client.list(RangeRequest { limit: 1, ..Default::default() })).await, Some(ErrorKind::Config));
    Ok(())
}

pub async fn a_compaction_hides_no_delete(programs: Programs) -> Result<()> {
    let (mut cluster, client) = start(programs, 1).await;
    let kv = client.kv();
    let written = kv.put("a", "").await?;
    let (listing, mut resumed) = (kv.list("a").await?, kv.watch("a", written));
    resumed.recv().await?;
    cluster.crash_all();
    cluster.start_all();
    cluster.leader().await;
    kv.delete("a").await?;
    client.compact(super::CompactionRequest { revision: written + 1, physical: true }).await?;
    for mut events in [listing.watch(), resumed] {
        assert_eq!(failure(events.recv()).await, Some(ErrorKind::Compacted));
    }
    Ok(())
}

pub async fn tls_with_users(programs: Programs) -> Result<()> {
    let mut cluster = Cluster::plan_of("library-tls", vec![programs("etcd")], &["--bcrypt-cost", "4"]);
    let authority = certificates::authority(&cluster.directory);
    let tls = Tls::default().with_authorities(authority.certificate());
    let member = &mut cluster.members[0];
    member.tls = Some(tls.clone());
    let url = member.client_url();
    member.flags(&["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    member.arguments.extend(certificates::flags("", &certificates::sign(&authority, "member", &["127.0.0.1"])));
    member.start();
    let anonymous = cluster.client();
    for name in ["root", "app"] {
        anonymous.user_add(name, "secret").await?;
        anonymous.role_add(name).await?;
        anonymous.user_grant_role(name, name).await?;
    }
    let (key, range_end) = quorate_client::range::prefix_range(b"app/");
    let permission = Permission { key, range_end, perm_type: permission::Type::Readwrite.into() };
    anonymous.role_grant_permission("app", permission).await?;
    anonymous.auth_enable().await?;
    let user = |password: &str| {
        Client::new(Config::to([&url]).with_tls(tls.clone()).with_credentials(Credentials::user("app", password)))
    };

    assert_eq!(failure(anonymous.kv().get("app/a")).await, Some(ErrorKind::Unauthenticated));
    assert_eq!(failure(user("wrong")?.kv().list("app/")).await, Some(ErrorKind::AuthFailed));
    let client = user("secret")?;
    let session = session(&client).await;
    assert_eq!(failure(client.kv().watch("other", 0).recv()).await, Some(ErrorKind::PermissionDenied));
    assert_eq!(failure(client.election("other").observe().recv()).await, Some(ErrorKind::PermissionDenied));
    assert_eq!(failure(session.try_lock("other")).await, Some(ErrorKind::PermissionDenied));
    let mut events = client.kv().list("app/").await?.watch();
    let guard = session.lock("app/lock").await?;
    assert_eq!(events.recv().await?[0].kv.as_ref().unwrap().key, guard.key());
    guard.unlock().await?;
    session.close().await
}
