//! The commands that `diff` and `revert` advise run as printed, on a cluster with TLS and users.

use super::operator::{Operator, Style, plan, secured};
use super::support::{Ran, enable_auth, run};
use testkit::certificates::Certificates;
use testkit::{Cluster, command, our_program, ours};

/// A member, and a shell whose environment has the settings for it.
struct Shell {
    cluster: Cluster,
    files: Certificates,
    user: &'static str,
}

impl Shell {
    async fn start(flags: &[&str]) -> Shell {
        let (mut cluster, files) = plan("keys-advice", vec![our_program()], flags);
        cluster.start_all();
        cluster.leader().await;
        enable_auth(&cluster.members[0]).await;
        Shell { cluster, files, user: "root:r" }
    }

    async fn run(&self, script: &str) -> Ran {
        let Certificates { authority, good, .. } = &self.files;
        let mut shell = command::new("/bin/sh");
        shell.args(["-ec", script]).current_dir(&self.cluster.directory);
        shell.env("PATH", ours("etcdctl").parent().expect("a directory"));
        shell.env("ETCDCTL_ENDPOINTS", self.cluster.members[0].client_url()).env("ETCDCTL_USER", self.user);
        shell.envs([("ETCDCTL_CACERT", authority), ("ETCDCTL_CERT", &good.certificate), ("ETCDCTL_KEY", &good.key)]);
        run(shell).await
    }

    /// Runs a line that prints `message`, and then the commands that it advises.
    async fn follow(&self, line: &str, message: &str) -> Ran {
        let ran = self.run(line).await;
        let advised: Vec<&str> = ran.stderr.split('`').skip(1).step_by(2).collect();
        assert!(ran.stderr.contains(message) && !advised.is_empty(), "{ran:?}");
        self.run(&advised.join("\n")).await
    }
}

#[tokio::test]
async fn a_refused_revision_leads_to_the_history() {
    let shell = Shell::start(&[]).await;
    let (quoted, binary) = (r#"-- "-it's \$a""#, r#""$(printf '\377\n\047$(exit 1) #')""#);
    shell.run(&format!("etcdctl put {quoted} 1; etcdctl put {binary} 2")).await.expect(0, &[]);
    for (line, message) in [
        (format!("etcdctl revert --rev 0 {quoted}"), "needs a revision"),
        (format!("etcdctl revert --rev 99 {binary}"), "does not exist yet"),
        (format!("etcdctl revert --rev 1 --prefix {quoted}"), "no key with this prefix"),
        ("etcdctl diff ''".to_owned(), "give --from"),
        (format!("etcdctl compaction 3; etcdctl put {quoted} 3; etcdctl diff --from 1 {quoted}"), "has been compacted"),
    ] {
        shell.follow(&line, message).await.expect(0, &["REVISION", "1 B"]);
    }
}

#[tokio::test]
async fn a_revert_warns_about_v2_nodes_that_would_not_be_listed() {
    let mut shell = Shell::start(&[testkit::v2::ENABLE]).await;
    let (v2, revert) = ("ETCDCTL_API=2 etcdctl --timeout=30s --total-timeout=30s", "etcdctl revert /quorate/v2/keys");
    shell.run("etcdctl role grant-permission own readwrite /quorate/v2/keys/d/e/ --prefix").await.expect(0, &[]);
    for (user, message) in [("root:r", "/d/e does not exist"), ("friend:f", "/d/e cannot be read")] {
        shell.run(&format!("{v2} set /d/e/a 1; {v2} rm --recursive /d")).await.expect(0, &[]);
        assert_eq!(shell.run(&format!("{revert}/d --prefix --rev 2 --dry-run")).await.expect(0, &[]).stderr, "");
        shell.user = user;
        shell.follow(&format!("{revert}/d/e/a -y"), message).await.expect(0, &[]);
        shell.user = "root:r";
        shell.run(&format!("{v2} ls --recursive /")).await.expect(0, &["/d/e/a"]);
    }
    let removal = format!("{revert}/d --rev 1 --delete-new --dry-run");
    shell.run(&removal).await.expect(0, &["this removes the v2 directory /d;"]);
    assert_eq!(shell.run(&format!("{removal} --prefix")).await.expect(0, &[]).stderr, "");
    for file in ["/d/e", "/d"] {
        let replaced = format!("{v2} rm --recursive {file}; {v2} set {file} 1; {revert}/d/e/a -y");
        shell.follow(&replaced, &format!("{file} is a key")).await.expect(0, &[]);
        shell.run(&format!("{v2} ls --recursive /")).await.expect(0, &["/d/e/a"]);
    }
}

#[tokio::test]
async fn the_advice_repeats_the_flags_of_the_connection() {
    let (cluster, files) = secured("keys-flags", vec![our_program()], &[testkit::v2::ENABLE]).await;
    let operator = Operator::at(&cluster.members[0], &files, Style::Password);
    let key = "/quorate/v2/keys/d/a";
    operator.etcdctl(&format!("put {key} 1")).await.expect(0, &[]);
    operator.etcdctl(&format!("del {key}")).await.expect(0, &[]);
    for (line, advised) in
        [("diff", "history"), ("revert --rev 0", "history"), ("revert --rev 99", "history"), ("revert -y", "mkdir")]
    {
        operator.follow(&operator.etcdctl(&format!("{line} {key}")).await.stderr, advised).await;
    }
}
