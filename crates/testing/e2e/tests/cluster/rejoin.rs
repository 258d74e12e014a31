//! A member that has lost its data returns under a new id, with its old flags.

use crate::SHORT;
use proto::etcdserverpb::{AlarmRequest, MemberListRequest, PutResponse, WatchCreateRequest};
use proto::methods::path;
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use testkit::certificates::unverified_tls;
use testkit::load::{self, Load};
use testkit::{Cluster, ELECTIONS, Member, damage, grpc, http1, put_request, until};

pub const REJOIN: [&str; 2] = ["--auto-rejoin", "--auto-rejoin-interval=0s"];
const EXISTING: &str = "--initial-cluster-state=existing";

/// Kills a member that all know to have run, and empties its volume. Returns its id.
pub async fn wipe(cluster: &mut Cluster, number: usize) -> u64 {
    let id = cluster.id(number).await;
    cluster.wait_for_membership().await;
    cluster.members[number].crash();
    damage::wipe(&cluster.members[number].data);
    id
}

/// Waits until the member votes under another id than `old`.
pub async fn expect_voter(cluster: &Cluster, number: usize, old: u64) {
    until("the member votes under a new id", async || {
        let status = cluster.members[number].status().await?;
        (status.header?.member_id != old && !status.is_learner).then_some(())
    })
    .await;
}

async fn ids(member: &Member) -> Vec<u64> {
    let list = member.client().member_list(MemberListRequest { linearizable: false }).await.expect("a list");
    list.members.iter().map(|member| member.id).collect()
}

async fn start_until(member: &mut Member, text: &str) {
    let log = member.log.rest();
    member.start();
    log.line(text).await;
}

/// The member exits with this text, and leaves its volume empty.
async fn expect_refusal(member: &mut Member, text: &str) {
    expect_exit(member, 1, text).await;
}

async fn expect_exit(member: &mut Member, code: i32, text: &str) {
    member.start();
    let stopped = member.ended().await;
    assert_eq!(stopped.status.code(), Some(code));
    assert!(stopped.tail(1).contains(text), "{}", stopped.tail(5));
    assert!(!member.data.join("member").exists());
}

#[tokio::test]
async fn its_own_clients_meet_it_only_as_a_voter() {
    let mut cluster = Cluster::start("rejoin-clients", 3, &REJOIN).await;
    cluster.make_leader(0).await;
    wipe(&mut cluster, 2).await;
    cluster.start_all();
    let member = &cluster.members[2];
    let json = until("a write over HTTP", async || {
        let connection = http1::connect(member.client_port).await.ok()?;
        let request = http1::request("POST", "/v3/kv/put", &[], r#"{"key":"YQ=="}"#);
        Some(http1::begin(connection, request.map(http_body_util::Full::new)).await.ok()?.status())
    });
    let raw = until("a write over gRPC", async || {
        let written = grpc::unary::<_, PutResponse>(&grpc::channel(member), path::PUT, put_request("key", "")).await;
        // The port is closed at first.
        written.map_err(|status| assert!(!status.message().contains("learner"), "{status}")).ok()
    });
    assert_eq!(tokio::join!(json, raw).0, 200);
}

#[tokio::test]
async fn a_client_of_another_member_notices_nothing() {
    let mut cluster = Cluster::start("rejoin-bystander", 3, &REJOIN).await;
    cluster.make_leader(0).await;
    let client = cluster.members[1].client();
    let mut watch =
        client.watch(WatchCreateRequest { key: put_request("key", "").key, start_revision: 1, ..Default::default() });
    let listed = client.member_list(proto::etcdserverpb::MemberListRequest { linearizable: true }).await;
    let term = listed.expect("a list").header.expect("a header").raft_term;
    let old = wipe(&mut cluster, 2).await;
    cluster.start_all();
    let mut revision = 1;
    let write = async || {
        revision += 1;
        let header = client.put(put_request("key", "")).await.expect("no write fails").header.expect("a header");
        assert_eq!((header.revision, header.raft_term), (revision, term));
        let event = until("an event", async || watch.recv().await.expect("the watch continues")?.events.pop()).await;
        assert_eq!(event.kv.expect("a key").mod_revision, revision);
    };
    cluster.members[0].log.repeat_until("the promotion", |line| line.contains("promoted the successor"), write).await;
    expect_voter(&cluster, 2, old).await;
}

#[tokio::test]
async fn guards_leave_the_members_unchanged() {
    let mut cluster = Cluster::start("rejoin-guards", 3, &["--auto-rejoin", "--auto-rejoin-interval=1h"]).await;
    cluster.make_leader(0).await;
    cluster.wait_for_membership().await;
    let (client, before) = (cluster.members[0].client(), ids(&cluster.members[0]).await);

    let (ports, original) = (&cluster.ports, &cluster.members[2]);
    let mut copy = Member::new("copy", testkit::our_program(), &cluster.directory, ports.port(6), ports.port(7));
    copy.arguments.clone_from(&original.arguments);
    copy.flags(&["--data-dir", &copy.data.display().to_string(), "--listen-peer-urls", &copy.peer_url()]);
    expect_refusal(&mut copy, "a member is still running at").await;

    let header = original.status().await.and_then(|status| status.header).expect("a header");
    let request = |id| {
        format!(
            r#"{{"cluster_id":{id},"peer_urls":["{}"],"old":{},"token":"x"}}"#,
            original.peer_url(),
            header.member_id
        )
    };
    for (body, text) in
        [(request(header.cluster_id), "still connected"), (request(1), "another cluster"), ("{".to_owned(), "invalid")]
    {
        let answer = http1::post(cluster.members[0].peer_port, "/quorate/rejoin", &body).await.text();
        assert!(answer.contains(text), "{answer}");
    }

    let old = wipe(&mut cluster, 2).await;
    let corrupt = |action| AlarmRequest { action, member_id: old, alarm: 2 };
    client.alarm(corrupt(1)).await.expect("it is raised");
    start_until(&mut cluster.members[2], "a CORRUPT alarm is active").await;
    assert_eq!(ids(&cluster.members[0]).await, before);
    client.alarm(corrupt(2)).await.expect("it is disarmed");
    expect_voter(&cluster, 2, old).await;

    cluster.make_leader(1).await;
    let second = wipe(&mut cluster, 2).await;
    start_until(&mut cluster.members[2], "less than --auto-rejoin-interval ago").await;
    cluster.members[2].crash();
    cluster.members[2].flags(&["--initial-cluster-token=another"]);
    start_until(&mut cluster.members[2], "cluster ID mismatch").await;
    assert!(ids(&cluster.members[1]).await.contains(&second));
}

#[tokio::test]
async fn a_copy_of_the_configuration_does_not_replace_a_member_that_restarts() {
    let mut cluster = Cluster::start("rejoin-copy", 3, &REJOIN).await;
    cluster.make_leader(0).await;
    cluster.wait_for_membership().await;
    let before = ids(&cluster.members[0]).await;
    let header = cluster.members[2].status().await.and_then(|status| status.header).expect("a header");
    let (ports, original) = (&cluster.ports, &mut cluster.members[2]);
    let mut copy = Member::new("copy", testkit::our_program(), &cluster.directory, ports.port(6), ports.port(7));
    copy.arguments.clone_from(&original.arguments);
    copy.flags(&["--data-dir", &copy.data.display().to_string(), "--listen-peer-urls", &copy.peer_url()]);
    original.terminate().await;
    start_until(&mut copy, "the requester does not answer at the peer URLs").await;

    // Without a token, the requester cannot be found at its URLs.
    let (cluster_id, old, url) = (header.cluster_id, header.member_id, original.peer_url());
    let request = format!(r#"{{"cluster_id":{cluster_id},"peer_urls":["{url}"],"old":{old}}}"#);
    let answer = http1::post(cluster.members[0].peer_port, "/quorate/rejoin", &request).await;
    assert!(answer.status == 400 && answer.text().contains("token"), "{answer:?}");

    start_until(&mut cluster.members[2], "ready to serve").await;
    let stopped = copy.ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    assert!(stopped.tail(1).contains("a member is still running at"), "{}", stopped.tail(5));
    assert_eq!((cluster.id(2).await, ids(&cluster.members[0]).await), (old, before));
}

#[tokio::test]
async fn the_leader_must_opt_in_and_a_removed_member_stays_out() {
    let mut cluster = Cluster::plan("rejoin-opt-in", 3, &[]);
    cluster.members[1..].iter_mut().for_each(|member| member.flags(&REJOIN));
    cluster.start_all();
    cluster.make_leader(0).await;
    let old = wipe(&mut cluster, 2).await;
    cluster.members[2].flags(&["--heartbeat-interval=10", "--election-timeout=50"]);
    expect_refusal(&mut cluster.members[2], "the leader runs without --auto-rejoin").await;

    cluster.make_leader(1).await;
    until("it is removed", async || cluster.members[1].client().member_remove(old).await.ok()).await;
    expect_exit(&mut cluster.members[2], 0, "permanently removed").await;
    assert_eq!(ids(&cluster.members[1]).await.len(), 2);
}

/// The first member of a cluster that has grown knows its peers only from its files.
#[tokio::test]
async fn an_interrupted_rejoin_continues_although_the_flags_name_no_peer() {
    let mut cluster = Cluster::start("rejoin-interrupted", 3, &REJOIN).await;
    cluster.make_leader(0).await;
    let old = cluster.id(2).await;
    cluster.wait_for_membership().await;
    let member = &mut cluster.members[2];
    member.signal(Signal::TERM);
    member.ended().await;
    std::fs::remove_dir_all(member.data.join("member/log")).expect("it exists");
    member.flags(&["--initial-cluster", &member.pair()]);

    // The port conflict ends the start after the files are set aside.
    let conflict = std::net::TcpListener::bind(("127.0.0.1", member.client_port)).expect("the port is free");
    start_until(member, "joining the cluster under a new id").await;
    assert_eq!(member.ended().await.status.code(), Some(1));
    drop(conflict);
    let path = |name: &str| member.data.join("member").join(name);
    let (record, hidden, store) = (path("rejoining"), path("hidden"), [path("damaged/store"), path("store")]);
    let marker = path("setting-aside");
    std::fs::rename(&record, &hidden).expect("the peers are recorded");
    start_until(member, "has only files that were set aside (member/damaged)").await;
    assert_eq!(member.ended().await.status.code(), Some(1));
    std::fs::rename(hidden, &record).expect("it is put back");

    // The state after a kill in the middle of the move.
    std::fs::rename(&store[0], &store[1]).expect("the store was set aside");
    std::fs::write(marker, "").expect("a marker");
    member.start();
    expect_voter(&cluster, 2, old).await;
    assert_eq!(ids(&cluster.members[2]).await.len(), 3);
    assert_eq!(recorded_repairs(&cluster.members[2]), 1);
    assert!(!record.exists());
}

fn recorded_repairs(member: &Member) -> usize {
    std::fs::read_to_string(member.data.join("member/repairs")).expect("a record").lines().count()
}

#[tokio::test]
async fn a_wiped_learner_returns_as_a_learner_and_reports_it() {
    let mut cluster = Cluster::plan("rejoin-learner", 2, &REJOIN);
    cluster.start_first(1).await;
    let all = cluster.members.iter().map(Member::pair).collect::<Vec<_>>().join(",");
    let (client, urls) = (cluster.members[0].client(), vec![cluster.members[1].peer_url()]);
    until("it is added", async || client.member_add_as_learner(urls.clone()).await.ok()).await;
    cluster.members[1].flags(&["--initial-cluster", &all, EXISTING]);
    start_until(&mut cluster.members[1], "ready to serve").await;
    let old = cluster.id(1).await;
    cluster.members[1].crash();
    damage::wipe(&cluster.members[1].data);
    cluster.wait_for_membership().await;
    start_until(&mut cluster.members[1], "ready to serve").await;
    let status = cluster.members[1].status().await.expect("a status");
    assert!(status.is_learner && status.header.expect("a header").member_id != old);
    assert_eq!(recorded_repairs(&cluster.members[1]), 1);
}

#[derive(Clone, Copy, PartialEq)]
enum Moment {
    Removed,
    Added,
    /// The member has bootstrapped its old id while no peer answered.
    Isolated,
}

/// The steps of `etcdctl member replace` for the third member, which starts at `moment`.
async fn replace_by_hand(cluster: &mut Cluster, moment: Moment) {
    cluster.make_leader(0).await;
    let client = cluster.members[0].client();
    let old = wipe(cluster, 2).await;
    expect_refusal(&mut cluster.members[2], "has already been bootstrapped").await;
    until("it is removed", async || client.member_remove(old).await.ok()).await;
    cluster.wait_for_membership().await;
    if moment == Moment::Removed {
        start_until(&mut cluster.members[2], "waiting to rejoin").await;
    }
    // An id is derived from the URLs and the time in seconds. Within one second, it is the removed id again.
    let urls = vec![cluster.members[2].peer_url()];
    let added = until("it is added", async || client.member_add_as_learner(urls.clone()).await.ok()).await;
    if moment == Moment::Isolated {
        cluster.members[..2].iter().for_each(Member::pause);
        start_until(&mut cluster.members[2], "serving peer traffic").await;
        cluster.members[..2].iter().for_each(|member| member.signal(Signal::CONT));
    }
    cluster.start_all();
    let id = added.member.expect("the learner").id;
    until("it is promoted", async || client.member_promote(id).await.ok()).await;
    expect_voter(cluster, 2, old).await;
}

#[tokio::test]
async fn a_restart_with_the_old_flags_joins_during_a_replacement() {
    let mut cluster = Cluster::start("rejoin-by-hand", 3, &["--strict-reconfig-check=false"]).await;
    for moment in [Moment::Removed, Moment::Added] {
        replace_by_hand(&mut cluster, moment).await;
    }
    cluster.members[2].flags(&[EXISTING]);
    replace_by_hand(&mut cluster, Moment::Removed).await;
}

/// These tests depend on short election timeouts, or wait for timeouts to pass.
#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn old_flags_work_after_every_id_has_changed() {
        let mut cluster = Cluster::start("rejoin-all", 3, &[&REJOIN[..], &ELECTIONS].concat()).await;
        let load = Load::start(&cluster, "load", 1, &[0, 1, 2]);
        let outdated = format!("--initial-cluster={},{}", cluster.members[0].pair(), cluster.members[1].pair());
        let rounds: [(usize, &[&str]); 6] =
            [(0, &[]), (1, &[EXISTING]), (2, &[]), (2, &[]), (1, &[&outdated]), (0, &[&outdated])];
        for (number, flags) in rounds {
            // The leader is the one that is wiped, or the one that the outdated flags omit.
            cluster.make_leader(2).await;
            load.wait_for_writes(5).await;
            let old = wipe(&mut cluster, number).await;
            cluster.members[number].flags(flags);
            cluster.start_all();
            expect_voter(&cluster, number, old).await;
        }
        let acknowledged = load.stop().await;
        load::expect_all(&cluster.client(), "load", &acknowledged).await;
        cluster.wait_until_consistent().await;
        assert_eq!(ids(&cluster.members[0]).await.len(), 3);
    }

    #[tokio::test]
    async fn a_loss_may_show_only_after_the_start() {
        let mut cluster = Cluster::start("rejoin-late", 3, &[&REJOIN[..], &ELECTIONS].concat()).await;
        let (data, image) = (cluster.members[2].data.clone(), cluster.directory.join("image"));
        let first = cluster.id(2).await;
        cluster.members[2].kill_when_durable().await;
        damage::copy(&data, &image);
        damage::wipe(&data);
        for member in &mut cluster.members[..2] {
            member.client().put(put_request("key", "")).await.expect("a put");
        }
        for member in &mut cluster.members[..2] {
            member.signal(Signal::TERM);
            member.ended().await;
        }
        start_until(&mut cluster.members[2], "serving peer traffic").await;
        cluster.start_all();
        expect_voter(&cluster, 2, first).await;

        // The first volume is mounted again.
        let second = wipe(&mut cluster, 2).await;
        damage::copy(&image, &data);
        start_until(&mut cluster.members[2], "joining the cluster under a new id").await;
        expect_voter(&cluster, 2, second).await;
        cluster.wait_until_consistent().await;
    }

    #[tokio::test]
    async fn without_a_quorum_members_wait_and_write_nothing() {
        for count in [2, 3] {
            let mut cluster = Cluster::start("rejoin-minority", count, &[&REJOIN[..], &SHORT].concat()).await;
            cluster.wait_for_membership().await;
            let before = ids(&cluster.members[0]).await;
            cluster.members[1..].iter_mut().for_each(Member::crash);
            for member in &mut cluster.members[1..] {
                damage::wipe(&member.data);
                start_until(member, "the other members have no quorum").await;
            }
            assert_eq!(ids(&cluster.members[0]).await, before);
            cluster.members[0].crash();
            for member in &mut cluster.members[1..] {
                member.logged("no other member responds").await;
                member.signal(Signal::TERM);
                assert_eq!(member.ended().await.status.signal(), Some(Signal::TERM.as_raw()));
                assert!(!member.data.join("member").exists());
            }
        }
    }

    #[tokio::test]
    async fn tls_and_users_need_no_further_settings() {
        let (directory, ports) = (testkit::new_directory("rejoin-tls"), testkit::Ports::reserve());
        let tls = unverified_tls();
        let mut members = Member::initial_members(vec![testkit::our_program(); 3], &directory, &ports, Some(&tls));
        for member in &mut members {
            member.disable_syncs();
            member.flags(&["--auto-tls", "--peer-auto-tls", "--auto-rejoin", "--bcrypt-cost=4"]);
        }
        let mut cluster = Cluster { directory, members, ports };
        cluster.start_all();
        cluster.make_leader(0).await;
        wipe(&mut cluster, 2).await;
        let etcdctl = |member: &Member, line: &str| {
            let mut command = testkit::command::new(testkit::ours("etcdctl"));
            command.args(["--insecure-skip-tls-verify", "--endpoints", &member.client_url()]).args(line.split(' '));
            testkit::command::run(&mut command, b"").status.success()
        };
        assert!(etcdctl(&cluster.members[0], "user add root:secret"));
        assert!(etcdctl(&cluster.members[0], "auth enable"));
        start_until(&mut cluster.members[2], "ready to serve").await;
        until("it accepts writes", async || etcdctl(&cluster.members[2], "--user=root:secret put a b").then_some(()))
            .await;
        assert!(!etcdctl(&cluster.members[2], "get a"));
    }

    #[tokio::test]
    async fn a_member_that_has_bootstrapped_its_old_id_joins_during_a_replacement() {
        let mut cluster = Cluster::start("rejoin-isolated", 3, &["--strict-reconfig-check=false"]).await;
        replace_by_hand(&mut cluster, Moment::Isolated).await;
    }

    #[tokio::test]
    async fn kills_at_each_step_do_not_stop_the_return() {
        let mut cluster = Cluster::start("rejoin-kills", 3, &[&REJOIN[..], &SHORT].concat()).await;
        cluster.client().put(put_request("key", "")).await.expect("a put");
        for (logger, text) in [(0, "replacing a member"), (2, "serving peer traffic"), (2, "published local member")] {
            for victims in [&[0][..], &[2], &[0, 1, 2]] {
                cluster.make_leader(0).await;
                let old = wipe(&mut cluster, 2).await;
                let log = cluster.members[logger].log.rest();
                cluster.start_all();
                log.line(text).await;
                victims.iter().for_each(|&victim| cluster.members[victim].crash());
                cluster.start_all();
                expect_voter(&cluster, 2, old).await;
            }
        }
        cluster.wait_until_consistent().await;
    }

    #[tokio::test]
    async fn two_of_five_return() {
        let mut cluster = Cluster::start("rejoin-five", 5, &[&REJOIN[..], &ELECTIONS].concat()).await;
        let old = [wipe(&mut cluster, 0).await, wipe(&mut cluster, 1).await];
        cluster.start_all();
        expect_voter(&cluster, 0, old[0]).await;
        expect_voter(&cluster, 1, old[1]).await;
        assert_eq!(ids(&cluster.members[cluster.leader().await]).await.len(), 5);
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_can_follow_but_not_lead_a_rejoin() {
        let programs = vec![testkit::etcd_3_5("etcd"), testkit::our_program(), testkit::our_program()];
        let mut cluster = Cluster::plan_of("rejoin-mixed", programs, &[]);
        cluster.members[1..].iter_mut().for_each(|member| member.flags(&REJOIN));
        cluster.start_all();
        cluster.make_leader(0).await;
        let old = wipe(&mut cluster, 2).await;
        start_until(&mut cluster.members[2], "the leader runs etcd").await;
        cluster.members[0].client().move_leader(cluster.id(1).await).await.expect("leadership moves");
        expect_voter(&cluster, 2, old).await;
        cluster.wait_for_membership().await;
        assert_eq!(ids(&cluster.members[0]).await, ids(&cluster.members[2]).await);
    }

    #[tokio::test]
    async fn old_flags_join_during_a_replacement_by_etcd() {
        let programs = vec![testkit::etcd_3_5("etcd"), testkit::etcd_3_5("etcd"), testkit::our_program()];
        let mut cluster = Cluster::plan_of("rejoin-by-etcd", programs, &["--strict-reconfig-check=false"]);
        cluster.start_all();
        replace_by_hand(&mut cluster, Moment::Removed).await;
    }
}
