//! A site with TLS, users, leases and an encrypted archive in S3 is lost, and returns by the steps of backup.md.
//!
//! The hosts are folders in `hosts`, whose members the test starts. `install/apply.rs` covers that step with systemd.

use crate::archive::with_tools::s3::Bucket;
use crate::guide::archive::{DIRECTORY, TIME, stored};
use crate::guide::{clock_revision, has};
use serde_json::Value;
use testkit::certificates::client_tls;
use testkit::manual::{self, Page};
use testkit::{Cluster, Member, Ports, STABLE_ELECTION, new_directory, our_program, put, until};
use tls::Pair;

const LOCATION: &str = "s3://backups/etcd";
const IDENTITY: &str = "--identity backup-key.txt";

#[tokio::test]
async fn a_lost_site_returns_to_a_time_then_at_new_addresses_and_then_without_its_folders() {
    manual::require("age-keygen", "age");
    let bucket = Bucket::start(false).await;
    let mut site = Site::plan(&bucket);
    // `encrypt` takes the steps for a cluster that was set up without a key.
    site.run(&site.block("Set up a secure cluster").replace("--new-identity backup-key.txt", "--unencrypted")).await;
    site.encrypt().await;
    let (original_id, _) = site.start().await;
    site.admin(&site.block("Add an application")).await;
    let granted = site.admin("etcdctl lease grant 3600").await;
    let lease = granted.split_whitespace().nth(1).expect("an id");
    site.admin(&format!("etcdctl put /app/leased v --lease {lease}; cp -r cluster/app deployed")).await;
    site.archive("before").await;
    let time = site.run("date -u +%FT%T.%3NZ").await;
    site.admin("etcdctl put /app/greeting undone; etcdutl cluster add-client intruder --root").await;
    site.admin(&format!("etcdctl lease revoke {lease}")).await;
    let seen = site.archive("after").await;

    // The site returns to that time. The application keeps its folder.
    site.lose().await;
    let replace = "mv cluster \"cluster.$(date +%s%N)\"; mv restored cluster";
    let earliest = clock_revision();
    site.restore(&site.block("Restore the cluster to a time").replace(TIME, time.trim())).await;
    site.run(replace).await;
    let (first_id, revision) = site.start().await;
    assert_ne!(first_id, original_id);
    assert!(revision > seen);
    assert!((earliest..clock_revision() + 100_000).contains(&revision), "a restore by hand has the same revision");
    site.expect_state("deployed", "hello", lease).await;
    site.run(". deployed/env; etcdctl put /app/greeting again").await;
    let seen = site.archive("first").await;

    // It is lost once more, and its newest state returns at new addresses.
    site.lose().await;
    site.restore(&site.block("Restore a lost site")).await;
    site.run(replace).await;
    for (number, member) in (3..).zip(&mut site.cluster.members) {
        member.client_port = site.cluster.ports.port(2 * number);
        member.peer_port = member.client_port + 1;
    }
    let (second_id, revision) = site.start().await;
    assert!(![original_id, first_id].contains(&second_id));
    assert!(revision > seen);
    site.run("cp cluster/app/endpoints deployed/").await;
    site.expect_state("deployed", "again", lease).await;
    let seen = site.archive("second").await;
    let history = site.run(&format!("etcdctl history /app/greeting --archive {LOCATION} {IDENTITY} 2>/dev/null")).await;
    assert!(history.contains("hello") && history.contains("again") && !history.contains("undone"), "{history}");

    // Only the bucket and the key are left.
    site.lose().await;
    site.run("rm -r cluster cluster.*").await;
    site.restore(&site.block("Without the old folders")).await;
    let (third_id, revision) = site.start().await;
    assert!(![original_id, first_id, second_id].contains(&third_id));
    assert!(revision > seen);
    site.admin(site.block("Add an application").lines().next().expect("a command")).await;
    site.expect_state("cluster/app", "again", lease).await;
    stored(&site.page, LOCATION, put(&site.cluster.client(), "third", "v").await).await;

    // All four histories are encrypted, intact, and within their retention.
    let listing = site.json(&format!("etcdutl archive list {LOCATION} -w json")).await.expect("a listing");
    assert!(listing["ranges"].as_array().expect("a list").iter().all(|it| it["encrypted"] == true), "{listing}");
    site.run(&site.page.commands("Encrypt the archive")[1]).await;
    let pruned = site.run(&site.block("Free space in the archive")).await;
    assert!(pruned.contains("Nothing has expired") && pruned.matches(" 30d ").count() >= 4, "{pruned}");

    // The remaining variants write their folders.
    // The cluster has moved to the guide's spare hosts.
    site.restore(&site.block("Rehearse a restore").replace("10.0.1.", "10.0.0.")).await;
    site.run("test -d rehearsal/m1/data; ! grep ^archive- rehearsal/m1/etcd.yaml").await;
    site.run(&format!("etcdutl archive restore {LOCATION} {IDENTITY} --output backup.db")).await;
    site.run(&format!("{} --yes; test -d restored/m3/data", site.block("Restore a snapshot").trim_end())).await;
}

struct Site {
    cluster: Cluster,
    page: Page,
}

impl Site {
    /// Three members without folders. They and the operator have the endpoint and the keys of the bucket.
    fn plan(bucket: &Bucket) -> Site {
        let endpoint = format!("http://{}", bucket.server.endpoint());
        let variables =
            [("ENDPOINT_URL", &*endpoint), ("ACCESS_KEY_ID", "KEY-ID"), ("SECRET_ACCESS_KEY", "SECRET-KEY")]
                .map(|(name, value)| (format!("AWS_{name}"), value.to_owned()));
        let (directory, ports) = (new_directory("guide-drill"), Ports::reserve());
        let file = |name: &str| directory.join("cluster/admin").join(name);
        let member = |number: u16| {
            let (name, port) = (format!("m{}", number + 1), ports.port(2 * number));
            let mut member = Member::new(&name, our_program(), &directory, port, port + 1);
            member.data = directory.join(format!("hosts/{name}/data"));
            member.flags(&["--config-file", &format!("hosts/{name}/etcd.yaml")]);
            member.working_directory = Some(directory.clone());
            member.environment.extend(variables.clone());
            let pair = Pair { certificate: file("cert.pem"), key: file("key.pem") };
            member.tls = Some(client_tls(file("ca.pem"), &pair));
            member
        };
        let members = (0..3).map(member).collect();
        let cluster = Cluster { directory, members, ports };
        let mut page = Page::read(&cluster);
        page.environment.extend(variables);
        Site { cluster, page }
    }

    /// The first block of a section, without the command that needs ssh.
    fn block(&self, title: &str) -> String {
        let block = self.page.commands(title).remove(0);
        block.split_inclusive('\n').filter(|line| !line.starts_with("etcdutl cluster apply")).collect()
    }

    /// Runs commands with the bucket as the archive, and with ports of this machine as the old and the new hosts.
    async fn run(&self, commands: &str) -> String {
        let commands = (0..6).fold(commands.replace(DIRECTORY, LOCATION), |commands, number: u16| {
            let host = format!("=10.0.{}.{}", number / 3, number % 3 + 1);
            commands.replace(&host, &format!("=127.0.0.1:{}", self.cluster.ports.port(2 * number)))
        });
        assert!(!commands.contains("10.0."), "all hosts must be on this machine: {commands}");
        self.page.run(&commands).await
    }

    async fn admin(&self, commands: &str) -> String {
        self.run(&format!(". cluster/admin/env\n{commands}")).await
    }

    /// The output of commands whose last one may fail.
    async fn json(&self, commands: &str) -> Option<Value> {
        let output = self.run(&format!("{commands} 2>/dev/null || true")).await;
        println!("{output}");
        serde_json::from_str(&output).ok()
    }

    /// Without a terminal, the command cannot ask.
    async fn restore(&self, block: &str) {
        self.run(&format!("{} {IDENTITY} --yes", block.trim_end())).await;
    }

    async fn encrypt(&self) {
        self.run(&self.block("Encrypt the archive")).await;
        let arguments =
            format!("{}\narchive-args: [--retain=30d, --interval=50ms]", self.run("cat recipients.txt").await.trim());
        let line = self.page.blocks("Encrypt the archive", "yaml")[0].replace("age1…", &arguments);
        self.run(&format!("echo '{line}' | tee -a cluster/m?/etcd.yaml cluster/admin/common.yaml")).await;
    }

    /// Copies the folders to the hosts, starts them and checks the cluster. Returns its id and its revision.
    async fn start(&mut self) -> (u64, i64) {
        self.run("mkdir hosts; cp -rp cluster/m? hosts; rm -rf cluster/m?/data").await;
        self.run(&format!("echo 'election-timeout: {}' | tee -a hosts/*/etcd.yaml", STABLE_ELECTION.as_millis())).await;
        self.cluster.start_all();
        self.cluster.leader().await;
        let check = format!("{} -w json", self.page.commands("Set up a secure cluster")[1].trim_end());
        until("doctor finds only what a busy machine causes", async || {
            let report = self.json(&check).await?;
            let is_slow = |it: &Value| it["code"].as_str().is_some_and(|code| code.starts_with("slow-"));
            report["findings"].as_array()?.iter().all(is_slow).then_some(())
        })
        .await;
        let header = self.cluster.members[0].status().await.expect("a status").header.expect("a header");
        (header.cluster_id, header.revision)
    }

    async fn lose(&mut self) {
        self.cluster.crash_all();
        self.run("rm -r hosts").await;
    }

    /// Writes a key, and waits until the archive has it and the current users. Returns its revision.
    async fn archive(&self, key: &str) -> i64 {
        let revision = put(&self.cluster.client(), key, "v").await;
        let restore = format!("rm -f new.db; etcdutl archive restore {LOCATION} {IDENTITY} --output new.db -w json");
        until("the newest state has the key and the users", async || {
            let state = self.json(&restore).await?;
            (state["revision"] == revision && !state["warnings"].to_string().contains("users")).then_some(revision)
        })
        .await
    }

    /// Checks the keys, the users and the lease. `folder` is that of the application.
    async fn expect_state(&self, folder: &str, greeting: &str, lease: &str) {
        let client = self.cluster.client();
        assert!(has(&client, "before").await && !has(&client, "after").await);
        let value = self.run(&format!(". {folder}/env; etcdctl get /app/greeting --print-value-only")).await;
        assert_eq!(value.trim(), greeting);
        let refusal = self.page.try_run(&format!(". {folder}/env; etcdctl get before")).await.expect_err("no access");
        assert!(refusal.contains("permission denied"), "{refusal}");
        assert_eq!(self.admin("etcdctl user list").await, "app\nroot\n");
        let lease = self.admin(&format!("etcdctl lease timetolive {lease} --keys")).await;
        assert!(lease.contains("TTL(3600s)") && lease.contains("/app/leased"), "{lease}");
        self.cluster.wait_until_consistent().await;
    }
}
