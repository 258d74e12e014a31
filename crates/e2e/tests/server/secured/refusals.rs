use super::certificates::Certificates;
use super::connections::{first_line, get, socket};
use testkit::{TIMEOUT, until};
use super::targets::{Members, Purpose, Target};
use std::path::Path;
use tls::{ClientSettings, Pair, Protocol, Trust, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Name, refused certificate, and fragments of the client's error and of the member's log.
type Case = (&'static str, fn(&Certificates) -> Option<&Pair>, &'static str, &'static str);

const CASES: [Case; 7] = [
    ("expired", |all| Some(&all.expired), "has expired or is not valid yet", "expired"),
    ("not valid yet", |all| Some(&all.early), "has expired or is not valid yet", "not valid"),
    ("another authority", |all| Some(&all.foreign), "it does not trust the authority", "unknown authority"),
    ("self-signed", |all| Some(&all.self_signed), "it does not trust the authority", "authority"),
    ("for servers only", |all| Some(&all.for_servers), "not authorized for this key usage", "client"),
    ("revoked", |all| Some(&all.revoked_pair), "is revoked", "revoked"),
    ("none", |_| None, "it requires a certificate, and none was sent", "sent no certificate"),
];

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
            let not_allowed = settings(&certificates.authority, Some(&certificates.not_allowed), version);
            let result = get(not_allowed, target.port, target.path()).await;
            verdict.refusal(&what("not on the list"), target, result, "valid but not allowed here");
            // The client refuses too.
            let strict = settings(&certificates.unknown_authority, Some(&certificates.good), version);
            let result = get(strict, target.port, target.path()).await;
            verdict.refusal(&what("a member of another authority"), target, result, "unknown authority");
            let other = ClientSettings { server_name: Some("other.example".to_owned()), ..good };
            let result = get(other, target.port, target.path()).await;
            verdict.refusal(&what("a member of another name"), target, result, "other.example");

            if target.purpose != Purpose::Clients {
                let elsewhere = settings(&certificates.authority, Some(&certificates.elsewhere), version);
                let result = get(elsewhere, target.port, target.path()).await;
                verdict.refusal(&what("of another address"), target, result, "closed");
            }
        }
        verdict.refusal("an old version", target, old_version(target).await, "protocol version");
        verdict.refusal("plain text", target, plain_text(target).await, "");
    }
    assert!(verdict.wrong.is_empty(), "{:#?}", verdict.wrong);
    assert!(verdict.refused >= 150, "only {} refusals were tried", verdict.refused);

    for member in &all.members {
        for (name, _, _, in_log) in CASES {
            until(&format!("the log of {} names the cause: {name}", member.name), async || {
                let output = member.output();
                output.lines().any(|line| line.contains("rejected connection") && line.contains(in_log)).then_some(())
            })
            .await;
        }
    }
}

/// Sends a TLS 1.1 ClientHello and describes the response. No library here supports that version.
async fn old_version(target: Target) -> Result<String, String> {
    const TLS_1_1: [u8; 2] = [3, 2];
    const PROTOCOL_VERSION: u8 = 70;
    // As in Go: signature_algorithms (RSA-PSS and ECDSA with SHA-256) and supported_versions.
    let extensions = [&[0, 13, 0, 6, 0, 4, 8, 4, 4, 3][..], &[0, 43, 0, 3, 2], &TLS_1_1].concat();
    let hello = [&TLS_1_1[..], &[7; 32], &[0], &[0, 2, 0xc0, 0x13], &[1, 0], &[0, extensions.len() as u8], &extensions]
        .concat();
    let handshake = [&[1, 0, 0, hello.len() as u8][..], &hello].concat();
    let record = [&[22, 3, 1, 0, handshake.len() as u8][..], &handshake].concat();
    let mut stream = socket(target.port).await;
    stream.write_all(&record).await.map_err(|error| error.to_string())?;
    let mut answer = Vec::new();
    let read = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut answer)).await;
    read.map_err(|_| "no end".to_owned())?.map_err(|error| error.to_string())?;
    match answer[..] {
        [21, 3, _, 0, 2, 2, PROTOCOL_VERSION] => Err("protocol version".to_owned()),
        _ => Ok(format!("{answer:?}")),
    }
}

async fn plain_text(target: Target) -> Result<String, String> {
    let mut stream = socket(target.port).await;
    let request = format!("GET {} HTTP/1.1\r\nHost: localhost\r\n\r\n", target.path());
    stream.write_all(request.as_bytes()).await.map_err(|error| error.to_string())?;
    match first_line(&mut stream).await {
        Ok(line) if line.contains("200") => Ok(line),
        refused => Err(format!("{refused:?}")),
    }
}

#[tokio::test]
async fn a_tls_client_gets_a_clear_error_from_a_plain_port() {
    let all = Members::start("secured-plain").await;
    let shown = settings(&all.certificates.authority, Some(&all.certificates.good), Version::Tls13);
    let error = get(shown, all.plain, "/health").await.unwrap_err();
    assert!(error.contains("does not speak TLS") || error.contains("closed"), "{error}");
}
