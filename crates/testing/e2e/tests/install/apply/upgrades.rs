//! Clusters of earlier builds. A person has installed those that the release f1e07505 has written.
//!
//! `applied.tar.gz` has the folders and the host of a single member, after `init`, `apply`, `add-client app` and a put.
//! Their formats are those of f1e07505, and their authorities last until January 2037.

use super::{Site, assert_contains, guide};
use std::fs;
use testkit::command::copy;
use testkit::project_root;

const RELEASE: &str = "f1e07505";

/// `prepare` installs the program in `/root/released` on a host.
fn released_cluster(prepare: &str) -> Site {
    let site = Site::new(&[11, 12, 13]);
    let program = project_root().join(format!(".cache/quorate-{RELEASE}/etcd"));
    assert!(program.is_file(), "{} is missing: `cargo x check --only install` builds it", program.display());

    fs::copy(&program, site.operator.path("/root/etcdutl")).unwrap();
    site.operator.run("./etcdutl cluster init --output cluster m1=192.0.2.11 m2=192.0.2.12 m3=192.0.2.13");
    for number in [11, 12, 13] {
        let name = format!("m{}", number - 10);
        let host = site.host(number);
        fs::copy(&program, host.path("/root/released")).unwrap();
        copy(&site.operator.path(&format!("/root/cluster/{name}")), &host.path("/root"));
        host.run(&format!("{prepare}\n{}", guide("hosts.md", "Copy the folders by hand")[0].replace("m1", &name)));
    }

    site.operator.retry(". cluster/admin/env; etcdctl endpoint health");
    site.admin("./etcdutl cluster add-client app --prefix /app/");
    site
}

/// The number of members that run the release.
fn released_members(site: &Site) -> usize {
    let version = "cp /proc/$(systemctl show -p MainPID --value etcd)/exe etcd; ./etcd --version";
    site.hosts.values().filter(|(system, _)| system.run(version).contains(RELEASE)).count()
}

#[test]
fn hosts_with_the_tarball_get_the_program_that_applies() {
    let mut site = released_cluster(
        "for name in etcd etcdctl etcdutl; do install released /usr/local/bin/$name; done
        useradd --system --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd; dpkg-deb -x quorate.deb package
        sed 's|/usr/bin/|/usr/local/bin/|' package/usr/lib/systemd/system/etcd.service \
            >/etc/systemd/system/etcd.service",
    );
    // A person has edited these hosts.
    site.host(11)
        .run("sed -i 's/^initial-cluster-state: new/initial-cluster-state: existing/' /var/lib/etcd/m1/etcd.yaml");
    site.host(12).run("echo AWS_REGION=north >>/etc/default/etcd");
    let upgrade = &guide("maintenance.md", "Restart or upgrade members")[0];

    site.under_load(|site| {
        site.operator
            .run("sed -i 's/^auto-compaction-retention: 1h/auto-compaction-retention: 2h/' cluster/admin/common.yaml");
        site.refused("etcdutl cluster apply --yes", &["--upgrade installs"]);
        site.refused(upgrade, &["etcd.default (AWS_REGION)"]);

        // This setting passes the checks, and no member can start with it.
        site.operator.run(
            "cp cluster/admin/common.yaml common.good; echo 'audit-log: /var/lib/etcd' >>cluster/admin/common.yaml",
        );
        site.refused(
            &format!("{} --adopt m2", upgrade.trim_end()),
            &["previous settings and program back. The cluster runs again"],
        );
        assert_eq!(released_members(site), 3);

        let output = site.admin(&format!("cp common.good cluster/admin/common.yaml; {upgrade}"));
        assert_contains(&output, &[&format!("in place of 0.1.0 ({RELEASE})"), "set auto-compaction-retention to 2h"]);
        assert_eq!(released_members(site), 0);
        site.host(12).run(&format!(
            "grep -q AWS_REGION=north /etc/default/etcd; test -z \"$(/usr/local/bin/etcd --version | grep {RELEASE})\""
        ));
        site.assert_applied("cluster");

        site.admin("etcdutl cluster apply --yes --program etcdutl");
        assert_eq!(released_members(site), 3);
        assert_contains(&site.admin(upgrade), &["m1 keeps its program", "Nothing to do"]);
    });
}

#[test]
fn hosts_with_the_package_keep_it() {
    let mut site = released_cluster("dpkg -i quorate.deb; install released /usr/bin/etcd");
    let [without, with, _restart] = guide("maintenance.md", "Restart or upgrade members").try_into().unwrap();
    site.operator.run("cp quorate.deb quorate_0.1.0_amd64.deb");

    site.under_load(|site| {
        assert_contains(&site.admin(&without), &["it has the Debian package"]);
        site.refused("etcdutl cluster apply --yes --program /usr/bin/etcd", &["has the Debian package, and keeps it"]);
        assert_eq!(released_members(site), 3);

        site.admin(&with);
        assert_eq!(released_members(site), 0);
        assert_contains(&site.admin(&with), &["Nothing to do"]);
    });
    site.host(11).run(
        "test ! -e /usr/local/bin/etcd; test ! -e /etc/systemd/system/etcd.service; test -z \"$(ls /usr/bin/etcd.*)\"",
    );
}

#[test]
fn applied_folders_and_their_host_are_taken_as_they_are() {
    let site = Site::new(&[11]);
    let stored = project_root().join("crates/testing/e2e/tests/install/apply/applied.tar.gz");
    for system in [&site.operator, site.host(11)] {
        fs::copy(&stored, system.path("/root/applied.tar.gz")).unwrap();
    }
    site.operator.run("tar -xzpf applied.tar.gz cluster");
    site.host(11).run("dpkg -i quorate.deb; tar -xzpf applied.tar.gz -C / etc var; systemctl enable --now etcd");

    // The certificates of the clients may have expired.
    site.admin("etcdutl cluster renew; etcdutl cluster apply --yes");
    site.assert_applied("cluster");
    assert_eq!(site.operator.retry(". cluster/app/env; etcdctl get /app/key --print-value-only"), "value\n");
}
