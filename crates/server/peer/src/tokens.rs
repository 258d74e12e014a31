//! The random tokens by which a member recognises its own requests (`proof`).

use parking_lot::Mutex;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use http::HeaderMap;

use super::headers::header;

pub(super) const TOKEN_HEADER: &str = "x-quorate-token";

/// The tokens of this process's requests in progress.
#[derive(Default)]
pub(super) struct Tokens(Mutex<Vec<String>>);

/// Withdraws a token when it is dropped.
pub(super) struct Issued<'a> {
    tokens: &'a Tokens,
    pub token: String,
}

impl Tokens {
    pub fn issue(&self) -> Issued<'_> {
        let token = new_token();
        self.0.lock().push(token.clone());
        Issued { tokens: self, token }
    }

    /// Whether the headers have one of them.
    pub fn contain(&self, headers: &HeaderMap) -> bool {
        self.0.lock().iter().any(|token| has_token(headers, token))
    }
}

impl Drop for Issued<'_> {
    fn drop(&mut self) {
        self.tokens.0.lock().retain(|token| *token != self.token);
    }
}

pub(super) fn new_token() -> String {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system provides random numbers");
    format!("{:032x}", u128::from_le_bytes(bytes))
}

pub(super) fn has_token(headers: &HeaderMap, token: &str) -> bool {
    header(headers, TOKEN_HEADER).is_some_and(|sent| verify_slices_are_equal(sent.as_bytes(), token.as_bytes()).is_ok())
}
