//! Tokens from clients. Whatever a client sends, it identifies nobody but the user who has logged in.

use auth::jwt::{Algorithm, KeyFile, Keys};
use auth::{Settings, TokenKind, Tokens};
use member::ids::Index;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use store::auth::{AuthChange, Caller};
use tokio::runtime::{Builder, Runtime};

const USER: &str = "ann";
const PREFIX: &str = "abcdefghijklmnop";
const INDEX: u64 = 12;
const REVISION: u64 = 5;
/// Longer than any run of the fuzzer.
const TTL: Duration = Duration::from_secs(30 * 24 * 60 * 60);

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_all().build().expect("cannot build a runtime"));

/// Simple tokens and JWT, each after one login.
static KINDS: LazyLock<[Tokens; 2]> = LazyLock::new(|| {
    let secret = KeyFile { name: "secret".to_owned(), content: vec![7; 32] };
    let algorithm = Algorithm::named("HS256").expect("the algorithm exists");
    let keys = Arc::new(Keys::new(algorithm, Some(secret), None).expect("any bytes are a secret"));
    [TokenKind::Simple { ttl: TTL }, TokenKind::Jwt { keys, ttl: TTL }].map(|tokens| {
        let tokens = Tokens::new(&Settings { tokens, ..Settings::default() });
        tokens.apply(&[AuthChange::LoggedIn {
            user: USER.to_owned(),
            token_prefix: PREFIX.to_owned(),
            index: Index(INDEX),
        }]);
        tokens
    })
});

fn caller() -> Caller {
    Caller { user: USER.to_owned(), revision: REVISION }
}

/// The input is a token.
pub fn resolve(bytes: &[u8]) {
    let token = String::from_utf8_lossy(bytes);
    for tokens in KINDS.iter() {
        let is_simple = tokens.index_of(&token).is_some();
        if let Some(bearer) = RUNTIME.block_on(tokens.resolve(&fair::Flow::default(), &token, REVISION)) {
            assert_eq!(bearer.caller, caller());
            assert_eq!(is_simple, token.starts_with(PREFIX));
        }
    }
}

/// A valid token of each kind, and an unsigned JWT for root.
pub fn seeds() -> Vec<Vec<u8>> {
    let issue =
        |tokens: &Tokens| RUNTIME.block_on(tokens.issue(caller(), b"hash", PREFIX, Index(INDEX))).expect("a token");
    let unsigned = "eyJhbGciOiJub25lIn0.eyJ1c2VybmFtZSI6InJvb3QiLCJyZXZpc2lvbiI6NX0.".to_owned();
    KINDS.iter().map(issue).chain([unsigned]).map(String::into_bytes).collect()
}
