//! Clusters from `etcdutl cluster init`. `install/apply.rs` runs the guide's commands on hosts with systemd.

mod archive_settings;
mod archiver;
mod certificates;
mod clients;
mod company;
mod existing_users;
mod expiry;
mod folders;
mod hosts;
mod init;
mod members;
mod mint;
mod names;
mod operator;
mod plain;
#[cfg(feature = "all")]
mod privileged;
mod probe;
mod recovery;
mod rehearsals;
mod released;
mod replicas;
mod restores;
mod revocations;
#[cfg(feature = "all")]
mod with_etcd;
#[cfg(feature = "all")]
mod with_tools;

use quorate_client::{Client, Config, Tls};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use testkit::manual::Page;
use testkit::{Cluster, Member, Ports, TIMEOUT, command, new_directory, our_program, until};
use tls::Pair;

/// The output of `init` in `cluster`, and members that run on copies of their folders in `hosts`.
struct Setup {
    cluster: Cluster,
    page: Page,
    /// The lines that the test adds to each `etcd.yaml`.
    settings: String,
}

impl Setup {
    /// Runs `init` with these flags for members at these hosts. Does not start them.
    async fn plan(title: &str, hosts: &[&str], flags: &str) -> Setup {
        Setup::plan_with(title, hosts, |_| format!("etcdutl cluster init --output cluster {flags} \"$@\"")).await
    }

    /// Like `plan`, with other commands that write the folders. They get the members as arguments.
    async fn plan_with(title: &str, hosts: &[&str], commands: impl FnOnce(&Cluster) -> String) -> Setup {
        let mut cluster = Cluster { directory: new_directory(title), members: Vec::new(), ports: Ports::reserve() };
        let arguments: Vec<String> = hosts.iter().map(|host| plan_member(&mut cluster, host)).collect();
        let page = Page::read(&cluster);
        page.run(&format!("mkdir hosts; set -- {}; {}", arguments.join(" "), commands(&cluster))).await;
        let election = if hosts.len() == 1 { testkit::ELECTION } else { testkit::STABLE_ELECTION };
        let setup = Setup { cluster, page, settings: format!("election-timeout: {}\n", election.as_millis()) };
        (0..hosts.len()).for_each(|number| setup.install(number));
        setup
    }

    /// Starts members on 127.0.0.1, and waits for a leader.
    async fn start(title: &str, count: usize, flags: &str) -> Setup {
        let mut setup = Setup::plan(title, &vec!["127.0.0.1"; count], flags).await;
        setup.start_all().await;
        setup
    }

    async fn start_all(&mut self) {
        self.cluster.start_all();
        self.cluster.leader().await;
    }

    /// Kills all members, and starts them again.
    async fn restart(&mut self) {
        self.cluster.crash_all();
        self.start_all().await;
    }

    fn path(&self, path: &str) -> PathBuf {
        self.cluster.directory.join(path)
    }

    /// Copies the folder of a member to its host.
    fn install(&self, number: usize) {
        let name = &self.cluster.members[number].name;
        command::copy(&self.path(&format!("cluster/{name}")), &self.path("hosts"));
        self.configure(number, &self.settings);
    }

    /// Adds lines to the `etcd.yaml` on a host.
    fn configure(&self, number: usize, lines: &str) {
        let file = self.cluster.members[number].data.with_file_name("etcd.yaml");
        fs::write(&file, fs::read_to_string(&file).expect("a configuration") + lines).expect("it can be written");
    }

    /// Copies its authorities to a host, and waits until its member has put them into its chains.
    async fn update_host(&self, number: usize) {
        let name = &self.cluster.members[number].name;
        self.page.run(&format!("cp cluster/{name}/authority/* hosts/{name}/authority/")).await;
        let read = |file: &str| fs::read_to_string(self.path(&format!("hosts/{name}/{file}.pem"))).unwrap_or_default();
        let has = |chain, issuer| read(chain).contains(mint::certificates(&read(issuer))[0]);
        let is_issued = || has("tls/server", "authority/client-issuer") && has("tls/peer", "authority/peer-issuer");
        until("the member uses the new authorities", async || is_issued().then_some(())).await;
    }

    /// Rotates the authorities of a single member. Calls `check` with each client folder that must work at each stage.
    async fn throughout_a_rotation(&self, check: impl AsyncFn(&str)) {
        self.admin("etcdutl cluster add-client app --prefix /app/").await;
        check("app").await;
        for flag in ["", "--finish"] {
            // The copy is not beside `admin`, so it is not renewed.
            self.admin(&format!("rm -rf old; cp -r cluster/app old; etcdutl cluster rotate {flag}")).await;
            check("app").await;
            self.update_host(0).await;
            check("../old").await;
            // `--finish` refuses if the latest connection has an old certificate.
            check("app").await;
        }
    }

    /// Runs commands as the owner of a folder in `cluster`.
    async fn try_as(&self, folder: &str, commands: &str) -> Result<String, String> {
        self.page.try_run(&format!(". cluster/{folder}/env\n{commands}")).await
    }

    async fn admin(&self, commands: &str) -> String {
        self.try_as("admin", commands).await.unwrap_or_else(|output| panic!("{commands}\n{output}"))
    }

    /// Asserts that the operator's commands fail with this text.
    async fn refused(&self, commands: &str, text: &str) {
        let output = self.try_as("admin", commands).await.expect_err(commands);
        assert!(output.contains(text), "{commands}: no {text:?} in {output}");
    }

    /// The findings of `doctor` with these flags, if it has a report.
    async fn findings(&self, flags: &str) -> Option<Vec<Value>> {
        let report = self.admin(&format!("etcdctl doctor {flags} -w json 2>/dev/null || true")).await;
        let report: Value = serde_json::from_str(&report).ok()?;
        println!("{}", report["findings"]);
        report["findings"].as_array().cloned()
    }

    /// Waits for a finding with this code. Returns its JSON.
    async fn expect_finding(&self, flags: &str, code: &str) -> String {
        let find = async || self.findings(flags).await?.into_iter().find(|it| it["code"] == code);
        until(&format!("doctor finds {code}"), find).await.to_string()
    }

    /// Waits until `events` has a line with this text.
    async fn expect_event(&self, summary: &str) {
        let line = format!("etcdctl events | grep -q '{summary}'");
        until(summary, async || self.try_as("admin", &line).await.ok()).await;
    }

    /// Waits until no finding has this code.
    async fn expect_resolved(&self, code: &str) {
        let is_gone = async || self.findings("--production").await?.iter().all(|it| it["code"] != code).then_some(());
        until(&format!("doctor does not find {code}"), is_gone).await;
    }

    /// Waits until `doctor --production` finds nothing but past outages, and what a busy machine and `--archive backup`
    /// cause.
    async fn expect_no_finding(&self) {
        let is_expected = |code: &str| code.starts_with("slow-") || code == "outage" || archiver::RISKS.contains(&code);
        until("doctor has no finding", async || {
            let findings = self.findings("--production").await?;
            findings.iter().all(|it| it["code"].as_str().is_some_and(is_expected)).then_some(())
        })
        .await;
    }

    /// Asserts that the owner of a folder in `cluster` can write below `/app/`.
    async fn expect_access(&self, folder: &str) {
        assert_eq!(self.try_as(folder, "etcdctl put /app/key value").await.as_deref(), Ok("OK\n"), "{folder}");
    }

    /// The settings in a client's folder.
    fn tls(&self, folder: &str) -> Tls {
        client_tls(&self.path(folder))
    }

    /// The certificate and key in a client's folder.
    fn pair(&self, folder: &str) -> Pair {
        pair_of(self.tls(folder))
    }

    /// The settings with which a member connects to the others.
    fn peer_tls(&self, number: usize) -> Tls {
        let file = |name: &str| self.cluster.members[number].data.with_file_name(name);
        let pair = Pair { certificate: file("tls/peer.pem"), key: file("tls/peer-key.pem") };
        testkit::certificates::client_tls(file("authority/peer-ca.pem"), &pair)
    }
}

/// Adds the next member, without a folder. Returns its argument for `init` or `add-member`.
fn plan_member(cluster: &mut Cluster, host: &str) -> String {
    let number = u16::try_from(cluster.members.len()).expect("a few members");
    let (name, port) = (format!("m{}", number + 1), cluster.ports.port(2 * number));
    let mut member = Member::new(&name, our_program(), &cluster.directory, port, port + 1);
    member.data = cluster.directory.join(format!("hosts/{name}/data"));
    member.flags(&["--config-file", &format!("hosts/{name}/etcd.yaml")]);
    member.working_directory = Some(cluster.directory.clone());
    member.tls = Some(client_tls(&cluster.directory.join("cluster/admin")));
    cluster.members.push(member);
    format!("'{name}={host}:{port}'")
}

fn client_tls(folder: &Path) -> Tls {
    let pair = Pair { certificate: folder.join("cert.pem"), key: folder.join("key.pem") };
    testkit::certificates::client_tls(folder.join("ca.pem"), &pair)
}

/// The certificate and the key that a client with these settings presents.
fn pair_of(tls: Tls) -> Pair {
    let pair = tls.pair.expect("a pair");
    Pair { certificate: pair.certificate, key: pair.key }
}

fn connect(url: String, tls: Tls) -> Client {
    let mut config = Config::to([url]).with_tls(tls).with_timeout(TIMEOUT);
    config.connect_timeout = TIMEOUT;
    Client::new(config).expect("the files are valid")
}

/// Waits for a line of a member's log that has all these texts.
async fn expect_logged(member: &Member, texts: &[&str]) {
    let has_all = |line: &str| texts.iter().all(|text| line.contains(text));
    member.log.line_where(&texts.join(", "), has_all).await;
}
