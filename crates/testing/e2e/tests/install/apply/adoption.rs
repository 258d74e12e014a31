//! `cluster adopt`: the switch of the real etcd, the way back, and the other commands afterwards.

use super::layouts::THREE;
use super::{Site, assert_contains, guide};
use crate::tools::command;
use std::fs;
use testkit::command::run;
use testkit::{etcd_3_5, etcd_3_5_newest, etcd_3_6, etcd_3_7, project_root};

const ADOPT: &str = "etcdutl cluster adopt --output cluster 192.0.2.11 192.0.2.12 192.0.2.13";
const APPLY: &str = "etcdutl cluster apply --yes";
/// The authorities in kubespray's layout.
const TRUSTED: &str = "/etc/ssl/etcd/ssl/ca.pem";
/// Lists what a switch may replace, with checksums.
const FILES: &str =
    "find /etc/default /etc/systemd/system /etc/etcd* /usr/local/bin /opt -type f -exec cksum {} + | sort
    systemctl list-unit-files --state=enabled --no-legend";

impl Site {
    /// Adopts with the credentials that clients have. These also become those of the load. Returns the output.
    fn adopt(&self, command: &str) -> String {
        let before = (self.invocations(), self.files());
        let output = self.operator.run(&format!("exec 2>&1; . ./client\n{command}"));
        assert_eq!((self.invocations(), self.files()), before);

        self.operator.run("mkdir cluster/app; cp client cluster/app/env");
        output
    }

    /// Turns the backup on, and waits until it has the key `last`.
    fn begin_backup(&self) {
        self.admin(&format!(
            "printf 'archive-location: /mnt/backup/etcd\\narchive-args: [--unencrypted]\\n' >>cluster/admin/common.yaml
            {APPLY}; etcdctl put last kept"
        ));
        let archived = "rm -f s.db; etcdutl archive restore /mnt/backup/etcd --output s.db; grep -aq last s.db";
        self.operator.retry(archived);
    }

    /// Whether the first member accepts the certificate of the application `tool` at this port.
    fn admits_tool(&self, port: u16) -> bool {
        let mut curl = self.bridge.curl();
        for (flag, name) in [("--cacert", "ca"), ("--cert", "cert"), ("--key", "key")] {
            curl.arg(flag).arg(self.operator.path(&format!("/root/cluster/tool/{name}.pem")));
        }
        run(curl.arg(format!("https://192.0.2.11:{port}/version")), b"").status.success()
    }

    fn files(&self) -> [String; 3] {
        THREE.map(|number| self.host(number).run(FILES))
    }

    /// Asserts that so many members run etcd, that all agree, and that the clients are served as before.
    #[track_caller]
    fn assert_etcd(&self, count: usize) {
        let status = self.operator.retry(". ./client; etcdctl migration status | grep ', hash'");
        assert_eq!(status.matches(", etcd, ").count(), count, "{status}");
        assert_eq!(self.operator.run(". ./client; etcdctl get first -w json | grep -c '\"mod_revision\":2,'"), "1\n");
    }
}

#[test]
fn kubespray_is_switched_live_and_back_and_its_key_gives_it_all_commands() {
    let mut site = Site::new(&[11, 12, 13, 14]);
    site.kubespray(&etcd_3_6("etcd"));
    let files = site.files();

    let refusal = |command: &str| site.operator.run(&format!("exec 2>&1; ! {command}; test ! -e cluster"));
    assert_contains(&refusal(ADOPT), &["as a client", "--cert"]);
    assert_contains(&refusal(&format!("(. ./client; {ADOPT} 192.0.2.14)")), &["192.0.2.14 runs no etcd"]);
    let two = ADOPT.trim_end_matches(" 192.0.2.13");
    assert_contains(&refusal(&format!("(. ./client; {two})")), &["also has the member \"etcd13\""]);
    assert_contains(&site.adopt(&guide("adopt.md", "Adopt the cluster")[0]), &["etcd11: etcd 3.6", "--max-wals"]);

    site.with_writes(|site| {
        assert_contains(&site.admin("etcdutl cluster status"), &["etcd 3.6", "survives 1 more failure"]);
        assert_contains(&site.admin(&format!("{APPLY} --only etcd12")), &["Saved a snapshot", "etcd12: switched"]);
        site.assert_etcd(2);
        site.admin(&guide("adopt.md", "Switch the members")[0]);
        site.assert_etcd(0);
        site.assert_applied("cluster");

        site.admin(&guide("adopt.md", "Go back")[0]);
        site.assert_etcd(3);
        assert_eq!(site.files(), files);
        site.admin(APPLY);
    });
    site.admin(
        "for file in cluster/admin/before-switch-*.db; do etcdutl snapshot restore $file --data-dir $file.d; done",
    );

    for command in ["add-member m4=192.0.2.14", "add-client tool --root", "rotate", "renew"] {
        site.refused(&format!("etcdutl cluster {command}"), &["needs the key of the cluster's authority"]);
    }
    site.refused("etcdutl cluster renew --ca-key pki/admin-key.pem", &["trusts no authority with a key"]);

    // One host has begun to trust a further authority since the adoption.
    let other = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=other -keyout /dev/null";
    let other = String::from_utf8(run(command("sh").args(["-ec", other]), b"").stdout).unwrap();
    site.host(12).run(&format!("cp {TRUSTED} ca.pem; printf %s '{other}' >>{TRUSTED}"));
    site.refused(
        &format!("cp -a cluster job; . job/admin/env; etcdutl cluster renew --ca-key pki/ca-key.pem; {APPLY}"),
        &["nothing was changed", "ca.pem has other authorities than its folder"],
    );
    site.host(12).run(&format!("cat ca.pem >{TRUSTED}"));

    site.under_load(|site| {
        site.admin(&guide("adopt.md", "Give it the key of the authority")[0].replace("ca-key.pem", "pki/ca-key.pem"));
        site.assert_etcd(0);
    });
    site.host(11).run("rm -r /etc/ssl/etcd; systemctl restart etcd");
    site.refused(&format!("{APPLY} --back"), &["etcd11 at 192.0.2.11 no longer has the /etc/ssl/etcd/ssl/"]);

    site.destroy(13);
    site.admin(&format!(
        "etcdutl cluster remove-member etcd13; etcdutl cluster add-member m4=192.0.2.14; {APPLY} --lost etcd13
        etcdutl cluster add-client tool --root; . cluster/tool/env; etcdctl put key value"
    ));
    // Both ports have the same authority.
    assert_eq!([2379, 2380].map(|port| site.admits_tool(port)), [true, false]);
    site.refused(&format!("{APPLY} --back"), &["m4 at 192.0.2.14 has no former unit"]);

    site.admin(&format!("etcdutl cluster rotate --force; {APPLY}"));
    site.operator.retry(". cluster/admin/env; etcdutl cluster rotate --finish --skip-clients");
    site.admin(APPLY);
    site.operator.retry(". ./client; ! etcdctl --dial-timeout 1s get first");
    assert_eq!(site.admin("etcdctl get first --print-value-only"), "kept\n");
}

#[test]
fn autobase_gets_a_backup_and_is_recovered_without_the_key() {
    let mut site = Site::new(&THREE);
    site.autobase(&etcd_3_5_newest("etcd"));
    site.operator.run(
        ". ./client; etcdctl user add root:secret; etcdctl user grant-role root root; etcdctl auth enable
        echo 'export ETCDCTL_USER=root:secret' >>client",
    );
    assert_contains(&site.adopt(ADOPT), &["but not through /bin/bash"]);
    assert_eq!(site.operator.run("grep -rl secret$ cluster/admin cluster/etcd*"), "cluster/admin/user\n");

    site.with_writes(|site| site.admin(APPLY));
    site.assert_etcd(0);
    assert_eq!(
        site.host(11).run("systemctl show -p Nice --value etcd; stat -c %U /var/lib/etcd/member/store"),
        "1\netcd\n"
    );

    site.admin("etcdctl migration finish");
    site.begin_backup();
    site.refused(&format!("{APPLY} --back"), &["nothing was changed", "cannot join since `migration finish`"]);

    // One of the lost hosts is back, without anything on it.
    site.destroy(12);
    site.destroy(13);
    site.add_host(13);
    site.operator.run("rm .ssh/known_hosts");
    let recover = "etcdutl cluster recover --yes --lost etcd12,etcd13 --output recovered";
    site.refused(&format!("{recover} m4=192.0.2.14"), &["a new host needs the key"]);
    site.admin(&format!("{recover}; {APPLY} recovered"));
    site.assert_applied("recovered");
    assert_eq!(site.operator.run(". ./client; etcdctl get last --print-value-only"), "kept\n");
}

#[test]
fn debian_with_an_old_release_and_passwords_is_switched_with_all_members_stopped() {
    let mut site = Site::new(&[11, 12, 13, 14]);
    site.debian(&etcd_3_5("etcd"));
    site.operator.run(
        ". ./client; etcdctl user add root:secret; etcdctl user grant-role root root; etcdctl auth enable
        echo 'export ETCDCTL_USER=root:secret' >>client",
    );
    let files = site.files();
    site.adopt(ADOPT);

    site.refused(APPLY, &["nothing was changed", "could diverge", "--stop-all"]);
    site.with_writes(|site| {
        assert_contains(&site.admin(&format!("{APPLY} --stop-all")), &["This means an outage", "etcd13: switched"]);
        site.assert_etcd(0);
        site.refused(&format!("{APPLY} --back"), &["could diverge"]);
        site.admin(&format!("{APPLY} --back --stop-all"));
        assert_eq!(site.files(), files);
        site.admin(&format!("{APPLY} --stop-all"));
    });
    site.host(11).run("grep -qx 'max-txn-ops: 200' /var/lib/etcd-members/etcd11/etcd.yaml");

    site.host(11).run("dpkg --purge etcd-server; systemctl is-enabled etcd");
    site.begin_backup();
    site.admin(&format!("etcdutl cluster add-member m4=192.0.2.14; {APPLY}"));
    site.admin(&format!("etcdutl cluster remove-member etcd12; {APPLY}"));
    site.assert_applied("cluster");
    let get = "ETCDCTL_ENDPOINTS=http://192.0.2.14:2379 etcdctl get first --print-value-only";
    assert_eq!(site.admin(get), "kept\n");
}

#[test]
fn hand_written_units_of_both_programs_are_replaced_and_return_after_a_failure() {
    let mut site = Site::new(&THREE);
    let etcd = etcd_3_7("etcd");
    site.hand_written([&etcd, &etcd, &site.operator.path("/usr/bin/etcd")]);
    let files = site.files();
    let found = site.adopt(ADOPT);
    assert_contains(&found, &["etcd13: Quorate in kv.service", "/home/kv/etcd11.etcd", "old values of ExecStartPre"]);
    assert_eq!(site.operator.run("cat cluster/admin/members/etcd12.yaml"), "max-txn-ops: 212\n");

    site.host(12).run("systemctl stop kv");
    site.refused(APPLY, &["nothing was changed", "etcd12 at 192.0.2.12 does not run its former member"]);
    site.host(12).run("systemctl start kv");
    site.operator.retry(". ./client; etcdctl endpoint health");

    // No other member reaches this one, which shows only after its import.
    let wrong = "cp -a cluster job; echo 'listen-peer-urls: http://127.0.0.1:2380' >job/admin/members/etcd11.yaml";
    site.with_writes(|site| {
        site.refused(
            &format!("{wrong}; {APPLY} job --only etcd11 --wait 20s"),
            &["has its previous unit back. The cluster runs"],
        );
        assert_eq!(site.files(), files);
        site.admin(APPLY);
        site.assert_etcd(0);
    });
    site.assert_applied("cluster");
    site.host(11)
        .run("! systemctl is-enabled kv; ! systemctl is-active kv; test $(stat -c %U '/home/kv/the log/log') = kv");

    site.admin(&format!("echo 'max-txn-ops: 300' >cluster/admin/members/etcd12.yaml; {APPLY}"));
    site.operator.retry(". ./client; etcdctl events | grep -q 'etcd12 runs with max-txn-ops set to 300'");
    let override_url = "echo 'listen-client-urls: http://0.0.0.0:2379' >>cluster/admin/members/etcd12.yaml";
    site.admin(&format!("{override_url}; {APPLY}; rm cluster/admin/members/etcd12.yaml"));
    assert_contains(&site.admin(APPLY), &["set listen-client-urls to http://127.0.0.1:2379,", "remove max-txn-ops"]);

    site.with_writes(|site| site.admin(&format!("{APPLY} --back")));
    site.assert_etcd(2);
    assert_eq!(site.files(), files);
}

/// `adopted.tar.gz` has the folders and the host of a single member, which had run etcd 3.7 from `/opt`. After its
/// switch, it got an override. The certificates last until January 2037.
#[test]
fn stored_folders_of_an_adoption_and_their_host_are_taken_as_they_are() {
    let site = Site::new(&[11]);
    let host = site.host(11);
    let stored = project_root().join("crates/testing/e2e/tests/install/apply/adopted.tar.gz");
    for system in [&site.operator, host] {
        fs::copy(&stored, system.path("/root/adopted.tar.gz")).unwrap();
    }
    fs::copy(etcd_3_7("etcd"), host.path("/opt/etcd")).unwrap();
    host.run("dpkg-deb -x quorate.deb package; install -D package/usr/bin/etcd /usr/local/lib/quorate/etcd");
    site.operator.run("tar -xzpf adopted.tar.gz cluster");
    host.run("tar -xzpf adopted.tar.gz -C / etc var; systemctl daemon-reload; systemctl enable --now etcd");

    site.assert_applied("cluster");
    let events =
        site.operator.retry(". cluster/admin/env; etcdctl events --since 100000h | grep -B 99 'another build'");
    assert_contains(&events, &["m1 runs with max-txn-ops set to 300", "m1 runs another build"]);
    assert_contains(&site.admin(&format!("rm cluster/admin/members/m1.yaml; {APPLY}")), &["set max-txn-ops to 200"]);

    site.admin(&format!("{APPLY} --back"));
    host.run("test $(readlink /proc/$(systemctl show -p MainPID --value etcd)/exe) = /opt/etcd");
    assert_eq!(site.admin("etcdctl get first third --print-value-only"), "kept\nkept\n");
}
