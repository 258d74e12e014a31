//! Marked passwords, keys and values, and the search for them.

use base64::prelude::{BASE64_STANDARD, Engine};
use std::cell::RefCell;
use std::path::Path;
use testkit::command;

/// Every password begins with this.
const PASSWORD: &str = "MARKED-PASSWORD";
/// Every key begins with this.
pub const KEY: &str = "MARKED-KEY";
/// The value of every key.
pub const VALUE: &str = "MARKED-VALUE";
/// The key that signs JSON Web Tokens.
pub const SIGNING_KEY: &str = "MARKED-SIGNING-KEY-0123456789abcdef";
/// The beginnings of bcrypt hashes.
const HASHES: [&str; 2] = ["$2a$04$", "$2b$04$"];

/// The initial password of a user.
pub fn password(user: &str) -> String {
    format!("{PASSWORD}-{user}")
}

pub fn key(name: &str) -> String {
    format!("{KEY}/{name}")
}

/// The secrets of one test, and the texts that must not contain them.
#[derive(Default)]
pub struct Audit {
    /// In addition to the marks.
    secrets: RefCell<Vec<String>>,
    /// Source and text.
    texts: RefCell<Vec<(String, String)>>,
}

impl Audit {
    pub fn add_secret(&self, secret: &str) {
        self.secrets.borrow_mut().push(secret.to_owned());
    }

    /// Adds each part of a token, except for the log index at the end of a simple token.
    pub fn add_token(&self, token: &str) {
        token.split('.').filter(|part| part.parse::<u64>().is_err()).for_each(|part| self.add_secret(part));
    }

    pub fn add_text(&self, source: &str, text: &str) {
        self.texts.borrow_mut().push((source.to_owned(), text.to_owned()));
    }

    /// Every line that contains a secret.
    pub fn leaks(&self) -> Vec<Leak> {
        let added = self.secrets.borrow();
        let marks = [PASSWORD, KEY, VALUE, SIGNING_KEY].into_iter().chain(HASHES);
        let mut leaks = Vec::new();
        for secret in marks.chain(added.iter().map(String::as_str)) {
            for encoded in encodings(secret) {
                for (source, text) in self.texts.borrow().iter().filter(|(_, text)| text.contains(&encoded)) {
                    let leak = |line: &str| Leak { secret: secret.into(), source: source.clone(), line: line.into() };
                    leaks.extend(text.lines().filter(|line| line.contains(&encoded)).map(leak));
                }
            }
        }
        leaks
    }
}

#[derive(Debug, PartialEq)]
pub struct Leak {
    pub secret: String,
    pub source: String,
    pub line: String,
}

/// How a string that begins with `secret` may be printed: as text, base64, hexadecimal, or a list of bytes.
fn encodings(secret: &str) -> [String; 4] {
    [
        secret.to_owned(),
        BASE64_STANDARD.encode(&secret[..secret.len() / 3 * 3]),
        secret.bytes().map(|byte| format!("{byte:02x}")).collect(),
        secret.bytes().map(|byte| byte.to_string()).collect::<Vec<_>>().join(", "),
    ]
}

/// Panics if this file, or a file below this directory, contains a plain password.
pub fn expect_no_password(path: &Path) {
    // Segments are preallocated, and a search without optimisation would take seconds.
    let found = command::run(command::new("grep").env("LC_ALL", "C").args(["-rlF", PASSWORD]).arg(path), b"");
    assert_eq!(found.status.code(), Some(1), "{found:?}");
}
