//! Starts the archiver's process, and gives it access to this member.
//!
//! It needs no file for that. Unless it has credentials of its own, each process gets a unix socket in the abstract
//! namespace, which has no path and vanishes with the member. Anyone can connect there, so both ends check the other's pid.

use super::arguments::{self, is_given};
use config::Config;
use etcdutl::archive_flags::{AMBIGUITY_VARIABLE, PARENT_ENDPOINT_VARIABLE, PARENT_PID_VARIABLE};
use net::Edge;
use node::Handle;
use socket::{Listener, Socket};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use syntax::{Url, endpoint, url};
use tokio::net::UnixListener;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

pub(super) struct Launcher {
    command: Command,
    /// `None` if the archiver uses the client port.
    edge: Option<Arc<Edge>>,
}

/// Dropping it kills the archiver and closes its socket.
pub(super) struct Process {
    pub(super) child: Child,
    _listening: JoinSet<()>,
}

impl Launcher {
    pub(super) fn new(config: &Config, location: &str, edge: &Arc<Edge>) -> Launcher {
        let edge = (!has_own_access(config)).then(|| edge.clone());
        Launcher { command: command(config, location), edge }
    }

    pub(super) fn spawn(&mut self, handle: &Handle) -> io::Result<Process> {
        let mut listening = JoinSet::new();
        let Some(edge) = &self.edge else { return Ok(Process { child: self.command.spawn()?, _listening: listening }) };
        // Another process could occupy a predictable name.
        let name = format!("quorate-archiver-{:016x}", RandomState::new().hash_one(std::process::id()));
        let listener = Listener::Unix(UnixListener::bind(format!("\0{name}"))?);
        let child = self.command.env(PARENT_ENDPOINT_VARIABLE, format!("{}{name}", endpoint::PARENT)).spawn()?;
        let pid = child.id().expect("it has not been awaited");
        listening.spawn(listen(listener, pid, edge.clone(), handle.clone()));
        Ok(Process { child, _listening: listening })
    }
}

/// Never returns.
async fn listen(listener: Listener, pid: u32, edge: Arc<Edge>, handle: Handle) {
    loop {
        let (socket, handle) = (listener.next(drop).await, handle.clone());
        let serve = move |socket: Socket| api::serve_archiver(tls::Stream::Plain(socket), handle);
        if socket.peer_pid() == Some(pid)
            && let Err(error) = edge.serve(socket, serve)
        {
            tracing::warn!(%error, "cannot move the archiver's connection to an edge thread");
        }
    }
}

/// Whether the operator has told the archiver how to use the client port.
fn has_own_access(config: &Config) -> bool {
    let clients = &config.security.clients;
    if clients.issuer.is_some() {
        return is_given(config, "cert") || (has_login(config) && !clients.requires_certificates());
    }

    let is_set = |flag: &str| std::env::var_os(format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))).is_some();
    is_given(config, "endpoints")
        || ["cert", "cacert", "user", "auth-jwt-token"].into_iter().any(|flag| is_given(config, flag) || is_set(flag))
}

fn has_login(config: &Config) -> bool {
    is_given(config, "user") || is_given(config, "auth-jwt-token")
}

fn command(config: &Config, location: &str) -> Command {
    // The link still works after an upgrade has replaced the file.
    let link = Some(PathBuf::from("/proc/self/exe")).filter(|link| link.exists());
    let mut command = Command::new(link.or_else(|| std::env::current_exe().ok()).unwrap_or_else(|| "etcdctl".into()));
    command.arg0("etcdctl").args(["archive", "run"]).args(arguments::kept_recipients(config));
    command.args(&config.archive_args).args(["--", location]);
    command.envs(arguments::ambiguity(config).map(|text| (AMBIGUITY_VARIABLE, text)));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).env_remove("NOTIFY_SOCKET");
    command.env(PARENT_PID_VARIABLE, std::process::id().to_string());
    let (clients, mut urls) = (&config.security.clients, config.advertise_client_urls.clone());
    // An archiver that can use TLS must not send its password without.
    if has_login(config) && (clients.issuer.is_some() || is_given(config, "cacert")) && urls.iter().any(Url::is_secure)
    {
        urls.retain(Url::is_secure);
    }
    let mut variables = vec![("endpoints", url::to_strings(&urls).join(",").into())];
    if let Some(issuer) = &clients.issuer {
        // The shell that has started the member may be set up for another user or cluster.
        let names = std::env::vars_os().map(|(name, _)| name);
        names
            .filter(|name| name.as_encoded_bytes().starts_with(b"ETCDCTL_"))
            .for_each(|name| _ = command.env_remove(name));
        variables.push(("cacert", issuer.clone()));
    }
    command.env_remove("ETCDCTL_API").env_remove("ETCDCTL_ENDPOINTS");
    // etcdctl refuses a flag together with its variable.
    for (flag, value) in variables.into_iter().filter(|(flag, _)| !is_given(config, flag)) {
        command.env(format!("ETCDCTL_{}", flag.to_ascii_uppercase()), value);
    }
    command
}
