//! A real DNS server for one test, in namespaces of its own.

use crate::log::Log;
use crate::member::Member;
use crate::process::Process;
use crate::{command, tier};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The domain of all records.
pub const DOMAIN: &str = "example.test";

/// An address record: `NAME.example.test` is 127.0.0.1.
pub fn host(name: &str) -> String {
    format!("--host-record={name}.{DOMAIN},127.0.0.1")
}

/// An SRV record: `_SERVICE._tcp.example.test` points to `HOST.example.test`. Append `,PRIORITY,WEIGHT` to set those.
pub fn service(service: &str, host: &str, port: u16) -> String {
    format!("--srv-host=_{service}._tcp.{DOMAIN},{host}.{DOMAIN},{port}")
}

/// A network namespace with only loopback, and dnsmasq in it. It needs root.
///
/// The calling thread is in the network namespace until this is dropped, and so are its sockets and child processes.
/// A test must therefore use a runtime with one thread, as `#[tokio::test]` does by default. Only programs that are
/// started through [`Dns::command`] or [`Dns::attach_to`] have a `resolv.conf` that names the server.
pub struct Dns {
    server: Option<Process>,
    /// Keeps the namespaces. It exits when its stdin closes.
    holder: Process,
    outside: File,
    directory: PathBuf,
}

impl Dns {
    /// Creates and enters the namespace. No server runs before [`Dns::serve`]. The files go to `directory`.
    pub fn enter(directory: &Path) -> Dns {
        tier::require("privileged");
        fs::write(directory.join("nsswitch.conf"), "hosts: files dns\n").expect("the directory can be written");
        fs::write(directory.join("resolv.conf"), "nameserver 127.0.0.1\n").expect("the directory can be written");
        fs::copy("/etc/hosts", directory.join("hosts")).expect("the directory can be written");
        let script = "ip link set lo up && mount --bind resolv.conf /etc/resolv.conf && mount --bind hosts /etc/hosts \
                      && mount --bind nsswitch.conf /etc/nsswitch.conf && echo ready && exec cat";
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "--mount", "sh", "-c", script]).current_dir(directory);
        unshare.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = Process::spawn(&mut unshare).expect("unshare is needed: apt-get install util-linux");
        let mut line = String::new();
        let out = holder.child.stdout.take().expect("it is a pipe");
        BufReader::new(out).read_line(&mut line).expect("a pipe can be read");
        assert_eq!(line, "ready\n", "no namespace: run as root, after apt-get install iproute2");
        let outside = File::open("/proc/thread-self/ns/net").expect("a thread has a namespace");
        move_into(&File::open(format!("/proc/{}/ns/net", holder.pid())).expect("the holder runs"));
        Dns { server: None, holder, outside, directory: directory.to_owned() }
    }

    /// Starts the server with these records from [`host`] and [`service`], in place of any earlier ones. It never
    /// forwards a query.
    pub fn serve(&mut self, records: &[String]) {
        self.stop();
        let file = self.directory.join("dnsmasq.log");
        fs::write(&file, "").expect("the directory can be written");
        let mut dnsmasq = Command::new("dnsmasq");
        dnsmasq.args(["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]);
        dnsmasq.args(["--listen-address=127.0.0.1", "--bind-interfaces", "--log-queries", "--log-facility=-"]);
        let server = Process::spawn_logged(dnsmasq.args(records), &file);
        self.server = Some(server.expect("dnsmasq is needed: apt-get install dnsmasq-base"));
        Log::new(file).block_until("started");
    }

    /// Stops the server.
    pub fn stop(&mut self) {
        self.server = None;
    }

    /// Replaces the text of `resolv.conf`. The server is at 127.0.0.1.
    pub fn configure_resolver(&self, text: &str) {
        fs::write(self.directory.join("resolv.conf"), text).expect("the directory can be written");
    }

    /// Replaces the text of `/etc/hosts`.
    pub fn configure_hosts(&self, text: &str) {
        fs::write(self.directory.join("hosts"), text).expect("the directory can be written");
    }

    /// A command that asks this server. Its working directory is the root.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = command::new("nsenter");
        command.args(self.entry()).arg(program);
        command
    }

    /// Makes `member` ask this server.
    pub fn attach_to(&self, member: &mut Member) {
        let program = std::mem::replace(&mut member.program, PathBuf::from("nsenter"));
        member.arguments.splice(..0, self.entry().into_iter().chain([program.display().to_string()]));
    }

    fn entry(&self) -> [String; 5] {
        ["--target", &self.holder.pid().to_string(), "--mount", "--net", "--"].map(str::to_owned)
    }
}

impl Drop for Dns {
    fn drop(&mut self) {
        move_into(&self.outside);
    }
}

fn move_into(namespace: &File) {
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).expect("root may enter a namespace");
}
