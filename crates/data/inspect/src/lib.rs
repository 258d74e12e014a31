//! The analysis behind `etcdctl doctor`, `events`, `du` and `top`, and behind the console.
//!
//! ```text
//!   metrics of etcd or Quorate ─▶ observe ─▶ one Observation per member ─▶ diagnose ─▶ states, rates, findings
//!   the records in those observations ─▶ events, samples
//!   keys in order ─▶ Usage ─▶ sizes by prefix
//! ```
//!
//! The server and the tools collect the inputs in different ways, and share everything after that. This crate must
//! never do I/O or read a clock.

mod diagnosis;
mod events;
mod findings;
mod histogram;
mod histories;
mod metrics;
mod rates;
pub mod samples;
mod usage;
pub mod words;

use std::time::SystemTime;

pub use diagnosis::{diagnose, diagnose_with, members_of};
pub use events::events;
pub use findings::{
    BORING_CLIENTS, CERTIFICATE_WARNING_SECONDS, Given, REPEATS_SECONDS, RETAIN_SECONDS_MIN, client_tls_advice,
    identities_of, production, rejection, replaces, tls_error, used_certificates,
};
pub use histories::{are_apart, judged};
pub use metrics::{measure_clock, observe};
pub use usage::{Usage, prefix_of};

/// The `program` in an observation of Quorate.
pub const QUORATE: &str = "Quorate";
/// The `program` in an observation of etcd.
pub const ETCD: &str = "etcd";

/// A time as observations have it: in seconds since 1970.
pub fn seconds(time: SystemTime) -> f64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}
