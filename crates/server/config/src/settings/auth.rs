//! Settings of tokens and passwords from the flags. Every value that etcd starts with is accepted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::flags::{Read, Values};
use auth::jwt::{Algorithm, KeyError, KeyFile, Keys};
use auth::{BCRYPT_COST_DEFAULT, BCRYPT_COSTS, PASSWORD_BYTES_MAX, Secret, Settings, TOKEN_TTL_DEFAULT, TokenKind};
use syntax::go;
use telemetry::logging::{Level, Record};

/// Validates the flags, and reads the key files that they name.
pub(super) fn settings(values: &Values, read: Read<'_>, records: &mut Vec<Record>) -> Result<Settings, String> {
    let text = values.text("auth-token");
    let tokens = token_kind(&text, values.uint("auth-token-ttl"), read, records)
        .map_err(|reason| format!("--auth-token {text:?}: {reason}"))?;
    let path = values.text("initial-root-password-file");
    let initial_root_password = (!path.is_empty()).then(|| password_in_file(&read(&path)?).map(Secret)).transpose();
    let initial_root_password =
        initial_root_password.map_err(|reason| format!("--initial-root-password-file {path:?}: {reason}"))?;
    Ok(Settings { tokens, bcrypt_cost: bcrypt_cost(values.uint("bcrypt-cost"), records), initial_root_password })
}

/// The password in a file with this content. Editors add a byte order mark and line ends, which nobody would type at a login.
///
/// # Errors
/// If it is not one line of a valid length.
pub fn password_in_file(content: &[u8]) -> Result<String, String> {
    let text = syntax::text::decode(content).unwrap_or_default();
    let text = text.trim_end_matches(['\r', '\n']);
    if !(1..=PASSWORD_BYTES_MAX).contains(&text.len()) || text.contains(char::is_control) {
        return Err(format!(
            "the file must have one line in UTF-8, with a password of 1 to {PASSWORD_BYTES_MAX} bytes"
        ));
    }
    Ok(text.to_owned())
}

/// Parses `TYPE[,NAME=VALUE]...`.
fn token_kind(text: &str, ttl_seconds: u64, read: Read<'_>, records: &mut Vec<Record>) -> Result<TokenKind, String> {
    let mut parts = text.split(',');
    let kind = parts.next().unwrap_or_default();
    let mut options = BTreeMap::new();
    for part in parts {
        let Some((name, value)) = part.split_once('=').filter(|(_, value)| !value.contains('=')) else {
            return Err(invalid(&format!("{part:?} is not NAME=VALUE")));
        };
        if options.insert(name, value).is_some() {
            return Err(invalid(&format!("{name} is given twice")));
        }
    }
    match kind {
        "" => Ok(TokenKind::None),
        "simple" if ttl_seconds == 0 => Ok(TokenKind::Simple { ttl: TOKEN_TTL_DEFAULT }),
        "simple" => Ok(TokenKind::Simple { ttl: Duration::from_secs(ttl_seconds) }),
        "jwt" => jwt(options, read, records),
        _ => Err(invalid("the type must be simple or jwt")),
    }
}

fn jwt(mut options: BTreeMap<&str, &str>, read: Read<'_>, records: &mut Vec<Record>) -> Result<TokenKind, String> {
    let [method, private, public, ttl] =
        ["sign-method", "priv-key", "pub-key", "ttl"].map(|name| options.remove(name).unwrap_or_default());
    if !options.is_empty() {
        records.push(
            Record::new(Level::Warn, "unknown JWT options").with("keys", options.into_keys().collect::<Vec<_>>()),
        );
    }
    let ttl = match go::Duration::parse(ttl).ok().map(|duration| duration.0) {
        // A negative lifetime has the effect of zero: tokens are expired when they are issued.
        Some(nanoseconds) => Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(0)),
        None if ttl.is_empty() => TOKEN_TTL_DEFAULT,
        None => return Err(invalid("ttl must be a duration with a unit, such as 10m")),
    };
    let algorithm = Algorithm::named(method)
        .ok_or_else(|| invalid(&format!("sign-method must be one of {}", Algorithm::names().join(", "))))?;
    match Keys::new(algorithm, key_file("priv-key", private, read)?, key_file("pub-key", public, read)?) {
        Ok(keys) => Ok(TokenKind::Jwt { keys: Arc::new(keys), ttl }),
        Err(KeyError::Invalid(reason)) => Err(reason),
        Err(KeyError::Unsupported(reason)) => {
            let message = "the key of --auth-token cannot be used; this member issues and accepts no tokens";
            records.push(Record::new(Level::Warn, message).with("error", reason));
            Ok(TokenKind::UnsupportedKey)
        }
    }
}

/// As in etcd, an empty path and an empty file both mean no key.
fn key_file(option: &str, path: &str, read: Read<'_>) -> Result<Option<KeyFile>, String> {
    if path.is_empty() {
        return Ok(None);
    }
    let content = read(path).map_err(|reason| invalid(&format!("cannot read {option}: {reason}")))?;
    Ok((!content.is_empty()).then(|| KeyFile { name: option.to_owned(), content }))
}

fn invalid(reason: &str) -> String {
    format!("auth: invalid auth options; {reason}")
}

fn bcrypt_cost(given: u64, records: &mut Vec<Record>) -> u32 {
    u32::try_from(given).ok().filter(|cost| BCRYPT_COSTS.contains(cost)).unwrap_or_else(|| {
        let record = Record::new(Level::Warn, "use default bcrypt cost instead of the invalid given cost")
            .with("min-cost", *BCRYPT_COSTS.start())
            .with("max-cost", *BCRYPT_COSTS.end())
            .with("default-cost", BCRYPT_COST_DEFAULT)
            .with("given-cost", given);
        records.push(record);
        BCRYPT_COST_DEFAULT
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, parse_with};

    const JWT: &str = "jwt,sign-method=ES256,priv-key=key";

    /// The settings and the warnings.
    fn run(flag: &str, environment: &[(String, String)]) -> Result<(Settings, Vec<String>), String> {
        let read = |path: &str| match path {
            "key" => Ok(include_bytes!("../../../auth/src/jwt/fixtures/p256.key").to_vec()),
            "empty" => Ok(Vec::new()),
            "etcd.yml" => Ok(format!("auth-token: {JWT}").into_bytes()),
            _ => Err("there is no such file".to_owned()),
        };
        let arguments = ["--name=m1", "--data-dir=d", flag].map(str::to_owned);
        let action = parse_with(&arguments, environment, &read).map_err(|exit| exit.message)?;
        let Action::Run(config, records) = action else { panic!("{flag} does not start a member") };
        let warnings =
            records.iter().filter(|record| record.level == Level::Warn).map(|record| record.message.to_string());
        Ok((config.auth, warnings.collect()))
    }

    fn tokens(flag: &str) -> TokenKind {
        run(flag, &[]).unwrap().0.tokens
    }

    #[test]
    fn the_password_of_root_is_one_line_and_is_never_shown() {
        for content in ["pä ß", "pä ß\n", "\u{feff}pä ß\r\n\r\n"] {
            let secret = Secret(password_in_file(content.as_bytes()).unwrap());
            assert_eq!((secret.0.as_str(), format!("{secret:?}").as_str()), ("pä ß", "Secret(..)"));
        }
        for content in [&b"\n"[..], b"a\nb", b"a\0b\0", b"p\xe4", &[b'x'; 73]] {
            assert!(password_in_file(content).is_err(), "{content:?}");
        }
        for (file, reason) in [("empty", "one line in UTF-8"), ("missing", "there is no such file")] {
            assert!(run(&format!("--initial-root-password-file={file}"), &[]).unwrap_err().contains(reason));
        }
    }

    #[test]
    fn simple_tokens_are_the_default() {
        for flag in ["--pre-vote", "--auth-token=simple,ttl=1s", "--auth-token-ttl=0"] {
            assert_eq!(run(flag, &[]), Ok((Settings::default(), Vec::new())), "{flag}");
        }
        assert_eq!(tokens("--auth-token-ttl=7"), TokenKind::Simple { ttl: Duration::from_secs(7) });
        assert_eq!(tokens("--auth-token="), TokenKind::None);
    }

    #[test]
    fn jwt_is_configured_by_flag_variable_or_file() {
        let expected = tokens(&format!("--auth-token={JWT}"));
        assert_eq!(tokens("--config-file=etcd.yml"), expected);
        assert_eq!(run("--pre-vote", &[("ETCD_AUTH_TOKEN".into(), JWT.into())]).unwrap().0.tokens, expected);
        for (option, seconds) in [("ttl=1h", 3_600), ("ttl=", 300), ("ttl=-1s", 0), ("pub-key=empty", 300)] {
            let kind = tokens(&format!("--auth-token={JWT},{option}"));
            assert!(matches!(kind, TokenKind::Jwt { ttl, .. } if ttl.as_secs() == seconds), "{option}");
        }
    }

    #[test]
    fn mistakes_that_etcd_starts_with_cause_a_warning() {
        for (flag, warning) in [
            ("--bcrypt-cost=3", "use default bcrypt cost"),
            ("--bcrypt-cost=32", "use default bcrypt cost"),
            (&format!("--auth-token={JWT},tll=1h"), "unknown JWT options"),
            ("--auth-token=jwt,sign-method=ES512,priv-key=key", "the key of --auth-token cannot be used"),
        ] {
            let (settings, warnings) = run(flag, &[]).unwrap();
            assert_eq!(settings.bcrypt_cost, 10);
            assert!(matches!(&warnings[..], [only] if only.starts_with(warning)), "{flag}: {warnings:?}");
        }
    }

    #[test]
    fn errors_name_the_option() {
        for (value, reason) in [
            ("simple,", "\"\" is not NAME=VALUE"),
            ("jwt,ttl=1=2", "\"ttl=1=2\" is not NAME=VALUE"),
            ("jwt,ttl=1s,ttl=1s", "ttl is given twice"),
            ("jwt,ttl=10", "ttl must be a duration"),
            ("jwt", "sign-method must be one of HS256, "),
            ("jwt,sign-method=none", "sign-method must be one of"),
            ("jwt,sign-method=HS256,priv-key=empty", "auth: missing key data"),
            ("jwt,sign-method=RS256,pub-key=gone", "cannot read pub-key: there is no such file"),
            ("jwt,sign-method=RS256,priv-key=key", "priv-key: RS256 needs a private RSA key"),
        ] {
            let error = run(&format!("--auth-token={value}"), &[]).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
