//! The URLs of members, and clients for them.

use crate::network;
use anyhow::Result;
use quorate_client::{Client, Config};
use std::time::Duration;

/// Each member listens on both ports. Updates of its peer URL alternate between them.
pub const PEER_PORTS: [u16; 2] = [2380, 2381];

/// The peer URL of a node.
pub fn peer_url(node: usize, members: usize, port: u16) -> String {
    format!("http://{}:{port}", network::address(node, members))
}

/// The client endpoint of a member.
pub fn endpoint(number: usize, members: usize) -> String {
    format!("{}:2379", network::address(number, members))
}

/// A client of these members.
pub fn client(which: &[usize], members: usize, timeout: Duration) -> Result<Client> {
    let mut config = Config::to(which.iter().map(|&number| endpoint(number, members)));
    config.timeout = Some(timeout);
    config.connect_timeout = Duration::from_secs(1);
    Ok(Client::new(config)?)
}
