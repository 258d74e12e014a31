//! `etcdutl cluster apply` and its relatives, on hosts with sshd and systemd.
//!
//! The commands of the guides run as they are printed.

mod adoption;
mod checkouts;
mod hosts;
mod interruptions;
mod layouts;
mod recovery;
mod routine;
mod sites;
mod upgrades;

use crate::network::{Host, Link};
use crate::system::System;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;
use testkit::{manual, poll};

/// Writes keys until the file `load/stop` exists. It counts the writes in `load/done`, and has errors in `load/failed`.
const LOAD: &str = r#"cd /root; . load/env; : >load/done; : >load/failed
for n in $(seq 100000); do
    [ ! -e load/stop ] || break
    if etcdctl --dial-timeout 20s --command-timeout 20s put /app/load/$n x >/dev/null 2>load/error
    then echo $n >>load/done; else cat load/error >>load/failed; fi
    sleep 0.1
done"#;

/// An operator's machine with the package, and empty hosts that it reaches as root. All share `/mnt/backup`.
struct Site {
    operator: System,
    /// By the last byte of their addresses, which is 11 for the guides' 10.0.0.1, and 21 for 10.0.1.1.
    hosts: BTreeMap<u8, (System, Host)>,
    /// With it, the hosts below 21 are at another site than the operator and the other hosts.
    link: Option<Link>,
    bridge: Host,
    backup: TempDir,
}

impl Site {
    fn new(numbers: &[u8]) -> Site {
        let bridge = Host::bridge();
        let backup = TempDir::with_prefix("quorate-backup-").unwrap();
        fs::set_permissions(backup.path(), fs::Permissions::from_mode(0o755)).unwrap();

        let mut operator = System::boot_with("operator", &bridge, Some(backup.path()));
        // One command waits for each member in turn.
        operator.timeout *= 5;
        operator.run(
            "dpkg -i quorate.deb; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
            echo 'StrictHostKeyChecking accept-new' >.ssh/config",
        );

        let mut site = Site { operator, hosts: BTreeMap::new(), link: None, bridge, backup };
        numbers.iter().for_each(|number| site.add_host(*number));
        site
    }

    /// A site whose first three hosts run the cluster of the guide, with the application `app`.
    fn with_cluster(numbers: &[u8]) -> Site {
        let site = Site::new(numbers);
        site.set_up();
        site
    }

    fn set_up(&self) {
        self.operator.run(&guide("setup.md", "Set up a secure cluster")[0]);
        self.admin(&guide("setup.md", "Add an application")[0]);
    }

    fn add_host(&mut self, number: u8) {
        let bridge = match &self.link {
            Some(link) if number < 21 => &link.far,
            _ => &self.bridge,
        };
        let host = bridge.attach(number);
        let system = System::boot_with(&format!("host{number}"), &host, Some(self.backup.path()));
        fs::create_dir_all(system.path("/root/.ssh")).unwrap();
        fs::copy(self.operator.path("/root/.ssh/id_ed25519.pub"), system.path("/root/.ssh/authorized_keys")).unwrap();
        self.hosts.insert(number, (system, host));
    }

    fn host(&self, number: u8) -> &System {
        &self.hosts[&number].0
    }

    /// Switches a host off for good.
    fn destroy(&mut self, number: u8) {
        self.hosts.remove(&number).expect("the host exists");
    }

    /// Runs commands with the admin folder in `cluster`. Returns both of their streams.
    #[track_caller]
    fn admin(&self, commands: &str) -> String {
        self.operator.run(&format!("exec 2>&1; . cluster/admin/env\n{commands}"))
    }

    /// Asserts that such commands fail with all these texts.
    #[track_caller]
    fn refused(&self, commands: &str, texts: &[&str]) {
        let output = self.operator.try_run(&format!("exec 2>&1; . cluster/admin/env\n{commands}"));
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success(), "{commands} has succeeded: {printed}");
        assert_contains(&printed, texts);
    }

    /// Asserts that a further run for the folders in this directory changes nothing.
    #[track_caller]
    fn assert_applied(&self, directory: &str) {
        let before = self.invocations();
        assert_eq!(self.operator.run(&format!("etcdutl cluster apply {directory}")), "Nothing to do.\n");
        assert_eq!(self.invocations(), before);
    }

    /// For each host, a text that changes whenever its member starts or stops.
    fn invocations(&self) -> Vec<String> {
        self.hosts.values().map(|(system, _)| system.run("systemctl show -p InvocationID -p MainPID etcd")).collect()
    }

    /// Waits until a host is no longer locked by a command that was killed.
    fn await_unlocked(&self) {
        self.hosts.values().for_each(|(system, _)| drop(system.run("flock -w 60 /run/quorate-apply.lock true")));
    }

    /// Asserts that no write of the application fails while `work` is done, and that all are there afterwards.
    fn under_load<T>(&mut self, work: impl FnOnce(&mut Site) -> T) -> T {
        let result = self.with_writes(work);
        assert_eq!(self.operator.run("cat load/failed"), "");
        result
    }

    /// Asserts that all writes are there which the application has had acknowledged during `work`.
    fn with_writes<T>(&mut self, work: impl FnOnce(&mut Site) -> T) -> T {
        fs::write(self.operator.path("/root/load.sh"), LOAD).unwrap();
        self.operator.run(
            "mkdir -p load; rm -f load/*; echo '. cluster/app/env' >load/env; systemd-run --unit load sh /root/load.sh",
        );
        self.operator.retry("test -s load/done");

        let result = work(self);
        self.operator.run("touch load/stop");
        poll(|| self.operator.try_run("systemctl is-active load"), |output| !output.status.success());

        let stored = self.admin("etcdctl get /app/load/ --prefix --keys-only; etcdctl del /app/load/ --prefix");
        let stored: BTreeSet<&str> = stored.lines().filter_map(|key| key.strip_prefix("/app/load/")).collect();
        let done = self.operator.run("cat load/done");
        assert_eq!(done.lines().find(|number| !stored.contains(number)), None, "an acknowledged write is lost");
        result
    }
}

/// The blocks of commands in a section of a guide, for the addresses of a site and without questions.
fn guide(file: &str, title: &str) -> Vec<String> {
    let adapt = |block: String| {
        let confirmed = ["apply", "restore", "recover"].iter().fold(block, |block, command| {
            block.replace(&format!("etcdutl cluster {command}"), &format!("etcdutl cluster {command} --yes"))
        });
        confirmed.replace("10.0.0.", "192.0.2.1").replace("10.0.1.", "192.0.2.2")
    };
    manual::commands(file, title).into_iter().map(adapt).collect()
}

#[track_caller]
fn assert_contains(output: &str, texts: &[&str]) {
    for text in texts {
        assert!(output.contains(text), "no {text:?} in:\n{output}");
    }
}
