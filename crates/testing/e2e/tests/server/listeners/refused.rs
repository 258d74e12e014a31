//! Listen URLs with which a member refuses to start.

use crate::caller::socket_directory;
use testkit::Cluster;

/// Each is refused with one line that names the flag and the URL.
#[tokio::test]
async fn unusable_urls_are_refused() {
    let cases = [
        (
            "--listen-client-urls=https://127.0.0.1:1",
            "TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:1 with HTTPS scheme",
        ),
        (
            "--listen-metrics-urls=https://127.0.0.1:1",
            "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url (https://127.0.0.1:1)",
        ),
        (
            "--listen-peer-urls=https://127.0.0.1:1",
            "cannot listen on TLS for https://127.0.0.1:1: KeyFile and CertFile",
        ),
        (
            "--listen-client-urls=unix://no/such/directory",
            "--listen-client-urls unix://no/such/directory: cannot listen there: No such file or directory",
        ),
    ];
    for (flag, reason) in cases {
        let mut cluster = Cluster::plan("refused-url", 1, &[flag]);
        cluster.start_all();
        let stopped = cluster.members[0].ended().await;
        assert_eq!(stopped.status.code(), Some(1), "{flag}");
        let output = stopped.log;
        assert!(output.contains(reason), "{flag}: {output}");
    }
}

#[tokio::test]
async fn a_client_url_cannot_be_bound_twice() {
    let mut cluster = Cluster::plan("same-url", 1, &[]);
    let url = cluster.members[0].client_url();
    cluster.members[0].flags(&["--listen-client-http-urls", &url]);
    cluster.start_all();
    let stopped = cluster.members[0].ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    let output = stopped.log;
    let reason = "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url";
    assert!(output.contains(&format!("{reason} {url}")), "{output}");
}

/// In etcd, the second socket replaces the first.
#[tokio::test]
async fn a_peer_socket_cannot_be_bound_twice() {
    let mut cluster = Cluster::plan("same-socket", 1, &["--peer-auto-tls"]);
    let sockets = socket_directory();
    let path = sockets.path().join("peers").display().to_string();
    cluster.members[0].flags(&["--listen-peer-urls", &format!("unix://{path},unixs://{path}")]);
    cluster.start_all();
    let stopped = cluster.members[0].ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    let output = stopped.log;
    assert!(
        output.contains(&format!("--listen-peer-urls unixs://{path}: cannot listen there: address in use")),
        "{output}"
    );
    assert!(!std::path::Path::new(&path).exists());
}
