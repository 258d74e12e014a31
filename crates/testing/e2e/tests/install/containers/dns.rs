//! A cluster's DNS server. It never forwards a query.

use crate::network::Host;
use crate::tools::Daemon;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The cluster's domain. It is not the usual `cluster.local`, on which no manifest may depend.
const DOMAIN: &str = "cluster.test";

/// A name may have several addresses.
pub type Records = BTreeSet<(String, Ipv4Addr)>;

pub struct Dns {
    dnsmasq: Daemon,
    file: PathBuf,
    records: Records,
}

impl Dns {
    /// Starts a server without records. `file` will hold them.
    pub fn start(host: &Host, file: &Path) -> Dns {
        fs::write(file, "").unwrap();
        let mut dnsmasq = host.command("dnsmasq");
        dnsmasq.args(["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]);
        dnsmasq.args(["--log-queries", "--log-facility=-"]).arg(format!("--addn-hosts={}", file.display()));
        let dnsmasq = Daemon::start(&mut dnsmasq, &file.with_extension("log"));
        dnsmasq.log.block_until(&format!("read {}", file.display()));
        Dns { dnsmasq, file: file.to_owned(), records: Records::new() }
    }

    /// Adds or replaces a record.
    pub fn publish(&mut self, name: &str, address: Ipv4Addr) {
        let others = self.records.iter().filter(|(other, _)| other != name).cloned();
        let records = others.chain([(name.to_owned(), address)]).collect();
        self.replace(records);
    }

    /// Replaces all records.
    pub fn replace(&mut self, records: Records) {
        if records == self.records {
            return;
        }
        self.records = records;
        let lines = self.records.iter().map(|(name, address)| format!("{address} {name}\n"));
        fs::write(&self.file, lines.collect::<String>()).unwrap();
        let log = self.dnsmasq.log.rest();
        self.dnsmasq.process.signal(Signal::HUP);
        log.block_until(&format!("read {}", self.file.display()));
    }

    /// Waits until the server has answered that a name does not exist.
    pub fn await_miss(&self, name: &str) {
        self.dnsmasq.log.block_until(&format!(" {name} is NXDOMAIN"));
    }
}

/// Qualifies `SERVICE` or `POD.SERVICE`.
pub fn full_name(name: &str, namespace: &str) -> String {
    format!("{name}.{namespace}.svc.{DOMAIN}")
}

/// Writes the resolv.conf of a pod to `file`, and returns its mount.
pub fn resolv_conf(server: &Host, namespace: &str, file: PathBuf) -> (PathBuf, String) {
    let search = format!("{namespace}.svc.{DOMAIN} svc.{DOMAIN} {DOMAIN}");
    fs::write(&file, format!("search {search}\nnameserver {}\noptions ndots:5\n", server.address)).unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    (file, "/etc/resolv.conf".to_owned())
}
