//! Peer URLs on the command line.

use cmdline::fail::{Failure, Result};

/// Splits comma-separated peer URLs.
pub fn split(urls: &str) -> Result<Vec<String>> {
    match urls {
        "" => Err(Failure::arguments("member peer urls not provided")),
        urls => Ok(urls.split(',').map(str::to_owned).collect()),
    }
}
