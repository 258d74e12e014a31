//! A member starts with the flags and variables that common deployment tools use.

use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use testkit::Cluster;
use testkit::certificates::{authority, client_tls, sign};

/// Origin, environment, and the flags other than name, data directory and URLs.
const MANIFESTS: [(&str, &str, &str); 8] = [
    (
        "kubeadm for etcd 3.6",
        "",
        "--feature-gates=InitialCorruptCheck=true --snapshot-count=10000 --watch-progress-notify-interval=5s \
         --listen-metrics-urls=http://127.0.0.1:METRICS --cert-file=CERT --key-file=KEY --trusted-ca-file=CA \
         --client-cert-auth=true --peer-cert-file=CERT --peer-key-file=KEY --peer-trusted-ca-file=CA \
         --peer-client-cert-auth=true",
    ),
    (
        "kubeadm for etcd 3.5",
        "",
        "--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s --snapshot-count=10000 \
         --listen-metrics-urls=http://127.0.0.1:METRICS --cert-file=CERT --key-file=KEY --trusted-ca-file=CA \
         --client-cert-auth=true --peer-cert-file=CERT --peer-key-file=KEY --peer-trusted-ca-file=CA \
         --peer-client-cert-auth=true",
    ),
    (
        "Talos",
        "",
        "--auto-tls=false --peer-auto-tls=false --cert-file=CERT --key-file=KEY --client-cert-auth=true \
         --trusted-ca-file=CA --peer-cert-file=CERT --peer-key-file=KEY --peer-client-cert-auth=true \
         --peer-trusted-ca-file=CA --tls-min-version=TLS1.2 --initial-cluster-state=new --feature-gates=InitialCorruptCheck=true \
         --feature-gates=CompactHashCheck=true --watch-progress-notify-interval=5s",
    ),
    (
        "k3s",
        "",
        "--heartbeat-interval=500 --election-timeout=5000 --snapshot-count=10000 --logger=zap --log-outputs=stderr \
         --cert-file=CERT --key-file=KEY --trusted-ca-file=CA --client-cert-auth --peer-cert-file=CERT \
         --peer-key-file=KEY --peer-trusted-ca-file=CA --peer-client-cert-auth \
         --listen-client-http-urls=https://127.0.0.1:HTTP --experimental-initial-corrupt-check=true \
         --experimental-watch-progress-notify-interval=5s --listen-metrics-urls=http://127.0.0.1:METRICS",
    ),
    (
        "kubespray",
        "ETCD_TRUSTED_CA_FILE=CA ETCD_CERT_FILE=CERT ETCD_KEY_FILE=KEY ETCD_CLIENT_CERT_AUTH=true \
         ETCD_PEER_TRUSTED_CA_FILE=CA ETCD_PEER_CERT_FILE=CERT ETCD_PEER_KEY_FILE=KEY ETCD_PEER_CLIENT_CERT_AUTH=True \
         ETCD_TLS_MIN_VERSION=TLS1.2 ETCD_METRICS=basic ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:METRICS ETCD_ELECTION_TIMEOUT=5000 \
         ETCD_HEARTBEAT_INTERVAL=250 ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd ETCD_PROXY=off \
         ETCD_AUTO_COMPACTION_RETENTION=0 ETCD_SNAPSHOT_COUNT=10000 ETCD_QUOTA_BACKEND_BYTES=2147483648 \
         ETCD_MAX_REQUEST_BYTES=1572864 ETCD_LOG_LEVEL=info ETCD_MAX_SNAPSHOTS=5 ETCD_MAX_WALS=5 ETCD_ENABLE_V2=true \
         ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s",
        "",
    ),
    (
        "OpenShift",
        "ETCD_CIPHER_SUITES=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 \
         ETCD_TLS_MIN_VERSION=TLS1.2 ETCD_HEARTBEAT_INTERVAL=100 ETCD_ELECTION_TIMEOUT=1000 ETCD_ENABLE_PPROF=true \
         ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION=200ms ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s \
         ETCD_SOCKET_REUSE_ADDRESS=true ETCD_QUOTA_BACKEND_BYTES=8589934592 ETCD_INITIAL_CLUSTER_STATE=new",
        "--logger=zap --log-level=info --experimental-initial-corrupt-check=true --snapshot-count=10000 \
         --metrics=extensive --listen-metrics-urls=https://127.0.0.1:METRICS --cert-file=CERT --key-file=KEY \
         --trusted-ca-file=CA --client-cert-auth=true --peer-cert-file=CERT --peer-key-file=KEY \
         --peer-trusted-ca-file=CA --peer-client-cert-auth=true",
    ),
    (
        "the Bitnami chart",
        "ETCD_CERT_FILE=CERT ETCD_KEY_FILE=KEY ETCD_CLIENT_CERT_AUTH=true ETCD_TRUSTED_CA_FILE=CA \
         ETCD_PEER_AUTO_TLS=true ETCD_ON_K8S=yes ETCD_START_FROM_SNAPSHOT=no ETCD_DISASTER_RECOVERY=no ETCD_LOG_LEVEL=info \
         ETCD_AUTH_TOKEN=jwt,priv-key=JWT,sign-method=RS256,ttl=10m \
         ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster-k8s ETCD_INITIAL_CLUSTER_STATE=new",
        "",
    ),
    (
        "a typical manual setup",
        "ETCD_LOG_LEVEL=INFO ETCD_GRPC_KEEPALIVE_MIN_TIME=10s",
        "--enable-grpc-gateway=false --auto-compaction-mode=revision --auto-compaction-retention= --corrupt-check-time=1h \
         --compact-hash-check-time=5m --v2-deprecation=gone --discovery-fallback=exit --raft-read-timeout=1s \
         --cert-file= --key-file= --trusted-ca-file= --client-crl-file= --host-whitelist= --log-format= --bcrypt-cost=12 --grpc-keepalive-interval=10m --grpc-keepalive-timeout=10s",
    ),
];

const TOKEN_KEY: &[u8] = include_bytes!("../../../../../server/auth/src/jwt/fixtures/rsa.key");

#[tokio::test]
async fn a_member_starts_with_common_manifests() {
    for (origin, environment, flags) in MANIFESTS {
        println!("the manifest of {origin}");
        let mut cluster = Cluster::plan("manifest", 1, &[]);
        let [metrics, http] = [2, 3].map(|number| format!(":{}", cluster.ports.port(number)));
        let authority = authority(&cluster.directory);
        let pair = sign(&authority, "member", &["127.0.0.1"]);
        let token_key = cluster.directory.join("jwt-token.pem");
        std::fs::write(&token_key, TOKEN_KEY).expect("a key file");
        let file = |path: &Path| path.display().to_string();
        let expand = |text: &str| {
            let text = text.replace(":METRICS", &metrics).replace(":HTTP", &http);
            let text = text.replace("=CERT", &format!("={}", file(&pair.certificate)));
            let text = text.replace("=KEY", &format!("={}", file(&pair.key)));
            let text = text.replace("=CA", &format!("={}", file(&authority.certificate())));
            let text = text.replace("=JWT", &format!("={}", file(&token_key)));
            text.split_whitespace().map(str::to_owned).collect::<Vec<_>>()
        };
        let member = &mut cluster.members[0];
        if format!("{environment}{flags}").contains("=CERT") {
            member.tls = Some(client_tls(authority.certificate(), &pair));
        }
        for variable in expand(environment) {
            let (name, value) = variable.split_once('=').expect("a name and a value");
            member.environment.push((name.to_owned(), value.to_owned()));
        }
        member.arguments.clear();
        member.add_identity_flags();
        member.flags(&["--initial-cluster", &member.pair()]);
        member.arguments.append(&mut expand(flags));
        member.start();
        cluster.leader().await;
        cluster.members[0].signal(Signal::TERM);
        assert_eq!(cluster.members[0].ended().await.status.signal(), Some(15), "{origin}");
    }
}
