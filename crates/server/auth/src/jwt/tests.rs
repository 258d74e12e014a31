use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use futures_util::FutureExt;
use store::auth::Caller;

use super::claims::Claims;
use super::{Algorithm, Jwt, KeyError, KeyFile, Keys};

const NOW: Duration = Duration::from_secs(1_000);
const TTL: Duration = Duration::from_secs(300);
const ROOT_CLAIMS: &str = r#"{"username":"root","revision":4}"#;

fn root() -> Caller {
    Caller { user: "root".into(), revision: 4 }
}

/// Loads files from `fixtures`. An empty name means no file.
fn load(algorithm: &str, private: &str, public: &str) -> Result<Keys, KeyError> {
    let file = |name: &str| {
        let path = format!("{}/src/jwt/fixtures/{name}", env!("CARGO_MANIFEST_DIR"));
        (!name.is_empty()).then(|| KeyFile { name: name.into(), content: std::fs::read(path).unwrap() })
    };
    Keys::new(Algorithm::named(algorithm).unwrap(), file(private), file(public))
}

/// Algorithm, private key and token.
fn tokens_of_etcd() -> impl Iterator<Item = [&'static str; 3]> {
    include_str!("fixtures/etcd.tokens").lines().map(|line| line.split(' ').collect::<Vec<_>>().try_into().unwrap())
}

fn signed(keys: &Keys, header: &str, claims: &str) -> String {
    let message = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
    format!("{message}.{}", BASE64.encode(keys.sign(message.as_bytes()).unwrap()))
}

fn caller(token: &str, keys: &Keys) -> Option<Caller> {
    Claims::verify(token, keys)?.bearer_at(NOW).map(|bearer| bearer.caller)
}

#[test]
fn tokens_match_those_of_etcd_for_every_algorithm() {
    assert_eq!(tokens_of_etcd().map(|[algorithm, ..]| algorithm).collect::<Vec<_>>(), Algorithm::names());
    for [algorithm, key, theirs] in tokens_of_etcd() {
        let keys = load(algorithm, key, "").unwrap();
        let ours = Claims::verify(theirs, &keys).expect(algorithm).sign(&keys).unwrap();
        assert_eq!(caller(&ours, &keys), Some(root()), "{algorithm}");
        let has_random_signature = matches!(&algorithm[..2], "PS" | "ES");
        let compared = if has_random_signature { theirs.rfind('.').unwrap() } else { theirs.len() };
        assert_eq!((&ours[..compared], ours.len()), (&theirs[..compared], theirs.len()), "{algorithm}");
    }
}

#[test]
fn a_public_key_only_verifies() {
    for [algorithm, key, token] in tokens_of_etcd().filter(|[_, key, _]| *key != "hmac.key") {
        let keys = load(algorithm, "", &key.replace(".key", ".pub")).unwrap();
        assert_eq!(caller(token, &keys), Some(root()), "{algorithm}");
        assert_eq!(keys.sign(b"").unwrap_err().to_string(), "auth: token signing attempted with verify-only key");
    }
}

#[test]
fn pss_with_the_longest_salt_is_accepted() {
    let token = include_str!("fixtures/longest-salt.token").trim();
    assert_eq!(caller(token, &load("PS256", "", "rsa.pub").unwrap()), Some(root()));
}

#[test]
fn altered_tokens_are_refused() {
    for [algorithm, key, token] in tokens_of_etcd() {
        let keys = load(algorithm, key, "").unwrap();
        let other_claims = token.replace(token.split('.').nth(1).unwrap(), &BASE64.encode(ROOT_CLAIMS));
        let extended = [format!("{token}."), format!("{token}AAAA"), format!(".{token}"), other_claims];
        for altered in (0..token.len()).map(|length| &token[..length]).chain(extended.iter().map(String::as_str)) {
            assert_eq!(caller(altered, &keys), None, "{algorithm} {altered}");
        }
    }
}

#[test]
fn a_token_cannot_choose_the_algorithm() {
    let keys = load("RS256", "rsa.key", "").unwrap();
    for [algorithm, _, token] in tokens_of_etcd() {
        assert_eq!(caller(token, &keys).is_some(), algorithm == "RS256", "{algorithm}");
    }
    for header in [r#"{"alg":"none"}"#, r#"{"alg":"rs256"}"#, r#"{"alg":1}"#, "{}", "[]", ""] {
        let token = signed(&keys, header, ROOT_CLAIMS);
        assert_eq!(caller(&token, &keys), None, "{header}");
        assert_eq!(caller(&token[..=token.rfind('.').unwrap()], &keys), None, "{header}");
    }
    let public_key_as_secret = load("HS256", "rsa.pub", "").unwrap();
    assert_eq!(caller(&signed(&public_key_as_secret, r#"{"alg":"HS256"}"#, ROOT_CLAIMS), &keys), None);
}

#[test]
fn claims_are_checked_as_in_etcd() {
    let keys = load("HS256", "hmac.key", "").unwrap();
    let read = |claims: &str| caller(&signed(&keys, r#"{"alg":"HS256"}"#, claims), &keys);
    let with = |name: &str, value: &str| read(&format!(r#"{{"username":"root","revision":4,"{name}":{value}}}"#));
    for (name, value) in [("exp", "1001"), ("exp", "0"), ("nbf", "1000"), ("iat", "2000"), ("revision", "4.5")] {
        assert_eq!(with(name, value), Some(root()), "{name} {value}");
    }
    for value in ["1000", "1000.9", "0.5", "-1", "null", "\"2000\""] {
        assert_eq!(with("exp", value), None, "{value}");
    }
    for (name, value) in [("nbf", "1001"), ("nbf", "true"), ("username", "1"), ("revision", "\"4\"")] {
        assert_eq!(with(name, value), None, "{name} {value}");
    }
    for claims in [r#"{"username":"root"}"#, r#"{"revision":4}"#, "null", ""] {
        assert_eq!(read(claims), None, "{claims}");
    }
}

#[test]
fn all_key_formats_are_read() {
    for (algorithm, private, public) in [
        ("RS256", "rsa-pkcs1.key", "rsa.crt"),
        ("PS256", "rsa.key", "rsa-pkcs1.pub"),
        ("ES256", "p256-sec1.key", "p256.crt"),
        ("HS256", "hmac.key", "rsa.pub"),
    ] {
        let keys = load(algorithm, private, public).unwrap();
        assert_eq!(format!("{keys:?}"), format!("Keys {{ algorithm: {algorithm:?}, .. }}"));
    }
}

#[test]
fn invalid_keys_are_explained() {
    for (algorithm, private, public, reason) in [
        ("HS256", "", "hmac.key", "auth: missing key data; HS256 needs a shared secret in the file of priv-key"),
        ("RS256", "hmac.key", "", "hmac.key: it holds no key in PEM format (no \"-----BEGIN\")"),
        ("RS256", "p256.key", "", "p256.key: RS256 needs a private RSA key of 2048 to 8192 bits"),
        ("RS256", "rsa.pub", "", "rsa.pub: RS256 needs a private RSA key of 2048 to 8192 bits"),
        ("ES256", "", "p256.key", "p256.key: ES256 needs a public ECDSA key on the curve P-256"),
        ("EdDSA", "", "rsa.pub", "rsa.pub: EdDSA needs a public Ed25519 key"),
        ("ES256", "p256.key", "other.pub", "p256.key and other.pub: auth: public and private keys don't match"),
    ] {
        assert_eq!(load(algorithm, private, public), Err(KeyError::Invalid(reason.into())));
    }
}

#[test]
fn other_sizes_and_curves_are_unsupported() {
    for (algorithm, private, public) in [
        ("RS256", "rsa-1024.key", ""),
        ("RS256", "", "rsa-1024.pub"),
        ("ES256", "p384.key", ""),
        ("ES384", "p256-sec1.key", ""),
        ("ES512", "", "p256.crt"),
    ] {
        assert!(matches!(load(algorithm, private, public), Err(KeyError::Unsupported(_))), "{private}{public}");
    }
}

#[tokio::test]
async fn cached_tokens_resolve_at_once_and_still_expire() {
    let keys = Arc::new(load("EdDSA", "ed25519.key", "").unwrap());
    let (issuer, other) = (Jwt::new(keys.clone(), TTL), Jwt::new(keys, TTL));
    let root = crate::Bearer { caller: root(), stamp: Some([7; 16]) };
    let token = issuer.issue(root.clone(), NOW).await.unwrap();
    assert_eq!(other.resolve(&fair::Flow::default(), &token, NOW + TTL).await, None);
    assert_eq!(other.resolve(&fair::Flow::default(), &token, NOW).await, Some(root.clone()));
    for member in [issuer, other] {
        assert_eq!(
            member.resolve(&fair::Flow::default(), &token, NOW + TTL / 2).now_or_never(),
            Some(Some(root.clone()))
        );
        assert_eq!(member.resolve(&fair::Flow::default(), &token, NOW + TTL).now_or_never(), Some(None));
    }
}
