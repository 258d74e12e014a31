//! Sessions, locks and elections.

use super::{Programs, compact, failure, session, start};
use futures_util::FutureExt;
use proto::methods::path;
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use quorate_client::{Client, Compare, ErrorKind, MutexGuard, Result, Session};
use rustix::process::Signal;
use std::time::Duration;
use testkit::{Process, command, disappears, grpc, keys_below, until};
use tokio::task::JoinHandle;

fn spawn_lock(session: &Session) -> JoinHandle<Result<MutexGuard>> {
    let session = session.clone();
    tokio::spawn(async move { session.lock("m").await })
}

async fn holds(client: &Client, condition: Compare) -> Result<bool> {
    Ok(client.kv().txn().when(condition).commit().await?.succeeded())
}

pub async fn a_mutex_has_one_holder(programs: Programs) -> Result<()> {
    let (_cluster, client) = start(programs, 1).await;
    let sessions = [session(&client).await, session(&client).await];
    let guard = sessions[0].try_lock("m").await?.unwrap();
    assert_eq!(guard.key(), format!("m/{:x}", sessions[0].lease()).as_bytes());
    for session in &sessions {
        assert!(session.try_lock("m").await?.is_none());
    }
    assert_eq!(client.kv().get_prefix("m/").await?.len(), 1);
    let was_owner = guard.is_owner();
    assert!(holds(&client, guard.is_owner()).await?);

    // Four tasks share each session. Two holders at once would lose an update.
    let append = async |session: Session| {
        let (guard, kv) = (session.lock("m").await?, session.client().kv());
        let log = kv.get("log").await?.unwrap_or_default().value;
        kv.put("log", [&log[..], &guard.revision().to_be_bytes()].concat()).await?;
        guard.unlock().await
    };
    let tasks: Vec<_> = sessions.iter().cycle().take(8).map(|session| tokio::spawn(append(session.clone()))).collect();
    keys_below(&client, "m/", 9).await;
    guard.unlock().await?;
    assert!(!holds(&client, was_owner).await?);
    for task in tasks {
        task.await.unwrap()?;
    }
    let log = client.kv().get("log").await?.unwrap().value;
    assert_eq!(log.chunks(8).count(), 8);
    assert!(log.chunks(8).is_sorted_by(|earlier, later| earlier < later));
    Ok(())
}

pub async fn dropping_leaves_no_key(programs: Programs) -> Result<()> {
    let (_cluster, client) = start(programs, 1).await;
    let session = session(&client).await;
    let guard = session.lock("m").await?;

    // A future is dropped before the response to its write, and another while it waits.
    assert!(session.campaign("m", "").now_or_never().is_none());
    client.kv().watch_prefix("m/", guard.revision() + 1).recv().await?;
    keys_below(&client, "m/", 1).await;
    let waiting = spawn_lock(&session);
    keys_below(&client, "m/", 2).await;
    waiting.abort();
    drop(guard);
    let guard = session.lock("m").await?;

    // A guard keeps its session.
    client.kv().put_with_lease("alive", "", session.lease()).await?;
    drop(session);
    assert!(guard.lost().now_or_never().is_none());
    assert!(holds(&client, guard.is_owner()).await?);
    drop(guard);
    disappears(&client, "alive").await;
    Ok(())
}

pub async fn a_lost_session_ends_its_waits(programs: Programs) -> Result<()> {
    let (cluster, client) = start(programs, 1).await;
    let guard = session(&client).await.lock("m").await?;
    let (closed, revoked) = (session(&client).await, session(&client).await);
    let (first, second) = (spawn_lock(&closed), spawn_lock(&revoked));
    keys_below(&client, "m/", 3).await;
    assert_eq!(failure(closed.close()).await, None);
    assert_eq!(first.await.unwrap().unwrap_err().kind(), ErrorKind::SessionLost);

    // The lease is alive, so only the missing key shows the loss.
    assert!(client.kv().delete(format!("m/{:x}", revoked.lease())).await?);
    guard.unlock().await?;
    assert_eq!(second.await.unwrap().unwrap_err().kind(), ErrorKind::SessionLost);
    assert!(!revoked.is_lost());
    client.lease_revoke(revoked.lease()).await?;
    assert_eq!(failure(revoked.lock("m")).await, Some(ErrorKind::SessionLost));
    assert!(revoked.is_lost());
    revoked.close().await?;

    // The deadline needs no response.
    let short = client.session(Duration::from_secs(2)).await?;
    cluster.members[0].pause();
    assert_eq!(failure(short.campaign("m", "")).await, Some(ErrorKind::SessionLost));
    short.lost().await;
    let error = client.with_timeout(Some(Duration::from_millis(50))).kv().put("a", "").await.unwrap_err();
    assert!(error.is_outcome_unknown());
    Ok(())
}

pub async fn a_waiter_survives_a_compaction(programs: Programs) -> Result<()> {
    let (mut cluster, client) = start(programs, 1).await;
    let session = session(&client).await;
    let guard = session.lock("m").await?;
    let mut waiting = Box::pin(session.lock("m"));
    let is_watching = async || client.metrics().await.ok()?.find("\netcd_debugging_mvcc_watcher_total 1\n");
    tokio::select! {
        result = &mut waiting => panic!("the lock is held: {result:?}"),
        _ = until("the waiter watches", is_watching) => {}
    }

    // The waiter is not polled, so its watch resumes only after the delete is compacted.
    cluster.crash_all();
    cluster.start_all();
    cluster.leader().await;
    guard.unlock().await?;
    compact(&client).await?;
    let guard = waiting.await?;
    assert!(holds(&client, guard.is_owner()).await?);
    Ok(())
}

pub async fn a_lock_survives_the_loss_of_the_leader(programs: Programs) -> Result<()> {
    let (mut cluster, client) = start(programs, 3).await;
    let session = session(&client).await;
    let guard = session.lock("m").await?;
    let before = spawn_lock(&session);
    keys_below(&client, "m/", 2).await;
    let leader = cluster.leader().await;
    cluster.members[leader].crash();
    let during = session.enqueue("m", "").await?;
    assert!(holds(&client, guard.is_owner()).await?);
    assert!(!before.is_finished());
    guard.unlock().await?;
    before.await.unwrap()?.unlock().await?;
    during.turn().await.map(drop)
}

pub async fn an_election_is_observed(programs: Programs) -> Result<()> {
    let (_cluster, client) = start(programs, 1).await;
    let (session, election) = (session(&client).await, client.election("e"));
    let mut observer = election.observe();
    assert_eq!(election.leader().await?, None);
    let (seen, first) = tokio::try_join!(observer.recv(), session.campaign("e", "one"))?;
    assert_eq!((&seen.key[..], seen.create_revision), (first.key(), first.revision()));
    first.proclaim("two").await?;
    first.proclaim("three").await?;
    assert_eq!([observer.recv().await?.value, observer.recv().await?.value], ["two", "three"]);
    let (second, ()) = tokio::try_join!(session.campaign("e", "four"), first.resign())?;
    assert_eq!(observer.recv().await?.value, "four");

    // The observer's watch of the new leader starts after the compaction.
    second.proclaim("five").await?;
    compact(&client).await?;
    assert_eq!(observer.recv().await?.value, "five");

    let kv = client.kv();
    assert!(tokio::join!(second.lost(), kv.delete(second.key())).1?);
    assert_eq!(failure(second.proclaim("six")).await, Some(ErrorKind::LeadershipLost));
    assert_eq!(election.leader().await?, None);
    Ok(())
}

pub async fn etcdctl_and_the_lock_service_share_the_queue(programs: Programs) -> Result<()> {
    let (cluster, client) = start(programs, 1).await;
    let (member, ours) = (&cluster.members[0], session(&client).await);
    let mut guard = ours.lock("m").await?;
    for arguments in [["lock", "m", "--ttl=600"], ["elect", "m", "value"]] {
        let log = cluster.directory.join(arguments[0]);
        let has_won = || std::fs::read_to_string(&log).unwrap().lines().any(|line| line.starts_with("m/"));
        let mut etcdctl = command::new(programs("etcdctl"));
        let etcdctl = Process::spawn_logged(etcdctl.args(["--endpoints", &member.endpoint()]).args(arguments), &log);
        keys_below(&client, "m/", 2).await;
        let next = spawn_lock(&ours);
        keys_below(&client, "m/", 3).await;
        assert!(!has_won());
        guard.unlock().await?;
        until("etcdctl prints its key", async || has_won().then_some(())).await;
        assert!(!next.is_finished());
        etcdctl.as_ref().unwrap().signal(Signal::INT);
        guard = next.await.unwrap()?;
    }

    let (channel, theirs) = (grpc::channel(member), session(&client).await);
    let request = LockRequest { name: "m".into(), lease: theirs.lease() };
    let served = tokio::spawn(async move { grpc::unary(&channel, path::LOCK, request).await });
    keys_below(&client, "m/", 2).await;
    assert!(!served.is_finished());
    guard.unlock().await?;
    let _: LockResponse = served.await.unwrap().unwrap();
    assert!(ours.try_lock("m").await?.is_none());
    // The key of the service is neither adopted nor deleted by the session of its lease.
    assert!(theirs.try_lock("m").await?.is_none());
    assert_eq!(client.kv().get_prefix("m/").await?.len(), 1);
    theirs.close().await?;
    assert!(ours.try_lock("m").await?.is_some());
    Ok(())
}

/// The service gives a caller with the same lease the holder's key, so its unlock releases the holder's lock.
pub async fn holders_notice_an_unlock_through_the_service(programs: Programs) -> Result<()> {
    let (cluster, client) = start(programs, 1).await;
    let member = &cluster.members[0];
    let lock_and_unlock = async || {
        let (held, channel) = (keys_below(&client, "m/", 1).await.remove(0), grpc::channel(member));
        let request = LockRequest { name: "m".into(), lease: held.lease };
        let LockResponse { key, .. } = grpc::unary(&channel, path::LOCK, request).await.unwrap();
        assert_eq!(key, held.key);
        let _: UnlockResponse = grpc::unary(&channel, path::UNLOCK, UnlockRequest { key }).await.unwrap();
    };
    let guard = session(&client).await.lock("m").await?;
    tokio::join!(guard.lost(), lock_and_unlock());
    let leadership = session(&client).await.campaign("m", "value").await?;
    tokio::join!(leadership.lost(), lock_and_unlock());

    // The program ends when it finds the warning. It is not stopped, and its exit code stays.
    let program = "echo $ETCD_LOCK_KEY; for _ in $(seq 600); do grep -q 'is lost' $0 && exit 7; sleep 0.1; done";
    let log = cluster.directory.join("etcdctl");
    let with_program = ["lock", "m", "--ttl=600", "--", "sh", "-c", program, log.to_str().unwrap()];
    for (arguments, code) in [(&["lock", "m", "--ttl=600"][..], 1), (&["elect", "m", "value"], 1), (&with_program, 7)] {
        std::fs::write(&log, "").unwrap();
        let mut etcdctl = command::new(testkit::ours("etcdctl"));
        let log = testkit::Log::new(&log);
        let mut etcdctl = log.spawn(etcdctl.args(["--endpoints", &member.endpoint()]).args(arguments)).unwrap();
        log.line("m/").await;
        lock_and_unlock().await;

        let stopped = log.wait_for_exit(&mut etcdctl);
        assert_eq!(stopped.status.code(), Some(code), "{arguments:?}");
        assert_eq!(stopped.log.matches("the key was deleted").count(), 1, "{arguments:?}");
    }
    Ok(())
}
