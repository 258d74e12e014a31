//! The configuration file. It is either accepted, or refused with a message that names it.

use config::{Action, parse_with};

const PATH: &str = "etcd.yml";

/// The input is the content of the file. No other file exists.
pub fn parse(bytes: &[u8]) {
    let read = |path: &str| if path == PATH { Ok(bytes.to_vec()) } else { Err("there is no such file".to_owned()) };
    match parse_with(&[format!("--config-file={PATH}")], &[], &read) {
        Ok(action) => assert!(matches!(action, Action::Run(..)), "{action:?}"),
        Err(exit) => {
            assert_eq!(exit.code, 1);
            assert!(exit.message.starts_with(&format!("{PATH}:")), "{}", exit.message);
        }
    }
}

/// Files as installers write them, the rarer forms of YAML, and UTF-16.
pub fn seeds() -> Vec<Vec<u8>> {
    let rare = "%YAML 1.1\n---\nx: &tls {cert-file: a.pem, key-file: 'a.key'}\nname: &name !!str m1\ndata-dir: *name\n\
                client-transport-security:\n  <<: [*tls, {auto-tls: no}]\npeer-transport-security:\n  <<: *tls\n\
                ? log-outputs\n: - \"a\\x2elog\"\nenable-log-rotation: on\nlog-rotation-config-json: |\n  \
                {\"maxsize\": 1, \"maxage\": 2}\ninitial-cluster-token: >-\n  a\n  b\nsnapshot-count: 0x1_0\n\
                quota-backend-bytes: 8e+9\ngrpc-keepalive-timeout: 1m0.5s\nauth-token: jwt,ttl=1m\n...\n---\na: ~\n";
    let texts = [
        include_str!("../../e2e/tests/server/start/files/every-key.yml"),
        include_str!("../../e2e/tests/server/start/files/k3s.yml"),
        include_str!("../../e2e/tests/server/start/files/role.yml"),
        include_str!("../../e2e/tests/server/start/files/operator.json"),
        rare,
    ];
    let with_ports =
        |text: &str| text.replace("PEER", "1").replace("CLIENT", "2").replace("METRICS", "3").replace("HTTP", "4");
    let utf16 = "\u{FEFF}name: m1\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    texts.into_iter().map(|text| with_ports(text).into_bytes()).chain([utf16]).collect()
}
