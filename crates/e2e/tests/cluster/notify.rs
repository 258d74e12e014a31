//! A member notifies the service manager when it is ready.

use testkit::{Cluster};
use std::process::Stdio;
use tokio::net::UnixDatagram;
use tokio::process::Command;

#[tokio::test]
async fn systemd_is_notified_once_the_member_serves() {
    let cluster = Cluster::plan("notify", 1, &[]);
    let socket = cluster.members[0].data.with_extension("socket");
    let systemd = UnixDatagram::bind(&socket).expect("a socket");
    let mut command = Command::new(testkit::our_program());
    command.args(&cluster.members[0].arguments).env("NOTIFY_SOCKET", &socket);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    let mut member = command.spawn().expect("the program starts");
    let mut received = [0; 16];
    let count = tokio::time::timeout(testkit::TIMEOUT, systemd.recv(&mut received)).await;
    assert_eq!(&received[..count.expect("a message arrives").expect("a datagram")], b"READY=1");
    assert!(cluster.members[0].status().await.is_some(), "it serves");
    member.kill().await.expect("the process exits");
}
