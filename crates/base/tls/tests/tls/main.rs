//! Tests of TLS connections and of certificate verification.

mod connections;
mod verify;

/// `.cargo/config.toml` disables it, because it costs more processor time than the rest of a call of `etcdctl`.
#[test]
fn no_timing_jitter_is_collected() {
    assert!(aws_lc_rs::try_fips_cpu_jitter_entropy().is_err());
}
