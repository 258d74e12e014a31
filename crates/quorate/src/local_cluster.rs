//! A cluster inside this process, for tests.

use crate::Failure;
use crate::StartError;
use crate::flags::{parse, parse_flags};
use crate::server::Server;
use config::{Config, Side};
use futures_util::future::try_join_all;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use syntax::url;
use tokio::net::TcpSocket;

/// A new cluster on free loopback ports. Dropping it stops all members.
///
/// Members are addressed by their index. Methods panic if an index is out of range.
#[derive(Debug)]
#[must_use = "the cluster stops when this is dropped"]
pub struct LocalCluster {
    members: Vec<(Config, Option<Server>)>,
    /// For each member, its server while a shutdown is incomplete.
    stopping: Vec<Option<Server>>,
    _ports: Vec<TcpSocket>,
}

impl LocalCluster {
    /// Starts `size` members, with their data in new subdirectories `m0`, `m1`, … of `directory`. All get the additional
    /// `flags`. URLs use TLS if the flags give or generate certificates for them.
    ///
    /// # Errors
    /// If the size is 0, the flags are invalid, a subdirectory exists, or a member cannot start.
    pub async fn start(directory: &Path, size: usize, flags: &[&str]) -> Result<LocalCluster, StartError> {
        if size == 0 {
            return Err(StartError::Config("a cluster needs at least one member".to_owned()));
        }
        let security = parse(flags)?.0.security;
        let mut ports = Vec::new();
        let mut urls = |side| {
            let urls: io::Result<Vec<_>> = (0..size).map(|_| reserve(side, &mut ports)).collect();
            urls.map_err(|error| StartError::system("reserve a loopback port", error))
        };
        let (clients, peers) = (urls(&security.clients)?, urls(&security.peers)?);
        let initial: Vec<_> = peers.iter().enumerate().map(|(index, url)| format!("m{index}={url}")).collect();
        let mut cluster =
            LocalCluster { members: Vec::new(), stopping: (0..size).map(|_| None).collect(), _ports: ports };
        for (index, (client, peer)) in clients.iter().zip(&peers).enumerate() {
            let data = directory.join(format!("m{index}"));
            // Its member list would have the ports of an earlier cluster.
            if data.exists() {
                return Err(StartError::Config(format!("{} exists; give an empty directory", data.display())));
            }
            let own = [
                format!("--name=m{index}"),
                format!("--data-dir={}", data.display()),
                format!("--listen-client-urls={client}"),
                format!("--advertise-client-urls={client}"),
                format!("--listen-peer-urls={peer}"),
                format!("--initial-advertise-peer-urls={peer}"),
                format!("--initial-cluster={}", initial.join(",")),
            ];
            cluster.members.push((parse_flags(flags.iter().copied().chain(own.iter().map(String::as_str)))?, None));
            cluster.restart(index).await?;
        }
        Ok(cluster)
    }

    /// Waits until all members that were not stopped are [ready](Server::ready).
    ///
    /// # Errors
    /// If one of them has failed.
    pub async fn ready(&self) -> Result<(), Failure> {
        let members: Vec<_> = self.members.iter().flat_map(|(_, server)| server).map(Server::ready).collect();
        try_join_all(members).await.map(drop)
    }

    /// The client URL of each member. It stays the same after a restart.
    pub fn client_urls(&self) -> Vec<String> {
        self.members.iter().flat_map(|(config, _)| url::to_strings(&config.advertise_client_urls)).collect()
    }

    /// A member, unless it was stopped.
    pub fn member(&self, index: usize) -> Option<&Server> {
        self.members[index].1.as_ref()
    }

    /// Shuts a member down, unless it was stopped. Its ports stay reserved. If this future is dropped, the next `stop` or
    /// `restart` waits for the shutdown.
    ///
    /// # Errors
    /// As [`Server::shutdown`].
    pub async fn stop(&mut self, index: usize) -> Result<(), Failure> {
        let stopping = &mut self.stopping[index];
        let Some(server) = self.members[index].1.take().or_else(|| stopping.take()) else { return Ok(()) };
        let outcome = stopping.insert(server).release().await;
        *stopping = None;
        outcome
    }

    /// Starts a member again. If it was not stopped, it is dropped first.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn restart(&mut self, index: usize) -> Result<(), StartError> {
        let (config, server) = &mut self.members[index];
        (*server, self.stopping[index]) = (None, None);
        *server = Some(Server::start(config.clone()).await?);
        Ok(())
    }
}

/// Reserves a port with a socket that never listens, and returns its URL. Linux does not assign that port to others,
/// but lets a member bind it, and refuses connections while no member does.
fn reserve(side: &Side, ports: &mut Vec<TcpSocket>) -> io::Result<String> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let scheme = if side.is_empty() && !side.generates() { "http" } else { "https" };
    let url = format!("{scheme}://{}", socket.local_addr()?);
    ports.push(socket);
    Ok(url)
}
