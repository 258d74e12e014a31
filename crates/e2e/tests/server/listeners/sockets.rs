//! Unix sockets.

use super::authority::{authority, flags, sign};
use super::caller::{handshake, http1, unix};
use testkit::{Cluster};
use rustix::process::Signal;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixListener;
use tls::Stream;

#[tokio::test]
async fn sockets_are_created_at_start_and_removed_at_shutdown() {
    let mut cluster = Cluster::plan("sockets", 1, &[]);
    let [plain, secure, metrics] = ["plain", "secure", "metrics"].map(|name| cluster.directory.join(name));
    let pair = sign(&authority(&cluster.directory), "member", &["localhost"]);
    let member = &mut cluster.members[0];
    let port = member.client_port;
    member.flags(&flags("", &pair).each_ref().map(String::as_str));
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
        let answer = http1(stream, "/health").await;
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    }
    assert!(std::fs::metadata(&plain).expect("it exists").file_type().is_socket());
    cluster.members[0].signal(Signal::TERM);
    cluster.members[0].ended().await;
    assert!([plain, secure, metrics].iter().all(|path| !path.exists()));
}

#[tokio::test]
async fn a_regular_file_is_not_replaced_by_a_socket() {
    let mut cluster = Cluster::plan("no-socket", 1, &[]);
    let file = cluster.directory.join("notes");
    std::fs::write(&file, "user data").expect("it can be written");
    cluster.members[0].flags(&["--listen-client-urls", &format!("unix://{}", file.display())]);
    cluster.start_all();
    assert_eq!(cluster.members[0].ended().await.code(), Some(1));
    let output = cluster.members[0].output();
    let reason = format!(
        "--listen-client-urls unix://{}: cannot listen there: the path exists and is not a socket",
        file.display()
    );
    assert!(output.contains(&reason), "{output}");
    assert_eq!(std::fs::read_to_string(&file).expect("it exists"), "user data");
}
