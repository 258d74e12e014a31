//! Members that are started with a configuration file.

use proto::etcdserverpb::MemberListRequest;
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use testkit::certificates::{authority, client_tls, sign};
use testkit::{Cluster, Stopped};

/// Typical files: origin, file name, and text with placeholders for ports, directories and certificates.
const FILES: [(&str, &str, &str); 4] = [
    ("by hand, from etcd's sample", "etcd.conf.yml", include_str!("files/every-key.yml")),
    ("by k3s", "config", include_str!("files/k3s.yml")),
    ("by an Ansible role", "etcd.yaml", include_str!("files/role.yml")),
    ("by an operator", "etcd.json", include_str!("files/operator.json")),
];

/// A member that is configured only by its file.
struct Configured {
    cluster: Cluster,
    file: PathBuf,
}

impl Configured {
    fn new(name: &str, text: &str) -> Configured {
        let mut cluster = Cluster::plan("configured", 1, &[]);
        let authority = authority(&cluster.directory);
        let pair = sign(&authority, "member", &["127.0.0.1"]);
        let member = &mut cluster.members[0];
        if text.contains("CERT") {
            member.tls = Some(client_tls(authority.certificate(), &pair));
        }
        let shown = |path: &Path| path.display().to_string();
        let text = [
            ("DIR", shown(&cluster.directory)),
            ("CERT", shown(&pair.certificate)),
            ("KEY", shown(&pair.key)),
            ("CA", shown(&authority.certificate())),
            ("CLIENT", member.client_port.to_string()),
            ("PEER", member.peer_port.to_string()),
            ("METRICS", cluster.ports.port(2).to_string()),
            ("HTTP", cluster.ports.port(3).to_string()),
        ]
        .iter()
        .fold(text.to_owned(), |text, (placeholder, value)| fill(&text, placeholder, value));
        let file = cluster.directory.join(name);
        std::fs::write(&file, text).expect("the directory can be written");
        member.arguments = vec!["--config-file".to_owned(), shown(&file)];
        Configured { cluster, file }
    }

    async fn run(&mut self) {
        self.cluster.start_all();
        self.cluster.leader().await;
    }

    async fn stop(&mut self) -> Stopped {
        self.cluster.members[0].signal(Signal::TERM);
        let stopped = self.cluster.members[0].ended().await;
        assert_eq!(stopped.status.signal(), Some(15));
        stopped
    }
}

/// Replaces an upper-case placeholder, unless it is part of a longer name.
fn fill(text: &str, placeholder: &str, value: &str) -> String {
    let is_part = |letter: Option<char>| letter.is_some_and(|letter| letter.is_ascii_uppercase() || letter == '_');
    let (mut filled, mut rest) = (String::new(), text);
    while let Some(at) = rest.find(placeholder) {
        let (before, after) = (&rest[..at], &rest[at + placeholder.len()..]);
        let is_whole = !is_part(before.chars().next_back()) && !is_part(after.chars().next());
        filled.push_str(before);
        filled.push_str(if is_whole { value } else { placeholder });
        rest = after;
    }
    filled + rest
}

#[tokio::test]
async fn a_member_starts_with_typical_files() {
    for (written, name, text) in FILES {
        println!("a file that was written {written}");
        let mut configured = Configured::new(name, text);
        configured.run().await;
        let output = configured.stop().await.log;
        let loaded = "loaded server configuration, other configuration command line flags and environment variables will \
                      be ignored if provided";
        assert!(output.contains(loaded), "{output}");
    }
}

#[tokio::test]
async fn etcd_config_file_overrides_flags() {
    let mut configured = Configured::new("etcd.yml", FILES[0].2);
    let file = configured.file.display().to_string();
    let member = &mut configured.cluster.members[0];
    member.environment = vec![("ETCD_CONFIG_FILE".to_owned(), file), ("ETCD_NAME".to_owned(), "m3".to_owned())];
    member.arguments = ["--name", "m2", "--discovery-password=hunter2"].map(str::to_owned).to_vec();
    configured.run().await;
    let members =
        configured.cluster.client().member_list(MemberListRequest::default()).await.expect("the members").members;
    assert_eq!(members[0].name, "m1");
    let output = configured.stop().await.log;
    assert!(output.contains("\"ignored\":[\"--discovery-password\",\"--name\",\"ETCD_NAME\"]"), "{output}");
    assert!(!output.contains("hunter2"), "{output}");
}

#[tokio::test]
async fn an_unusable_file_fails_the_start() {
    let mut configured = Configured::new("etcd.yml", "name: m1\nheartbeat-interval: 100ms\n");
    let file = configured.file.display().to_string();
    let missing = format!("{file}.bak");
    for (path, message) in [
        (&file, format!("etcd: {file}:2: heartbeat-interval: invalid value \"100ms\"; it takes a whole number")),
        (&missing, format!("etcd: cannot read the configuration file {missing}: there is no such file")),
    ] {
        configured.cluster.members[0].arguments = vec![format!("--config-file={path}")];
        configured.cluster.start_all();
        let stopped = configured.cluster.members[0].ended().await;
        assert_eq!(stopped.status.code(), Some(1));
        let output = stopped.log;
        assert!(output.lines().any(|line| line.starts_with(&message)), "{message} is missing: {output}");
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use serde_json::Value;
    use std::collections::BTreeMap;

    /// Fields of the start record that identify the program, or a setting that is always on in Quorate.
    const OWN: [&str; 8] =
        ["ts", "caller", "etcd-version", "git-sha", "go-version", "go-os", "go-arch", "initial-corrupt-check"];

    /// The result of a start: cluster id, members, storage version, and the logged settings.
    async fn effect(configured: &mut Configured) -> (u64, String, Value, BTreeMap<String, Value>) {
        configured.run().await;
        let member = &configured.cluster.members[0];
        let list = member.client().member_list(MemberListRequest::default()).await.expect("the members");
        // The storage version is set in the background.
        let status = async || member.status().await.filter(|status| status.storage_version == "3.7.0");
        let status = testkit::until("the storage version is set", status).await;
        let output = configured.stop().await.log;
        let mut records = output.lines().filter_map(|line| serde_json::from_str::<BTreeMap<String, Value>>(line).ok());
        let record = records.rfind(|record| record.get("msg").is_some_and(|text| text == "starting an etcd server"));
        let mut record = record.unwrap_or_else(|| panic!("no record of the start: {output}"));
        record.retain(|name, _| !OWN.contains(&name.as_str()));
        let versions = Value::from(status.storage_version);
        (list.header.expect("a header").cluster_id, format!("{:?}", list.members), versions, record)
    }

    #[tokio::test]
    async fn the_same_file_has_the_same_effect() {
        for (written, name, text) in FILES {
            println!("a file that was written {written}");
            let mut configured = Configured::new(name, text);
            configured.cluster.members[0].program = testkit::etcd_3_7("etcd");
            let theirs = effect(&mut configured).await;
            for entry in std::fs::read_dir(&configured.cluster.directory).expect("the directory can be read") {
                let path = entry.expect("an entry").path();
                if path.join("member").is_dir() {
                    std::fs::remove_dir_all(path).expect("the data can be removed");
                }
            }
            configured.cluster.members[0].program = testkit::our_program();
            let ours = effect(&mut configured).await;
            assert_eq!(ours, theirs, "a file that was written {written}");
        }
    }
}
