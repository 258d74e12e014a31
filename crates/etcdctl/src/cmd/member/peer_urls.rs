//! Peer URLs on the command line.

use crate::fail::{Failure, Result};

/// Peer URLs with commas between them.
pub fn split(urls: &str) -> Result<Vec<String>> {
    match urls {
        "" => Err(Failure::arguments("member peer urls not provided")),
        urls => Ok(urls.split(',').map(str::to_owned).collect()),
    }
}
