//! The Debian package, on systems that run systemd.

use crate::network::Host;
use crate::release;
use crate::system::System;
use crate::tools::command;
use std::fs;
use testkit::command::succeed;
use testkit::etcd_3_5;

/// Keeps a changed `/etc/default/etcd`. Without the option, dpkg asks.
const INSTALL: &str = "apt-get install -y -o Dpkg::Options::=--force-confold";

/// Installs the same files as a newer version.
const UPGRADE: &str = "dpkg-deb -R quorate.deb next; sed -i '/^Version:/s/$/+1/' next/DEBIAN/control
    dpkg-deb -Znone -b next next.deb; apt-get install -y ./next.deb";

/// The name, owner, mode and content of everything in the data directory.
const LIST_DATA: &str = "cd /var/lib/etcd; find . -printf '%p %u %m\\n' | sort; find . -type f | sort | xargs cksum";

fn state(system: &System) -> String {
    state_of(system, "etcd")
}

fn state_of(system: &System, unit: &str) -> String {
    system.run(&format!("systemctl show {unit} --value -p ActiveState -p UnitFileState | xargs")).trim().to_owned()
}

#[test]
fn lintian_finds_nothing() {
    let mut lintian = command("lintian");
    lintian.args(["--allow-root", "--fail-on", "error,warning"]).arg(release::package());
    assert_eq!(succeed(&mut lintian, b""), "");
}

#[test]
fn three_members_keep_a_key_over_the_loss_of_one() {
    let bridge = Host::bridge();
    let hosts = [11, 12, 13].map(|number| bridge.attach(number));
    let pairs: Vec<String> = (1..).zip(&hosts).map(|(n, host)| format!("m{n}=http://{}:2380", host.address)).collect();
    let mut systems = Vec::new();
    for (number, host) in (1..).zip(&hosts) {
        let system = System::boot(&format!("m{number}"), host);
        system.run(&format!("{INSTALL} ./quorate.deb"));
        assert_eq!(state(&system), "inactive disabled", "a start would create a cluster of one");
        // The operator enables the example in the file.
        let path = system.path("/etc/default/etcd");
        let example = fs::read_to_string(&path).unwrap().replace("#ETCD_LISTEN", "ETCD_LISTEN");
        let example = example.replace("#ETCD_ADVERTISE", "ETCD_ADVERTISE").replace("#ETCD_INITIAL_A", "ETCD_INITIAL_A");
        let example = example.replace("10.0.0.1", &host.address.to_string());
        fs::write(path, format!("{example}ETCD_INITIAL_CLUSTER={}\n", pairs.join(","))).unwrap();
        system.run("systemctl enable --now --no-block etcd");
        systems.push(system);
    }
    for system in &systems {
        system.retry("systemctl is-active etcd");
    }
    assert_eq!(systems[0].retry("etcdctl put name joe"), "OK\n");
    assert_eq!(systems[0].run("etcdctl member list").matches(", started,").count(), 3);

    drop(systems.remove(0));
    assert_eq!(systems[0].retry("etcdctl get name"), "name\njoe\n");
    systems[1].run("systemctl kill --signal KILL etcd");
    systems[1].retry("test $(systemctl show etcd --value -p NRestarts) = 1");
    assert_eq!(systems[1].retry("etcdctl get name"), "name\njoe\n");
}

#[test]
fn the_unit_is_valid_and_its_sandbox_is_in_effect() {
    let host = Host::isolated();
    let system = System::boot("one", &host);
    system.run(&format!("{INSTALL} ./quorate.deb"));
    assert_eq!(system.run("systemd-analyze verify etcd.service 2>&1"), "");
    // An exposure of at most 2.0 of 10.
    system.run("systemd-analyze security --offline=true --threshold=20 /usr/lib/systemd/system/etcd.service");

    system.run(
        "install -d -o etcd /srv/wal
         echo 'DAEMON_ARGS=--enable-pprof --wal-dir /srv/wal --log-outputs systemd/journal' >>/etc/default/etcd
         systemctl start etcd
         etcdctl put name joe; etcdctl defrag; etcdctl snapshot save backup.db",
    );
    system.retry("journalctl -u etcd | grep -q 'ready to serve client requests'");
    assert_eq!(host.status("http://127.0.0.1:2379/debug/pprof/profile?seconds=1", 30), 200);
    let process = system.run("cd /proc/$(systemctl show etcd --value -p MainPID); cat status mounts");
    for line in ["NoNewPrivs:\t1", "Seccomp:\t2", "CapBnd:\t0000000000000000"] {
        assert!(process.contains(line), "{line}: {process}");
    }
    assert!(process.lines().any(|line| line.contains(" /etc ") && line.contains(" ro,")), "{process}");
    system.run("systemctl stop etcd");
    assert_eq!(state(&system), "inactive disabled");
}

/// A removed member without data exits like this.
#[test]
fn an_exit_with_0_before_readiness_is_not_restarted() {
    let host = Host::isolated();
    let system = System::boot("exit", &host);
    system.run(&format!("{INSTALL} ./quorate.deb; echo DAEMON_ARGS=--version >>/etc/default/etcd"));
    assert!(!system.try_run("systemctl start etcd").status.success());
    assert_eq!(system.run("systemctl show etcd --value -p SubState"), "failed\n");
}

#[test]
fn man_pages_and_completions_are_installed() {
    let host = Host::isolated();
    let system = System::boot("one", &host);
    system.run(&format!("{INSTALL} ./quorate.deb"));
    for (page, text) in [
        ("etcd", "--initial-cluster-state"),
        ("etcdctl", "--endpoints"),
        ("etcdctl-txn", "\"created-key1\"\n"),
        ("etcdctl-archive-run", "--retain"),
        ("etcdctl-member-add", "--peer-urls"),
        ("etcdutl-snapshot-restore", "--bump-revision"),
    ] {
        assert!(system.run(&format!("MANWIDTH=200 man {page}")).contains(text), "{page}");
    }
    let complete = "source /usr/share/bash-completion/completions/etcdctl
        COMP_WORDS=(etcdctl member add --pee); COMP_CWORD=3; _etcdctl etcdctl --pee add; echo ${COMPREPLY[@]}";
    assert_eq!(system.run(&format!("bash -c '{complete}'")), "--peer-urls\n");
    system.run("cd /usr/share; test -s zsh/vendor-completions/_etcd; test -s fish/vendor_completions.d/etcdutl.fish");
}

#[test]
fn an_upgrade_does_not_restart_the_member_and_a_purge_keeps_its_data() {
    let host = Host::isolated();
    let system = System::boot("one", &host);
    system.run(&format!("{INSTALL} ./quorate.deb; systemctl enable --now etcd; etcdctl put name joe"));
    let process = || system.run("systemctl show etcd -p MainPID");
    let before = process();
    system.run(&format!("{UPGRADE} | grep 'member keeps its old version'"));
    assert_eq!((process(), state(&system).as_str()), (before, "active enabled"));

    system.run("apt-get remove -y quorate; ! systemctl is-active etcd");
    let data = system.run(LIST_DATA);
    system.run("apt-get purge -y quorate");
    assert_eq!(system.run(LIST_DATA), data);
    system.run(&format!("{INSTALL} ./quorate.deb"));
    assert_eq!(state(&system), "inactive disabled");
    assert_eq!(system.run("systemctl start etcd; etcdctl get name"), "name\njoe\n");
}

/// Starts a member, and the archiver with the example in its settings. Waits for the first snapshot.
fn with_archiver(host: &Host) -> System {
    let system = System::boot("one", host);
    system.run(&format!("{INSTALL} ./quorate.deb; systemctl start etcd"));
    assert_eq!(state_of(&system, "etcd-archive"), "inactive disabled");
    system.run(
        "sed -i 's/^#ARCHIVE_/ARCHIVE_/; s/10.0.0.1:2382/127.0.0.1:2382/' /etc/default/etcd-archive
         install -d -o etcd /mnt/backup/etcd; systemctl enable --now etcd-archive",
    );
    system.retry("journalctl -u etcd-archive | grep -q 'stored a snapshot'");
    system
}

/// Waits until the archive has this value of the key `name`.
fn await_archived(system: &System, value: &str) {
    system.retry(&format!("etcdctl history name --archive /mnt/backup/etcd | grep -q {value}"));
}

#[test]
fn the_archiver_runs_in_its_sandbox_and_is_restarted() {
    let host = Host::isolated();
    let system = with_archiver(&host);
    assert_eq!(system.run("stat -c '%a %U' /etc/default/etcd-archive"), "600 root\n");
    assert_eq!(system.run("systemd-analyze verify etcd-archive.service 2>&1"), "");
    system.run("systemd-analyze security --offline=true --threshold=20 /usr/lib/systemd/system/etcd-archive.service");
    let process = system.run("cd /proc/$(systemctl show etcd-archive --value -p MainPID); cat status mounts");
    for line in ["NoNewPrivs:\t1", "Seccomp:\t2", "CapBnd:\t0000000000000000"] {
        assert!(process.contains(line), "{line}: {process}");
    }
    assert!(process.lines().any(|line| line.contains(" /var/lib/etcd ") && line.contains(" ro,")), "{process}");
    assert_eq!(host.status("http://127.0.0.1:2382/health", 30), 200);
    system.run("etcdctl put name joe");
    await_archived(&system, "joe");

    system.run("systemctl kill --signal KILL etcd-archive; etcdctl put name kim");
    system.retry("test $(systemctl show etcd-archive --value -p NRestarts) = 1");
    await_archived(&system, "kim");
    system.run("systemctl stop etcd-archive; etcdutl archive verify /mnt/backup/etcd");
    assert_eq!(state_of(&system, "etcd-archive"), "inactive enabled");
}

#[test]
fn an_archiver_without_a_location_is_not_restarted() {
    let host = Host::isolated();
    let system = System::boot("one", &host);
    // The start succeeds unless the process has already exited.
    system.run(&format!("{INSTALL} ./quorate.deb; systemctl start etcd-archive || true"));
    system.retry("test $(systemctl show etcd-archive --value -p SubState) = failed");
    assert_eq!(system.run("systemctl show etcd-archive --value -p ExecMainStatus"), "128\n");
}

#[test]
fn an_upgrade_does_not_restart_the_archiver_and_a_purge_keeps_its_archive() {
    let host = Host::isolated();
    let system = with_archiver(&host);
    let process = || system.run("systemctl show etcd-archive -p MainPID; cat /etc/default/etcd-archive");
    let before = process();
    system.run(&format!("{UPGRADE} | grep 'archiver keeps its old version'"));
    assert_eq!((process(), state_of(&system, "etcd-archive").as_str()), (before, "active enabled"));

    system.run("etcdctl put name joe; apt-get remove -y quorate; ! systemctl is-active etcd-archive");
    system.run("apt-get purge -y quorate; test ! -e /etc/default/etcd-archive");
    system.run(&format!("{INSTALL} ./quorate.deb"));
    assert_eq!(state_of(&system, "etcd-archive"), "inactive disabled");
    system.run(
        "etcdutl archive restore /mnt/backup/etcd --output restored.db; rm -r /var/lib/etcd
         etcdutl snapshot restore restored.db --data-dir /var/lib/etcd/default; chown -R etcd: /var/lib/etcd",
    );
    assert_eq!(system.run("systemctl start etcd; etcdctl get name"), "name\njoe\n");
}

#[test]
fn a_backup_that_was_restored_one_directory_too_high_is_not_ignored() {
    let host = Host::isolated();
    let system = System::boot("default", &host);
    system.run(&format!(
        "{INSTALL} ./quorate.deb; systemctl start etcd; etcdctl put name joe; etcdctl snapshot save backup.db
         systemctl stop etcd; mv /var/lib/etcd old; etcdutl snapshot restore backup.db --data-dir /var/lib/etcd"
    ));
    assert!(!system.try_run("systemctl start etcd").status.success());
    system.retry("journalctl -u etcd | grep -q 'give the directory above it'");
    system.run("echo ETCD_DATA_DIR=/var/lib/etcd >>/etc/default/etcd; systemctl restart etcd");
    assert_eq!(system.run("etcdctl get name"), "name\njoe\n");
}

#[test]
fn a_start_above_the_default_directory_is_reported() {
    let host = Host::isolated();
    let system = System::boot("one", &host);
    system.run(&format!("{INSTALL} ./quorate.deb; systemctl start etcd"));
    system.run("echo ETCD_DATA_DIR=/var/lib/etcd >>/etc/default/etcd; systemctl restart etcd");
    system.retry("journalctl -u etcd | grep -q 'starting empty.*/var/lib/etcd/default'");
}

/// Installs Debian's packages with changed settings, and writes a key. `prepare` runs before the first start.
fn with_etcd_server(host: &Host, prepare: impl FnOnce(&System)) -> System {
    let system = System::boot("one", host);
    system.run("dpkg --unpack etcd-*.deb");
    prepare(&system);
    system.run(
        "dpkg --configure -a; systemctl is-active etcd; etcdctl put name joe
         echo 'DAEMON_ARGS=--quota-backend-bytes 123456789' >>/etc/default/etcd; systemctl stop etcd",
    );
    system
}

/// Debian's package deletes `/var/lib/etcd` when it is purged.
#[test]
fn it_replaces_etcd_server_and_survives_its_purge() {
    let replacements = [
        format!("{INSTALL} ./quorate.deb; apt-get purge -y etcd-server"),
        format!("{INSTALL} --purge ./quorate.deb"),
        "dpkg --force-confold -i quorate.deb; dpkg --purge etcd-server".to_owned(),
    ];
    for replace in replacements {
        let host = Host::isolated();
        // Debian 13 has etcd 3.5. Its package has the same scripts.
        let system = with_etcd_server(&host, |system| {
            fs::copy(etcd_3_5("etcd"), system.path("/usr/bin/etcd")).unwrap();
        });
        let data = system.run(LIST_DATA);
        system.run(&replace);
        assert_eq!(system.run(LIST_DATA), data, "{replace}");
        assert_eq!(state(&system), "inactive enabled", "{replace}");

        system.run("etcdutl import --dry-run --data-dir /var/lib/etcd/default; systemctl start etcd");
        assert_eq!(system.run("etcdctl get name"), "name\njoe\n");
        assert!(system.run("etcdctl endpoint status -w json").contains("123456789"), "{replace}");
    }
}

#[test]
fn a_failed_installation_leaves_etcd_server_as_it_was() {
    let host = Host::isolated();
    let system = with_etcd_server(&host, |_| ());
    let script = || system.run("cat $(dpkg-query --control-path etcd-server postrm)");
    let before = script();
    // Another package owns one of the files.
    system.run(
        "mkdir -p other/DEBIAN other/usr/bin; touch other/usr/bin/etcdutl
         printf 'Package: other\\nVersion: 1\\nArchitecture: all\\n' >other/DEBIAN/control
         dpkg-deb -b other other.deb; dpkg -i other.deb; dpkg -i quorate.deb 2>&1 | grep 'trying to overwrite'",
    );
    assert_eq!(script(), before);
    assert_eq!(system.run("systemctl start etcd; etcdctl get name"), "name\njoe\n");
}

#[test]
fn the_data_of_etcd_3_4_is_refused_and_etcd_server_can_return() {
    let host = Host::isolated();
    let system = with_etcd_server(&host, |_| ());
    let data = system.run(LIST_DATA);
    system.run(&format!("{INSTALL} ./quorate.deb"));
    assert!(!system.try_run("systemctl start etcd").status.success());
    system.retry("journalctl -u etcd | grep -q 'older than 3.5'");
    system.run("systemctl stop etcd");
    assert_eq!(system.run(LIST_DATA), data);

    system.run(&format!("{INSTALL} ./etcd-*.deb; apt-get purge -y quorate; grep -q 123456789 /etc/default/etcd"));
    assert_eq!(state(&system), "active enabled");
    assert_eq!(system.run("etcdctl get name"), "name\njoe\n");
}
