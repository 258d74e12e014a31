//! Makes the `etcdctl` in a playground's directory use that playground's members by default.

use super::workspace::Layout;
use std::ffi::OsString;
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The flags that name endpoints. All but the first belong to API version 2.
const ENDPOINT_FLAGS: [&str; 4] = ["--endpoints", "--endpoint", "--peers", "-C"];

/// Executes this program again with `--endpoints`, if it was started through the link in a playground's directory and
/// has no endpoints yet. Otherwise returns.
///
/// # Errors
/// If the program cannot be executed.
pub fn add_endpoints() -> Result<(), String> {
    let mut arguments = std::env::args_os();
    let (name, arguments) = (arguments.next().unwrap_or_default(), arguments.collect::<Vec<OsString>>());
    let words: Vec<_> = arguments.iter().map(|word| word.to_string_lossy()).take_while(|word| word != "--").collect();
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let has_endpoints = words.iter().any(|word| ENDPOINT_FLAGS.contains(&word.split('=').next().unwrap_or_default()))
        || is_set("ETCDCTL_ENDPOINTS")
        || (std::env::var_os("ETCDCTL_API").is_some_and(|api| api == "2")
            && (is_set("ETCDCTL_ENDPOINT") || is_set("ETCDCTL_PEERS")));
    let Some(layout) = directory_of(Path::new(&name)).and_then(|directory| Layout::read(&directory)) else {
        return Ok(());
    };
    if has_endpoints {
        return Ok(());
    }
    let mut ports: Vec<u16> = layout.client_ports().collect();
    // A snapshot comes from exactly one member.
    if words.iter().skip_while(|word| *word != "snapshot").any(|word| word == "save") {
        ports.sort_by_cached_key(|port| TcpStream::connect((Ipv4Addr::LOCALHOST, *port)).is_err());
        ports.truncate(1);
    }
    let scheme = if layout.tls { "https://" } else { "" };
    let endpoints: Vec<String> = ports.iter().map(|port| format!("{scheme}127.0.0.1:{port}")).collect();
    let program = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let error =
        Command::new(&program).arg0(name).arg(format!("--endpoints={}", endpoints.join(","))).args(arguments).exec();
    Err(format!("cannot execute {}: {error}", program.display()))
}

/// The directory in which the shell has found the program with this name.
fn directory_of(name: &Path) -> Option<PathBuf> {
    match name.parent()? {
        parent if parent.as_os_str().is_empty() => {
            std::env::split_paths(&std::env::var_os("PATH")?).find(|directory| directory.join(name).exists())
        }
        parent => Some(parent.to_owned()),
    }
}
