//! The archiver that `--archive-location` starts.

use super::Setup;
use crate::archive::encryption::KEYS;
use crate::guide::archive::stored;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use testkit::{TIMEOUT, until};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

/// The findings about an unencrypted archive in the directory of a test.
pub(super) const RISKS: [&str; 2] = ["unencrypted-archive", "archive-on-data-disk"];

/// The processes whose command line has the location of this cluster's archive.
fn archivers(setup: &Setup) -> Vec<Pid> {
    let location = setup.path("backup").display().to_string();
    let archiver = |entry: fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let line = fs::read_to_string(entry.path().join("cmdline")).ok()?;
        line.split('\0').any(|word| word == location).then_some(pid)
    };
    fs::read_dir("/proc").expect("a list of processes").flatten().filter_map(archiver).collect()
}

pub(super) async fn start(title: &str, count: usize) -> Setup {
    let mut setup = Setup::plan(title, &vec!["127.0.0.1"; count], "--archive backup --unencrypted").await;
    (0..count).for_each(|number| setup.configure(number, "archive-args: [--interval, 50ms]\n"));
    setup.start_all().await;
    setup
}

/// Writes a key, and waits until it is archived. Returns the only archiver.
pub(super) async fn expect_archived(setup: &Setup) -> Pid {
    let leader = setup.cluster.leader().await;
    let revision = setup.cluster.members[leader].client().kv().put("key", "value").await.expect("a put");
    until("the archive exists", async || setup.page.try_run("etcdutl archive list backup").await.ok()).await;
    stored(&setup.page, "backup", revision).await;

    // Users and roles arrive with the next snapshot.
    let preview = "etcdutl cluster restore backup --output unused --dry-run unused=127.0.0.9 2>&1 || true";
    let has_users = async || (!setup.page.run(preview).await.contains("and have changed since")).then_some(());
    until("the archive has the users", has_users).await;

    let [pid] = archivers(setup)[..] else { panic!("not one archiver: {:?}", archivers(setup)) };
    pid
}

#[tokio::test]
async fn it_is_restarted_and_ends_with_its_member() {
    let mut setup = start("setup-archiver", 1).await;
    let first = expect_archived(&setup).await;
    kill_process(first, Signal::KILL).expect("the archiver runs");
    assert_ne!(expect_archived(&setup).await, first);

    for signal in [Signal::KILL, Signal::TERM] {
        setup.cluster.members[0].signal(signal);
        setup.cluster.members[0].ended().await;
        until("the archiver has exited", async || archivers(&setup).is_empty().then_some(())).await;
        setup.start_all().await;
        expect_archived(&setup).await;
    }
}

/// Starts one member with these `archive-args`.
pub(super) async fn start_with(title: &str, arguments: &str) -> Setup {
    let mut setup = Setup::plan(title, &["127.0.0.1"], "--archive backup --unencrypted").await;
    setup.configure(0, &format!("archive-args: [{arguments}]\n"));
    setup.start_all().await;
    setup
}

/// The name of the socket through which the archiver follows the first member.
async fn socket_name(setup: &Setup) -> String {
    let line = setup.cluster.members[0].logged("parent://").await;
    line.split("parent://").nth(1).and_then(|rest| rest.split('"').next()).expect("a name").to_owned()
}

#[tokio::test]
async fn its_socket_serves_no_other_process() {
    let setup = start("setup-archiver-socket", 1).await;
    let name = socket_name(&setup).await;
    let mut stream = UnixStream::connect(format!("\0{name}")).await.expect("the member listens");
    let read = tokio::time::timeout(TIMEOUT, stream.read(&mut [0])).await.expect("the connection is closed");
    assert_eq!(read.ok(), Some(0));
    setup
        .refused(
            &format!("ETCDCTL_ENDPOINTS=parent://{name} ETCDCTL_COMMAND_TIMEOUT=1s etcdctl get key"),
            "parent process",
        )
        .await;
    expect_archived(&setup).await;
}

#[tokio::test]
async fn it_uses_the_client_port_only_with_a_certificate_of_its_own() {
    let own = "--cert=cluster/admin/cert.pem, --key=cluster/admin/key.pem";
    for (number, flags) in [own, "--cacert=cluster/admin/ca.pem", "'--user=backup:secret'"].into_iter().enumerate() {
        let mut setup =
            Setup::plan(&format!("setup-archiver-flags-{number}"), &["127.0.0.1"], "--archive backup --unencrypted")
                .await;
        let url = setup.admin("printf %s \"$ETCDCTL_ENDPOINTS\"").await;
        setup.configure(0, &format!("archive-args: [--interval=50ms, --endpoints, '{}', {flags}]\n", url.trim()));
        setup.start_all().await;
        expect_archived(&setup).await;
        if flags != own {
            socket_name(&setup).await;
        }
        let log = setup.cluster.members[0].terminate().await.log;
        assert_eq!(log.contains("parent://"), flags != own, "{flags}");
    }
}

#[tokio::test]
async fn it_stores_the_last_changes_when_its_member_stops() {
    let mut setup = start_with("setup-archiver-stop", "--interval=3s").await;
    let member = &mut setup.cluster.members[0];
    member.logged("stored a snapshot").await;
    let revision = member.client().kv().put("key", "last").await.expect("a put");
    member.signal(Signal::TERM);
    member.ended().await;
    stored(&setup.page, "backup", revision).await;
}

#[tokio::test]
async fn doctor_finds_members_that_would_archive_differently() {
    let mut setup = Setup::plan("setup-different", &["127.0.0.1"; 3], "--archive backup --unencrypted").await;
    setup.configure(0, &format!("archive-retain: 1y\narchive-recipient: {}\n", KEYS[0].0));
    setup.configure(1, "archive-args: [--retain=30d]\n");
    setup.configure(2, &format!("archive-retain: 365d\narchive-recipient: {}\n", KEYS[1].0));
    setup.page.run("sed -i '/^archive-location/s/backup/other/' hosts/m3/etcd.yaml").await;
    setup.start_all().await;
    for setting in ["archive-location", "archive-args", "30d on m2; 365d on m1 and m3", "[age1…hxk7v8] on m1"] {
        setup.refused("etcdctl doctor --production", setting).await;
    }
}

#[tokio::test]
async fn doctor_finds_an_archive_without_encryption_or_beside_the_data() {
    let expect = async |setup: &Setup, expected: [bool; 2]| {
        until("doctor knows the archive and its risks", async || {
            let report = setup.admin("etcdctl doctor --production -w json || true").await;
            let has_backup = report.contains("few-members") && !report.contains("no-backup");
            (has_backup && RISKS.map(|code| report.contains(code)) == expected).then_some(())
        })
        .await;
    };
    let recipient = "--recipient=age1a749c53unahp6rqj8sv483rqqvh3urmqkngwtd26ealnctsdwydqhxk7v8";
    expect(&start_with("setup-risk-disk", recipient).await, [false, true]).await;

    let other_disk = tempfile::tempdir_in("/dev/shm").expect("a directory in memory");
    let flags = format!("--archive {} --unencrypted", other_disk.path().display());
    expect(&Setup::start("setup-risk-plain", 1, &flags).await, [true, false]).await;
}

#[cfg(feature = "all")]
mod timed {
    use super::{Setup, archivers, expect_archived, start};
    use std::time::{Duration, Instant};
    use testkit::{assert_in_time, until};

    #[tokio::test]
    async fn the_next_member_takes_over_at_once_after_a_removal() {
        let mut setup = start("setup-removal", 3).await;
        let first = expect_archived(&setup).await;
        setup.cluster.make_leader(1).await;
        let (id, client) = (setup.cluster.id(0).await, setup.cluster.members[1].client());
        until("the cluster accepts the removal", async || client.member_remove(id).await.ok()).await;
        let removed = Instant::now();
        setup.cluster.members[0].ended().await;
        assert_ne!(expect_archived(&setup).await, first);
        assert_in_time("the takeover", removed.elapsed(), Duration::from_secs(20));
    }

    #[tokio::test]
    async fn a_member_that_can_write_takes_over_from_one_without_the_mount() {
        let mut setup = Setup::plan("setup-unmounted", &["127.0.0.1"; 3], "--archive backup --unencrypted").await;
        // A member that cannot read the archive does not begin a cluster.
        setup.start_all().await;
        setup.cluster.members[0].crash();
        until("the archiver has exited", async || archivers(&setup).is_empty().then_some(())).await;

        setup.page.run("sed -i '/^archive-location/s,backup,unmounted/backup,' hosts/m1/etcd.yaml").await;
        setup.start_all().await;
        expect_archived(&setup).await;
        setup.refused("etcdctl doctor --production", "the archiver of m1 fails").await;
        let metrics = setup.cluster.members[0].client().metrics().await.expect("metrics");
        assert!(metrics.contains("quorate_archiver_failing 1"));
    }

    /// Each change takes up to 30 s.
    #[tokio::test]
    async fn the_next_member_takes_over_until_the_first_returns() {
        let mut setup = start("setup-takeover", 3).await;
        expect_archived(&setup).await;
        setup.cluster.members[0].crash();
        until("the archiver has exited", async || archivers(&setup).is_empty().then_some(())).await;
        let substitute = expect_archived(&setup).await;

        setup.start_all().await;
        until("the substitute has exited", async || (!archivers(&setup).contains(&substitute)).then_some(())).await;
        expect_archived(&setup).await;
        setup.page.run("etcdutl archive verify backup").await;
        setup.expect_no_finding().await;
    }
}
