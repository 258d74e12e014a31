//! Seeded histories on three members. Restores at random revisions must equal what the cluster held there.
//!
//! `QUORATE_ARCHIVE_SEED` selects another seed. The timing of the processes varies.

use super::support::*;
use fastrand::Rng;
use futures_util::{StreamExt, stream};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{LeaseTimeToLiveRequest, RequestOp, TxnRequest};
use quorate_client::{Client, Compare, KeyValue, Op};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use testkit::{Cluster, our_program, ours, put};

/// The requests between two faults.
const ROUND: usize = 30;

/// What the cluster held, according to its own responses.
#[derive(Default)]
struct History {
    keys: BTreeMap<i64, Vec<KeyValue>>,
    /// The names of users and roles, by auth revision.
    names: BTreeMap<u64, Vec<String>>,
    ttls: BTreeMap<i64, i64>,
    live_leases: Vec<i64>,
}

impl History {
    /// Reads the keys of all new revisions. Returns the newest.
    async fn record_keys(&mut self, client: &Client) -> i64 {
        let newest = revision(client).await;
        for revision in self.keys.len() as i64 + 1..=newest {
            self.keys.insert(revision, keys_at(client, revision).await);
        }
        newest
    }

    async fn record_names(&mut self, client: &Client) {
        let names = [client.user_list().await.expect("users").users, client.role_list().await.expect("roles").roles];
        self.names.insert(client.auth_status().await.expect("a status").auth_revision, names.concat());
    }

    async fn request(&mut self, client: &Client, random: &mut Rng) {
        match random.u32(..100) {
            0..8 => {
                let ttl = random.i64(3_000..9_000);
                let lease = grant(client, ttl).await;
                self.ttls.insert(lease, ttl);
                self.live_leases.push(lease);
            }
            8..13 if !self.live_leases.is_empty() => {
                let lease = self.live_leases.swap_remove(random.usize(..self.live_leases.len()));
                client.lease_revoke(lease).await.expect("a revocation");
            }
            13..15 => {
                let (user, role) = (format!("user{}", self.names.len()), format!("role{}", self.names.len()));
                client.user_add(&user, "password").await.expect("a user");
                self.record_names(client).await;
                client.role_add(&role).await.expect("a role");
                self.record_names(client).await;
                client.user_grant_role(&user, &role).await.expect("a grant");
                self.record_names(client).await;
                if random.bool() {
                    client.user_delete(&user).await.expect("a deletion");
                    self.record_names(client).await;
                }
            }
            _ => {
                let mut prefixes: Vec<char> = ('a'..='h').collect();
                random.shuffle(&mut prefixes);
                client.txn(self.txn(random, &prefixes)).await.expect("a txn");
            }
        }
    }

    /// A txn may write a key only once, so each operation has its own prefixes.
    fn txn(&self, random: &mut Rng, prefixes: &[char]) -> TxnRequest {
        let compare = vec![Compare::exists(format!("{}/{}", prefixes[0], random.u8(..5))).0];
        let mut branch = || {
            let parts = prefixes.chunks(random.usize(1..=prefixes.len().div_ceil(2))).take(random.usize(1..4));
            parts.map(|part| RequestOp { request: Some(self.operation(random, part)) }).collect()
        };
        TxnRequest { compare, success: branch(), failure: branch() }
    }

    fn operation(&self, random: &mut Rng, prefixes: &[char]) -> Request {
        let key = format!("{}/{}", prefixes[0], random.u8(..5));
        let value: Vec<u8> = (0..random.usize(..40)).map(|_| random.u8(..)).collect();
        match random.u32(..20) {
            0..4 if prefixes.len() > 1 => Request::RequestTxn(self.txn(random, prefixes)),
            4 => Op::delete_prefix(&key[..2]).0,
            5..8 => Op::delete(key).0,
            8..13 => Op::put_with_lease(key, value, *random.choice(&self.live_leases).unwrap_or(&0)).0,
            _ => Op::put(key, value).0,
        }
    }

    fn check(&self, revision: i64, restored: &Restored) {
        assert_eq!((restored.metadata.revision, &restored.keys), (revision, &self.keys[&revision]));
        for lease in restored.keys.iter().map(|kv| kv.lease).filter(|lease| *lease != 0) {
            // A lease can end, or the archiver be killed, before the lookup of its TTL.
            if restored.ttl(lease) != Some(FALLBACK_TTL) {
                assert_eq!(restored.ttl(lease), Some(self.ttls[&lease]), "lease {lease:x}: {}", restored.report);
            }
        }
        let auth = &restored.metadata.auth;
        let names = auth.users().map(|user| &user.name[..]).chain(auth.roles().map(|role| &role.name[..]));
        let names: Vec<_> = names.map(String::from_utf8_lossy).collect();
        assert_eq!(names, self.names[&auth.revision()], "users and roles at revision {revision}");
    }
}

/// Writes at least `revisions` revisions, with one fault after each round of requests.
async fn write(cluster: &mut Cluster, archive: &Archive, random: &mut Rng, revisions: i64, kills: bool) -> History {
    let (mut history, mut leader, mut compacted) = (History::default(), cluster.leader().await, 0);
    history.record_names(&cluster.members[leader].client()).await;
    let mut archiver = archive.start(&endpoints(cluster), &format!("{FAST} --snapshot-interval 300ms")).await;
    let mut faults = Vec::new();
    for _ in 0..revisions {
        let client = cluster.members[leader].client();
        for _ in 0..ROUND {
            history.request(&client, random).await;
        }
        let newest = history.record_keys(&client).await;
        if newest >= revisions {
            archiver.stored(newest).await;
            break;
        }
        if faults.is_empty() {
            faults.extend(0..8);
            random.shuffle(&mut faults);
        }
        let follower = (leader + random.usize(1..3)) % 3;
        match faults.pop().expect("a fault") {
            0 | 1 => {
                compacted = random.i64((compacted + 1).max(newest - 40)..=newest);
                compact(&client, compacted).await;
            }
            2 => {
                cluster.make_leader(follower).await;
                leader = follower;
            }
            3 => {
                archiver.process.crash();
                archiver.process.start();
            }
            4 if kills => {
                cluster.members[follower].crash();
                cluster.members[follower].start();
                leader = cluster.leader().await;
            }
            _ => {
                archiver.stored(newest).await;
                let has_ttls = async || {
                    let restored = archive.restore(&format!("--rev {newest}")).await;
                    let mut leases = restored.keys.iter().map(|kv| kv.lease).filter(|id| *id != 0);
                    leases.all(|id| restored.ttl(id) == Some(history.ttls[&id])).then_some(())
                };
                testkit::until("the TTLs of the live leases are archived", has_ttls).await;
            }
        }
    }
    archiver.stop().await;
    history
}

/// Compares `count` different revisions. `restorers` are pairs of `etcdutl` and `etcd`, each of which starts on two.
async fn compare(program: PathBuf, count: usize, is_3_5_1: bool, restorers: &[[PathBuf; 2]]) {
    let seed = std::env::var("QUORATE_ARCHIVE_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let (mut random, archive) = (Rng::with_seed(seed), Archive::new());
    let mut cluster = Cluster::plan_of("archive-history", vec![program; 3], &["--bcrypt-cost=4"]);
    cluster.start_all();
    // etcd 3.5.1 can lose a write when it is killed, and its hash differs.
    let history = write(&mut cluster, &archive, &mut random, 250.max(count as i64 * 3 / 2), !is_3_5_1).await;
    cluster.crash_all();
    assert_eq!(archive.verify().await > 0, !is_3_5_1);

    let ranges = archive.ranges().await;
    let restorable = ranges.iter().flat_map(|it| number(&it["oldestRevision"])..=number(&it["lastRevision"]));
    let restorable: BTreeSet<i64> = restorable.collect();
    let newest = history.keys.len() as i64;
    assert!(ranges.len() > 1 && restorable.len() >= count, "{ranges:#?}");
    history.check(newest, &archive.restore("").await);
    let mut chosen = random.choose_multiple(restorable, count);
    random.shuffle(&mut chosen);
    let check = async |revision: &i64| history.check(*revision, &archive.restore(&format!("--rev {revision}")).await);
    stream::iter(&chosen).for_each_concurrent(2, check).await;

    for ([etcdutl, etcd], &revision) in restorers.iter().chain(restorers).zip(&chosen) {
        let line = archive.next_command(&format!("--rev {revision}")).await;
        let mut restored = Cluster::plan_of("archive-restored", vec![etcd.clone()], &[]);
        archive.replace(&mut restored, &line.replacen("etcdutl", &etcdutl.display().to_string(), 1)).await;
        let client = restored.client();
        assert_eq!(keys_at(&client, 0).await, history.keys[&revision], "revision {revision}");
        for kv in history.keys[&revision].iter().filter(|kv| kv.lease != 0) {
            let lease = client.lease_time_to_live(LeaseTimeToLiveRequest { id: kv.lease, keys: true }).await;
            assert!(lease.expect("a lease").keys.contains(&kv.key), "{kv:?} is not attached to its lease");
        }
        assert!(put(&client, "next", "").await >= newest + 1_000_000_000);
    }
}

fn quorate() -> [PathBuf; 2] {
    ["etcdutl", "etcd"].map(ours)
}

#[tokio::test]
async fn restores_equal_what_the_cluster_held() {
    compare(our_program(), 60, false, &[quorate()]).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use testkit::{etcd_3_5, etcd_3_7};

    #[tokio::test]
    async fn a_thousand_revisions_of_quorate() {
        compare(our_program(), 1_000, false, &[quorate(), ["etcdutl", "etcd"].map(etcd_3_7)]).await;
    }

    #[tokio::test]
    async fn a_thousand_revisions_of_etcd_3_7() {
        compare(etcd_3_7("etcd"), 1_000, false, &[quorate(), ["etcdutl", "etcd"].map(etcd_3_7)]).await;
    }

    #[tokio::test]
    async fn a_hundred_revisions_of_etcd_3_5_1() {
        compare(etcd_3_5("etcd"), 100, true, &[quorate()]).await;
    }
}
