//! Detects this machine's default IP address. A member advertises it if it listens on `0.0.0.0` and has no advertised
//! URL configured.

use crate::flags::Values;
use syntax::Url;
use telemetry::logging::{Level, Record};

/// The advertised URLs of `flag`. If the flag is unset, the detected address replaces `localhost`.
pub(super) fn advertised(values: &Values, flag: &str, listen_flag: &str, records: &mut Vec<Record>) -> Vec<Url> {
    let given = values.urls(flag);
    let (Some(host), Some(port)) = (values.host(), wildcard_port(values, flag, listen_flag)) else { return given };
    let Ok(url) = Url::parse(&format!("http://{host}:{port}")) else { return given };
    records.push(Record::new(Level::Info, "detected default host for advertise").with("host", host.to_string()));
    vec![url]
}

/// Whether any advertised URL needs the detected address.
pub(crate) fn is_needed(values: &Values) -> bool {
    let pairs = [("initial-advertise-peer-urls", "listen-peer-urls"), ("advertise-client-urls", "listen-client-urls")];
    pairs.into_iter().any(|(flag, listen_flag)| wildcard_port(values, flag, listen_flag).is_some())
}

/// The port, if the member listens on a wildcard address and has no advertised URL configured.
fn wildcard_port(values: &Values, flag: &str, listen_flag: &str) -> Option<String> {
    let listened = values.urls(listen_flag);
    let first = listened.first().filter(|url| url.host() == "0.0.0.0" && !values.is_given(flag))?;
    Some(first.port().to_owned())
}
