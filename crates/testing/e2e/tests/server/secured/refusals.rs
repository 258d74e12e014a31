//! Each port refuses each defective connection. The client's error and the member's log name the cause.

use super::targets::{Members, Purpose, Target};
use crate::caller::{expect_no_response, tcp};
use serde_json::Value;
use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
use std::path::Path;
use testkit::certificates::Certificates;
use testkit::{Member, TIMEOUT, in_time};
use tls::{Client, ClientSettings, Pair, Protocol, Stream, Trust, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Name, refused certificate, and fragments of the client's error and of the member's log.
type Case = (&'static str, fn(&Certificates) -> Option<&Pair>, &'static str, &'static str);

const CASES: [Case; 8] = [
    ("expired", |all| Some(&all.expired), "has expired or is not valid yet", "expired on"),
    ("not valid yet", |all| Some(&all.early), "has expired or is not valid yet", "is not valid before"),
    ("another authority", |all| Some(&all.foreign), "it does not trust the authority", "unknown authority"),
    ("self-signed", |all| Some(&all.self_signed), "it does not trust the authority", "self-signed and not trusted"),
    (
        "for servers only",
        |all| Some(&all.for_servers),
        "not authorized for this key usage",
        "not authorized for client authentication",
    ),
    ("revoked", |all| Some(&all.revoked_pair), "is revoked", "is revoked, serial number"),
    ("none", |_| None, "it requires a certificate, and none was sent", "sent no certificate"),
    ("not on the list", |all| Some(&all.not_allowed), "valid but not allowed here", "is not allowed, allowed"),
];

/// The error of a connection that the member closes without an alert.
const CLOSED: &str = "closed without a response";

/// Sends a GET over TLS. Returns the status line or the error. An HTTP library would replace the text of an alert.
async fn get(settings: ClientSettings, port: u16, path: &str) -> Result<String, String> {
    let client = Client::new(settings).expect("the files can be read");
    let mut stream = client.connect(tcp(port).await, "127.0.0.1", TIMEOUT).await.map_err(|error| error.to_string())?;
    let mut answer = String::new();
    let exchange = async {
        stream
            .write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes())
            .await?;
        stream.read_to_string(&mut answer).await
    };
    let ended = in_time("the end of a connection", exchange).await;
    match (answer.lines().next(), ended) {
        (Some(line), _) => Ok(line.to_owned()),
        (None, Err(error)) if !matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe) => {
            Err(error.to_string())
        }
        (None, _) => Err(CLOSED.to_owned()),
    }
}

/// Waits until the member has logged a rejection with this cause, at a port with this purpose.
async fn expect_logged(member: &Member, purpose: Purpose, cause: &str) {
    let side = if purpose == Purpose::Members { "peer" } else { "client" };
    let message = format!("rejected connection on {side} endpoint");
    let matches =
        |record: Value| record["msg"] == message && record["error"].as_str().is_some_and(|error| error.contains(cause));
    member.log.line_where(&format!("{message}: {cause}"), |line| serde_json::from_str(line).is_ok_and(matches)).await;
}

fn settings(authority: &Path, pair: Option<&Pair>, version: Version) -> ClientSettings {
    ClientSettings {
        pair: pair.cloned(),
        servers: Some(Trust { authorities: Some(authority.to_owned()), ..Trust::default() }),
        protocol: Protocol::new(version, version),
        ..ClientSettings::default()
    }
}

/// Counts refusals and collects unexpected results.
#[derive(Default)]
struct Verdict {
    refused: usize,
    wrong: Vec<String>,
}

impl Verdict {
    fn refusal(&mut self, what: &str, target: Target, result: Result<String, String>, fragment: &str) {
        self.refused += 1;
        if !result.as_ref().is_err_and(|error| error.contains(fragment)) {
            self.wrong.push(format!("{what} at {target:?}: {result:?}, expected an error with {fragment:?}"));
        }
    }
}

#[tokio::test]
async fn every_port_refuses_with_the_cause() {
    let all = Members::start("secured-refusals").await;
    let certificates = &all.certificates;
    let mut verdict = Verdict::default();
    for &target in &all.targets {
        for version in [Version::Tls12, Version::Tls13] {
            let what = |name: &str| format!("{name}, {version:?}");
            let good = settings(&certificates.authority, Some(&certificates.good), version);
            let result = get(good.clone(), target.port, target.path()).await;
            assert_eq!(result.as_deref(), Ok("HTTP/1.1 200 OK"), "{} at {target:?}", what("a good certificate"));

            for (name, pair, at_client, _) in CASES {
                let shown = settings(&certificates.authority, pair(certificates), version);
                verdict.refusal(&what(name), target, get(shown, target.port, target.path()).await, at_client);
            }
            // The client refuses too.
            let strict = settings(&certificates.unknown_authority, Some(&certificates.good), version);
            let result = get(strict, target.port, target.path()).await;
            verdict.refusal(&what("a member of another authority"), target, result, "unknown authority");
            let other = ClientSettings { server_name: Some("other.example".to_owned()), ..good };
            let result = get(other, target.port, target.path()).await;
            verdict.refusal(&what("a member of another name"), target, result, "not for other.example");

            if target.purpose != Purpose::Clients {
                let elsewhere = settings(&certificates.authority, Some(&certificates.elsewhere), version);
                let result = get(elsewhere, target.port, target.path()).await;
                verdict.refusal(&what("of another address"), target, result, CLOSED);
            }
        }
        expect_old_version_refused(target).await;
        expect_no_response(Stream::Plain(tcp(target.port).await)).await;
        verdict.refused += 2;
    }
    assert!(verdict.wrong.is_empty(), "{:#?}", verdict.wrong);
    assert!(verdict.refused >= 150, "only {} refusals were tried", verdict.refused);

    for target in &all.targets {
        let others = ["no version or cipher suite in common", "first record does not look like a TLS handshake"];
        let address = (target.purpose != Purpose::Clients).then_some("\"127.0.0.1\" does not match any of DNSNames");
        for cause in CASES.map(|(.., in_log)| in_log).into_iter().chain(others).chain(address) {
            expect_logged(&all.members[target.member], target.purpose, cause).await;
        }
    }
}

/// Sends a TLS 1.1 ClientHello, which must be answered with an alert. No library here supports that version.
async fn expect_old_version_refused(target: Target) {
    const TLS_1_1: [u8; 2] = [3, 2];
    const PROTOCOL_VERSION: u8 = 70;
    // As in Go: signature_algorithms (RSA-PSS and ECDSA with SHA-256) and supported_versions.
    let extensions = [&[0, 13, 0, 6, 0, 4, 8, 4, 4, 3][..], &[0, 43, 0, 3, 2], &TLS_1_1].concat();
    let hello = [&TLS_1_1[..], &[7; 32], &[0], &[0, 2, 0xc0, 0x13], &[1, 0], &[0, extensions.len() as u8], &extensions]
        .concat();
    let handshake = [&[1, 0, 0, hello.len() as u8][..], &hello].concat();
    let record = [&[22, 3, 1, 0, handshake.len() as u8][..], &handshake].concat();
    let mut stream = tcp(target.port).await;
    stream.write_all(&record).await.expect("the member reads");
    let mut answer = Vec::new();
    in_time("the end of a connection", stream.read_to_end(&mut answer)).await.expect("an alert");
    assert!(matches!(answer[..], [21, 3, _, 0, 2, 2, PROTOCOL_VERSION]), "{target:?}: {answer:?}");
}

#[tokio::test]
async fn a_tls_client_gets_a_clear_error_from_a_plain_port() {
    let all = Members::start("secured-plain").await;
    let shown = settings(&all.certificates.authority, Some(&all.certificates.good), Version::Tls13);
    let error = get(shown, all.plain, "/health").await.unwrap_err();
    assert_eq!(error, "the other side does not speak TLS");
}
