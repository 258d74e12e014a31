//! What `init` writes and refuses, and the first start.

use super::{Setup, connect, mint};
use std::fs;
use testkit::{Scratch, command, ours, until};

/// The name, mode and content of all that is in the working directory.
const LIST: &str = "find . -printf '%p %m\\n' | sort; find . -type f | sort | xargs cksum";

#[tokio::test]
async fn moved_folders_make_a_cluster_without_findings() {
    let mut setup = Setup::plan("setup-moved", &["127.0.0.1"; 3], "--archive backup --unencrypted").await;
    setup.page.run("rm -r cluster/m?; mv hosts 'other hosts'").await;
    for member in &mut setup.cluster.members {
        member.arguments[1] = format!("../other hosts/{}/etcd.yaml", member.name);
        member.working_directory = Some(setup.cluster.directory.join("bin"));
    }
    setup.start_all().await;
    setup.expect_no_finding().await;
    assert!(setup.path("other hosts/m1/data/member").is_dir());
    assert_eq!(setup.page.run("ls bin").await, "etcdctl\netcdutl\n");

    setup.page.run("mv cluster/admin 'other admin'").await;
    for shell in ["sh", "bash"] {
        for enter in [". \"./other admin/env\"", "cd other\\ admin; . ./env", "cd bin; . \"$OLDPWD/other admin/env\""] {
            let script = format!(
                "{shell} -ec '({enter}); {enter}; cd /; etcdctl user list; test -d \"$ETCDUTL_ADMIN/authority\"'"
            );
            assert_eq!(setup.page.run(&script).await, "root\n", "{script}");
        }
    }
}

#[tokio::test]
async fn authentication_precedes_the_first_request_and_can_be_disabled() {
    let mut setup = Setup::plan("setup-auth", &["127.0.0.1"], "").await;
    setup.page.run("mkdir nobody").await;
    let pair = setup.pair("nobody");
    mint::client(&setup.path("cluster/admin"), "nobody", &pair);
    setup.cluster.start_all();
    let nobody = connect(
        setup.cluster.members[0].client_url(),
        setup.tls("cluster/admin").with_pair(pair.certificate, pair.key),
    );
    let refusal = nobody.kv().put("key", "value").await.expect_err("the first write is refused");
    assert!(refusal.has_message("etcdserver: permission denied"), "{refusal:?}");

    setup.admin("etcdctl auth disable").await;
    setup.restart().await;
    assert!(setup.admin("etcdctl auth status").await.contains("Authentication Status: false"));
}

#[tokio::test]
async fn git_stages_no_key() {
    let setup = Setup::start("setup-git", 1, "").await;
    let commands = "git init -q tree; printf other >tree/.gitignore; touch tree/other tree/notes
        etcdutl cluster init --output tree/new --archive backup --new-identity 'tree/key [1].txt' m1=127.0.0.1
        etcdutl cluster add-client app --prefix /app/ --output tree/app
        etcdctl snapshot save backup.db; etcdutl cluster restore backup.db --output tree/restored --yes";
    setup.admin(commands).await;
    let beside = "etcdutl cluster init --output beside --archive backup --new-identity backup/key m1=127.0.0.1";
    setup.refused(beside, "outside --archive").await;

    assert_eq!(setup.page.run("git -C tree add .; git -C tree ls-files").await, ".gitignore\nnotes\n");

    let init = "etcdutl cluster init --output tree/new m1=127.0.0.1";
    setup.page.run(&format!("rm -r tree/new/*; {init}; rm -r tree/new/*; echo mine >tree/new/.gitignore")).await;
    setup.refused(init, "not empty").await;
}

#[tokio::test]
async fn keys_are_private_and_never_printed() {
    let mut setup = Setup::plan("setup-secrets", &["127.0.0.1"], "--archive backup --unencrypted").await;
    setup.configure(0, "log-level: debug\n");
    setup.start_all().await;
    let commands = "umask 0; etcdutl cluster init --output second m1=127.0.0.1
        etcdutl cluster add-client app --prefix /app/; etcdutl cluster renew; etcdutl cluster rotate";
    let mut printed = setup.admin(commands).await;
    setup.update_host(0).await;
    printed += &setup.cluster.members[0].terminate().await.log;

    let files = setup.page.run("grep -rl 'PRIVATE KEY' cluster second hosts").await;
    assert!(files.contains("hosts/m1/tls/peer-key.pem") && files.contains("cluster/admin/previous/"), "{files}");
    for file in files.lines() {
        assert_eq!(setup.page.run(&format!("stat -c %a '{file}'")).await, "600\n", "{file}");
        let text = fs::read_to_string(setup.path(file)).expect("a key");
        // The first line of a key is mostly a constant header.
        let secret = text.lines().skip_while(|line| !line.contains("PRIVATE KEY")).nth(2).expect("a line of the key");
        assert!(!printed.contains(secret), "{file} is in the output");
    }
    assert_eq!(setup.page.run("find cluster second hosts/m1/tls -type d ! -perm 700").await, "");
}

#[tokio::test]
async fn nothing_is_overwritten() {
    let setup = Setup::start("setup-existing", 1, "").await;
    setup.admin("etcdutl cluster add-client app --prefix /app/").await;
    let list = format!("cd cluster; {LIST}; etcdctl user list; etcdctl role list; etcdctl member list");
    let before = setup.admin(&list).await;
    let port = setup.cluster.ports.port(2);
    for line in [
        "init --output cluster m9=127.0.0.1".to_owned(),
        "add-client app --prefix /app/".to_owned(),
        "add-client m1 --prefix /app/".to_owned(),
        "add-client other --output cluster/admin --root".to_owned(),
        format!("add-member app=127.0.0.1:{port}"),
    ] {
        setup.refused(&format!("etcdutl cluster {line}"), "is not empty").await;
    }
    assert_eq!(setup.admin(&list).await, before);
}

/// Runs `init` in an empty directory. Returns whether it has succeeded, and its stderr.
fn init(members: &str) -> (bool, String) {
    let directory = Scratch::new("setup-init");
    let mut etcdutl = command::new(ours("etcdutl"));
    etcdutl.args(["cluster", "init", "--output", "cluster"]).args(members.split_whitespace()).current_dir(&*directory);
    let output = command::run(&mut etcdutl, b"");
    let written = directory.read_dir().expect("a directory").count();
    assert_eq!(written, usize::from(output.status.success()), "{members}: {output:?}");
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn unusable_members_are_refused_with_the_cause() {
    for (members, cause) in [
        ("", "give the members"),
        ("192.0.2.1", "NAME=HOST"),
        ("a=192.0.2.1 A=192.0.2.2", "twice"),
        ("admin=192.0.2.1", "operator's folder"),
        ("../a=192.0.2.1", "letters"),
        ("a=192.0.2.1 b=192.0.2.1", "both use 192.0.2.1:2379"),
        ("a=192.0.2.1 b=192.0.2.1:2380", "both use 192.0.2.1:2380"),
        ("a=192.0.2.1:65535", "port"),
        ("a=192.0.2.1O", "neither an IP address nor a host name"),
        ("a=0.0.0.0", "wildcard"),
        ("a=::", "wildcard"),
        ("a=224.0.0.1", "multicast"),
        ("a=255.255.255.255", "broadcast"),
        ("a=fe80::1", "link-local"),
        ("a=https://192.0.2.1:2379", "without https://"),
        ("a=127.0.0.1 b=192.0.2.2 c=192.0.2.3", "loopback"),
    ] {
        let (has_succeeded, stderr) = init(members);
        assert!(!has_succeeded && stderr.contains(cause), "{members}: {stderr}");
    }
}

#[test]
fn an_even_size_gets_a_warning() {
    assert_eq!(init("a=192.0.2.1 b=2001:db8::2 c=c.example.test"), (true, String::new()));
    let (has_succeeded, stderr) = init("a=192.0.2.1 b=192.0.2.2 c=192.0.2.3 d=192.0.2.4");
    assert!(has_succeeded && stderr.contains("quorum of 3 and tolerate 1 failure"), "{stderr}");
}

/// Starts members at these hosts. Each must commit a write, and be reachable under its host.
async fn expect_healthy(setup: &mut Setup, hosts: &[&str]) {
    setup.cluster.start_all();
    let health = async || setup.try_as("admin", "etcdctl put key value; etcdctl endpoint health").await.ok();
    let health = until("all members are healthy", health).await;
    for (host, member) in hosts.iter().zip(&setup.cluster.members) {
        assert!(health.contains(&format!("https://{host}:{} is healthy", member.client_port)), "{health}");
    }
}

#[tokio::test]
async fn ipv4_ipv6_and_localhost_form_one_cluster() {
    let hosts = ["127.0.0.1", "[::1]", "localhost"];
    expect_healthy(&mut Setup::plan("setup-hosts", &hosts, "").await, &hosts).await;
}

#[cfg(feature = "all")]
mod privileged {
    use super::{Setup, expect_healthy};
    use testkit::dns::{self, Dns};

    /// A member with a name listens on all addresses, so it runs in a namespace.
    #[tokio::test]
    async fn names_are_resolved() {
        let hosts = ["m1.example.test", "m2.example.test", "m3.example.test"];
        let mut setup = Setup::plan("setup-names", &hosts, "").await;
        let mut dns = Dns::enter(&setup.path("hosts"));
        dns.serve(&["m1", "m2", "m3"].map(dns::host));
        for member in &mut setup.cluster.members {
            member.arguments[1] = member.data.with_file_name("etcd.yaml").display().to_string();
            dns.attach_to(member);
        }
        let etcdctl = dns.command(testkit::ours("etcdctl"));
        let words: Vec<_> = etcdctl.get_args().map(|word| format!("'{}'", word.display())).collect();
        let function = format!("() {{ nsenter {} \"$@\"; }}", words.join(" "));
        setup.page.environment.push(("BASH_FUNC_etcdctl%%".to_owned(), function));
        expect_healthy(&mut setup, &hosts).await;
    }
}
