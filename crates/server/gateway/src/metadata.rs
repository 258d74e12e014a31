//! The headers of an HTTP request that become metadata of the gRPC call.

use crate::failure::{DEADLINE_EXCEEDED, Failure, INVALID_ARGUMENT};
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue};

const TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
/// The rest of a header name with this prefix is the metadata key.
const PREFIX: &str = "grpc-metadata-";
/// Names that gRPC or HTTP/2 reserve.
const RESERVED: [&str; 12] = [
    "content-type",
    "user-agent",
    "grpc-message-type",
    "grpc-encoding",
    "grpc-message",
    "grpc-status",
    "grpc-timeout",
    "te",
    "connection",
    "keep-alive",
    "transfer-encoding",
    "upgrade",
];
/// A timeout has at most eight digits.
const TIMEOUT_MAX: u128 = 99_999_999;

/// The metadata: `Authorization`, `Grpc-Metadata-*`, `Grpc-Timeout` and the headers of W3C Trace Context.
pub(crate) fn metadata(headers: &HeaderMap) -> Result<HeaderMap, Failure> {
    let mut metadata = HeaderMap::new();
    if let Some(timeout) = headers.get(TIMEOUT) {
        let text = String::from_utf8_lossy(timeout.as_bytes());
        let nanoseconds = nanoseconds(&text)
            .ok_or_else(|| Failure::new(INVALID_ARGUMENT, format!("invalid grpc-timeout: {text}")))?;
        match u128::try_from(nanoseconds) {
            // Zero means no timeout, as in etcd.
            Ok(0) => {}
            Ok(nanoseconds) => drop(metadata.insert(TIMEOUT, encoded_timeout(nanoseconds))),
            Err(_) => return Err(Failure::new(DEADLINE_EXCEEDED, "context deadline exceeded")),
        }
    }
    for (name, value) in headers {
        if name == AUTHORIZATION || name == "traceparent" || name == "tracestate" {
            metadata.append(name, value.clone());
        }
        let Some(plain) = name.as_str().strip_prefix(PREFIX) else { continue };
        let Ok(plain) = HeaderName::from_bytes(plain.as_bytes()) else { continue };
        if RESERVED.contains(&plain.as_str()) {
            continue;
        }
        if plain.as_str().ends_with("-bin") {
            metadata.append(plain, binary(name, value)?);
        } else if value.as_bytes().iter().all(|byte| (b' '..=b'~').contains(byte)) {
            metadata.append(plain, value.clone());
        }
    }
    Ok(metadata)
}

/// Binary metadata is in base64 on both sides.
fn binary(name: &HeaderName, value: &HeaderValue) -> Result<HeaderValue, Failure> {
    let text = value.as_bytes();
    let decoded = BASE64_STANDARD.decode(text).or_else(|_| BASE64_STANDARD_NO_PAD.decode(text));
    let decoded =
        decoded.map_err(|error| Failure::new(INVALID_ARGUMENT, format!("invalid binary header {name}: {error}")))?;
    Ok(HeaderValue::from_str(&BASE64_STANDARD_NO_PAD.encode(decoded)).expect("base64 is a header value"))
}

/// Parses a timeout: a number followed by one of the units `HMSmun`.
fn nanoseconds(text: &str) -> Option<i128> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => 3_600_000_000_000,
        "M" => 60_000_000_000,
        "S" => 1_000_000_000,
        "m" => 1_000_000,
        "u" => 1_000,
        "n" => 1,
        _ => return None,
    };
    let number: i64 = digits.parse().ok()?;
    Some(i128::from(number) * unit)
}

/// Encodes a timeout, rounded up, in the smallest unit that needs at most eight digits.
fn encoded_timeout(nanoseconds: u128) -> HeaderValue {
    let units = [("n", 1), ("u", 1_000), ("m", 1_000_000), ("S", 1_000_000_000), ("M", 60_000_000_000)];
    let fitting = units.into_iter().find(|(_, unit)| nanoseconds.div_ceil(*unit) <= TIMEOUT_MAX);
    let (name, unit) = fitting.unwrap_or(("H", 3_600_000_000_000));
    let number = nanoseconds.div_ceil(unit).min(TIMEOUT_MAX);
    HeaderValue::from_str(&format!("{number}{name}")).expect("digits and a letter are a header value")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(fields: &[(&'static str, &'static str)]) -> Result<Vec<(String, String)>, Failure> {
        let mut headers = HeaderMap::new();
        for (name, value) in fields {
            headers.append(*name, HeaderValue::from_static(value));
        }
        let metadata = metadata(&headers)?;
        let text = |value: &HeaderValue| value.to_str().unwrap().to_owned();
        Ok(metadata.iter().map(|(name, value)| (name.to_string(), text(value))).collect())
    }

    #[test]
    fn selected_headers_become_metadata() {
        let found = of(&[
            ("accept", "*/*"),
            ("authorization", "Bearer a.b"),
            ("grpc-metadata-hasleader", "true"),
            ("grpc-metadata-te", "x"),
            ("grpc-metadata-", "x"),
            ("grpc-metadata-a-bin", "YQ=="),
        ]);
        let mut found = found.unwrap();
        found.sort();
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(found, [pair("a-bin", "YQ"), pair("authorization", "Bearer a.b"), pair("hasleader", "true")]);
        assert_eq!(of(&[("grpc-metadata-a-bin", "?")]).unwrap_err().code, INVALID_ARGUMENT);
    }

    #[test]
    fn timeouts() {
        let timeout = |text| of(&[("grpc-timeout", text)]).map(|found| found.first().map(|(_, value)| value.clone()));
        for (given, sent) in [
            ("5S", Some("5000000u")),
            ("1n", Some("1n")),
            ("100000000n", Some("100000u")),
            ("0S", None),
            ("9223372036854775807H", Some("99999999H")),
        ] {
            assert_eq!(timeout(given).unwrap().as_deref(), sent, "{given}");
        }
        assert_eq!(timeout("-5S").unwrap_err().code, DEADLINE_EXCEEDED);
        for wrong in ["S", "5", "5s", "", "1.5S", "5 S"] {
            assert_eq!(timeout(wrong).unwrap_err().message, format!("invalid grpc-timeout: {wrong}"));
        }
    }
}
