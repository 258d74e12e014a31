//! The replicated state of a cluster downgrade.

/// A downgrade that an operator has started or cancelled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Downgrade {
    /// The version to downgrade to, as `X.Y.Z`; empty when cancelled.
    pub target_version: String,
    /// Whether it is in progress.
    pub enabled: bool,
}
