//! Fuzz targets for all code that parses external input. Any input must produce a result or an error, never a panic or
//! an endless loop, and accepted input must leave a consistent state.
//!
//! `cargo x fuzz` runs each [`Target`] under libFuzzer, guided by coverage
//! (`fuzz/` holds the programs); `tests/fuzz` runs all of them in every
//! check, over the stored corpus, the seeds, and mutations of both.

mod archives;
mod certificates;
mod config_file;
mod framing;
mod http2_frames;
mod json_gateway;
mod kubernetes;
mod log;
mod mutator;
mod peers;
mod requests;
mod services;
mod snapshot;
mod store_fixture;
mod store_log;
mod streams;
mod tokens;
mod v2_requests;

pub use mutator::mutate;

/// One entry point for external input.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of the target and of its directory in `corpus/`.
    pub name: &'static str,
    /// Runs one input. Panics if an invariant is violated.
    pub run: fn(&[u8]),
    /// Valid inputs to start from.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All targets.
pub const ALL: [Target; 19] = [
    Target { name: "wal_file", run: log::file, seeds: log::file_seeds },
    Target { name: "wal_frames", run: log::frames, seeds: log::frame_seeds },
    Target { name: "revisions_file", run: store_log::file, seeds: store_log::file_seeds },
    Target { name: "revisions_frames", run: store_log::frames, seeds: store_log::frame_seeds },
    Target { name: "revisions_index", run: store_log::index, seeds: store_log::index_seeds },
    Target { name: "snapshot", run: snapshot::image, seeds: snapshot::seeds },
    Target { name: "peer_stream", run: streams::peer, seeds: streams::peer_seeds },
    Target { name: "entries", run: requests::entries, seeds: requests::entry_seeds },
    Target { name: "services", run: services::run_input, seeds: services::seeds },
    Target { name: "peer_requests", run: peers::peer_requests, seeds: peers::seeds },
    Target { name: "flags", run: streams::flags, seeds: streams::flag_seeds },
    Target { name: "tokens", run: tokens::resolve, seeds: tokens::seeds },
    Target { name: "config_file", run: config_file::parse, seeds: config_file::seeds },
    Target { name: "certificates", run: certificates::check, seeds: certificates::seeds },
    Target { name: "json_gateway", run: json_gateway::request, seeds: json_gateway::seeds },
    Target { name: "v2_requests", run: v2_requests::run, seeds: v2_requests::seeds },
    Target { name: "http2", run: http2_frames::run, seeds: http2_frames::seeds },
    Target { name: "archive", run: archives::read, seeds: archives::seeds },
    Target { name: "kubernetes", run: kubernetes::decode, seeds: kubernetes::seeds },
];

/// Looks up a target by name.
///
/// # Panics
/// If there is no such target.
pub fn target(name: &str) -> Target {
    let found = ALL.into_iter().find(|target| target.name == name);
    found.unwrap_or_else(|| panic!("no target is called {name}"))
}
