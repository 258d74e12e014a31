//! Unix sockets.

use crate::caller::{get, handshake, socket_directory, unix};
use rustix::process::Signal;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixListener;
use testkit::Cluster;
use testkit::certificates::{authority, flags, sign};
use tls::Stream;

#[tokio::test]
async fn sockets_are_created_at_start_and_removed_at_shutdown() {
    let mut cluster = Cluster::plan("sockets", 1, &[]);
    let sockets = socket_directory();
    let [plain, secure, metrics] = ["plain", "secure", "metrics"].map(|name| sockets.path().join(name));
    let pair = sign(&authority(&cluster.directory), "member", &["localhost"]);
    let member = &mut cluster.members[0];
    let port = member.client_port;
    member.arguments.extend(flags("", &pair));
    let urls = format!("http://127.0.0.1:{port},unix://{},unixs://{}", plain.display(), secure.display());
    member.flags(&["--listen-client-urls", &urls, "--listen-metrics-urls", &format!("unix://{}", metrics.display())]);
    // A stale socket, like one left by a crashed process.
    drop(UnixListener::bind(&plain).expect("a socket can be created"));
    cluster.start_all();
    cluster.leader().await;

    for stream in [
        Stream::Plain(unix(&plain).await),
        handshake(unix(&secure).await, &[], None).await.expect("a handshake"),
        Stream::Plain(unix(&metrics).await),
    ] {
        get(stream, "/health").await;
    }
    assert!(std::fs::metadata(&plain).expect("it exists").file_type().is_socket());
    cluster.members[0].signal(Signal::TERM);
    cluster.members[0].ended().await;
    assert!([plain, secure, metrics].iter().all(|path| !path.exists()));
}

#[tokio::test]
async fn a_regular_file_is_not_replaced_by_a_socket() {
    let mut cluster = Cluster::plan("no-socket", 1, &[]);
    let sockets = socket_directory();
    let file = sockets.path().join("notes");
    std::fs::write(&file, "user data").expect("it can be written");
    cluster.members[0].flags(&["--listen-client-urls", &format!("unix://{}", file.display())]);
    cluster.start_all();
    let stopped = cluster.members[0].ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    let output = stopped.log;
    let reason = format!(
        "--listen-client-urls unix://{}: cannot listen there: the path exists and is not a socket",
        file.display()
    );
    assert!(output.contains(&reason), "{output}");
    assert_eq!(std::fs::read_to_string(&file).expect("it exists"), "user data");
}
