//! The settings of distributed tracing.

use crate::flags::Values;
use crate::flags::table::FLAGS;
use syntax::Url;
use telemetry::logging::{Level, Record};
use traces::{SAMPLING_RATE_MAX, Settings};

/// Returns `None` if tracing is off. As in etcd, its other flags are not validated then.
pub(super) fn settings(values: &Values, records: &mut Vec<Record>) -> Result<Option<Settings>, String> {
    if !values.boolean("enable-distributed-tracing") {
        records.extend(without_effect(values));
        return Ok(None);
    }
    Ok(Some(Settings {
        sampling_rate: sampling_rate(values.int("distributed-tracing-sampling-rate"))?,
        address: address(&values.text("distributed-tracing-address"))?,
        service_name: values.text("distributed-tracing-service-name"),
        instance_id: values.text("distributed-tracing-instance-id"),
    }))
}

fn without_effect(values: &Values) -> impl Iterator<Item = Record> {
    let flags = FLAGS.iter().filter(|flag| flag.name.starts_with("distributed-tracing-"));
    flags.filter(|flag| values.get(flag.name) != flag.default_value()).map(|flag| {
        Record::new(Level::Warn, "flag has no effect")
            .with("flag", flag.name)
            .with("value", values.text(flag.name))
            .with("reason", "it only applies with --enable-distributed-tracing")
    })
}

/// The message begins as etcd's does, with its spelling.
fn sampling_rate(given: i64) -> Result<u32, String> {
    u32::try_from(given).ok().filter(|&rate| rate <= SAMPLING_RATE_MAX).ok_or_else(|| {
        let bound = if given < 0 { "positive".to_owned() } else { format!("less than {SAMPLING_RATE_MAX}") };
        format!(
            "distributed tracing configurition is not valid: (tracing sampling rate must be {bound}); \
             set --distributed-tracing-sampling-rate to a number from 0 to {SAMPLING_RATE_MAX}"
        )
    })
}

/// Accepts the usual forms of a gRPC target, and `http://host:port`.
fn address(given: &str) -> Result<Url, String> {
    let url = match given.strip_prefix("unix:") {
        Some(path) => format!("unix://{}", path.strip_prefix("//").unwrap_or(path)),
        None => {
            let target = ["dns:///", "passthrough:///", "http://"].iter().find_map(|scheme| given.strip_prefix(scheme));
            let target = target.unwrap_or(given);
            format!("http://{}{target}", if target.starts_with(':') { "localhost" } else { "" })
        }
    };
    let has_port = |url: &Url| url.port().parse::<u16>().is_ok_and(|port| port != 0);
    Url::parse(&url).ok().filter(|url| url.is_unix() || has_port(url)).ok_or_else(|| {
        format!(
            "--distributed-tracing-address {given:?} must be \"host:port\" or \"unix:///path/to/socket\" of a collector \
             that accepts OTLP over gRPC without TLS"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, parse};

    fn read(line: &str) -> Result<(Option<Settings>, Vec<Record>), String> {
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        match parse(&arguments, &[]).map_err(|exit| exit.message)? {
            Action::Run(config, records) => Ok((config.tracing, records)),
            other => panic!("{line:?} should run, but: {other:?}"),
        }
    }

    #[test]
    fn the_defaults_are_etcds() {
        let address = Url::parse("http://localhost:4317").unwrap();
        let expected = Settings { address, service_name: "etcd".into(), instance_id: String::new(), sampling_rate: 0 };
        assert_eq!(read("--experimental-enable-distributed-tracing").unwrap().0, Some(expected));
    }

    #[test]
    fn flags_without_the_switch_cause_only_a_warning() {
        let (settings, records) = read("--distributed-tracing-sampling-rate=-1").unwrap();
        assert_eq!(settings, None);
        assert_eq!(records.iter().filter(|record| record.message == "flag has no effect").count(), 1);
    }

    #[test]
    fn the_sampling_rate_is_at_most_a_million() {
        let with_rate =
            |rate| read(&format!("--enable-distributed-tracing --distributed-tracing-sampling-rate={rate}"));
        assert_eq!(with_rate(1_000_000).unwrap().0.unwrap().sampling_rate, 1_000_000);
        assert!(with_rate(1_000_001).unwrap_err().contains("must be less than 1000000"));
        assert!(with_rate(-1).unwrap_err().contains("must be positive"));
    }

    #[test]
    fn addresses() {
        for (given, url) in [
            ("0.0.0.0:4317", "http://0.0.0.0:4317"),
            ("[::1]:4317", "http://[::1]:4317"),
            (":4317", "http://localhost:4317"),
            ("dns:///collector:4317", "http://collector:4317"),
            ("http://collector:4317", "http://collector:4317"),
            ("unix:///run/otel.sock", "unix:///run/otel.sock"),
            ("unix:otel.sock", "unix://otel.sock"),
        ] {
            assert_eq!(address(given).unwrap(), Url::parse(url).unwrap(), "{given}");
        }
        for given in ["", "collector", "collector:", "collector:70000", "https://c:4317", "c:4318/v1/traces", "unix:"] {
            assert!(address(given).unwrap_err().contains("must be \"host:port\""), "{given}");
        }
    }
}
