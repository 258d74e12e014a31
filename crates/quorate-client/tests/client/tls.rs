//! TLS connections: verification, reloading of files, and error messages.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::support::certificates::Certificates;
use crate::support::{Script, Server, body, clock, unresponsive};
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use quorate_client::{Client, Config, Error, Tls};
use tls::{Pair, Protocol, ServerSettings, Trust, Version};

const SUCCESS: Script = |_, _, _| body(&RangeResponse::default());

fn settings(pair: Pair) -> ServerSettings {
    ServerSettings { pair, clients: None, protocol: Protocol::default(), alpn_protocols: vec!["h2"] }
}

/// Requires client certificates signed by this CA.
fn requiring(pair: Pair, clients: &Path) -> ServerSettings {
    let trust = Trust { authorities: Some(clients.to_owned()), ..Trust::default() };
    ServerSettings { clients: Some(trust), ..settings(pair) }
}

fn client(endpoint: &str, tls: Option<Tls>) -> Client {
    let mut config = Config::to([endpoint]);
    config.tls = tls;
    Client::new(config).unwrap()
}

async fn succeeds(client: &Client) -> bool {
    client.range(RangeRequest::default()).await.is_ok()
}

#[tokio::test]
async fn the_scheme_selects_tls() {
    clock::start();
    let known = Certificates::new();
    let secure = Server::with_tls(settings(known.server()), SUCCESS).await;
    let plain = Server::new(SUCCESS).await;
    let trusted = || Some(known.trusted());
    let mut unverified = Tls::default();
    unverified.skip_verification = true;
    for (server, scheme, tls) in [
        (&secure, "https://", trusted()),
        (&secure, "", trusted()),
        (&secure, "https://", Some(unverified)),
        (&plain, "http://", trusted()),
        (&plain, "", None),
    ] {
        assert!(succeeds(&client(&format!("{scheme}{}", server.endpoint), tls)).await, "{scheme}");
        let used_scheme = if std::ptr::eq(server, &secure) { "https" } else { "http" };
        assert_eq!(server.last_uri(), format!("{used_scheme}://{}/etcdserverpb.KV/Range", server.endpoint));
    }
    // An endpoint without a scheme follows the first endpoint.
    let config = Config::to([format!("http://{}", plain.endpoint), plain.endpoint.clone()]).with_tls(known.trusted());
    let both = Client::new(config).unwrap();
    for _ in 0..4 {
        assert!(succeeds(&both).await);
    }
    assert!(both.troubles().is_empty(), "{:?}", both.troubles());
}

#[tokio::test]
async fn unix_sockets_support_tls() {
    clock::start();
    let known = Certificates::new();
    let path = known.directory.path().join("member:1");
    let pair = known.pair("member");
    let server = Server::with_tls_at(&path, settings(pair), SUCCESS);
    for scheme in ["unixs:", "unixs://", "unix:", "unix://"] {
        let client = client(&format!("{scheme}{}", path.display()), Some(known.trusted()));
        assert!(succeeds(&client).await, "{scheme}");
        assert_eq!(server.last_uri(), "https://member:1/etcdserverpb.KV/Range");
    }
}

/// All files are replaced by those of another CA while the client exists.
#[tokio::test]
async fn replaced_files_apply_to_the_next_connection() {
    clock::start();
    let (before, after) = (Certificates::new(), Certificates::new());
    let (server_pair, client_pair) = (before.server(), before.pair("client"));
    let server = Server::with_tls(requiring(server_pair.clone(), &before.authority()), SUCCESS).await;
    let tls = before.trusted().with_pair(&client_pair.certificate, &client_pair.key);
    let client = client(&format!("https://{}", server.endpoint), Some(tls));
    assert!(succeeds(&client).await);

    let (new_server_pair, new_client_pair) = (after.server(), after.pair("client"));
    for (from, to) in [
        (&new_server_pair.certificate, &server_pair.certificate),
        (&new_server_pair.key, &server_pair.key),
        (&new_client_pair.certificate, &client_pair.certificate),
        (&new_client_pair.key, &client_pair.key),
        (&after.authority(), &before.authority()),
    ] {
        fs::copy(from, to).unwrap();
    }
    assert!(succeeds(&client).await, "the existing connection still works");
    assert_eq!(server.connections(), 1);
    server.disconnect_all();
    assert!(succeeds(&client).await);
    assert_eq!(server.connections(), 2);
}

/// The reason that the client reports for an unreachable endpoint.
async fn reason(client: &Client) -> String {
    let reported = async {
        loop {
            match client.troubles().pop() {
                Some(trouble) => return trouble.reason,
                None => tokio::time::sleep(Duration::from_millis(1)).await,
            }
        }
    };
    let reported = tokio::time::timeout(Duration::from_secs(60), reported);
    tokio::select! {
        answer = client.range(RangeRequest::default()) => panic!("unexpected result: {answer:?}"),
        reason = reported => reason.expect("no reason is reported"),
    }
}

#[tokio::test]
async fn refusals_name_the_cause() {
    clock::start();
    let (known, other) = (Certificates::new(), Certificates::new());
    let expired = known.expired();
    let good = || settings(known.server());
    let strict = || requiring(known.server(), &known.authority());
    let older = || ServerSettings { protocol: Protocol::new(Version::Tls12, Version::Tls12), ..strict() };
    let trusting = || known.trusted();
    let with_pair = |pair: &Pair| known.trusted().with_pair(&pair.certificate, &pair.key);
    let mut elsewhere = known.trusted();
    elsewhere.server_name = Some("elsewhere.example".into());
    for (server, tls, expected) in [
        (good(), other.trusted(), "is signed by an unknown authority"),
        (good(), Tls::default(), "is signed by an unknown authority"),
        (settings(expired.clone()), Tls::default().with_authorities(&expired.certificate), "expired on 2021-01-01"),
        (settings(known.pair("elsewhere.example")), trusting(), "is valid for elsewhere.example, not for 127.0.0.1"),
        (good(), elsewhere, "is valid for 127.0.0.1, not for elsewhere.example"),
        (strict(), trusting(), "it requires a certificate, and none was sent"),
        (older(), trusting(), "it requires a certificate, and none was sent"),
        (strict(), with_pair(&other.pair("client")), "does not trust the authority that signed the local certificate"),
        (older(), with_pair(&other.pair("client")), "does not trust the authority that signed the local certificate"),
        (requiring(known.server(), &expired.certificate), with_pair(&expired), "the local certificate has expired"),
    ] {
        let server = Server::with_tls(server, SUCCESS).await;
        let reason = reason(&client(&format!("https://{}", server.endpoint), Some(tls))).await;
        assert!(reason.contains(expected), "{reason}\ndoes not contain: {expected}");
    }
}

#[tokio::test]
async fn only_one_side_uses_tls() {
    clock::start();
    let known = Certificates::new();
    let secure = Server::with_tls(settings(known.server()), SUCCESS).await;
    let plain_client = reason(&client(&secure.endpoint, None)).await;
    assert_eq!(plain_client, "it expects TLS; write https:// or unixs: in front of the endpoint");
    let plain = Server::new(SUCCESS).await;
    let plain_server = reason(&client(&format!("https://{}", plain.endpoint), Some(known.trusted()))).await;
    assert_eq!(plain_server, "the other side does not speak TLS");
    let (listener, endpoint) = unresponsive().await;
    tokio::spawn(async move {
        loop {
            drop(listener.accept().await);
        }
    });
    let closed = reason(&client(&format!("https://{endpoint}"), Some(known.trusted()))).await;
    assert_eq!(closed, "the connection was closed during the TLS handshake; does the other side speak TLS?");
}

#[tokio::test]
async fn files_that_cannot_be_used_are_refused_at_once() {
    let known = Certificates::new();
    let (pair, unrelated) = (known.pair("client"), known.pair("unrelated"));
    let file = |name: &str, text: &str| {
        let path = known.directory.path().join(name);
        fs::write(&path, text).unwrap();
        path
    };
    let empty = file("empty", "");
    let locked = file("locked", "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n");
    let missing = known.directory.path().join("missing");
    let with_key = |key: &Path| Tls::default().with_pair(&pair.certificate, key);
    let with_authorities = |path: &Path| Tls::default().with_authorities(path);
    for (tls, named, expected) in [
        (with_authorities(&missing), &missing, "cannot read "),
        (with_authorities(&empty), &empty, "certificate"),
        (with_key(&missing), &missing, "cannot read "),
        (with_key(&empty), &empty, "it holds no private key"),
        (with_key(&locked), &locked, "the private key is encrypted; store it without a passphrase"),
        (with_key(&unrelated.key), &unrelated.key, "the key does not belong to the certificate"),
    ] {
        // The files are checked even if no endpoint needs them.
        for endpoint in ["https://127.0.0.1:1", "http://127.0.0.1:1"] {
            let config = Config::to([endpoint]).with_tls(tls.clone());
            let Err(error @ Error::Tls(_)) = Client::new(config) else { panic!("not refused: {tls:?}") };
            let text = error.to_string();
            assert!(text.contains(expected) && text.contains(&named.display().to_string()), "{text}");
        }
    }
}
