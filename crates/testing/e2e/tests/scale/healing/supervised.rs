//! Three members with mutual TLS, users and `--auto-rejoin`, their load, and a supervisor.

use proto::etcdserverpb::MemberListRequest;
use quorate_client::{Config, Credentials};
use std::time::Duration;
use testkit::certificates::{Certificates, client_tls};
use testkit::load::{Load, expect_all};
use testkit::{Cluster, Member, Ports};

/// The limit on each wait. It includes the repair of a large store.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(180);
/// The supervisor runs between two probes, so these are short.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PORT_INTERVAL: Duration = Duration::from_millis(200);
/// Keeps the size of the store independent of the speed of the machine.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);

pub struct Supervised {
    pub cluster: Cluster,
    load: Load,
}

impl Supervised {
    pub async fn start(title: &str) -> Supervised {
        let (directory, ports) = (testkit::new_directory(title), Ports::reserve());
        let files = Certificates::make(&directory);
        let tls = client_tls(&files.authority, &files.good);
        let mut members = Member::initial_members(vec![crate::memory::program().0; 3], &directory, &ports, Some(&tls));
        for member in &mut members {
            member.add_mutual_tls_flags(&files.authority, &files.member);
            member.flags(&["--auto-rejoin", "--auto-rejoin-interval=100ms", "--bcrypt-cost=4"]);
            member.flags(&["--snapshot-catchup-entries=100", "--quota-backend-bytes=8000000000"]);
        }
        let mut cluster = Cluster { directory, members, ports };
        cluster.start_all();
        let client = cluster.members[cluster.leader().await].client();
        // The checks use the certificate of `friend`. The writers log in.
        for user in ["root", "friend"] {
            client.user_add(user, "secret").await.expect("a user is added");
            client.user_grant_role(user, "root").await.expect("the role is granted");
        }
        client.auth_enable().await.expect("authentication is enabled");
        let mut config = Config::to(cluster.members.iter().map(Member::endpoint));
        config.tls = Some(client_tls(&files.authority, &files.not_allowed));
        config.credentials = Some(Credentials::user("root", "secret"));
        let load = Load::paced(config, "load", 3, WRITE_INTERVAL);
        load.wait_for_writes(100).await;
        Supervised { cluster, load }
    }

    /// Waits for acknowledged writes, and restarts all members but `down` meanwhile.
    pub async fn until_written(&mut self, down: usize) {
        let wanted = self.load.count() + 10;
        testkit::until("the other members accept writes", async || {
            self.cluster.others(down).into_iter().for_each(|other| supervise(&mut self.cluster.members[other]));
            (self.load.count() >= wanted).then_some(())
        })
        .await;
    }

    /// Restarts members until `probe` returns a value.
    pub async fn until<T>(&mut self, what: &str, probe: impl AsyncFn(&Cluster) -> Option<T>) -> T {
        testkit::within(what, REPAIR_TIMEOUT, &mut async || {
            self.cluster.members.iter_mut().for_each(supervise);
            probe(&self.cluster).await
        })
        .await
    }

    /// Waits until each member is up to date, and is one of exactly three voters. Returns the leader.
    pub async fn until_three_voters(&mut self) -> usize {
        self.until("there are three voters", leader_of_three).await
    }

    /// Like [`Supervised::until_three_voters`], and compares the hashes. A hash also reads every record.
    pub async fn until_equal(&mut self) {
        let hashes = self.until("three voters report their hashes", async |cluster| {
            let revision = cluster.members[leader_of_three(cluster).await?].status().await?.header?.revision;
            let hash = async |member: &Member| Some(while_up(member, member.client().hash_kv(revision)).await?.hash);
            futures_util::future::join_all(cluster.members.iter().map(hash))
                .await
                .into_iter()
                .collect::<Option<Vec<_>>>()
        });
        let hashes = hashes.await;
        assert_eq!(hashes, [hashes[0]; 3], "the members differ");
    }

    /// Checks that each member has all acknowledged writes. Returns their number, and the kinds of all repairs.
    pub async fn finish(mut self) -> (usize, Vec<String>) {
        self.until_equal().await;
        let acknowledged = self.load.stop().await;
        for member in &self.cluster.members {
            expect_all(&member.client(), "load", &acknowledged).await;
            assert!(member.client().auth_status().await.expect("a response").enabled);
            assert_eq!(member.status().await.expect("a status").errors, [""; 0], "no alarm is raised");
        }

        let mut kinds = Vec::new();
        for member in self.cluster.terminate_all().await {
            assert_eq!(member.log.lines().find(|line| line.contains("panicked")), None);
            kinds.extend(member.log.lines().filter_map(repair_kind));
        }
        (acknowledged.len(), kinds)
    }
}

/// Acts like `Restart=on-failure` of systemd.
fn supervise(member: &mut Member) {
    if let Some(status) = member.exit_status() {
        assert!(!status.success(), "{} has exited with code 0, so systemd would not restart it", member.name);
        member.crash();
    }
    if !member.is_running() {
        member.start();
    }
}

/// Abandons a call if the member's port is closed. The call would wait for a restart, and the supervisor for the call.
async fn while_up<T>(member: &Member, call: impl Future<Output = Result<T, quorate_client::Error>>) -> Option<T> {
    let closed = async {
        loop {
            tokio::time::sleep(PORT_INTERVAL).await;
            if testkit::http1::connect(member.client_port).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        response = call => response.ok(),
        () = closed => None,
    }
}

async fn leader_of_three(cluster: &Cluster) -> Option<usize> {
    let mut leader = None;
    for (number, member) in cluster.members.iter().enumerate() {
        let client = member.client().with_timeout(Some(PROBE_TIMEOUT));
        let list = while_up(member, client.member_list(MemberListRequest { linearizable: true })).await?;
        if list.members.len() != 3 || list.members.iter().any(|it| it.is_learner) {
            return None;
        }
        if client.status().await.ok()?.leader == list.header?.member_id {
            leader = Some(number);
        }
    }
    leader
}

/// The kind of the repair that this line of a log reports, if any.
pub fn repair_kind(line: &str) -> Option<String> {
    if !line.contains("repaired the data of this member") {
        return None;
    }
    Some(serde_json::from_str::<serde_json::Value>(line).ok()?["kind"].as_str()?.to_owned())
}
