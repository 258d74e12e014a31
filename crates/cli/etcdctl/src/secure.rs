//! TLS settings from flags.
//!
//! The checks and their order match etcd's etcdctl. Only the errors for readable but invalid files are more detailed.

use std::fs::File;
use std::io;

use cmdline::fail::{Failure, Result};
use quorate_client::{Pair, Tls};

/// The TLS flags. Paths are empty if unset.
#[derive(Clone, Debug, Default)]
pub struct TlsFlags {
    /// The client certificate file.
    pub cert: String,
    /// The client key file.
    pub key: String,
    /// The CA file for server certificates.
    pub cacert: String,
    /// Use TLS only if an endpoint or another flag requires it.
    pub insecure_transport: bool,
    /// Accept any server certificate.
    pub skip_verification: bool,
}

impl TlsFlags {
    /// The client's TLS settings, or `None` if the endpoint schemes decide.
    pub fn tls(self) -> Result<Option<Tls>> {
        let TlsFlags { cert, key, cacert, insecure_transport, skip_verification } = self;
        if cert.is_empty() != key.is_empty() {
            let text = format!("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]");
            return Err(Failure::arguments(text));
        }
        let given = [&cert, &key, &cacert].into_iter().filter(|path| !path.is_empty());
        let is_enabled = given.clone().count() > 0 || skip_verification || !insecure_transport;
        given.into_iter().try_for_each(|path| readable(path))?;
        if !cert.is_empty() {
            crate::certificate::check_dates(&cert, &key);
        }
        let mut tls = Tls::default();
        tls.authorities = Some(cacert).filter(|path| !path.is_empty()).map(Into::into);
        tls.pair = Some(cert).filter(|path| !path.is_empty()).map(|cert| Pair::new(cert, key));
        tls.skip_verification = skip_verification;
        Ok(is_enabled.then_some(tls))
    }
}

/// Checks that a file is readable. The error matches Go's, for scripts.
fn readable(path: &str) -> Result<()> {
    let refusal = |step, error| Failure::arguments(format!("{step} {path}: {}", syntax::go::system_error(&error)));
    let mut file = File::open(path).map_err(|error| refusal("open", error))?;
    io::copy(&mut file, &mut io::sink()).map_err(|error| refusal("read", error))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secure(cert: &str, key: &str, cacert: &str) -> TlsFlags {
        let [cert, key, cacert] = [cert, key, cacert].map(str::to_owned);
        TlsFlags { cert, key, cacert, insecure_transport: true, skip_verification: false }
    }

    #[test]
    fn several_flags_enable_tls() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
        assert_eq!(secure("", "", "").tls(), Ok(None));
        assert_eq!(TlsFlags { insecure_transport: false, ..secure("", "", "") }.tls(), Ok(Some(Tls::default())));
        let unverified = TlsFlags { skip_verification: true, ..secure("", "", "") }.tls();
        let mut expected = Tls::default();
        expected.skip_verification = true;
        assert_eq!(unverified, Ok(Some(expected)));
        let trusting = secure("", "", file).tls();
        assert_eq!(trusting, Ok(Some(Tls::default().with_authorities(file))));
        assert_eq!(secure(file, file, "").tls(), Ok(Some(Tls::default().with_pair(file, file))));
    }

    #[test]
    fn errors_match_etcdctl() {
        for (secure, text) in [
            (secure("c", "", ""), "KeyFile and CertFile must both be present[key: , cert: c]"),
            (secure("", "k", ""), "KeyFile and CertFile must both be present[key: k, cert: ]"),
            (secure("", "", "/none/such"), "open /none/such: no such file or directory"),
            (secure("/none/c", "/none/k", "/none/a"), "open /none/c: no such file or directory"),
            (secure("", "", "/"), "read /: is a directory"),
        ] {
            assert_eq!(secure.tls(), Err(Failure::arguments(text)));
        }
    }
}
