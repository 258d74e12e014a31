//! The callers of the matrix, and their tokens. Tokens are signed here, so that none depends on the clock.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use proto::authpb::permission::Type;
use serde_json::json;

use super::model::{Identity, Role, Span, Token};
use super::server::{Credential, JWT_KEY};

/// Times of expiry, in seconds since 1970: in the years 2001 and 2200.
const PAST: u64 = 1_000_000_000;
const FUTURE: u64 = 7_260_000_000;

/// Permitted ranges, named by their relation to the range from `d` to `f`.
const SHAPES: [(&str, &[(&str, &str)]); 12] = [
    ("exact", &[("d", "f")]),
    ("wider", &[("b", "h")]),
    ("ends-earlier", &[("d", "e")]),
    ("starts-later", &[("d\0", "f")]),
    ("overlapping", &[("e", "h")]),
    ("other", &[("x", "z")]),
    ("key", &[("d", "")]),
    ("prefix", &[("d/", "d0")]),
    ("from-key", &[("d", "\0")]),
    ("everything", &[("\0", "\0")]),
    ("adjacent", &[("d", "e"), ("e", ""), ("e\0", "f")]),
    ("gap", &[("d", "e"), ("e\0", "f")]),
];

/// A user with one role for each permission. The roles are named `USER-0`, `USER-1` and so on.
fn user(name: &str, permissions: &[(Type, &str, &str)]) -> Identity {
    let roles = permissions.iter().enumerate().map(|(number, &(kind, key, end))| Role {
        name: format!("{name}-{number}"),
        permissions: vec![(kind, Span::new(key, end))],
    });
    Identity { user: name.into(), roles: roles.collect(), token: Token::Valid }
}

fn user_with_role(name: &str, role: &str, permissions: Vec<(Type, Span)>) -> Identity {
    Identity { roles: vec![Role { name: role.into(), permissions }], ..user(name, &[]) }
}

pub fn root() -> Identity {
    user_with_role("root", "root", Vec::new())
}

pub fn all() -> Vec<Identity> {
    let split = user("split", &[(Type::Read, "d", "f"), (Type::Write, "d", "f")]);
    let halves = vec![(Type::Readwrite, Span::new("d", "e")), (Type::Read, Span::new("e", "f"))];
    let mut all = vec![
        root(),
        user_with_role("admin", "root", Vec::new()),
        user("no-role", &[]),
        user_with_role("empty-role", "empty", Vec::new()),
        user_with_role("halves", "halves", halves),
        user("reads-more", &[(Type::Read, "\0", "\0"), (Type::Write, "d", "e")]),
        user("writes-more", &[(Type::Read, "d", "e"), (Type::Write, "\0", "\0")]),
        Identity { token: Token::Missing, ..user("", &[]) },
        Identity { token: Token::UnknownUser, ..user("unknown", &[]) },
        Identity { token: Token::Bearer, ..split.clone() },
        Identity { token: Token::Stale, ..split.clone() },
        split,
    ];
    for token in [Token::Stale, Token::Expired, Token::Forged, Token::Unsigned, Token::Malformed] {
        all.push(Identity { token, ..root() });
    }
    for (shape, spans) in SHAPES {
        for kind in [Type::Read, Type::Write, Type::Readwrite] {
            let permissions: Vec<_> = spans.iter().map(|&(key, end)| (kind, key, end)).collect();
            all.push(user(&format!("{shape}-{kind:?}"), &permissions));
        }
    }
    all
}

/// What this identity sends while the auth revision is `revision`.
pub fn credential(identity: &Identity, revision: u64) -> Credential {
    let unsigned = |algorithm: &str, revision: u64, expiry: u64| {
        let header = json!({ "alg": algorithm, "typ": "JWT" });
        let claims = json!({ "username": identity.user, "revision": revision, "exp": expiry });
        [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".")
    };
    let signed = |key: &[u8], revision, expiry| {
        let text = unsigned("HS256", revision, expiry);
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
    };
    match identity.token {
        Token::Missing => Credential::None,
        Token::Valid | Token::UnknownUser => Credential::Token(signed(JWT_KEY, revision, FUTURE)),
        Token::Bearer => Credential::Bearer(signed(JWT_KEY, revision, FUTURE)),
        Token::Stale => Credential::Token(signed(JWT_KEY, revision - 1, FUTURE)),
        Token::Expired => Credential::Token(signed(JWT_KEY, revision, PAST)),
        Token::Forged => Credential::Token(signed(b"another key", revision, FUTURE)),
        Token::Unsigned => Credential::Token(unsigned("none", revision, FUTURE) + "."),
        Token::Malformed => Credential::Token("root.1".into()),
    }
}
