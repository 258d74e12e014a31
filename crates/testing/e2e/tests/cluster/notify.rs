//! A member notifies the service manager when it is ready.

use testkit::Cluster;
use tokio::net::UnixDatagram;

#[tokio::test]
async fn systemd_is_notified_once_the_member_serves() {
    let mut cluster = Cluster::plan("notify", 1, &[]);
    // The path of a socket is limited to about 100 bytes, which the target directory may exceed.
    let directory = tempfile::tempdir().expect("a directory");
    let socket = directory.path().join("socket");
    let systemd = UnixDatagram::bind(&socket).expect("a socket");
    cluster.members[0].environment.push(("NOTIFY_SOCKET".to_owned(), socket.display().to_string()));
    cluster.start_all();
    let mut received = [0; 16];
    let count = testkit::in_time("a notification", systemd.recv(&mut received)).await.expect("a datagram");
    assert_eq!(&received[..count], b"READY=1");
    assert!(cluster.members[0].status().await.is_some(), "it serves");
    for name in ["member/snap", "member/wal"] {
        assert!(cluster.members[0].data.join(name).is_dir(), "start scripts look for {name}");
    }
}
