//! Clusters from `etcdutl cluster init`: the guides on hosts with the package, and Kubernetes as a client.

use crate::network::Host;
use crate::system::System;
use crate::tools::{Daemon, cached};
use std::fs;
use testkit::command::{copy, run, succeed};
use testkit::{Scratch, manual, ours, poll};

/// The commands of a section. The hosts 10.0.0.N become 192.0.2.1N.
fn commands<const N: usize>(file: &str, title: &str) -> [String; N] {
    let blocks = manual::commands(file, title).into_iter().map(|block| block.replace("10.0.0.", "192.0.2.1"));
    blocks.collect::<Vec<_>>().try_into().expect("the number of blocks")
}

/// Copies the folder of a member to its host, and runs commands there.
fn deliver(operator: &System, systems: &[System], number: usize, commands: &str) {
    let name = format!("m{}", number + 1);
    copy(&operator.path(&format!("/root/cluster/{name}")), &systems[number].path("/root"));
    systems[number].run(&commands.replace("m1", &name));
}

#[test]
fn the_guides_set_up_a_cluster_then_grow_and_rotate_it() {
    let bridge = Host::bridge();
    let hosts = [11, 12, 13, 14].map(|number| bridge.attach(number));
    let boot = |host: &Host| {
        let system = System::boot("host", host);
        system.run("apt-get install -y ./quorate.deb; install -d -o etcd /mnt/backup/etcd");
        system
    };
    let (operator, systems) = (boot(&bridge), hosts.each_ref().map(boot));
    let admin = |commands: &str| operator.run(&format!(". cluster/admin/env\n{commands}"));

    let [init, start, check] = commands("setup.md", "Set up a secure cluster");
    operator.run(&init);
    (0..3).for_each(|number| deliver(&operator, &systems, number, &start));
    for system in &systems[..3] {
        system.retry("systemctl is-active etcd");
    }
    // The first backup takes a moment. These hosts share no mount, and skip the optional encryption.
    let findings = || {
        let output = operator.try_run(&format!("{} -w json", check.trim_end()));
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        report["findings"].as_array().into_iter().flatten().map(|it| it["code"].clone()).collect::<Vec<_>>()
    };
    poll(findings, |codes| *codes == ["unencrypted-archive", "archive-on-data-disk"]);

    let [add_client] = commands("setup.md", "Add an application");
    admin(&add_client);
    systems[0].retry("etcdctl history /app/greeting --archive /mnt/backup/etcd | grep -q hello");

    let [add_member] = commands("setup.md", "Add a host");
    admin(&add_member);
    deliver(&operator, &systems, 3, &start);
    poll(|| admin("etcdctl member list"), |list| list.matches(", started,").count() == 4 && !list.contains("true"));

    let [rotate, update, finish] = commands("certificates.md", "Rotate the authorities");
    admin(&format!("cp -r cluster/app old\n{rotate}"));
    (0..4).for_each(|number| deliver(&operator, &systems, number, &update));
    operator.run(". cluster/app/env; etcdctl get /app/greeting");
    // A member notices new files within a second.
    operator.retry(&format!(". cluster/admin/env\n{finish}"));
    (0..4).for_each(|number| deliver(&operator, &systems, number, &update));
    assert_eq!(admin("etcdctl endpoint health 2>&1").matches("is healthy").count(), 4);
    assert_eq!(operator.run(". cluster/app/env; etcdctl put /app/greeting again"), "OK\n");
    systems[0].retry("etcdctl history /app/greeting --archive /mnt/backup/etcd | grep -q again");
    assert!(!operator.try_run(". old/env; etcdctl get /app/greeting").status.success());
}

#[test]
fn the_api_server_accepts_the_certificates_throughout_a_rotation() {
    let (host, directory) = (Host::bridge(), Scratch::new("setup-kubernetes"));
    let path = format!("{}:{}", ours("").display(), std::env::var("PATH").unwrap());
    let shell = |script: &str| {
        let mut shell = host.command("sh");
        shell.args(["-ec", script]).env("PATH", &path).current_dir(&*directory);
        shell
    };
    let admin = |script: &str| succeed(&mut shell(&format!(". cluster/admin/env; {script}")), b"");
    let init = "etcdutl cluster init --output cluster m1=127.0.0.1; cp -r cluster/m1 .
        openssl genrsa -out accounts.pem; echo secret,joe,1,system:masters >tokens";
    succeed(&mut shell(init), b"");
    let _member = Daemon::start(&mut shell("exec etcd --config-file m1/etcd.yaml"), &directory.join("etcd.log"));
    poll(|| run(&mut shell(". cluster/admin/env; etcdctl get a"), b""), |it| it.status.success());
    admin("etcdutl cluster add-client kubernetes --root");

    // Each API server opens new connections, and stores an object.
    let store = |name: &str| {
        let start = format!(
            ". cluster/kubernetes/env; exec {} --etcd-servers $ETCDCTL_ENDPOINTS --etcd-cafile $ETCDCTL_CACERT \
             --etcd-certfile $ETCDCTL_CERT --etcd-keyfile $ETCDCTL_KEY --cert-dir . --token-auth-file tokens \
             --advertise-address {} --service-cluster-ip-range 198.51.100.0/24 --service-account-issuer test \
             --service-account-key-file accounts.pem --service-account-signing-key-file accounts.pem",
            cached("kube-apiserver").display(),
            host.address
        );
        let mut server = Daemon::start(&mut shell(&start), &directory.join("apiserver.log"));
        let kubectl = format!(
            "HOME=. {} -s https://{}:6443 --certificate-authority apiserver.crt --token secret",
            cached("kubectl").display(),
            host.address
        );
        let ready = || {
            server.assert_running();
            run(&mut shell(&format!("{kubectl} get --raw=/readyz")), b"")
        };
        poll(ready, |output| output.status.success());
        admin(&format!("{kubectl} create namespace {name}"));
        assert!(admin(&format!("etcdctl get --keys-only /registry/namespaces/{name}")).contains(name));
    };
    store("before");
    admin("etcdutl cluster rotate");
    store("new-client");
    let certificate = || fs::read_to_string(directory.join("m1/tls/server.pem")).unwrap();
    let old = certificate();
    admin("cp cluster/m1/authority/* m1/authority/");
    poll(certificate, |new| *new != old);
    store("new-member");
    poll(|| run(&mut shell(". cluster/admin/env; etcdutl cluster rotate --finish"), b""), |it| it.status.success());
    admin("cp cluster/m1/authority/* m1/authority/");
    store("after");
}
