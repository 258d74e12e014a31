//! Network namespaces, joined by a bridge in a further one. None has a route to anywhere else.

mod link;

pub use link::{Link, State};

use super::tools::{command, unique_name};
use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::process::Command;
use testkit::command::{run, succeed};

/// A network namespace with one address. Dropping it deletes it.
pub struct Host {
    name: String,
    pub address: Ipv4Addr,
}

impl Host {
    /// A namespace that has only the loopback interface.
    pub fn isolated() -> Host {
        Host::new(Ipv4Addr::LOCALHOST)
    }

    /// A namespace with a bridge, to which [`Host::attach`] connects others.
    pub fn bridge() -> Host {
        Host::bridge_at(1)
    }

    /// The same, with this last byte of its address.
    pub fn bridge_at(number: u8) -> Host {
        let host = Host::new(address(number));
        host.ip("link add bridge0 type bridge");
        // By default a bridge takes the lowest MAC address of its ports, which changes when they do.
        host.ip(&format!("link set bridge0 address 02:00:00:00:00:{number:02x}"));
        host.configure("bridge0");
        host
    }

    /// Creates a namespace on this one's bridge. `number` is the last byte of its address.
    pub fn attach(&self, number: u8) -> Host {
        let host = Host::new(address(number));
        self.ip(&format!("link add veth{number} type veth peer name eth0 netns {}", host.name));
        self.ip(&format!("link set veth{number} master bridge0 up"));
        host.configure("eth0");
        host
    }

    pub fn path(&self) -> String {
        format!("/run/netns/{}", self.name)
    }

    /// A command that runs in this namespace.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut nsenter = command("nsenter");
        nsenter.arg(format!("--net={}", self.path())).arg(program);
        nsenter
    }

    /// A silent curl in this namespace that reads no configuration.
    pub fn curl(&self) -> Command {
        let mut curl = self.command("curl");
        curl.args(["--disable", "--silent"]);
        curl
    }

    /// Requests a URL from this namespace. Returns the status, or 0 if there is no response in time.
    pub fn status(&self, url: &str, timeout_seconds: u64) -> u16 {
        let mut curl = self.curl();
        curl.args(["--output", "/dev/null", "--write-out", "%{http_code}"]);
        let output = run(curl.args(["--max-time", &timeout_seconds.to_string(), url]), b"");
        String::from_utf8_lossy(&output.stdout).parse().unwrap_or_else(|_| panic!("curl has failed: {output:?}"))
    }

    fn new(address: Ipv4Addr) -> Host {
        let name = unique_name();
        succeed(command("ip").args(["netns", "add", &name]), b"");
        let host = Host { name, address };
        host.ip("link set lo up");
        host
    }

    fn configure(&self, interface: &str) {
        self.ip(&format!("address add {}/24 dev {interface}", self.address));
        self.ip(&format!("link set {interface} up"));
    }

    #[track_caller]
    fn ip(&self, arguments: &str) {
        succeed(command("ip").args(["-netns", &self.name]).args(arguments.split(' ')), b"");
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // A panic here would abort a failing test before the rest is cleaned up.
        let _ = command("ip").args(["netns", "delete", &self.name]).status();
    }
}

/// An address of the range for documentation (RFC 5737).
fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, number)
}
