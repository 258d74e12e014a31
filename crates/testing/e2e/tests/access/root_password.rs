//! `--initial-root-password-file` and `ETCDCTL_PASSWORD_FILE`

use std::path::PathBuf;

use testkit::{Cluster, Member, command, http1, ours};

/// The variables that tell the chart's hook what a release has had.
const PASSWORD: &str = "PREVIOUS_PASSWORD";
const EXPOSED: &str = "PREVIOUS_EXPOSED";

fn put(member: &Member, user: &str) -> String {
    let mut etcdctl = command::new(ours("etcdctl"));
    etcdctl.args(["--endpoints", &member.endpoint(), "--dial-timeout=40s", "--command-timeout=40s"]);
    etcdctl.env("ETCDCTL_PASSWORD_FILE", member.data.with_file_name("password"));
    let output = command::run(etcdctl.arg(format!("--user={user}")).args(["put", "key", "value"]), b"");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[tokio::test]
async fn no_request_precedes_authentication_and_only_the_first_password_counts() {
    let mut cluster = Cluster::plan("root-password", 3, &[]);
    let file = cluster.directory.join("password");
    for member in &mut cluster.members {
        member.flags(&["--bcrypt-cost=4", "--initial-root-password-file", file.to_str().unwrap()]);
    }
    for content in ["first secret\n", "second secret\n"] {
        std::fs::write(&file, content).unwrap();
        cluster.start_all();
        for member in &cluster.members {
            assert!(put(member, "").contains("user name is empty"));
            assert!(put(member, "root:second secret").contains("authentication failed"));
            assert!(put(member, "root:first secret").starts_with("OK\n"));
            assert_eq!(put(member, "root").starts_with("OK\n"), content.starts_with("first"));
        }
        for member in &mut cluster.members {
            assert!(!member.terminate().await.log.contains(content.trim()));
        }
    }
}

#[tokio::test]
async fn an_existing_root_without_that_password_is_not_locked_out() {
    let mut cluster = Cluster::start("root-exists", 1, &["--bcrypt-cost=4"]).await;
    let metrics = cluster.ports.port(2);
    let (file, member) = (cluster.directory.join("password"), &mut cluster.members[0]);
    let add = ["--endpoints", &member.endpoint(), "--command-timeout=40s", "user", "add", "root", "--no-password"];
    command::succeed(command::new(ours("etcdctl")).args(add), b"");
    member.terminate().await;
    std::fs::write(&file, "secret").unwrap();
    member.flags(&[&format!("--listen-metrics-urls=http://127.0.0.1:{metrics}")]);
    member.flags(&[&format!("--initial-root-password-file={}", file.display())]);
    member.start();
    member.logged("the user root exists without the password").await;
    assert_eq!(http1::get(metrics, "/readyz").await.status, 503);
    member.terminate().await;
    member.arguments.pop();
    member.start();
    assert!(put(member, "").starts_with("OK\n"));
}

#[tokio::test]
async fn the_hook_of_the_chart_asks_for_authentication_only_when_a_password_or_an_exposure_is_new() {
    try_the_hook("chart-hook", testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    /// At the first sync of a takeover, Bitnami's members still run.
    #[tokio::test]
    async fn the_hook_of_the_chart_sees_whether_etcd_requires_a_login() {
        super::try_the_hook("chart-hook-3.5", testkit::etcd_3_5("etcd")).await;
        super::try_the_hook("chart-hook-3.7", testkit::etcd_3_7("etcd")).await;
    }
}

async fn try_the_hook(title: &str, program: PathBuf) {
    let mut cluster = Cluster::plan_of(title, vec![program], &["--bcrypt-cost=4"]);
    cluster.start_first(1).await;
    let endpoint = cluster.members[0].endpoint();
    let passes = |needs: &[&str], variables: &[(&str, &str)]| {
        let mut hook = command::new(ours("etcdutl"));
        hook.args(["chart-hook", "check-auth", &endpoint]).args(needs).envs(variables.iter().copied());
        command::run(&mut hook, b"").status.success()
    };
    let running = ("PREVIOUS_MEMBERS", "a=http://a:2380");

    // Only the password may be without effect at a takeover.
    assert!(passes(&[PASSWORD], &[]));
    assert!(!passes(&[EXPOSED], &[]));
    assert!(!passes(&[PASSWORD, EXPOSED], &[]));
    for need in [PASSWORD, EXPOSED] {
        assert!(passes(&[need], &[running, (need, "true")]));
        assert!(!passes(&[need], &[running, (need, "false")]));
        assert!(!passes(&[need], &[running]));
    }

    for line in ["user add root:secret", "auth enable"] {
        let mut etcdctl = command::new(ours("etcdctl"));
        command::succeed(etcdctl.args(["--endpoints", &endpoint, "--command-timeout=40s"]).args(line.split(' ')), b"");
    }
    assert!(passes(&[PASSWORD, EXPOSED], &[]));
    assert!(passes(&[PASSWORD, EXPOSED], &[running]));
}
