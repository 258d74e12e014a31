//! Ten thousand clients that connect and never finish a handshake. They need a high limit of open files.

use crate::caller::{handshake, has, put, tcp};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use testkit::Cluster;
use testkit::certificates::{authority, flags, sign};
use testkit::http2::Client;
use tokio::io::AsyncWriteExt;

const CONNECTIONS: usize = 10_000;
/// The open files that this program needs, with an allowance for concurrent tests.
const FILES_MIN: u64 = CONNECTIONS as u64 + 1_000;
/// The first bytes of a 512-byte ClientHello.
const HELLO: [u8; 9] = [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc];

#[tokio::test]
async fn unfinished_handshakes_do_not_block_other_clients() {
    // The soft limit on open files is often 1,024.
    let maximum = getrlimit(Resource::Nofile).maximum;
    assert!(maximum.is_none_or(|files| files >= FILES_MIN), "raise the hard limit: ulimit -Hn {FILES_MIN}");
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("the soft limit can be raised");
    let mut cluster = Cluster::plan("crowd", 1, &[]);
    let pair = sign(&authority(&cluster.directory), "member", &["localhost"]);
    let member = &mut cluster.members[0];
    let port = member.client_port;
    member.arguments.extend(flags("", &pair));
    member.flags(&["--listen-client-urls", &format!("http://127.0.0.1:{port},https://127.0.0.1:{port}")]);
    cluster.start_all();
    cluster.leader().await;

    let mut before = Client::new(handshake(tcp(port).await, &["h2"], None).await.expect("a handshake")).await;
    let mut connections = Vec::new();
    for number in 0..CONNECTIONS {
        let mut one = tcp(port).await;
        // Every second client sends nothing.
        if number % 2 == 0 {
            one.write_all(&HELLO).await.expect("the write succeeds");
        }
        connections.push(one);
        if number % 1_000 == 0 {
            put(&mut before, &number.to_string()).await;
        }
    }
    let mut after = Client::new(handshake(tcp(port).await, &["h2"], None).await.expect("a handshake")).await;
    assert!(has(&mut after, "9000").await);
    put(&mut before, "the end").await;
    cluster.members[0].logged("closing the oldest").await;
    drop(connections);
    let output = cluster.members[0].terminate().await.log;
    assert_eq!(output.matches("closing the oldest").count(), 1, "{output}");
}
