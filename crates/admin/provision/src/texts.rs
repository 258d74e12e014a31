//! The configuration files and scripts in the folders.

use std::path::Path;

use proto::etcdserverpb::Member;
use serde_json::Value;
use syntax::hex;

use crate::admin::LIFETIME_DEFAULT;
use crate::adoption::Values;
use crate::choices::Choices;
use crate::error::{Error, Result};
use crate::host::Host;
use crate::login::Login;
use crate::settings::Settings;

/// The package's unit can write only here.
pub const STATE_DIRECTORY: &str = "/var/lib/etcd";
/// Where the members of an adopted cluster have their folders, because [`STATE_DIRECTORY`] is often their data directory.
pub const ADOPTED_DIRECTORY: &str = "/var/lib/etcd-members";
/// The settings that follow from the address of a host.
pub const URL_SETTINGS: [&str; 4] =
    ["listen-client-urls", "advertise-client-urls", "listen-peer-urls", "initial-advertise-peer-urls"];

/// The part of `etcd.yaml` that is the same for all members.
pub fn common(token: &str, choices: &Choices) -> String {
    let lifetime = match choices.lifetime.unwrap_or(LIFETIME_DEFAULT).as_secs() {
        seconds if seconds % 3600 == 0 => format!("{}h", seconds / 3600),
        seconds => format!("{seconds}s"),
    };
    let setting = |name: &str, value: Option<String>, example: &str| match value {
        Some(value) => format!("{name}: {}", Value::from(value)),
        None => format!("#{name}: {example}"),
    };
    let archive = setting("archive-location", choices.archive.clone(), "/mnt/backup/etcd");
    let retain = setting("archive-retain", choices.retain.map(|it| it.to_string()), "30d");
    let recipient =
        setting("archive-recipient", Some(choices.recipients.join(",")).filter(|it| !it.is_empty()), "age1...");

    format!(
        "\
# The settings of all members. Change them in admin/common.yaml, and run: etcdutl cluster apply
initial-cluster-token: {token}
# The cluster begins only when all initial members run. One that has data then prevents a second, empty cluster.
strict-first-start: true

# Relative paths start at the folder of this file.
paths-relative-to-file: true
data-dir: data

# The member writes the files in tls/, and renews them after half of their lifetime.
# A plain certificate for the client port comes from authority/ instead.
issued-cert-lifetime: {lifetime}
client-transport-security:
  issuer-file: authority/client-issuer.pem
  trusted-ca-file: authority/client-ca.pem
  cert-file: tls/server.pem
  key-file: tls/server-key.pem
  client-cert-auth: true
peer-transport-security:
  issuer-file: authority/peer-issuer.pem
  trusted-ca-file: authority/peer-ca.pem
  cert-file: tls/peer.pem
  key-file: tls/peer-key.pem
  client-cert-auth: true
  # Only members have certificates of this authority, so a peer may connect from any of its addresses.
  skip-client-san-verification: true

# Creates the user root and enables authentication, before the first client is served.
initial-auth: true
# Keeps one hour of history.
auto-compaction-retention: 1h
# A member that has lost its data joins again, and a new one gets its vote when it has caught up.
auto-rejoin: true
auto-promote-learners: true

# Continuous backup, by one member at a time.
{archive}
{retain}
{recipient}

#audit-log: audit.log
#audit-read-prefixes: /secrets/
#enable-log-rotation: true
"
    )
}

/// `etcd.yaml`. `state` is `new` or `existing`.
pub fn configuration(host: &Host, initial_cluster: &str, state: &str, common: &str) -> Result<Settings> {
    let (name, listening) = (Value::from(host.name.as_str()), host.listening());
    let text = format!(
        "\
# Start this member with: etcd --config-file etcd.yaml
name: {name}
listen-client-urls: {}
advertise-client-urls: {}
listen-peer-urls: {}
initial-advertise-peer-urls: {}
# Serves /metrics and /health without a certificate.
#listen-metrics-urls: http://127.0.0.1:2381

# `etcdutl cluster apply` maintains these. With the state existing, a member never begins an empty cluster.
initial-cluster: {}
initial-cluster-state: {state}

{common}",
        listening.client_url(),
        host.client_url(),
        listening.peer_url(),
        host.peer_url(),
        Value::from(initial_cluster),
    );
    let unusable = || Error::Argument("admin/common.yaml must have one unindented setting on each line".to_owned());
    Settings::parse(Path::new("etcd.yaml"), text)
        .ok()
        .filter(|it| it.has("peer-transport-security") || it.has("initial-cluster-token"))
        .ok_or_else(unusable)
}

/// `etcd.default`
pub fn unit_settings(directory: &str, name: &str) -> String {
    format!(
        "\
# This is /etc/default/etcd on the host, which has the folder at {directory}/{name}.
ETCD_CONFIG_FILE={directory}/{name}/etcd.yaml
# These clear the defaults of the unit, which the file replaces.
ETCD_NAME=
ETCD_DATA_DIR=

# For an archive at s3://. Variables for all members belong in admin/archive.env.
#AWS_ENDPOINT_URL=https://s3.example.com
#AWS_REGION=us-east-1
#AWS_ACCESS_KEY_ID=
#AWS_SECRET_ACCESS_KEY=
# At gs://.
#GOOGLE_APPLICATION_CREDENTIALS=
# At az://.
#AZURE_STORAGE_ACCOUNT_NAME=
#AZURE_STORAGE_ACCOUNT_KEY=
"
    )
}

/// These settings as YAML. A value in JSON is valid there too.
pub fn yaml(values: &Values) -> String {
    let entry = |(name, value): (&String, &Value)| match value {
        Value::Object(section) => {
            format!("{name}:\n{}", yaml(section).lines().map(|line| format!("  {line}\n")).collect::<String>())
        }
        _ => format!("{name}: {value}\n"),
    };
    values.iter().map(entry).collect()
}

/// The value of `initial-cluster`. A member that has not started has its id in place of a name.
pub fn initial_cluster(members: &[Member]) -> String {
    let entries = members.iter().flat_map(|member| {
        let name = if member.name.is_empty() { hex(member.id) } else { member.name.clone() };
        member.peer_urls.iter().map(move |url| format!("{name}={url}"))
    });
    let mut entries: Vec<String> = entries.collect();
    entries.sort();
    entries.join(",")
}

/// The `settings` for a member that joins this cluster.
pub fn joining(settings: Settings, initial_cluster: &str) -> Result<Settings> {
    settings.set("initial-cluster", Some(initial_cluster))?.set("initial-cluster-state", Some("existing"))
}

/// Who uses a folder with credentials.
#[derive(Clone, Copy)]
pub enum User<'a> {
    /// That of an adopted cluster may lack parts of this.
    Operator(&'a Login),
    Application,
}

/// `env`. It finds its own folder by searching for `id`, so that the folder can be moved.
pub fn env(user: &str, id: u64, kind: User<'_>) -> String {
    let marker = format!("folder-{id:016x}");
    let (has_authorities, has_pair) = match kind {
        User::Operator(login) => (login.authorities.is_some(), login.pair.is_some()),
        User::Application => (true, true),
    };

    let mut lines = String::new();
    for (name, file, exists) in
        [("CACERT", "ca", has_authorities), ("CERT", "cert", has_pair), ("KEY", "key", has_pair)]
    {
        lines += &match exists {
            true => format!("\n    export ETCDCTL_{name}=\"$etcd_folder/{file}.pem\""),
            false => format!("\n    unset ETCDCTL_{name}"),
        };
    }
    if let User::Operator(login) = kind {
        lines += "\n    export ETCDUTL_ADMIN=\"$etcd_folder\"";
        if login.user.is_some() {
            lines += "\n    export ETCDCTL_USER=\"$(cat \"$etcd_folder/user\")\"\n    unset ETCDCTL_PASSWORD";
        }
    }

    format!(
        r#"# Sets up etcdctl for the user {user}. Load it into a shell with: . ./env

# bash and zsh know the path of this file. Other shells have it open.
etcd_folder= etcd_pid=
read -r etcd_pid etcd_file 2>/dev/null </proc/self/stat || true
for etcd_file in "${{BASH_SOURCE:-$0}}" /proc/$etcd_pid/fd/12 /proc/$etcd_pid/fd/11 /proc/$etcd_pid/fd/10 ./env; do
    if [ -f "$etcd_file" ] && grep -qs -- {marker} "$etcd_file"; then
        etcd_folder=$(dirname -- "$(readlink -f -- "$etcd_file")")
        break
    fi
done
if [ -n "$etcd_folder" ]; then
    export ETCDCTL_ENDPOINTS="$(tr -d '[:space:]' <"$etcd_folder/endpoints")"{lines}
    unset etcd_file etcd_folder etcd_pid
else
    echo "env: this shell cannot find the file's folder; change to it, and run: . ./env" >&2
    false
fi
"#
    )
}
