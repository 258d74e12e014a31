//! Returns a Kubernetes namespace to a revision, from the history of its cluster or from an archive.
//!
//! [`Restore::prepare`] only reads. It chooses the revision and decides for each object whether it returns, which
//! gives a [`Plan`] for a preview. [`Restore::write`] then writes the objects in an order that controllers accept.
//!
//! Stored values are written byte for byte, and no object is ever encoded. This module must never delete a key, write
//! one outside the namespace but the Namespace itself, put a value into a message, or print.

mod earlier;
mod error;
mod layout;
mod order;
mod outside;
mod plan;
mod restore;
mod revision;
mod stored;
mod transient;

pub use earlier::Earlier;
pub use error::Error;
pub use layout::Layout;
pub use plan::Plan;
pub use restore::{Options, Restore};
pub use revision::Advice;
