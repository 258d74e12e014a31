//! etcd's API for clients: its gRPC services with their permission check, its JSON gateway and its HTTP pages.
//! Quorate adds the service `Inspect` and the console.
//!
//! ```text
//!   listen ─┬─ gRPC ─────────────────────▶ rpc ─▶ node
//!           └─ HTTP ─▶ http ─┬▶ gateway ────┘      ▲
//!                            └▶ v2 ────────────────┘
//! ```
//!
//! A front end translates a request and calls the same services as the same caller. No service knows of a front end.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod backups;
mod client;
mod expiry;
mod http;
mod identities;
mod inspection;
mod limits;
mod listen;
mod metrics;
mod quota;
mod reads;
mod rpc;
mod status;
mod waiting;

pub use backups::{set_archive_place, set_archive_unencrypted, set_archiver};
pub use expiry::watch_client_certificates;
pub use http::debug::profile_page;
pub use inspection::{can_archive, serve_inspection};
pub use listen::{Protocols, serve, serve_archiver, serve_http};
pub use metrics::configure_metrics;
pub use quota::free_kubernetes_history;
pub use waiting::serve_waiting;
