use super::TlsContext;
use config::{Action, Config, parse};
use std::fs;
use std::path::Path;
use tls::Authority;

fn config(line: &str) -> Config {
    let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    match parse(&arguments, &[]) {
        Ok(Action::Run(config, _)) => *config,
        other => panic!("{line:?} should run, but: {other:?}"),
    }
}

fn open(line: &str) -> Result<TlsContext, String> {
    TlsContext::open(&config(line), None).map_err(|error| error.to_string())
}

const CLIENTS: &str = "--advertise-client-urls=https://h:1 --listen-client-urls=https://127.0.0.1:1";
const PEERS: &str = "--listen-peer-urls=https://127.0.0.1:1";

#[test]
fn a_url_with_tls_needs_a_certificate() {
    let error = open(CLIENTS).unwrap_err();
    assert_eq!(
        error,
        "TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:1 with HTTPS scheme"
    );
    let error = open(PEERS).unwrap_err();
    assert!(error.contains("KeyFile and CertFile are not presented (--peer-cert-file, --peer-key-file)"), "{error}");
    let error = open("--listen-metrics-urls=https://127.0.0.1:1").unwrap_err();
    assert!(error.contains("must be provided for metrics secure url (https://127.0.0.1:1)"), "{error}");
    assert!(open("").is_ok_and(|secure| secure.clients.is_none() && secure.peers.is_none()));
}

#[test]
fn errors_name_the_unusable_file() {
    let directory = tempfile::tempdir().unwrap();
    let path_of = |name: &str| directory.path().join(name).display().to_string();
    let authority = Authority::new(directory.path(), "test authority").unwrap();
    authority.sign("one", &[]).unwrap();
    authority.sign("two", &[]).unwrap();
    fs::write(directory.path().join("text"), "no certificate").unwrap();
    let (one, key, other) = (path_of("one.pem"), path_of("one-key.pem"), path_of("two-key.pem"));
    let good = format!("{CLIENTS} --cert-file={one} --key-file={key}");
    assert!(open(&good).is_ok_and(|secure| secure.clients.is_some() && secure.expiries().len() == 1));
    for (line, expected) in [
        (format!("{CLIENTS} --cert-file={one}"), "--cert-file is given without --key-file"),
        (format!("{PEERS} --peer-key-file={key}"), "--peer-key-file is given without --peer-cert-file"),
        (format!("{CLIENTS} --cert-file=/none --key-file={key}"), "cannot read /none: "),
        (format!("{CLIENTS} --cert-file={one} --key-file={other}"), "the key does not belong to the certificate"),
        (format!("{CLIENTS} --cert-file={} --key-file={key}", path_of("text")), "it holds no certificate"),
        (format!("{CLIENTS} --cert-file={one} --key-file={one}"), "it holds no private key"),
        (format!("{good} --trusted-ca-file={}", path_of("text")), "text"),
        (format!("{good} --trusted-ca-file={} --client-crl-file=/none", path_of("ca.pem")), "cannot read /none: "),
        (format!("{good} --cipher-suites=TLS_RSA_WITH_RC4_128_SHA"), "--cipher-suites: none of the cipher suites"),
        (
            format!(
                "{PEERS} --peer-cert-file={one} --peer-key-file={key} --peer-client-cert-auth --peer-cert-allowed-cn=a \
                 --peer-cert-allowed-hostname=b"
            ),
            "mutually exclusive",
        ),
    ] {
        let error = open(&line).err().unwrap_or_else(|| panic!("{line} is accepted"));
        assert!(error.contains(expected), "{line}\n{error}");
    }
}

#[test]
fn certificates_are_generated_once() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let line = format!("{CLIENTS} {PEERS} --data-dir={} --auto-tls --peer-auto-tls", data.display());
    let read = |path: &Path| fs::read(path.join("cert.pem")).unwrap();
    let (client, peer) = (data.join("fixtures/client"), data.join("fixtures/peer"));
    let expiries = open(&line).unwrap().expiries();
    assert_eq!(expiries.len(), 2, "{expiries:?}");
    let generated = (read(&client), read(&peer));
    open(&line).unwrap();
    assert_eq!((read(&client), read(&peer)), generated);
}
