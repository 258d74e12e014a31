//! An invalid configuration is refused at startup: the exit code is not 0, one plain line names the cause and the flag,
//! and nothing is written.

use crate::SHORT;
use rustix::thread::{CapabilitySet, remove_capability_from_bounding_set};
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use testkit::load::{self, Load};
use testkit::{Cluster, ELECTIONS, Member, Ports, Scratch, Stopped, command, grpc, put_request};

/// Runs the server with these flags until it exits with an error. Returns the lines that are not log records.
fn refused(arguments: &[String]) -> Vec<String> {
    let output = command::run(command::new(testkit::our_program()).args(arguments), b"");
    assert!(output.status.code().is_some_and(|code| code != 0), "{arguments:?}: {output:?}");
    String::from_utf8_lossy(&output.stderr).lines().filter(|line| !line.starts_with('{')).map(str::to_owned).collect()
}

/// Everything below a directory; files with their contents.
fn listing(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    let Ok(entries) = std::fs::read_dir(directory) else { return found };
    for entry in entries.flatten() {
        found.extend(listing(&entry.path()));
        found.insert(entry.path(), std::fs::read(entry.path()).unwrap_or_default());
    }
    found
}

/// A single member whose flags are initially valid.
struct Fixture {
    directory: Scratch,
    ports: Ports,
    member: Member,
}

impl Fixture {
    fn new(title: &str) -> Fixture {
        let (directory, ports) = (Scratch::new(title), Ports::reserve());
        let mut member = Member::new("m1", testkit::our_program(), &directory, ports.port(0), ports.port(1));
        member.add_identity_flags();
        Fixture { directory, ports, member }
    }

    /// Expects a refusal with one line that contains all these fragments, and that nothing is written to the fixture's
    /// directory or to `member.data`.
    fn expect(&self, expected: &[&str]) {
        let listings = || [listing(&self.directory), listing(&self.member.data)];
        let before = listings();
        let stderr = refused(&self.member.arguments);
        assert_eq!(stderr.len(), 1, "one plain line: {stderr:#?}");
        for fragment in expected {
            assert!(stderr[0].contains(fragment), "{fragment:?} is not in {:?}", stderr[0]);
        }
        assert!(listings() == before, "something was written");
    }

    fn pair(&self, name: &str, port: u16) -> String {
        format!("{name}=http://127.0.0.1:{}", self.ports.port(port))
    }
}

#[test]
fn a_name_that_is_not_in_the_cluster() {
    let mut fixture = Fixture::new("refused-name");
    let others = fixture.pair("m2", 3);
    fixture.member.flags(&["--initial-cluster", &others]);
    let why =
        "couldn't find local name \"m1\" in the initial cluster configuration (--name; --initial-cluster is \"m2=";
    fixture.expect(&[why]);
    fixture.member.flags(&["--initial-cluster", "10.0.0.1:2380"]);
    fixture.expect(&["error setting up initial cluster", "\"10.0.0.1:2380\", not NAME=http://HOST:PORT,NAME=…"]);
    let elsewhere = fixture.pair("m1", 5);
    fixture.member.flags(&["--initial-cluster", &elsewhere]);
    fixture.expect(&["missing from --initial-advertise-peer-urls", "both must list the same URLs for m1"]);
}

#[test]
fn a_duplicate_url() {
    let mut fixture = Fixture::new("refused-url");
    let cluster = [fixture.pair("m1", 1), fixture.pair("m2", 3), fixture.pair("m3", 3)].join(",");
    fixture.member.flags(&["--initial-cluster", &cluster]);
    fixture.expect(&["initial cluster", "has duplicate url", "m3="]);
}

/// With its name listed twice, a member would have a peer URL that it does not advertise.
#[test]
fn a_duplicate_name() {
    let mut fixture = Fixture::new("refused-names");
    let cluster = [fixture.pair("m1", 1), fixture.pair("m1", 3)].join(",");
    fixture.member.flags(&["--initial-cluster", &cluster]);
    let twice = "m1 is listed 2 times: is one of them another member?";
    fixture.expect(&["--initial-cluster", "missing from --initial-advertise-peer-urls", twice]);
}

#[test]
fn a_file_in_place_of_the_directory() {
    let fixture = Fixture::new("refused-file");
    std::fs::write(&fixture.member.data, "not a directory").unwrap();
    fixture.expect(&["--data-dir", "m1", "is not a directory"]);
}

#[test]
fn a_path_through_a_file() {
    let mut fixture = Fixture::new("refused-path");
    let file = fixture.directory.join("file");
    std::fs::write(&file, "not a directory").unwrap();
    fixture.member.flags(&["--data-dir", &file.join("data").display().to_string()]);
    fixture.expect(&["--data-dir", "file/data", "ot a directory"]);
}

/// Runs `work` on a thread whose child processes cannot override file permissions, like a service.
fn without_root(work: impl FnOnce() + Send) {
    std::thread::scope(|scope| {
        scope.spawn(|| {
            if rustix::process::geteuid().is_root() {
                for capability in [CapabilitySet::DAC_OVERRIDE, CapabilitySet::DAC_READ_SEARCH] {
                    remove_capability_from_bounding_set(capability).expect("root can drop a capability");
                }
            }
            work();
        });
    });
}

/// Each of these would stop the member only when a log needs its next segment.
#[tokio::test]
async fn a_directory_in_which_the_next_segment_cannot_be_created() {
    let mut cluster = Cluster::start("refused-later", 1, &[]).await;
    let member = &mut cluster.members[0];
    member.kill_when_durable().await;
    let allow = |path: &Path, mode| std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    let expect = |expected: &[&str]| {
        let stderr = refused(&member.arguments);
        assert!(expected.iter().all(|fragment| stderr[0].contains(fragment)), "{expected:?}: {stderr:#?}");
    };
    for part in ["member/log", "member/store", "member/log/0000000000000000.wal"] {
        let path = member.data.join(part);
        allow(&path, 0o500);
        without_root(|| expect(&[part, "Permission denied", "chown -R"]));
        allow(&path, 0o700);
    }
    for stray in ["member/log/0000000000000001.wal.new", "member/log/0000000000000001.wal", "member/store/a.tmp"] {
        std::fs::create_dir(member.data.join(stray)).unwrap();
        expect(&[stray, "move the directory elsewhere"]);
        std::fs::remove_dir(member.data.join(stray)).unwrap();
    }
    // A member can run without storing snapshots.
    let snapshots = member.data.join("member/snap");
    std::fs::create_dir_all(&snapshots).unwrap();
    allow(&snapshots, 0o500);
    without_root(|| member.start());
    cluster.leader().await;
    cluster.members[0].logged("snapshots cannot be stored").await;
}

#[test]
fn a_file_size_limit_below_the_size_of_a_segment() {
    let fixture = Fixture::new("refused-file-size");
    let mut shell = command::new("bash");
    shell.args(["-c", r#"ulimit -f 65000 && exec "$0" "$@""#]).arg(testkit::our_program());
    let output = command::run(shell.args(&fixture.member.arguments), b"");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("ulimit -f unlimited"), "{output:?}");
    assert!(!fixture.member.data.exists(), "something was written");
}

#[test]
fn a_directory_that_cannot_be_read() {
    let fixture = Fixture::new("refused-unreadable");
    std::fs::create_dir(&fixture.member.data).unwrap();
    let allow = |mode| std::fs::set_permissions(&fixture.member.data, std::fs::Permissions::from_mode(mode)).unwrap();
    allow(0o000);
    without_root(|| fixture.expect(&["--data-dir", "m1", "Permission denied"]));
    allow(0o700);
    assert_eq!(listing(&fixture.member.data), BTreeMap::new(), "something was written");
}

/// For example, a link to a volume that is not mounted.
#[test]
fn a_dangling_link() {
    let fixture = Fixture::new("refused-link");
    std::os::unix::fs::symlink("/no/such/volume/etcd", &fixture.member.data).unwrap();
    fixture.expect(&["--data-dir", "m1 is a symbolic link to /no/such/volume/etcd, which does not exist", "mounted"]);
}

/// Otherwise the member would start empty, and the backup would seem to be restored.
#[test]
fn a_restore_that_was_interrupted() {
    let fixture = Fixture::new("refused-restore");
    std::fs::create_dir_all(fixture.member.data.join("restore.partial/member/log")).unwrap();
    let what = "holds a restore that was interrupted (restore.partial): restore the backup again";
    fixture.expect(&["--data-dir", what]);
}

/// Parts of the directory are missing, or the path is one level too deep. Without these checks, a member would start
/// empty or only report a missing file.
#[tokio::test]
async fn incomplete_directories() {
    let mut cluster = Cluster::start("refused-parts", 1, &[]).await;
    cluster.members[0].signal(rustix::process::Signal::TERM);
    cluster.members[0].ended().await;
    let data = cluster.members[0].data.clone();
    let mut fixture = Fixture::new("refused-part");
    fixture.member.data.clone_from(&data);
    fixture.member.flags(&["--data-dir", &data.join("member").display().to_string()]);
    fixture.expect(&["--data-dir", "is a subdirectory of a data directory (log, store)", "the directory above it"]);
    assert!(!data.join("member/member").exists());
    fixture.member.flags(&["--data-dir", &data.join("default").display().to_string()]);
    fixture.expect(&["--data-dir", "is a subdirectory of a data directory (member)", "the directory above it"]);

    fixture.member.flags(&["--data-dir", &data.display().to_string()]);
    fixture.member.flags(&["--auto-repair=false"]);
    let aside = data.with_extension("aside");
    for (part, expected) in [
        ("member/store", "there is a write-ahead log in member/log, but no revision log in member/store"),
        ("member/log", "but there is no write-ahead log in member/log"),
    ] {
        std::fs::rename(data.join(part), &aside).unwrap();
        fixture.expect(&[expected, "put it back"]);
        std::fs::rename(&aside, data.join(part)).unwrap();
    }
    // The files that etcd creates if it is started on this directory.
    std::fs::write(data.join("member/wal/0000000000000000-0000000000000000.wal"), []).unwrap();
    fixture.expect(&["member/log, member/store", "as if etcd had been started on it", "member/wal/*.wal"]);
    std::fs::rename(data.join("member/log"), &aside).unwrap();
    fixture.expect(&["member/log, member/store", "as if etcd had been started on it", "member/wal/*.wal"]);
    std::fs::rename(&aside, data.join("member/log")).unwrap();
    std::fs::remove_dir_all(data.join("member/wal")).unwrap();
    let wal = data.join("member/log/0000000000000000.wal");
    let bytes = std::fs::read(&wal).unwrap();
    std::fs::write(&wal, vec![7; 1_000]).unwrap();
    fixture.expect(&["0000000000000000.wal is corrupt at offset 0", "do not delete this data"]);
    std::fs::write(&wal, bytes).unwrap();
    cluster.members[0].start();
    cluster.leader().await;
}

#[test]
fn invalid_urls() {
    for (flag, url, expected) in [
        ("--listen-client-urls", "127.0.0.1:1", "first path segment in URL cannot contain colon"),
        ("--listen-client-urls", "ftp://127.0.0.1:1", "URL scheme must be http, https, unix, or unixs"),
        ("--listen-peer-urls", "http://127.0.0.1", "\"host:port\""),
        (
            "--listen-client-urls",
            "http://no.such.host.invalid:2379",
            "expected IP in URL for binding (http://no.such.host.invalid:2379)",
        ),
        ("--initial-advertise-peer-urls", "http://127.0.0.1:2380/path", "path"),
    ] {
        let mut fixture = Fixture::new("refused-bad-url");
        fixture.member.flags(&[flag, url]);
        let before = listing(&fixture.directory);
        let stderr = refused(&fixture.member.arguments);
        // A flag that cannot be parsed is followed by the usage, as with etcd.
        let line = stderr.first().expect("a reason");
        assert!(line.contains(expected) && line.contains(flag.trim_start_matches("--")), "{flag} {url}: {line}");
        assert!(listing(&fixture.directory) == before, "something was written");
    }
}

#[test]
fn a_port_that_is_taken() {
    for (flag, port) in [("--listen-client-urls", 0), ("--listen-peer-urls", 1)] {
        let fixture = Fixture::new("refused-port");
        let port = fixture.ports.port(port);
        let _taken = std::net::TcpListener::bind(("127.0.0.1", port)).expect("the reserved port is free");
        fixture.expect(&[flag, &format!("port {port}"), "in use"]);
    }
}

#[tokio::test]
async fn a_directory_in_use() {
    let cluster = Cluster::start("refused-in-use", 1, &[]).await;
    let mut fixture = Fixture::new("refused-second");
    fixture.member.flags(&["--data-dir", &cluster.members[0].data.display().to_string()]);
    fixture.expect(&["--data-dir", "m1", "in use"]);
    cluster.leader().await;
}

/// A member that lost its data must not rejoin as if it had never voted. etcd allows this with `existing`: it then
/// exits at the first heartbeat or, if the leader has changed, votes with an empty log.
#[tokio::test]
async fn an_empty_directory_in_a_running_cluster() {
    let mut cluster = Cluster::start("refused-amnesia", 3, &ELECTIONS).await;
    cluster.wait_for_membership().await;
    let leader = cluster.leader().await;
    for (number, state) in
        [(cluster.others(leader)[0], "new"), (cluster.others(leader)[1], "existing"), (leader, "existing")]
    {
        let id = cluster.id(number).await;
        let member = &mut cluster.members[number];
        member.kill_when_durable().await;
        let aside = member.data.with_extension("aside");
        std::fs::rename(&member.data, &aside).unwrap();
        member.flags(&["--initial-cluster-state", state]);
        let stderr = refused(&member.arguments);
        assert_eq!(stderr.len(), 1, "{stderr:#?}");
        let (shown, remove) = (member.data.display().to_string(), format!("etcdctl member remove {id:x}"));
        let add = format!("etcdctl member add {} --peer-urls={}", member.name, member.peer_url());
        for expected in ["has already been bootstrapped", "--data-dir", &shown, "not mounted", &remove, &add] {
            assert!(stderr[0].contains(expected), "{expected:?} is not in {:?}", stderr[0]);
        }
        std::fs::remove_file(member.data.join("has-run")).expect("the member remembers that it has run");
        std::fs::remove_dir(&member.data).expect("nothing else was written");
        // With its data restored, it rejoins.
        std::fs::rename(&aside, &member.data).unwrap();
        member.start();
        cluster.leader().await;
    }
}

/// Otherwise the member would run with the name and peer URL of another.
#[tokio::test]
async fn the_directory_of_another_member() {
    let mut cluster = Cluster::start("refused-exchanged", 3, &ELECTIONS).await;
    let ids = [cluster.id(0).await, cluster.id(1).await];
    cluster.members[1].crash();
    cluster.members[0].crash();
    let first = &cluster.members[0];
    let other = cluster.members[1].data.display().to_string();
    let mut exchanged = first.arguments.clone();
    exchanged.extend(["--data-dir".to_owned(), other.clone()]);
    let before = listing(&cluster.members[1].data);
    let stderr = refused(&exchanged);
    assert_eq!(stderr.len(), 1, "{stderr:#?}");
    let holds = format!("--data-dir {other} holds member {:x} (m2)", ids[1]);
    let there =
        format!("at --initial-advertise-peer-urls {} the cluster has member {:x} (m1)", first.peer_url(), ids[0]);
    assert!(stderr[0].contains(&holds) && stderr[0].contains(&there), "{}", stderr[0]);
    assert!(listing(&cluster.members[1].data) == before, "something was written");
    cluster.start_all();
    cluster.leader().await;
}

/// After a power cut, all members start at once, so none can be asked. The flags still say `new`.
#[tokio::test]
async fn an_empty_directory_when_all_start_at_once() {
    let mut cluster = Cluster::start("refused-all-at-once", 3, &ELECTIONS).await;
    let lost = cluster.others(cluster.leader().await)[0];
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    load.wait_for_writes(50).await;
    let acknowledged = load.stop().await;
    // After a restart, each other member must know from its own log that this one has run. One more replicated write
    // records a commit index that covers this.
    cluster.wait_until_consistent().await;
    let put = put_request("after", "all");
    cluster.client().put(put).await.expect("a put");
    cluster.wait_until_consistent().await;
    let data = cluster.members[lost].data.clone();
    let mark = data.join("member/first-start");
    assert!(!mark.exists(), "the first start is complete");
    cluster.kill_all_when_durable().await;
    let aside = data.with_extension("aside");
    std::fs::rename(&data, &aside).unwrap();
    cluster.members[lost].flags(&SHORT);
    // With no other member to ask, it bootstraps. The same holds for its next start.
    for refused in 1..=2 {
        let log = cluster.members[lost].log.rest();
        cluster.members[lost].start();
        log.line("no leader: too few").await;
        cluster.start_all();
        let Stopped { status, log: stderr, .. } = cluster.members[lost].ended().await;
        assert_eq!(status.code(), Some(1), "{stderr}");
        assert_eq!(stderr.lines().filter(|line| line.starts_with("etcd: ")).count(), refused, "{stderr}");
        let line = stderr.lines().rfind(|line| line.starts_with("etcd: ")).expect("a line");
        assert!(line.contains("has already been bootstrapped") && line.contains("not mounted"), "{line}");
        assert!(mark.exists(), "the marker stays, whatever the log contains");
        cluster.leader().await;
        let (first, second) = (cluster.others(lost)[0], cluster.others(lost)[1]);
        load::expect_all(&cluster.client_of(&[first, second]), "load", &acknowledged).await;
        cluster.members[first].crash();
        cluster.members[second].crash();
    }
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&aside, &data).unwrap();
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use proto::etcdserverpb::{MemberAddRequest, MemberAddResponse, MemberRemoveRequest, MemberRemoveResponse};
    use proto::methods::path;

    /// It rejoins under a new id. An etcd member removes and adds it.
    #[tokio::test]
    async fn a_member_that_lost_its_data_rejoins_after_remove_and_add() {
        let programs = vec![testkit::etcd_3_5("etcd"), testkit::our_program(), testkit::our_program()];
        let mut cluster = Cluster::plan_of("refused-replaced", programs, &[]);
        cluster.start_all();
        cluster.make_leader(0).await;
        let put = put_request("k", "v");
        cluster.client().put(put).await.expect("a put");
        let lost = cluster.id(2).await;
        // The others must know that the member has run.
        cluster.wait_for_membership().await;
        cluster.members[2].crash();
        std::fs::remove_dir_all(&cluster.members[2].data).unwrap();
        cluster.members[2].flags(&["--initial-cluster-state", "existing"]);
        let stderr = refused(&cluster.members[2].arguments);
        assert!(stderr[0].contains("has already been bootstrapped"), "{stderr:#?}");

        let voter = grpc::channel(&cluster.members[0]);
        let remove = MemberRemoveRequest { id: lost };
        // etcd refuses until it has noticed that the member is down.
        let _: MemberRemoveResponse =
            testkit::until("it is removed", async || grpc::unary(&voter, path::MEMBER_REMOVE, remove).await.ok()).await;
        let add = MemberAddRequest { peer_urls: vec![cluster.members[2].peer_url()], is_learner: false };
        // etcd refuses until its voters have been connected for five seconds.
        let _: MemberAddResponse =
            testkit::until("it is added", async || grpc::unary(&voter, path::MEMBER_ADD, add.clone()).await.ok()).await;
        cluster.wait_for_membership().await;
        cluster.members[2].start();
        cluster.leader().await;
        assert_ne!(cluster.id(2).await, lost);
        cluster.wait_until_consistent().await;
    }
}
