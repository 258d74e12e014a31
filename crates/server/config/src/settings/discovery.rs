//! The `--discovery-…` flags: where a member without data finds the other members.

use super::security::path;
use crate::flags::table::FLAGS;
use crate::flags::{Value, Values};
use std::path::PathBuf;
use std::time::Duration;
use telemetry::logging::{Level, Record};
use tls::Pair;

/// The source of the initial members, in place of `--initial-cluster`.
#[derive(Clone, Debug, PartialEq)]
pub enum Discovery {
    /// DNS SRV records.
    Srv {
        /// `--discovery-srv`. If it is empty, only a member with data can start, as in etcd.
        domain: String,
        /// `--discovery-srv-name`
        name: String,
    },
    /// Another cluster, at which the members register.
    Service(Box<DiscoveryService>),
}

/// How to reach the discovery service.
#[derive(Clone, Debug, PartialEq)]
pub struct DiscoveryService {
    /// Names the new cluster at the service. It also replaces `--initial-cluster-token`.
    pub token: String,
    /// The client URLs of the service. Never empty.
    pub endpoints: Vec<String>,
    /// The timeout of a connection attempt. `None` selects the client's default, as for the next five fields.
    pub dial_timeout: Option<Duration>,
    /// The timeout of a request.
    pub request_timeout: Option<Duration>,
    /// The idle time before a ping.
    pub keepalive_time: Option<Duration>,
    /// The timeout of a ping.
    pub keepalive_timeout: Option<Duration>,
    /// The largest request, in bytes.
    pub request_bytes_max: Option<usize>,
    /// The largest response, in bytes.
    pub response_bytes_max: Option<usize>,
    /// Whether endpoints without a scheme use TLS.
    pub uses_tls: bool,
    /// The trusted CA certificates.
    pub authorities: Option<PathBuf>,
    /// The client certificate.
    pub pair: Option<Pair>,
    /// The name that the certificate of the service must have, in place of its host.
    pub server_name: Option<String>,
    /// Accept any certificate.
    pub skips_verification: bool,
    /// The identity of this member at the service.
    pub login: Option<Login>,
}

/// Credentials for the discovery service. `Debug` does not show them.
#[derive(Clone, PartialEq)]
pub enum Login {
    /// A name and a password.
    User(String, String),
    /// An auth token.
    Token(String),
}

impl std::fmt::Debug for Login {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("<hidden>")
    }
}

impl Discovery {
    /// Reads the flags, and rejects the combinations that etcd rejects.
    pub(super) fn new(values: &Values, records: &mut Vec<Record>) -> Result<Option<Discovery>, String> {
        let (domain, name) = (values.text("discovery-srv"), values.text("discovery-srv-name"));
        let token = values.text("discovery-token");
        let endpoints = match values.get("discovery-endpoints") {
            Value::List(endpoints) => endpoints,
            _ => Vec::new(),
        };
        let sources = [
            ("--initial-cluster", has_initial_cluster(values)),
            ("--discovery-endpoints", !endpoints.is_empty()),
            ("--discovery-srv", !domain.is_empty()),
        ];
        let given: Vec<&str> = sources.iter().filter(|(_, is_given)| *is_given).map(|(flag, _)| *flag).collect();
        if given.len() > 1 {
            return Err(format!(
                "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
                 \"discovery-endpoints\" or \"discovery-srv\" ({})",
                given.join(", ")
            ));
        }
        if token.is_empty() != endpoints.is_empty() {
            return Err("both --discovery-token and --discovery-endpoints must be set".to_owned());
        }
        if endpoints.iter().any(|endpoint| endpoint.trim().is_empty()) {
            return Err("--discovery-endpoints must not contain empty endpoints".to_owned());
        }
        let lacks_domain = !name.is_empty() && !values.is_from_file() && !values.is_given("initial-cluster");
        let discovery = if !endpoints.is_empty() {
            Some(Discovery::Service(Box::new(service(values, token, endpoints)?)))
        } else {
            (!domain.is_empty() || lacks_domain).then_some(Discovery::Srv { domain, name })
        };
        records.extend(unused_flags(values, discovery.as_ref()));
        Ok(discovery)
    }
}

/// In a file, etcd treats the default value as unset.
fn has_initial_cluster(values: &Values) -> bool {
    let text = values.text("initial-cluster");
    let is_default = values.is_from_file() && text == "default=http://localhost:2380";
    values.is_given("initial-cluster") && !text.is_empty() && !is_default
}

fn service(values: &Values, token: String, endpoints: Vec<String>) -> Result<DiscoveryService, String> {
    let duration = |name| Some(values.duration(name)).filter(|time| !time.is_zero());
    let bytes = |name| usize::try_from(values.int(name)).ok().filter(|bytes| *bytes > 0);
    let pair = match (path(values, "discovery-cert"), path(values, "discovery-key")) {
        (None, None) => None,
        (Some(certificate), Some(key)) => Some(Pair { certificate, key }),
        _ => return Err("both --discovery-cert and --discovery-key must be set".to_owned()),
    };
    let authorities = path(values, "discovery-cacert");
    let server_name = Some(values.text("discovery-server-name")).filter(|name| !name.is_empty());
    let skips_verification = values.boolean("discovery-insecure-skip-tls-verify");
    let has_tls_flag = pair.is_some() || authorities.is_some() || server_name.is_some() || skips_verification;
    Ok(DiscoveryService {
        token,
        endpoints,
        dial_timeout: duration("discovery-dial-timeout"),
        request_timeout: duration("discovery-request-timeout"),
        keepalive_time: duration("discovery-keepalive-time"),
        keepalive_timeout: duration("discovery-keepalive-timeout"),
        request_bytes_max: bytes("discovery-max-request-bytes"),
        response_bytes_max: bytes("discovery-max-recv-bytes"),
        uses_tls: has_tls_flag || !values.boolean("discovery-insecure-transport"),
        authorities,
        pair,
        server_name,
        skips_verification,
        login: login(values)?,
    })
}

/// As in etcd, there is no login without both a name and a password.
fn login(values: &Values) -> Result<Option<Login>, String> {
    let (user, password) = (values.text("discovery-user"), values.text("discovery-password"));
    let token = values.text("discovery-auth-token");
    if !token.is_empty() {
        if !user.is_empty() || !password.is_empty() {
            return Err("discovery-config.client.auth takes either a token, or a username and a password".to_owned());
        }
        return Ok(Some(Login::Token(token)));
    }
    let (name, password) = user.split_once(':').filter(|_| password.is_empty()).unwrap_or((&user, &password));
    Ok((!name.is_empty() && !password.is_empty()).then(|| Login::User(name.to_owned(), password.to_owned())))
}

/// A warning for each flag that lacks the flag that it depends on.
fn unused_flags(values: &Values, discovery: Option<&Discovery>) -> Vec<Record> {
    let mut records = Vec::new();
    for flag in FLAGS.iter().filter(|flag| flag.name.starts_with("discovery-")) {
        let reason = match (flag.name, discovery) {
            ("discovery-srv" | "discovery-srv-name", Some(Discovery::Srv { .. })) => continue,
            ("discovery-srv-name", _) => "it only applies with --discovery-srv",
            ("discovery-user" | "discovery-password", Some(Discovery::Service(service))) if service.login.is_none() => {
                "a login needs both --discovery-user and --discovery-password"
            }
            (_, Some(Discovery::Service(_))) => continue,
            _ => "it only applies with --discovery-endpoints",
        };
        let value = values.get(flag.name);
        if value != flag.default_value() {
            let record = Record::new(Level::Warn, "flag has no effect").with("flag", flag.name);
            records.push(record.with("value", flag.redact(&value.to_string())).with("reason", reason));
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Config, parse_with};

    fn run(line: &str, file: &str) -> Result<Config, String> {
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        match parse_with(&arguments, &[], &|_| Ok(file.as_bytes().to_vec())) {
            Ok(Action::Run(config, records)) => {
                assert!(!format!("{config:?}{records:?}").contains("hunter2"), "{line}");
                Ok(*config)
            }
            Ok(other) => panic!("{line}: {other:?}"),
            Err(exit) => Err(exit.message),
        }
    }

    const SERVICE: &str = "--discovery-token t --discovery-endpoints a:1";

    #[test]
    fn conflicting_flags_are_named() {
        for (line, expected) in [
            ("--discovery-srv d --initial-cluster a=http://a:1".to_owned(), "(--initial-cluster, --discovery-srv)"),
            (format!("{SERVICE} --discovery-srv d"), "(--discovery-endpoints, --discovery-srv)"),
            ("--discovery-endpoints a:1".to_owned(), "both --discovery-token and --discovery-endpoints must be set"),
            (format!("{SERVICE},"), "--discovery-endpoints must not contain empty endpoints"),
            (format!("{SERVICE} --discovery-key k"), "both --discovery-cert and --discovery-key must be set"),
        ] {
            let message = run(&line, "").unwrap_err();
            assert!(message.ends_with(expected), "{line}: {message}");
        }
    }

    #[test]
    fn the_password_may_follow_the_name() {
        let config = run(&format!("{SERVICE} --discovery-user me:hunter2 --initial-cluster-token other"), "").unwrap();
        assert_eq!(config.initial_cluster_token, "t");
        let Some(Discovery::Service(service)) = config.discovery else { panic!("{config:?}") };
        assert_eq!(service.login, Some(Login::User("me".to_owned(), "hunter2".to_owned())));
    }

    #[test]
    fn a_file_has_keys_without_flags() {
        let file = "initial-cluster: default=http://localhost:2380\ndiscovery-config: {token: t, client: {endpoints: \
                    ['a:1'], max-recv-bytes: 9, secure: {server-name: s}, auth: {token: hunter2}}}";
        let Some(Discovery::Service(service)) = run("--config-file f", file).unwrap().discovery else { panic!() };
        assert_eq!((service.response_bytes_max, service.server_name.as_deref()), (Some(9), Some("s")));
        assert_eq!((service.uses_tls, service.login), (true, Some(Login::Token("hunter2".to_owned()))));
        assert!(run("--discovery-server-name s", "").unwrap_err().starts_with("flag provided but not defined"));
    }
}
