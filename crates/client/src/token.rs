//! Auth tokens, and the errors after which a new one is needed. A token must never appear in `Debug` output.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tonic::metadata::{Ascii, MetadataValue};

use crate::backoff::back_off;
use crate::error::{Error, Result};

/// How often one call is repeated with a new token. Once is not enough: every change of a user or role outdates all
/// JWTs.
const REFRESHES_MAX: usize = 16;

/// Errors that a new login resolves. The member has not executed the request.
const STALE: [&str; 3] = [
    "etcdserver: invalid auth token",
    "etcdserver: revision of auth store is old",
    // Authentication was enabled after the last login.
    "etcdserver: user name is empty",
];

/// The result of one login. Calls that use it share it, so they cause one new login when it becomes stale. The default
/// is for a client without credentials.
#[derive(Clone, Default)]
pub(crate) struct Token(Option<Arc<Issued>>);

struct Issued {
    value: Option<MetadataValue<Ascii>>,
    is_stale: AtomicBool,
}

impl Token {
    /// `text` is `None` if authentication is disabled.
    pub(crate) fn new(text: Option<&str>) -> Result<Token> {
        let invalid = |_| Error::Config("the auth token is not printable ASCII".to_owned());
        let value = text.map(str::parse).transpose().map_err(invalid)?;
        Ok(Token(Some(Arc::new(Issued { value, is_stale: AtomicBool::new(false) }))))
    }

    /// The value for a request's metadata.
    pub(crate) fn value(&self) -> Option<&MetadataValue<Ascii>> {
        self.0.as_ref()?.value.as_ref()
    }

    /// Whether the token results from a login and no member has refused it.
    pub(crate) fn is_current(&self) -> bool {
        self.0.as_ref().is_some_and(|issued| !issued.is_stale.load(Ordering::Relaxed))
    }

    /// Marks the token as stale if it has caused this error. Returns the error.
    pub(crate) fn failed(&self, error: Error) -> Error {
        if let Some(issued) = self.0.as_ref().filter(|_| needs_login(&error)) {
            issued.is_stale.store(true, Ordering::Relaxed);
        }
        error
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Token")
    }
}

/// Limits how often one call is repeated with a new token.
pub(crate) struct Refreshes {
    left: usize,
}

impl Refreshes {
    /// A client without a password cannot get a new token.
    pub(crate) fn new(has_password: bool) -> Refreshes {
        Refreshes { left: if has_password { REFRESHES_MAX } else { 0 } }
    }

    /// Whether to repeat a call that failed with this error. Pauses before every repetition but the first.
    pub(crate) async fn should_retry(&mut self, error: &Error) -> bool {
        if self.left == 0 || !needs_login(error) {
            return false;
        }
        if self.left < REFRESHES_MAX {
            back_off(1).await;
        }
        self.left -= 1;
        true
    }
}

/// The cancel reason of a watch has the gRPC code before the message.
fn needs_login(error: &Error) -> bool {
    matches!(error, Error::Status(status) if STALE.iter().any(|message| status.message.ends_with(message)))
}
