//! Rotation, and outputs that block, fail or cannot be opened.

use super::log::{Log, parse};
use futures_util::future::join_all;
use quorate_client::{Op, Txn};
use rustix::fs::{CWD, Mode, OFlags};
use serde_json::Value;
use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use testkit::{Cluster, Member, TIMEOUT, command, http1, until};

const MIB: usize = 1 << 20;

async fn lost_lines(member: &Member) -> u64 {
    let page = http1::get(member.client_port, "/metrics").await.text();
    let count = page.lines().find_map(|line| line.strip_prefix("quorate_audit_lines_lost_total ")?.parse().ok());
    count.expect("the metric exists")
}

/// The number of lines of calls, and the number that the log reports as lost.
fn count(lines: &[Value]) -> (u64, u64) {
    let calls = lines.iter().filter(|line| line["call"].is_string()).count();
    (calls as u64, lines.iter().filter_map(|line| line["lost_lines"].as_u64()).sum())
}

/// Starts a member whose log is a named pipe. Returns the only reader.
async fn start_with_pipe(log: &Log) -> (Cluster, File) {
    rustix::fs::mkfifoat(CWD, log.path(), Mode::RWXU).expect("a named pipe");
    // Without this flag, opening waits for a writer.
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let reader = rustix::fs::open(log.path(), flags, Mode::empty()).expect("the pipe exists");
    rustix::fs::fcntl_setfl(&reader, OFlags::empty()).expect("reads can block");
    (Cluster::start("audit-pipe", 1, &[&log.flag()]).await, reader.into())
}

/// Sends a call whose line has half a megabyte.
async fn write_long_line(member: &Member) {
    let deletions = (0..128).map(|number| Op::delete(format!("{number:04000}")));
    deletions.fold(member.client().kv().txn(), Txn::then).commit().await.expect("a txn");
}

#[tokio::test]
async fn rotation_keeps_all_lines_whole_and_private() {
    let log = Log::new();
    let flags = [&*log.flag(), "--enable-log-rotation", r#"--log-rotation-config-json={"maxsize": 1}"#];
    let mut cluster = Cluster::start("audit-rotation", 1, &flags).await;
    let kv = cluster.client().kv();
    for _ in 0..8 {
        join_all((0..100).map(|number| kv.put(format!("{number:04000}"), "")).map(async |put| put.await.unwrap()))
            .await;
    }
    cluster.members[0].terminate().await;

    let files: Vec<_> = log.directory.read_dir().expect("a directory").map(|it| it.expect("an entry").path()).collect();
    assert_eq!(files.len(), 4, "{files:?}");
    let mut revisions = Vec::new();
    for file in files {
        let text = std::fs::read_to_string(&file).expect("text");
        assert!(text.len() <= MIB, "{file:?} has {} bytes", text.len());
        assert_eq!(file.metadata().expect("a file").permissions().mode() & 0o777, 0o600, "{file:?}");
        revisions.extend(parse(&text).iter().map(|line| line["revision"].as_i64().expect("a revision")));
    }
    revisions.sort_unstable();
    assert_eq!(revisions, Vec::from_iter(2..802));
}

#[tokio::test]
async fn a_line_that_a_crash_cut_off_damages_no_later_record() {
    const FRAGMENT: &str = r#"{"time":"20"#;
    let log = Log::new();
    let plain = log.directory.join("etcd.log");
    let flags = [&*log.flag(), &format!("--log-outputs=stderr,{}", plain.display())];
    let mut cluster = Cluster::plan("audit-cut", 1, &flags);
    let stderr = log.directory.join("stderr.log");
    cluster.members[0].log = testkit::Log::new(&stderr);
    for path in [&log.path(), &plain, &stderr] {
        std::fs::write(path, FRAGMENT).expect("a file");
    }
    cluster.start_all();
    cluster.leader().await;
    cluster.client().kv().put("after", "").await.expect("a put");
    let output = cluster.members[0].terminate().await.log;

    let later = |text: String| parse(text.strip_prefix(&format!("{FRAGMENT}\n")).expect("the fragment has a line"));
    assert_eq!(count(&later(log.text())), (1, 0));
    let on_stderr: String = testkit::log::complete_lines(&output).flat_map(|line| [line, "\n"]).collect();
    assert!(parse(&on_stderr).contains(&later(std::fs::read_to_string(&plain).expect("the file exists"))[0]));
}

#[tokio::test]
async fn a_moved_file_is_created_again() {
    let mut log = Log::new();
    let mut cluster = Cluster::start("audit-moved", 1, &[&log.flag()]).await;
    let (kv, moved) = (cluster.client().kv(), log.directory.join("moved"));
    kv.put("before", "").await.expect("a put");
    log.next().await;
    std::fs::rename(log.path(), &moved).expect("the file can be moved");
    kv.put("after", "").await.expect("a put");
    cluster.members[0].terminate().await;
    for (file, key) in [(moved, "before"), (log.path(), "after")] {
        let lines = parse(&std::fs::read_to_string(file).expect("a file"));
        assert_eq!(Vec::from_iter(lines.iter().map(|line| &line["keys"][0]["key"])), [key]);
    }
}

#[tokio::test]
async fn a_blocked_output_stops_no_request_and_the_overflow_is_counted() {
    const CALLS: u64 = 40;
    let log = Log::new();
    let (mut cluster, reader) = start_with_pipe(&log).await;
    let member = &mut cluster.members[0];
    for _ in 0..CALLS {
        write_long_line(member).await;
    }
    let lost = lost_lines(member).await;
    assert!((1..=CALLS - 30).contains(&lost), "16 MiB are queued, but {lost} lines are lost");

    // The count must appear without a further call.
    let texts = command::read_lines(Some(reader));
    let mut lines = Vec::new();
    while count(&lines).0 + count(&lines).1 < CALLS {
        lines.extend(parse(&(texts.recv_timeout(TIMEOUT).expect("another line") + "\n")));
    }
    assert_eq!(count(&lines), (CALLS - lost_lines(member).await, lost_lines(member).await));
}

#[tokio::test]
async fn a_blocked_output_does_not_prevent_a_stop() {
    let log = Log::new();
    let (mut cluster, _reader) = start_with_pipe(&log).await;
    write_long_line(&cluster.members[0]).await;
    assert!(cluster.members[0].terminate().await.log.contains("closed etcd server"));
}

#[tokio::test]
async fn a_line_that_cannot_be_written_is_reported_when_writing_resumes() {
    let log = Log::new();
    let (mut cluster, reader) = start_with_pipe(&log).await;
    drop(reader);
    // A child that another thread is starting has a copy of the reader until `exec`.
    let open = async || rustix::fs::open(log.path(), OFlags::WRONLY | OFlags::NONBLOCK, Mode::empty()).err();
    until("the pipe has no reader", open).await;
    let (kv, member) = (cluster.client().kv(), &mut cluster.members[0]);
    kv.put("lost", "").await.expect("a put");
    until("the line is counted", async || (lost_lines(member).await == 1).then_some(())).await;
    let text = command::read_all(File::open(log.path()).ok());
    kv.put("written", "").await.expect("a put");
    member.terminate().await;
    let text = String::from_utf8(text.recv_timeout(TIMEOUT).expect("the pipe ends")).expect("text");
    assert_eq!(count(&parse(&text)), (1, 1), "{text}");
}

#[tokio::test]
async fn an_unusable_path_fails_the_start() {
    let log = Log::new();
    std::fs::write(log.path(), "").expect("a file");
    for (path, cause) in [(log.directory.to_owned(), "Is a directory"), (log.path().join("below"), "Not a directory")] {
        let mut cluster = Cluster::plan("audit-path", 1, &[&format!("--audit-log={}", path.display())]);
        cluster.start_all();
        let stopped = cluster.members[0].ended().await;
        assert_eq!(stopped.status.code(), Some(1));
        let error = stopped.tail(1);
        assert!(["--audit-log", &path.to_string_lossy(), cause].iter().all(|it| error.contains(it)), "{error}");
    }
}

#[cfg(feature = "all")]
mod privileged {
    use super::*;
    use testkit::small_disk::SmallDisk;

    /// `tail -f` and log shippers would read the whole file again.
    #[tokio::test]
    async fn a_full_disk_does_not_truncate_the_diagnostic_log() {
        for rotation in ["--enable-log-rotation=false", "--enable-log-rotation"] {
            let log = Log::new();
            let disk = SmallDisk::mount(&log.directory, "size=1m");
            let (outputs, file) = (log.directory.join("etcd.log"), disk.root().join("etcd.log"));
            let before = format!("{}\n", "x".repeat((64 << 10) - 5));
            std::fs::write(&file, &before).expect("a file");
            disk.fill();
            let flags = [&format!("--log-outputs={}", outputs.display()), rotation];
            let mut cluster = Cluster::plan("log-full", 1, &flags);
            disk.attach_to(&mut cluster.members[0]);
            cluster.start_all();
            cluster.leader().await;
            let page = async || http1::get(cluster.members[0].client_port, "/metrics").await.text();
            until("a write fails", async || (!page().await.contains("log_lines_dropped_total 0")).then_some(())).await;
            disk.free();
            cluster.members[0].terminate().await;

            let text = std::fs::read_to_string(&file).expect("the file exists");
            let later = text[before.len()..].strip_prefix("{\"le\n").expect("the written part has its own line");
            assert!(parse(later).iter().any(|record| record["count"].is_u64()), "{later}");
        }
    }

    /// The disk fills up in the middle of a line.
    #[tokio::test]
    async fn after_a_full_disk_each_call_has_a_whole_line_or_is_counted() {
        let log = Log::new();
        let disk = SmallDisk::mount(&log.directory, "size=1m");
        let mut cluster = Cluster::plan("audit-full", 1, &[&log.flag()]);
        disk.attach_to(&mut cluster.members[0]);
        cluster.start_all();
        cluster.leader().await;
        let (kv, member) = (cluster.client().kv(), &mut cluster.members[0]);
        let entry = disk.entry();
        let read = || command::succeed(command::new(&entry[0]).args(&entry[1..]).arg("cat").arg(log.path()), b"");
        kv.put("first", "").await.expect("a put");
        until("the file has a block", async || read().ends_with('\n').then_some(())).await;
        disk.fill();
        for _ in 0..3 {
            kv.put("k".repeat(4000), "").await.expect("a put");
        }
        until("the lines are counted", async || (lost_lines(member).await == 3).then_some(())).await;
        disk.free();
        kv.put("last", "").await.expect("a put");
        member.terminate().await;
        assert_eq!(count(&parse(&read())), (2, 3));
    }
}
