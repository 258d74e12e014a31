//! Refuses a start at which an ignored setting would have kept someone out.
//!
//! etcd ignores misplaced and misspelt settings, and all flags beside a configuration file. Most of those only cause a
//! warning here.

use crate::flags::file::Read;
use crate::flags::ignored::{Ignored, intended};
use crate::flags::table::{FLAGS, variable_of};
use crate::flags::{Value, Values};
use crate::settings::{Config, Side};
use std::collections::BTreeMap;
use std::path::PathBuf;
use syntax::Url;

/// The guards that unknown variables probably mean.
pub(super) fn misspelt(environment: &[(String, String)]) -> Vec<Ignored> {
    let unknown = environment.iter().filter(|(name, _)| !FLAGS.iter().any(|flag| flag.has_variable(name)));
    let guard = |(name, value): &(String, String)| {
        let flag = *intended(name.strip_prefix("ETCD_CFG_").or(name.strip_prefix("ETCD_"))?).first()?;
        Ignored::new(flag, value, format!("rename {name} to {}", variable_of(flag.name)))
    };
    unknown.filter_map(guard).collect()
}

/// The guards among the flags and variables beside a configuration file.
pub(super) fn beside_file(given: &BTreeMap<&'static str, Value>, environment: &[(String, String)]) -> Vec<Ignored> {
    let remedy = "set it in the configuration file, or remove its flag or variable";
    let mut ignored = Vec::new();
    for flag in FLAGS {
        let variables = environment.iter().filter(|(name, _)| flag.has_variable(name)).map(|(_, text)| text.clone());
        let values = given.get(flag.name).map(Value::to_string).into_iter().chain(variables);
        ignored.extend(values.filter_map(|value| Ignored::new(flag, &value, remedy.to_owned())));
    }

    ignored.extend(misspelt(environment).into_iter().map(|it| Ignored { remedy: remedy.to_owned(), ..it }));
    ignored
}

/// Adds the first ignored guard to the error of an invalid configuration, because it may be the cause.
pub(super) fn explain(error: String, ignored: &[Ignored]) -> String {
    match ignored.first() {
        Some(Ignored { flag, remedy, .. }) => format!("{error}. Also, {} is ignored: {remedy}", flag.name),
        None => error,
    }
}

/// Fails if a setting that is `ignored`, or has no effect, would refuse someone whom `config` serves.
pub(super) fn check(config: &Config, values: &Values, ignored: &[Ignored], read: Read<'_>) -> Result<(), String> {
    let clients = [&config.listen_client_urls, &config.listen_client_http_urls, &config.listen_metrics_urls];
    let has_client_tls = clients.into_iter().flatten().any(Url::is_secure);
    let has_plain_clients = clients[..2].iter().copied().flatten().any(|url| !url.is_secure());
    let has_peer_tls = config.listen_peer_urls.iter().any(Url::is_secure);
    let security = &config.security;

    // A key outside its section may be meant for either side.
    let differs = |it: &Ignored| [&security.clients, &security.peers].iter().all(|side| !has_value(side, it, read));
    let matters = |it: &&Ignored| match it.flag.name {
        "initial-auth" | "initial-root-password-file" => {
            !values.boolean("initial-auth") && config.auth.initial_root_password.is_none()
        }
        "cors" => config.cors == ["*"],
        "host-whitelist" => has_plain_clients && config.host_whitelist.is_empty(),
        "archive-recipient" => config.archive_location.is_some() && !config.archives_with_recipients(),
        name if name.starts_with("peer-") => has_peer_tls && (lacks(&security.peers, name) || differs(it)),
        name => has_client_tls && (lacks(&security.clients, name) || differs(it)),
    };
    if let Some(Ignored { flag, remedy, .. }) = ignored.iter().find(matters) {
        return Err(format!("{} would restrict access, but is ignored: {remedy}", flag.name));
    }

    check_side(&security.clients, has_client_tls, &config.listen_client_urls, "listen-client-urls")?;
    check_side(&security.peers, has_peer_tls, &config.listen_peer_urls, "listen-peer-urls")
}

/// Fails if the settings of one side ask for certificates, and its ports would not.
fn check_side(side: &Side, has_tls: bool, urls: &[Url], urls_flag: &str) -> Result<(), String> {
    let prefix = side.prefix;
    let has_lists = !side.allowed_names.is_empty() || !side.allowed_hosts.is_empty() || side.revoked.is_some();
    let is_requested = side.needs_certificate || side.authorities.is_some();
    // A member without TLS needs the peers' authority to call those that have it.
    let is_meant = side.needs_certificate
        || !side.allowed_names.is_empty()
        || !side.allowed_hosts.is_empty()
        || (prefix.is_empty() && is_requested);

    if has_tls && side.generates() && (is_requested || has_lists) {
        Err(format!(
            "--{prefix}auto-tls turns off all checks of certificates, so anyone could connect: give --{prefix}cert-file and \
             --{prefix}key-file, or remove the settings of those checks"
        ))
    } else if has_tls && has_lists && !is_requested {
        Err(format!(
            "the allowed names or the revocation list have no effect, because no certificate is requested: also set \
             {prefix}trusted-ca-file"
        ))
    } else if !has_tls && is_meant && urls.iter().any(|url| !url.is_unix()) {
        Err(format!(
            "certificates are to be checked, but --{urls_flag} has no TLS, so anyone could connect: write https:// there, \
             or remove --{prefix}client-cert-auth, --{prefix}trusted-ca-file and any allowed names"
        ))
    } else {
        Ok(())
    }
}

/// What a guard of a port with TLS sets, whichever its side.
fn kind(name: &str) -> &str {
    name.rsplit_once("cert-").map_or(name, |(_, end)| end)
}

/// Whether a port with TLS has no setting of this kind.
fn lacks(side: &Side, name: &str) -> bool {
    match kind(name) {
        "auth" => !side.requires_certificates(),
        "allowed-cn" => side.allowed_names.is_empty(),
        "allowed-hostname" => side.allowed_hosts.is_empty(),
        "client-crl-file" | "peer-crl-file" => side.revoked.is_none(),
        _ => side.authorities.is_none(),
    }
}

/// Whether its setting is at least as strict as the ignored one.
fn has_value(side: &Side, Ignored { flag, value, .. }: &Ignored, read: Read<'_>) -> bool {
    let is_within =
        |names: &[String]| !names.is_empty() && names.iter().all(|it| value.split(',').any(|own| own == it));
    let is_same = |file: &Option<PathBuf>| {
        let path = file.as_ref().map(|path| path.to_string_lossy()).unwrap_or_default();
        path == *value || read(&path).is_ok_and(|content| read(value).is_ok_and(|other| other == content))
    };

    match kind(flag.name) {
        "auth" => side.requires_certificates(),
        "allowed-cn" => is_within(&side.allowed_names),
        "allowed-hostname" => is_within(&side.allowed_hosts),
        "client-crl-file" | "peer-crl-file" => is_same(&side.revoked),
        _ => is_same(&side.authorities),
    }
}

#[cfg(test)]
mod tests {
    use crate::parse_with;

    const CLIENT: &str = "listen-client-urls: https://127.0.0.1:1\nadvertise-client-urls: https://127.0.0.1:1\n\
                          client-transport-security:\n  cert-file: c\n  key-file: k\n";
    const PEER: &str =
        "listen-peer-urls: https://127.0.0.1:2\npeer-transport-security:\n  cert-file: c\n  key-file: k\n";
    const AUTHORITY: &str = "  trusted-ca-file: ca\n";

    /// The refusal of a start with these flags and variables, and with this content of the file `f`. Another file has its own
    /// name as its content.
    fn refusal(words: &str, file: &str) -> Option<String> {
        let (flags, variables): (Vec<&str>, _) = words.split_whitespace().partition(|word| word.starts_with('-'));
        let flags: Vec<String> = flags.into_iter().map(str::to_owned).collect();
        let pairs = variables.iter().filter_map(|word| word.split_once('='));
        let variables: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        parse_with(
            &flags,
            &variables,
            &|path| Ok(if path == "f" { file } else { path.trim_start_matches("./") }.into()),
        )
        .err()
        .map(|exit| exit.message)
    }

    #[test]
    fn a_misplaced_or_misspelt_guard_stops_the_start() {
        for (file, flag) in [
            (format!("{CLIENT}client-cert-auth: true\ntrusted-ca-file: ca"), "client-cert-auth"),
            (format!("{CLIENT}name: m1\ntrusted-ca-file: ca"), "trusted-ca-file"),
            (format!("{CLIENT}  client_cert_auth: yes"), "client-cert-auth"),
            (format!("{CLIENT}  trustd-ca-file: ca"), "trusted-ca-file"),
            (format!("{CLIENT}{AUTHORITY}allowed-cn: [app]"), "client-cert-allowed-cn"),
            (format!("{CLIENT}{AUTHORITY}  client-crl-file: list"), "client-crl-file"),
            (format!("{CLIENT}{AUTHORITY}{PEER}trusted-ca-file: ca"), "peer-trusted-ca-file"),
            (format!("peer-client-cert-auth: true\n{PEER}"), "peer-client-cert-auth"),
            (format!("client-transport-security:\n{AUTHORITY}{CLIENT}"), "trusted-ca-file"),
            (format!("{CLIENT}security:\n{AUTHORITY}"), "trusted-ca-file"),
            (format!("{CLIENT}{AUTHORITY}{PEER}name: m1\ntrusted-ca-file: ca"), "peer-trusted-ca-file"),
            (format!("{CLIENT}{PEER}peer_transport_security:\n{AUTHORITY}"), "peer-trusted-ca-file"),
            (format!("{CLIENT}  ca-file: ca"), "trusted-ca-file"),
            (format!("{CLIENT}{AUTHORITY}  trusted-ca-file:"), "trusted-ca-file"),
            (format!("{CLIENT}  clients:\n    tls:\n      client-cert-auth: true"), "client-cert-auth"),
            (format!("{CLIENT}---\nname: m1\n---\nclient-transport-security:\n{AUTHORITY}"), "trusted-ca-file"),
            (format!("{CLIENT}  trusted-ca-file: other\n{AUTHORITY}"), "trusted-ca-file"),
            (format!("{CLIENT}{AUTHORITY}  allowed-cn: [a]\n  allowed-cn: [a, b]"), "client-cert-allowed-cn"),
            ("archive-location: /b\narchive-recipent: age1".to_owned(), "archive-recipient"),
            ("inital-auth: true".to_owned(), "initial-auth"),
        ] {
            let refusal = refusal("--config-file=f", &file).unwrap_or_default();
            assert!(refusal.starts_with(&format!("f: {flag} would restrict access")), "{file}: {refusal}");
        }
    }

    #[test]
    fn an_ignored_guard_that_changes_nothing_is_no_obstacle() {
        for file in [
            "client-cert-auth: true\ntrusted-ca-file: ca".to_owned(),
            format!("{CLIENT}client-cert-auth: false\ntrusted-ca-file: ''"),
            format!("{CLIENT}{AUTHORITY}client-cert-auth: true\ntrusted-ca-file: ca\nclient-cert-file: c"),
            format!("{CLIENT}{AUTHORITY}{AUTHORITY}host_whitelist: [a]"),
            format!("{CLIENT}{AUTHORITY}{PEER}  trusted-ca-file: peers\ntrusted-ca-file: ./ca"),
            "peer-transport-security:\n  trusted-ca-file: ca\ncors_: https://a:1".to_owned(),
        ] {
            assert_eq!(refusal("--config-file=f", &file), None, "{file}");
        }
    }

    #[test]
    fn flags_and_variables_count_too() {
        let tls = "--listen-client-urls=https://127.0.0.1:1 --advertise-client-urls=https://127.0.0.1:1 \
                   --cert-file=c --key-file=k";
        for (words, text) in [
            ("--config-file=f --client-cert-auth".to_owned(), "set it in the configuration file"),
            ("--config-file=f ETCD_TRUSTED_CA_FILE=ca".to_owned(), "set it in the configuration file"),
            ("--config-file=f ETCD_CA_FILE=ca".to_owned(), "set it in the configuration file"),
            (format!("{tls} --initial-auth ETCD_CLIENT_CERTAUTH=true"), "Also, client-cert-auth is ignored"),
            (format!("{tls} ETCD_TRUSTED_CAFILE=ca"), "rename ETCD_TRUSTED_CAFILE to ETCD_TRUSTED_CA_FILE"),
            (format!("{tls} --client-cert-allowed-cn=app"), "also set trusted-ca-file"),
            (format!("{tls} --client-crl-file=list"), "also set trusted-ca-file"),
            (format!("{tls} ETCD_CFG_TRUSTED_CA_FILE=ca"), "rename ETCD_CFG_TRUSTED_CA_FILE to ETCD_TRUSTED_CA_FILE"),
            (
                "--listen-peer-urls=https://127.0.0.1:2 --peer-auto-tls --peer-client-cert-auth".to_owned(),
                "auto-tls turns off",
            ),
            ("--cert-file=c --key-file=k --trusted-ca-file=ca".to_owned(), "--listen-client-urls has no TLS"),
            ("--peer-cert-allowed-cn=member".to_owned(), "--listen-peer-urls has no TLS"),
            ("--peer-client-cert-auth --peer-trusted-ca-file=ca".to_owned(), "--listen-peer-urls has no TLS"),
        ] {
            let refusal = refusal(&words, CLIENT).unwrap_or_default();
            assert!(refusal.contains(text), "{words}: {refusal}");
        }

        assert_eq!(refusal(&format!("{tls} ETCD_PORT=tcp://10.0.0.1:2379 ETCD_CERT=c ETCD_CORES=2"), ""), None);
        assert_eq!(refusal("--config-file=f --client-cert-auth", &format!("{CLIENT}{AUTHORITY}")), None);
    }
}
