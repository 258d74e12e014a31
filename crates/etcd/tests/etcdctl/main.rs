//! Runs `etcdctl` without a server. The program `tools` of the crate `e2e` compares it with etcd's.

mod commands;
mod output_errors;
mod terminal;
mod unreachable;
mod v2;
mod warnings;

use std::process::Command;
use std::sync::LazyLock;
use testkit::{Ports, command};

const ETCDCTL: &str = env!("CARGO_BIN_EXE_etcdctl");

/// An endpoint at which nothing listens.
fn closed() -> String {
    static RESERVED: LazyLock<Ports> = LazyLock::new(Ports::reserve);
    format!("127.0.0.1:{}", RESERVED.port(0))
}

/// The command for these endpoints. Spaces separate the arguments in `line`.
fn etcdctl(endpoints: &str, line: &str) -> Command {
    let mut command = command::new(ETCDCTL);
    command.args(line.split(' ')).env("ETCDCTL_ENDPOINTS", endpoints);
    command
}
