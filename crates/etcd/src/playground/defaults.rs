//! Makes the `etcdctl` in a playground's directory use that playground's members by default.

use super::workspace::Layout;
use std::ffi::OsString;
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The flags that name endpoints. All but the first belong to API version 2.
const ENDPOINT_FLAGS: [&str; 4] = ["--endpoints", "--endpoint", "--peers", "-C"];

/// What the file `env` of a folder sets.
const FOLDER_VARIABLES: [&str; 4] = ["ETCDCTL_ENDPOINTS", "ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"];

/// Executes this program again with `--endpoints`, if it was started through the link in a playground's directory and
/// has no endpoints yet. Otherwise returns.
///
/// # Errors
/// If the program cannot be executed.
pub fn add_endpoints() -> Result<(), String> {
    let mut arguments = std::env::args_os();
    let (name, arguments) = (arguments.next().unwrap_or_default(), arguments.collect::<Vec<OsString>>());
    let words: Vec<_> = arguments.iter().map(|word| word.to_string_lossy()).take_while(|word| word != "--").collect();
    let has_endpoints = words.iter().any(|word| ENDPOINT_FLAGS.contains(&word.split('=').next().unwrap_or_default()));
    let Some(layout) = directory_of(Path::new(&name)).and_then(|directory| Layout::read(&directory)) else {
        return Ok(());
    };
    if has_endpoints {
        return Ok(());
    }
    let mut ports: Vec<u16> = layout.client_ports().collect();
    // A command with the playground's path is meant for the playground, also if the shell has loaded a folder.
    let ignores_folder = Path::new(&name).components().count() > 1 && has_loaded_folder();
    if ignores_folder {
        cmdline::out::warning("this command goes to the playground, and ignores the folder that this shell has loaded");
    } else if let Some((name, endpoints)) = variable() {
        if !endpoints.split(',').all(|endpoint| is_member(endpoint, &ports)) {
            cmdline::out::warning(&format!(
                "this command goes to {endpoints} and not to the playground, because {name} is set. For the playground, \
                 use a new shell"
            ));
        }
        return Ok(());
    }

    // A snapshot comes from exactly one member.
    if words.iter().skip_while(|word| *word != "snapshot").any(|word| word == "save") {
        ports.sort_by_cached_key(|port| TcpStream::connect((Ipv4Addr::LOCALHOST, *port)).is_err());
        ports.truncate(1);
    }
    let scheme = if layout.tls { "https://" } else { "" };
    let endpoints: Vec<String> = ports.iter().map(|port| format!("{scheme}127.0.0.1:{port}")).collect();
    let program = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let mut command = Command::new(&program);
    for variable in FOLDER_VARIABLES.iter().filter(|_| ignores_folder) {
        command.env_remove(variable);
    }
    let error = command.arg0(name).arg(format!("--endpoints={}", endpoints.join(","))).args(arguments).exec();
    Err(format!("cannot execute {}: {error}", program.display()))
}

/// Whether the variables have the certificate and the endpoints of a folder from `etcdutl cluster`.
fn has_loaded_folder() -> bool {
    let file = std::env::var_os("ETCDCTL_CERT").map(|path| Path::new(&path).with_file_name("endpoints"));
    let listed = file.and_then(|file| std::fs::read_to_string(file).ok());
    listed.zip(variable()).is_some_and(|(listed, (_, given))| listed.trim() == given)
}

/// The variable that names endpoints, and its value.
fn variable() -> Option<(&'static str, String)> {
    let is_v2 = std::env::var_os("ETCDCTL_API").is_some_and(|api| api == "2");
    let names = ["ETCDCTL_ENDPOINTS", "ETCDCTL_ENDPOINT", "ETCDCTL_PEERS"].into_iter().take(if is_v2 { 3 } else { 1 });

    let mut values = names.filter_map(|name| Some((name, std::env::var_os(name)?.to_string_lossy().into_owned())));
    values.find(|(_, value)| !value.is_empty())
}

fn is_member(endpoint: &str, ports: &[u16]) -> bool {
    let address = endpoint.split_once("://").map_or(endpoint, |(_, address)| address);
    let port = address.strip_prefix("127.0.0.1:").or(address.strip_prefix("localhost:"));
    port.and_then(|port| port.parse().ok()).is_some_and(|port| ports.contains(&port))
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
