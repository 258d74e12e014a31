//! Refuses a start at which an ignored setting would have kept someone out.
//!
//! etcd ignores misplaced and misspelt settings, and all flags beside a configuration file. Most of those only cause a
//! warning here.

use crate::flags::table::{FLAGS, Flag, keys};
use crate::flags::{Values, hint};
use crate::settings::{Config, Side};
use syntax::Url;

/// The flags that restrict who is served.
const GUARDS: [&str; 14] = [
    "client-cert-auth",
    "trusted-ca-file",
    "client-crl-file",
    "client-cert-allowed-cn",
    "client-cert-allowed-hostname",
    "peer-client-cert-auth",
    "peer-trusted-ca-file",
    "peer-crl-file",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "initial-auth",
    "initial-root-password-file",
    "cors",
    "host-whitelist",
];

/// One of those flags, with a restricting value that has no effect.
pub(crate) struct Ignored {
    flag: &'static Flag,
    /// Where the value is, and what to do.
    remedy: String,
}

impl Ignored {
    /// `None` unless the flag is a guard, and `value` turns it on.
    pub fn new(flag: &'static Flag, value: &str, remedy: String) -> Option<Ignored> {
        let is_off = ["", "*", "0", "f", "false", "n", "no", "off"].contains(&value.trim().to_lowercase().as_str());
        (GUARDS.contains(&flag.name) && !is_off).then_some(Ignored { flag, remedy })
    }
}

/// The flag that an unknown name probably means. `section` is the one that precedes or contains it, with its dot.
pub(crate) fn intended(section: &str, name: &str) -> Option<&'static Flag> {
    let name = name.trim_start_matches('-').to_ascii_lowercase().replace('_', "-");
    let spellings = |flag: &Flag| keys(flag).filter_map(|key| key.strip_prefix(section)).collect::<Vec<_>>();
    let guards = || FLAGS.iter().filter(|flag| GUARDS.contains(&flag.name));

    let exact = FLAGS.iter().find(|flag| spellings(flag).contains(&name.as_str()));
    exact.or_else(|| FLAGS.iter().find(|flag| flag.name == name)).or_else(|| {
        let closest = hint::closest(&name, guards().flat_map(spellings).chain(GUARDS))?;
        intended(section, closest)
    })
}

/// Fails if one of the `ignored` settings would refuse someone whom `config` serves.
pub(crate) fn check(config: &Config, values: &Values, ignored: &[Ignored]) -> Result<(), String> {
    let clients = [&config.listen_client_urls, &config.listen_client_http_urls, &config.listen_metrics_urls];
    let has_client_tls = clients.into_iter().flatten().any(Url::is_secure);
    let has_peer_tls = config.listen_peer_urls.iter().any(Url::is_secure);
    let security = &config.security;

    let matters = |name: &str| match name {
        "initial-auth" | "initial-root-password-file" => {
            !values.boolean("initial-auth") && config.auth.initial_root_password.is_none()
        }
        "cors" => config.cors.is_empty(),
        "host-whitelist" => config.host_whitelist.is_empty(),
        _ if name.starts_with("peer-") => has_peer_tls && lacks(&security.peers, name),
        _ => has_client_tls && lacks(&security.clients, name),
    };
    if let Some(Ignored { flag, remedy }) = ignored.iter().find(|it| matters(it.flag.name)) {
        return Err(format!("{} would restrict access, but is ignored: {remedy}", flag.name));
    }

    for (side, has_tls) in [(&security.clients, has_client_tls), (&security.peers, has_peer_tls)] {
        let has_names = !side.allowed_names.is_empty() || !side.allowed_hosts.is_empty();
        if has_tls && has_names && !side.needs_certificate && side.authorities.is_none() {
            return Err(format!(
                "the allowed names of certificates have no effect, because none is requested: add --{}trusted-ca-file",
                side.prefix
            ));
        }
    }
    Ok(())
}

/// Whether the flag would make a port with TLS stricter.
fn lacks(side: &Side, name: &str) -> bool {
    let is_lacking = match name.rsplit_once("cert-").map_or(name, |(_, end)| end) {
        "auth" => !side.requires_certificates(),
        "allowed-cn" => side.allowed_names.is_empty(),
        "allowed-hostname" => side.allowed_hosts.is_empty(),
        "client-crl-file" | "peer-crl-file" => side.revoked.is_none(),
        _ => side.authorities.is_none(),
    };
    // As in etcd, a generated certificate turns all checks off.
    is_lacking && !side.generates()
}

#[cfg(test)]
mod tests {
    use crate::parse_with;

    const CLIENT: &str = "listen-client-urls: https://127.0.0.1:1\nadvertise-client-urls: https://127.0.0.1:1\n\
                          client-transport-security:\n  cert-file: c\n  key-file: k\n";
    const PEER: &str =
        "listen-peer-urls: https://127.0.0.1:2\npeer-transport-security:\n  cert-file: c\n  key-file: k\n";
    const AUTHORITY: &str = "  trusted-ca-file: ca\n";

    /// The refusal of a start with these flags and variables, and with `file` as the content of every file.
    fn refusal(words: &str, file: &str) -> Option<String> {
        let (flags, variables): (Vec<&str>, _) = words.split_whitespace().partition(|word| word.starts_with('-'));
        let flags: Vec<String> = flags.into_iter().map(str::to_owned).collect();
        let pairs = variables.iter().filter_map(|word| word.split_once('='));
        let variables: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        parse_with(&flags, &variables, &|_| Ok(file.into())).err().map(|exit| exit.message)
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
            format!("{CLIENT}  client-cert-auth: true\n  client-cert-auth: false"),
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
            (format!("{tls} ETCD_TRUSTED_CAFILE=ca"), "rename ETCD_TRUSTED_CAFILE to ETCD_TRUSTED_CA_FILE"),
            (format!("{tls} --client-cert-allowed-cn=app"), "add --trusted-ca-file"),
        ] {
            let refusal = refusal(&words, CLIENT).unwrap_or_default();
            assert!(refusal.contains(text), "{words}: {refusal}");
        }

        assert_eq!(refusal("--config-file=f --client-cert-auth", &format!("{CLIENT}{AUTHORITY}")), None);
    }
}
