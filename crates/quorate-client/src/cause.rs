//! The underlying errors that [`Error::source`] returns.

use std::error::Error;
use std::sync::Arc;

/// An underlying error, if there is one. It is shared, because one failed dial can fail many calls.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cause(Option<Arc<dyn Error + Send + Sync>>);

impl Cause {
    pub(crate) fn new(error: impl Into<Box<dyn Error + Send + Sync>>) -> Cause {
        Cause(Some(error.into().into()))
    }

    /// The error of the local transport. A status that a server has sent has none.
    pub(crate) fn of_status(status: &tonic::Status) -> Cause {
        if status.source().is_some() { Cause::new(status.clone()) } else { Cause::default() }
    }

    pub(crate) fn get(&self) -> Option<&(dyn Error + 'static)> {
        let error: &(dyn Error + 'static) = self.0.as_deref()?;
        // tonic's status only repeats ours. It is kept because it does not give up its source.
        if error.is::<tonic::Status>() { error.source() } else { Some(error) }
    }
}

/// Causes cannot be compared, so errors that differ only in them are equal.
impl PartialEq for Cause {
    fn eq(&self, _: &Cause) -> bool {
        true
    }
}

impl Eq for Cause {}

/// Why an endpoint cannot be reached.
#[derive(Clone, Debug)]
pub(crate) struct Reason {
    pub(crate) text: String,
    pub(crate) cause: Cause,
}

impl Reason {
    /// A reason without an underlying error.
    pub(crate) fn new(text: impl Into<String>) -> Reason {
        Reason { text: text.into(), cause: Cause::default() }
    }

    /// A reason with the message of this error.
    pub(crate) fn of(error: impl Into<Box<dyn Error + Send + Sync>>) -> Reason {
        let error = error.into();
        Reason { text: error.to_string(), cause: Cause::new(error) }
    }

    /// A reason with the message of this error's root cause.
    pub(crate) fn of_root(error: impl Error + Send + Sync + 'static) -> Reason {
        Reason { text: innermost(&error), cause: Cause::new(error) }
    }
}

/// The message of the innermost error, which is the root cause.
pub(crate) fn innermost(error: &dyn Error) -> String {
    let mut inner = error;
    while let Some(next) = inner.source() {
        inner = next;
    }
    let message = inner.to_string();
    match message.as_str() {
        // This is tokio's message for the connect timeout.
        "deadline has elapsed" => "no connection within the dial timeout".to_owned(),
        _ => message,
    }
}
