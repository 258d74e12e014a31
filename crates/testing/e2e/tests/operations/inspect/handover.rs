//! A half-broken leader hands over and loses no lease. `doctor`, the log and a metric give the reason.

use super::relays::{Fault, behind_relays, sender};
use super::support::{PATIENT, ROOT, enable_auth, etcdctl};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest};
use quorate_client::Client;
use std::time::{Duration, Instant};
use testkit::{Cluster, ELECTION, ELECTIONS, Member, SlowDisk, get_request, http1, put, put_request, until};

const LEASE: i64 = 7;

async fn grant(client: &Client, ttl: i64) {
    client.lease_grant(LeaseGrantRequest { id: LEASE, ttl }).await.expect("a lease");
}

/// Waits until the log of `member` has a transfer with this reason, and checks the metric and `doctor`.
async fn expect_transfer(member: &Member, reason: &str) {
    let field = format!(r#""reason":"{reason}""#);
    member.logged(&field).await;
    let metrics = http1::get(member.client_port, "/metrics").await.text();
    let series = format!("quorate_leader_transfers_total{{reason=\"{reason}\"}} ");
    assert!(metrics.lines().any(|line| line.strip_prefix(&series).is_some_and(|count| count != "0")), "{metrics}");
    let report = etcdctl(member, &format!("doctor -w json {PATIENT}")).await.stdout;
    assert!(report.contains(&format!("with the reason {reason}")), "{report}");
    assert!(reason == "priority" || report.contains("leader-transfer"), "{report}");
}

/// Starts members with the leader m1.
async fn on_slow_disks(mut cluster: Cluster) -> (Cluster, Vec<SlowDisk>) {
    let disks = cluster.members.iter_mut().map(Member::slow_disk).collect();
    cluster.start_all();
    cluster.make_leader(0).await;
    (cluster, disks)
}

#[tokio::test]
async fn with_users_a_renewal_waits_for_no_disk() {
    let (cluster, disks) = on_slow_disks(Cluster::plan("renewal-users", 3, &["--bcrypt-cost=4"])).await;
    let follower = &cluster.members[1];
    grant(&follower.client(), 600).await;
    enable_auth(follower).await;
    let mut config = quorate_client::Config::to([follower.endpoint()]);
    config.credentials = Some(quorate_client::Credentials::user("root", "r"));
    let root = Client::new(config).expect("a client");
    put(&root, "key", "value").await;
    etcdctl(&cluster.members[0], &format!("get key {ROOT} {PATIENT}")).await.expect(0, &["value"]);

    // Entries are still committed. Store blocks when it next writes them.
    cluster.members.iter().zip(&disks).for_each(|(member, disk)| disk.hang(&member.data.join("member/store")));
    let hasty = root.clone().with_timeout(Some(Duration::from_millis(300)));
    until("all stores block, with committed entries left", async || {
        let are_blocked = disks.iter().all(|disk| disk.affected_calls() > 0);
        let error = hasty.put(put_request("key", "")).await.err();
        if are_blocked { error } else { None }
    })
    .await;
    assert!(testkit::in_time("a renewal", root.lease_keep_alive_once(LEASE)).await.expect("a renewal").ttl > 0);
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    /// Writes and renews a lease of 3 s through m2, for longer than that. Each takes at most three election timeouts.
    async fn expect_service(cluster: &Cluster) {
        let (client, begun) = (cluster.members[1].client(), Instant::now());
        let mut turns = tokio::time::interval(ELECTION / 10);
        while begun.elapsed() < 5 * ELECTION {
            turns.tick().await;
            let asked = Instant::now();
            let (_, renewed) = tokio::join!(put(&client, "key", "value"), client.lease_keep_alive_once(LEASE));
            renewed.expect("the lease is alive");
            testkit::assert_in_time("a write and a renewal", asked.elapsed(), 3 * ELECTION);
        }
    }

    #[tokio::test]
    async fn a_leader_whose_store_hangs_hands_over() {
        let (cluster, disks) = on_slow_disks(Cluster::plan("hung-store", 3, &ELECTIONS)).await;
        grant(&cluster.client(), 3).await;
        disks[0].hang(&cluster.members[0].data.join("member/store"));
        expect_service(&cluster).await;
        expect_transfer(&cluster.members[0], "slow-store").await;
        etcdctl(&cluster.members[1], "doctor -w json")
            .await
            .expect(1, &["member-stalled", "m1 is stalled", "the next failure stops"]);
    }

    #[tokio::test]
    async fn a_follower_with_slow_syncs_keeps_up() {
        let (cluster, disks) = on_slow_disks(Cluster::plan("slow-follower", 3, &ELECTIONS)).await;
        grant(&cluster.client(), 3).await;
        disks[2].delay_syncs(&cluster.members[2].data, Duration::from_millis(600));
        expect_service(&cluster).await;
        let asked = Instant::now();
        put(&cluster.members[2].client(), "key", "value").await;
        testkit::assert_in_time("a write at the slow member", asked.elapsed(), 2 * ELECTION);
    }

    #[tokio::test]
    async fn the_preferred_member_leads_unless_its_syncs_are_slow() {
        let mut cluster = Cluster::plan("priority", 3, &ELECTIONS);
        cluster.members[2].flags(&["--leader-priority=10"]);
        let (cluster, disks) = on_slow_disks(cluster).await;
        expect_transfer(&cluster.members[0], "priority").await;
        assert_eq!(cluster.leader().await, 2);

        grant(&cluster.client(), 3).await;
        disks[2].delay_syncs(&cluster.members[2].data, Duration::from_millis(800));
        expect_service(&cluster).await;
        expect_transfer(&cluster.members[2], "slow-log").await;
        assert_ne!(cluster.leader().await, 2);
    }

    #[tokio::test]
    async fn a_leader_whose_entries_or_renewals_are_lost_hands_over() {
        for (path, reason) in [("/msgapp", "no-commits"), ("", "no-renewals")] {
            let (cluster, rule) = behind_relays(Cluster::plan(reason, 3, &ELECTIONS)).await;
            grant(&cluster.client(), 3).await;
            // Without a path, the peer port of m1 is unreachable, and only the connections that m1 dials remain.
            let fault = if path.is_empty() { Fault::Reset } else { Fault::Stall };
            drop(rule.send_replace(Box::new(
                move |to, head| if to == 0 && head.contains(path) { fault } else { Fault::None },
            )));
            expect_service(&cluster).await;
            expect_transfer(&cluster.members[0], reason).await;
        }
    }

    /// Waits until each member has its links, and a leader that a quorum confirms. No election is pending then.
    async fn await_recovery(cluster: &Cluster) {
        for member in &cluster.members {
            let is_active = |line: &&str| line.starts_with("etcd_network_active_peers{") && line.ends_with(" 1");
            until("both links are active", async || {
                let metrics = http1::get(member.client_port, "/metrics").await.text();
                (metrics.lines().filter(is_active).count() == 2).then_some(())
            })
            .await;
            member.client().range(get_request("key")).await.expect("a read");
        }
    }

    #[tokio::test]
    async fn restarts_of_sidecars_cause_at_most_one_election() {
        let (cluster, rule) = behind_relays(Cluster::plan("sidecars", 3, &ELECTIONS)).await;
        let term = async || {
            let read = cluster.members[0].client().range(get_request("key")).await;
            read.expect("a read").header.expect("a header").raft_term
        };
        for (are_all, elections_max) in [(true, 0), (false, 1)] {
            let before = term().await;
            for _ in 0..4 {
                let leader = cluster.leader().await;
                let from = sender(&cluster, leader).await;
                let is_cut = move |to, head: &str| are_all || to == leader || head.contains(&from);
                drop(
                    rule.send_replace(Box::new(
                        move |to, head| if is_cut(to, head) { Fault::Reset } else { Fault::None },
                    )),
                );
                // The length of the outage is the input.
                tokio::time::sleep(Duration::from_millis(300)).await;
                drop(rule.send_replace(Box::new(|_, _| Fault::None)));
                await_recovery(&cluster).await;
            }
            assert!(term().await - before <= elections_max, "all sidecars: {are_all}");
        }
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    /// A busy machine only delays the expiry.
    #[tokio::test]
    async fn a_lease_outlasts_the_renewals_that_a_deposed_etcd_leader_confirms() {
        let programs = vec![testkit::etcd_3_7("etcd"), testkit::our_program(), testkit::our_program()];
        let (cluster, rule) = behind_relays(Cluster::plan_of("deposed-etcd", programs, &[])).await;
        let (etcd, ours, ttl) = (cluster.members[0].client(), cluster.members[1].client(), Duration::from_secs(8));
        grant(&etcd, ttl.as_secs() as i64).await;
        ours.put(PutRequest { key: "lock".into(), lease: LEASE, ..Default::default() }).await.expect("a put");
        let from = sender(&cluster, 0).await;
        drop(rule.send_replace(Box::new(
            move |to, head| if to == 0 || head.contains(&from) { Fault::Reset } else { Fault::None },
        )));

        let mut confirmed = None;
        until("etcd confirms no more renewals", async || {
            let asked = Instant::now();
            let is_renewed =
                matches!(tokio::time::timeout(2 * ELECTION, etcd.lease_keep_alive_once(LEASE)).await, Ok(Ok(_)));
            confirmed = is_renewed.then_some(asked).or(confirmed);
            (!is_renewed).then_some(())
        })
        .await;
        testkit::disappears(&ours, "lock").await;
        let lived = confirmed.expect("etcd has confirmed a renewal without a quorum").elapsed();
        assert!(lived >= ttl, "the key was deleted {lived:?} after a confirmed renewal");
    }
}
