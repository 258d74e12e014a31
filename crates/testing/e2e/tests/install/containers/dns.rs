//! A cluster's DNS server. It never forwards a query.

use crate::network::Host;
use crate::tools::Daemon;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use testkit::poll;

/// The cluster's domain. It is not the usual `cluster.local`, on which no manifest may depend.
pub const DOMAIN: &str = "cluster.test";

pub struct Dns {
    dnsmasq: Daemon,
    file: PathBuf,
    records: BTreeMap<String, Ipv4Addr>,
}

impl Dns {
    /// Starts a server without records. `file` will hold them.
    pub fn start(host: &Host, file: &Path) -> Dns {
        fs::write(file, "").unwrap();
        let mut dnsmasq = host.command("dnsmasq");
        dnsmasq.args(["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]);
        dnsmasq.args(["--log-queries", "--log-facility=-"]).arg(format!("--addn-hosts={}", file.display()));
        let dnsmasq = Daemon::start(&mut dnsmasq, &file.with_extension("log"));
        let dns = Dns { dnsmasq, file: file.to_owned(), records: BTreeMap::new() };
        poll(|| dns.loads(), |loads| *loads > 0);
        dns
    }

    /// Adds or replaces a record.
    pub fn publish(&mut self, name: &str, address: Ipv4Addr) {
        self.records.insert(name.to_owned(), address);
        let lines = self.records.iter().map(|(name, address)| format!("{address} {name}\n"));
        fs::write(&self.file, lines.collect::<String>()).unwrap();
        let before = self.loads();
        self.dnsmasq.process.signal(Signal::HUP);
        poll(|| self.loads(), |loads| *loads > before);
    }

    /// Waits until the server has answered that a name does not exist.
    pub fn await_miss(&self, name: &str) {
        poll(|| self.dnsmasq.log().contains(&format!(" {name} is NXDOMAIN")), |is_logged| *is_logged);
    }

    fn loads(&self) -> usize {
        self.dnsmasq.log().matches(&format!("read {}", self.file.display())).count()
    }
}

/// The resolv.conf of a pod in `namespace`.
pub fn resolv_conf(server: &Host, namespace: &str) -> String {
    format!("search {namespace}.svc.{DOMAIN} svc.{DOMAIN} {DOMAIN}\nnameserver {}\noptions ndots:5\n", server.address)
}
