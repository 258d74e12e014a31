//! Hosts that have a past, and an operator who has settings for interactive logins.

use super::{Site, assert_contains};

const APPLY: &str = "etcdutl cluster apply --yes";

#[test]
fn foreign_units_are_neither_run_nor_replaced_and_a_purge_deletes_nothing() {
    let site = Site::new(&[11]);
    let host = site.host(11);
    site.operator.run(
        "etcdutl cluster init --output cluster m1=192.0.2.11
        printf 'RemoteCommand exit 7\\nRequestTTY force\\nLocalForward 127.0.0.1:22 127.0.0.1:1\\n' >>.ssh/config
        echo 'ExitOnForwardFailure yes' >>.ssh/config",
    );

    host.run("printf '#!/bin/sh\\ntouch /root/ran\\n' >start; chmod +x start; cp start /usr/local/bin/etcdctl");
    for command in
        ["/root/start", "/usr/bin/docker run etcd", "/bin/bash -c /root/start", "/usr/bin/ionice /root/start"]
    {
        host.run(&format!(
            "printf '[Service]\\nExecStart={command}\\n' >/etc/systemd/system/etcd.service; systemctl daemon-reload"
        ));
        let refusal = format!("has a unit etcd that starts {}", command.split(' ').next().unwrap());
        assert_contains(&site.admin("etcdutl cluster status"), &[&refusal]);
        site.refused(APPLY, &["nothing was changed", &refusal]);
    }

    host.run(
        "rm /etc/systemd/system/etcd.service; systemctl daemon-reload
        dpkg -i etcd-server*.deb; dpkg --remove etcd-server; echo 'umask 077' >>.bashrc",
    );
    assert_contains(&site.admin(APPLY), &["protect its files from a purge", "m1: started"]);
    site.admin("etcdctl put key kept");
    host.run("test ! -e ran; test ! -e /usr/bin/docker; cmp start /usr/local/bin/etcdctl");

    host.run("dpkg --purge etcd-server; systemctl is-enabled etcd; systemctl restart etcd");
    assert_eq!(site.operator.retry(". cluster/admin/env; etcdctl get key --print-value-only"), "kept\n");
    site.assert_applied("cluster");

    // A wrapper in front of Quorate's own program is the user's choice.
    host.run(
        "mkdir /etc/systemd/system/etcd.service.d; cd /etc/systemd/system/etcd.service.d
        printf '[Service]\\nExecStart=\\nExecStart=/usr/bin/env /usr/local/bin/etcd\\n' >own.conf; systemctl daemon-reload",
    );
    assert_contains(&site.admin(&format!("{APPLY} --restart")), &["m1: restarted"]);
    site.assert_applied("cluster");
    host.run("env --version | grep -q coreutils");
}

#[test]
fn checks_see_the_sandbox_and_a_host_that_rejects_the_key_is_not_lost() {
    let site = Site::new(&[11]);
    let host = site.host(11);
    host.run("mkdir /home/backup; mount --bind /mnt/backup /home/backup");
    site.operator.run("etcdutl cluster init --output cluster --archive /home/backup/etcd --unencrypted m1=192.0.2.11");
    site.refused(APPLY, &["nothing was changed", "forbids writing to the archive /home/backup/etcd"]);

    host.run(
        "mkdir /etc/systemd/system/etcd.service.d
        printf '[Service]\\nReadWritePaths=/home/backup\\n' >/etc/systemd/system/etcd.service.d/override.conf",
    );
    site.admin(&format!("{APPLY}; etcdctl put key value"));
    site.operator.retry("etcdctl history key --archive /mnt/backup/etcd | grep -q value");

    host.run("rm .ssh/authorized_keys");
    site.operator.run("echo 'LogLevel QUIET' >>.ssh/config");
    let status = site.admin("etcdutl cluster status");
    assert!(status.contains("no host could be asked") && !status.contains("recover"), "{status}");
    for lost in ["", "--lost m1"] {
        let recover = format!("etcdutl cluster recover --yes --output recovered {lost} m2=192.0.2.12");
        site.refused(&recover, &["it answers, and the login fails", "Permission denied", "--ssh m1=gone.invalid"]);
    }
    site.admin("etcdutl cluster recover --dry-run --output recovered --lost m1 --ssh m1=gone.invalid m2=192.0.2.12 --backup /mnt/backup/etcd");
}
