//! Auth tokens, and the errors after which a new one is needed. A token must never appear in `Debug` output.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tonic::metadata::{Ascii, MetadataValue};

use crate::backoff::back_off;
use crate::config::Credentials;
use crate::error::{ConfigError, Error, Result};

/// How often one call is repeated with a new token. Once is not enough: every change of a user or role outdates all
/// JWTs.
const REFRESHES_MAX: usize = 16;
/// How often a call without credentials is repeated. No login is needed, so the limit is that of etcd's client.
const REPETITIONS_MAX: usize = 99;

/// A user or role has changed since the member identified the caller. The member has not executed the request.
const OLD_REVISION: &str = "etcdserver: revision of auth store is old";

/// Errors that a new login resolves. The member has not executed the request.
const STALE: [&str; 3] = [
    "etcdserver: invalid auth token",
    OLD_REVISION,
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
        let invalid = |_| Error::Config(ConfigError::Token);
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
        if let Some(issued) = self.0.as_ref()
            && is_any(&error, &STALE)
        {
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

/// Limits how often one call is repeated because the caller's identity is stale.
pub(crate) struct Refreshes {
    /// The errors that a repetition can resolve.
    causes: &'static [&'static str],
    count: usize,
    max: usize,
}

impl Refreshes {
    /// A given token cannot be renewed. Without credentials, a member takes the user from the client certificate, again
    /// for each attempt.
    pub(crate) fn new(credentials: Option<&Credentials>) -> Refreshes {
        let (causes, max): (&[&str], _) = match credentials {
            Some(Credentials::User { .. }) => (&STALE, REFRESHES_MAX),
            Some(Credentials::Token(_)) => (&[], 0),
            None => (&[OLD_REVISION], REPETITIONS_MAX),
        };
        Refreshes { causes, count: 0, max }
    }

    /// Whether to repeat a call that failed with this error. Pauses before every repetition but the first.
    pub(crate) async fn should_retry(&mut self, error: &Error) -> bool {
        if self.count == self.max || !is_any(error, self.causes) {
            return false;
        }
        if self.count > 0 {
            back_off(1).await;
        }
        self.count += 1;
        true
    }
}

/// The cancel reason of a watch has the gRPC code before the message.
fn is_any(error: &Error, messages: &[&str]) -> bool {
    matches!(error, Error::Status(status) if messages.iter().any(|message| status.message.ends_with(message)))
}
