//! Global flags, their environment variables, and the session built from them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind, trimmed};
use cmdline::format::Format;
use cmdline::{log, out};
use etcdutl::archive_flags::PARENT_ENDPOINT_VARIABLE;
use quorate_client::{Client, Config, Credentials};
use syntax::go;

use crate::discovery::DiscoveryFlags;
use crate::print::Style;
use crate::reporter::Reporter;
use crate::secure::TlsFlags;
use crate::v2::variables;
use crate::{folder, password};

const ENDPOINTS: Flag = Flag::new("endpoints", Kind::Texts, "127.0.0.1:2379", "gRPC endpoints");
const DEBUG: Flag = Flag::switch("debug", "print the global flags as environment variables");
const WRITE_OUT: Flag =
    Flag::text("write-out", "simple", "set the output format (fields, json, protobuf, simple, table)").short('w');
const HEX: Flag = Flag::switch("hex", "print byte strings as hex encoded strings");
const DIAL_TIMEOUT: Flag = Flag::new("dial-timeout", Kind::Duration, "2s", "dial timeout for client connections");
const COMMAND_TIMEOUT: Flag =
    Flag::new("command-timeout", Kind::Duration, "5s", "timeout for short running command (excluding dial timeout)");
const KEEPALIVE_TIME: Flag = Flag::new("keepalive-time", Kind::Duration, "2s", "keepalive time for client connections");
const KEEPALIVE_TIMEOUT: Flag =
    Flag::new("keepalive-timeout", Kind::Duration, "6s", "keepalive timeout for client connections");
const MAX_REQUEST_BYTES: Flag = Flag::int(
    "max-request-bytes",
    "client-side request send limit in bytes (if 0, it defaults to 2.0 MiB (2 * 1024 * 1024).)",
);
const MAX_RECV_BYTES: Flag =
    Flag::int("max-recv-bytes", "client-side response receive limit in bytes (if 0, it defaults to \"math.MaxInt32\")");
const INSECURE_TRANSPORT: Flag =
    Flag::new("insecure-transport", Kind::Bool, "true", "disable transport security for client connections");
const INSECURE_DISCOVERY: Flag =
    Flag::new("insecure-discovery", Kind::Bool, "true", "accept insecure SRV records describing cluster endpoints");
const INSECURE_SKIP_TLS_VERIFY: Flag = Flag::switch(
    "insecure-skip-tls-verify",
    "skip server certificate verification (CAUTION: this option should be enabled only for \
     testing purposes)",
);
const CERT: Flag = Flag::text("cert", "", "identify secure client using this TLS certificate file");
const KEY: Flag = Flag::text("key", "", "identify secure client using this TLS key file");
const CACERT: Flag = Flag::text("cacert", "", "verify certificates of TLS-enabled secure servers using this CA bundle");
const AUTH_JWT_TOKEN: Flag = Flag::text(
    "auth-jwt-token",
    "",
    "JWT token used for authentication (if this option is used, --user and --password should \
     not be set)",
);
const USER: Flag =
    Flag::text("user", "", "username[:password] for authentication (prompt if password is not supplied)");
const PASSWORD: Flag = Flag::text(
    "password",
    "",
    "password for authentication (if this option is used, --user option shouldn't include \
     password)",
);
const DISCOVERY_SRV: Flag =
    Flag::text("discovery-srv", "", "domain name to query for SRV records describing cluster endpoints").short('d');
const DISCOVERY_SRV_NAME: Flag = Flag::text("discovery-srv-name", "", "service name to query when using DNS discovery");

/// All global flags.
pub const GLOBAL: &[Flag] = &[
    ENDPOINTS,
    DEBUG,
    WRITE_OUT,
    HEX,
    DIAL_TIMEOUT,
    COMMAND_TIMEOUT,
    KEEPALIVE_TIME,
    KEEPALIVE_TIMEOUT,
    MAX_REQUEST_BYTES,
    MAX_RECV_BYTES,
    INSECURE_TRANSPORT,
    INSECURE_DISCOVERY,
    INSECURE_SKIP_TLS_VERIFY,
    CERT,
    KEY,
    CACERT,
    AUTH_JWT_TOKEN,
    USER,
    PASSWORD,
    DISCOVERY_SRV,
    DISCOVERY_SRV_NAME,
];

/// The connect timeout if `--dial-timeout` is 0, as in Go's gRPC.
const UNLIMITED_DIAL: Duration = Duration::from_secs(20);

const PREFIX: &str = "ETCDCTL_";
/// Read by `watch` itself.
const WATCH_VARIABLES: [&str; 2] = ["ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"];

/// The first session of this process.
static OPENED: OnceLock<Session> = OnceLock::new();
/// See [`connection`].
static CONNECTION: OnceLock<Vec<(Flag, String)>> = OnceLock::new();

/// A client and the output options. It has no `Debug`, because the environment may hold a password.
#[derive(Clone)]
pub struct Session {
    /// The client, without a timeout.
    pub client: Client,
    /// Those of the client.
    pub credentials: Option<Credentials>,
    /// The file of the client certificate. Empty if there is none.
    pub certificate: String,
    /// Whether an endpoint uses TLS.
    pub uses_tls: bool,
    /// Logs failing endpoints while the command waits.
    pub reporter: Reporter,
    /// The output options.
    pub style: Style,
    /// How long a short command may take.
    pub command_timeout: Duration,
    /// Whether a login has failed, in any clone of the session.
    pub has_failed_login: Arc<AtomicBool>,
    /// How long a login may take.
    dial_timeout: Option<Duration>,
    /// Values from environment variables, by flag name.
    environment: BTreeMap<&'static str, String>,
}

impl Session {
    /// Creates a session from the flags and the environment. The only request is the login, if a user is given.
    pub async fn open(matches: &ArgMatches) -> Result<Self> {
        let session = Self::without_login(matches, &[]).await?;
        session.log_in(&session.client).await?;
        Ok(session)
    }

    /// Creates a session without any request. `shared` are the flags that the command inherits from its group.
    pub async fn without_login(matches: &ArgMatches, shared: &[Flag]) -> Result<Self> {
        let environment = environment(matches, shared)?;
        let values = Values { matches, environment: &environment };
        if values.is_on(&DEBUG)? {
            values.print(shared)?;
        }
        for flag in [&CERT, &KEY, &CACERT] {
            if values.text(flag).is_empty() && matches.contains_id(flag.name) {
                let name = flag.name;
                let text = format!("empty string is passed to --{name} option");
                return Err(Failure::arguments(text));
            }
        }
        let secure = TlsFlags {
            cert: values.text(&CERT),
            key: values.text(&KEY),
            cacert: values.text(&CACERT),
            insecure_transport: values.is_on(&INSECURE_TRANSPORT)?,
            skip_verification: values.is_on(&INSECURE_SKIP_TLS_VERIFY)?,
        };
        let discovery = DiscoveryFlags {
            domain: values.text(&DISCOVERY_SRV),
            name: values.text(&DISCOVERY_SRV_NAME),
            is_insecure: values.is_on(&INSECURE_DISCOVERY)?,
        };
        let discovered = discovery.endpoints().await?;
        let mut config = Config::to(if discovered.is_empty() { values.texts(&ENDPOINTS)? } else { discovered });
        let dial_timeout = Some(values.duration(&DIAL_TIMEOUT)?).filter(|timeout| !timeout.is_zero());
        config.connect_timeout = dial_timeout.unwrap_or(UNLIMITED_DIAL);
        config.keep_alive_time = values.duration(&KEEPALIVE_TIME)?;
        config.keep_alive_timeout = values.duration(&KEEPALIVE_TIMEOUT)?;
        let (request_max, response_max) = (values.limit(&MAX_REQUEST_BYTES)?, values.limit(&MAX_RECV_BYTES)?);
        if let (Some(send), Some(receive)) = (request_max, response_max)
            && send > receive
        {
            let text =
                format!("gRPC message recv limit ({receive} bytes) must be greater than send limit ({send} bytes)");
            return Err(Failure::new(Exit::BadConnection, text));
        }
        config.request_bytes_max = request_max.unwrap_or(config.request_bytes_max);
        config.response_bytes_max = response_max.unwrap_or(config.response_bytes_max);
        config.credentials = credentials(&values)?;
        let style =
            Style { format: Format::parse(&values.text(&WRITE_OUT))?, hex: values.is_on(&HEX)?, value_only: false };
        let command_timeout = values.duration(&COMMAND_TIMEOUT)?;
        config.tls = discovery.secure(secure.tls()?);
        if let Ok(endpoint) = std::env::var(PARENT_ENDPOINT_VARIABLE) {
            (config.endpoints, config.tls, config.credentials) = (vec![endpoint], None, None);
        }
        let bad_connection = |error| match error {
            quorate_client::Error::Tls(error) => Failure::arguments(error.to_string()),
            error => Failure::from(error).exiting(Exit::BadConnection),
        };
        let credentials = config.credentials.clone();
        let is_secure = |endpoint: &String| syntax::endpoint::split(endpoint).is_tls().unwrap_or(config.tls.is_some());
        let uses_tls = config.endpoints.iter().any(is_secure);
        let client = Client::new(config).map_err(bad_connection)?;
        let reporter = Reporter::start(client.clone(), command_timeout);
        record_connection(matches);
        let session = Self {
            client,
            credentials,
            certificate: values.text(&CERT),
            uses_tls,
            reporter,
            style,
            command_timeout,
            has_failed_login: Arc::default(),
            dial_timeout,
            environment,
        };
        OPENED.get_or_init(|| session.clone());
        Ok(session)
    }

    /// The session of the command, to explain its failure. Opening another would prompt for the password again.
    pub fn opened() -> Option<&'static Session> {
        OPENED.get()
    }

    /// Logs a client in within `--dial-timeout`, if it has a password.
    pub async fn log_in(&self, client: &Client) -> Result<()> {
        let result = client.clone().with_timeout(self.dial_timeout).log_in().await;
        self.has_failed_login.fetch_or(result.is_err(), Ordering::Relaxed);
        result.map_err(|error| Failure::from(error).exiting(Exit::BadConnection))
    }

    /// The client with `--command-timeout` applied.
    pub fn timed(&self) -> Client {
        let timeout = Some(self.command_timeout);
        self.client.clone().with_timeout(timeout)
    }

    /// `--command-timeout`, if it was given, for a command that has no time limit otherwise.
    pub fn given_timeout(&self, matches: &ArgMatches) -> Option<Duration> {
        let name = COMMAND_TIMEOUT.name;
        let is_given = matches.contains_id(name) || self.environment.contains_key(name);
        is_given.then_some(self.command_timeout)
    }

    /// The value of an inherited boolean flag, from the command line or the environment.
    pub fn is_on(&self, flag: &Flag, matches: &ArgMatches) -> Result<bool> {
        let environment = &self.environment;
        let values = Values { matches, environment };
        values.is_on(flag)
    }
}

/// The flags that another command needs to reach the cluster in the same way, with their values. They have no secrets:
/// without its password, `--user` prompts for it.
pub fn connection() -> &'static [(Flag, String)] {
    CONNECTION.get().map_or(&[], Vec::as_slice)
}

/// Sets [`connection`]. [`Session::open`] does so too.
pub fn record_connection(matches: &ArgMatches) {
    let value = |flag: &Flag| match flag.kind {
        _ if flag.name == AUTH_JWT_TOKEN.name => "TOKEN".to_owned(),
        _ if flag.name == USER.name => flag.value(matches).split(':').next().unwrap_or_default().to_owned(),
        Kind::Bool => flag.is_on(matches).to_string(),
        Kind::Duration => flag.duration(matches).to_string(),
        Kind::Texts => flag.list(matches).join(","),
        _ => flag.value(matches),
    };
    let members = [ENDPOINTS, DISCOVERY_SRV, DISCOVERY_SRV_NAME, INSECURE_DISCOVERY, DIAL_TIMEOUT, COMMAND_TIMEOUT];
    let security = [CACERT, CERT, KEY, INSECURE_TRANSPORT, INSECURE_SKIP_TLS_VERIFY, USER, AUTH_JWT_TOKEN];
    let given = members.into_iter().chain(security).filter(|flag| flag.is_given(matches));
    CONNECTION.get_or_init(|| given.map(|flag| (flag, value(&flag))).collect());
}

/// Flag values from the command line or the environment.
struct Values<'a> {
    matches: &'a ArgMatches,
    environment: &'a BTreeMap<&'static str, String>,
}

impl Values<'_> {
    fn of<T>(
        &self,
        flag: &Flag,
        given: impl Fn(&ArgMatches) -> T,
        parse: impl Fn(&str) -> std::result::Result<T, syntax::ParseError>,
    ) -> Result<T> {
        let Some(text) = self.environment.get(flag.name) else {
            return Ok(given(self.matches));
        };
        // Values from environment files may contain stray whitespace.
        parse(text.trim()).map_err(|error| {
            let text = go::quote(text.as_bytes());
            let variable = variable(flag);
            Failure::new(Exit::Error, format!("invalid value {text} for {variable}: {error}"))
        })
    }

    fn is_on(&self, flag: &Flag) -> Result<bool> {
        self.of(flag, |matches| flag.is_on(matches), go::number::parse_bool)
    }

    fn duration(&self, flag: &Flag) -> Result<Duration> {
        let given = |matches: &ArgMatches| flag.duration(matches);
        Ok(self.of(flag, given, go::Duration::parse)?.to_std())
    }

    /// A size limit in bytes, or `None` if the flag is 0.
    fn limit(&self, flag: &Flag) -> Result<Option<usize>> {
        let parse = |text: &str| go::number::parse_int(text.as_bytes(), 0);
        let number = self.of(flag, |matches| flag.number(matches), parse)?;
        Ok(usize::try_from(number).ok().filter(|number| *number > 0))
    }

    fn text(&self, flag: &Flag) -> String {
        let of_environment = self.environment.get(flag.name);
        of_environment.map_or_else(|| flag.value(self.matches), String::clone)
    }

    fn texts(&self, flag: &Flag) -> Result<Vec<String>> {
        let parse = |text: &str| go::parse_list(text).map(|texts| trimmed(&texts));
        self.of(flag, |matches| flag.list(matches), parse)
    }

    /// Prints every flag as an environment variable, for `--debug`.
    fn print(&self, shared: &[Flag]) -> Result<()> {
        let mut lines = Vec::new();
        for flag in GLOBAL.iter().chain(shared) {
            let value = match flag.kind {
                Kind::Bool => self.is_on(flag)?.to_string(),
                Kind::Int => self.limit(flag)?.unwrap_or(0).to_string(),
                Kind::Uint => unreachable!("etcdctl has no such flag"),
                Kind::Duration => go::Duration::from(self.duration(flag)?).to_string(),
                Kind::Text => self.text(flag),
                Kind::Texts => format!("[{}]", self.texts(flag)?.join(",")),
            };
            lines.push(assignment(&variable(flag), &value));
        }
        lines.sort();
        for line in lines {
            out::error_line(format_args!("{line}"));
        }
        Ok(())
    }
}

/// The name of a flag's environment variable.
pub fn variable(flag: &Flag) -> String {
    format!("{PREFIX}{}", flag.name.to_uppercase().replace('-', "_"))
}

/// Formats `NAME=value` without passwords and tokens. The name may be one that no flag has.
fn assignment(name: &str, value: &str) -> String {
    let is_secret = name.contains("PASS") || name.contains("TOKEN");
    match value.split_once(':') {
        _ if is_secret && !value.is_empty() => format!("{name}=***"),
        Some((user, _)) if name.contains("USER") => format!("{name}={user}:***"),
        _ => format!("{name}={value}"),
    }
}

/// Reads the environment variables of flags.
///
/// Setting both a variable and its flag is a fatal error, except that `--endpoints` overrides the endpoints of a
/// folder. An unknown variable causes a warning.
fn environment(matches: &ArgMatches, shared: &[Flag]) -> Result<BTreeMap<&'static str, String>> {
    let mut found = BTreeMap::new();
    for (name, value) in std::env::vars_os() {
        let (name, value) = (name.to_string_lossy(), value.to_string_lossy());
        if !name.starts_with(PREFIX) {
            continue;
        }
        let flag = GLOBAL.iter().chain(shared).find(|flag| variable(flag) == name);
        match flag {
            Some(flag) if flag.name == ENDPOINTS.name && matches.contains_id(flag.name) && folder::is_loaded() => {}
            Some(flag) if matches.contains_id(flag.name) => {
                let message = "conflicting environment variable is shadowed by corresponding \
                               command-line flag (either unset environment variable or disable \
                               flag))";
                log::line("fatal", message, &[("environment-variable", &name)]);
                return Err(Failure::silent(Exit::Error));
            }
            Some(flag) if !value.is_empty() => {
                found.insert(flag.name, value.into_owned());
            }
            None if WATCH_VARIABLES.contains(&&*name) && !value.is_empty() => {}
            None if variables::is_known(&name) || name == password::FILE_VARIABLE => {}
            _ => {
                let message = "unrecognized environment variable";
                let both = assignment(&name, &value);
                log::line("warn", message, &[("environment-variable", &both)]);
            }
        }
    }
    Ok(found)
}

fn credentials(values: &Values<'_>) -> Result<Option<Credentials>> {
    let token = values.text(&AUTH_JWT_TOKEN);
    if !token.is_empty() {
        return Ok(Some(Credentials::Token(token)));
    }
    let (user, given) = (values.text(&USER), values.text(&PASSWORD));
    let would_prompt = !user.is_empty() && !user.contains(':') && given.is_empty();
    if would_prompt && let Some(credentials) = password::from_file(&user)? {
        return Ok(Some(credentials));
    }
    password::credentials(&user, given, "Password: ")
}
