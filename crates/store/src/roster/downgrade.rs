//! The replicated state of a cluster downgrade.

/// A downgrade that an operator has begun, or ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Downgrade {
    /// The version to go down to, as `X.Y.Z`; empty when cancelled.
    pub target_version: String,
    /// Whether it is under way.
    pub enabled: bool,
}
