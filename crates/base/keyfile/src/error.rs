//! Why a file is refused.

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why a file is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct Error {
    /// Counted from 1.
    pub line: usize,
    /// The cause and the remedy, without control characters.
    pub message: String,
}

impl Error {
    pub(crate) fn new(line: usize, message: impl AsRef<str>) -> Error {
        Error { line, message: k8s::yaml::escape(message.as_ref()) }
    }
}

/// A key in a message.
pub(crate) fn name(key: &[u8]) -> String {
    const CHARACTERS_MAX: usize = 200;
    let text = String::from_utf8_lossy(key);
    format!("{:?}", text.chars().take(CHARACTERS_MAX).collect::<String>())
}
