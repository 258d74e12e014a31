//! Members of the real etcd.

use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use testkit::{Cluster, Member, Ports, command, etcd_3_7, http1, poll};

/// Runs a future to completion.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime starts").block_on(future)
}

/// A port at which nothing listens.
pub fn closed_port(number: u16) -> u16 {
    static RESERVED: LazyLock<Ports> = LazyLock::new(Ports::reserve);
    RESERVED.port(number)
}

/// An endpoint at which nothing listens.
pub fn closed() -> String {
    format!("127.0.0.1:{}", closed_port(0))
}

/// A cluster of the real etcd. Methods that concern one member use the first.
pub struct Etcd {
    pub cluster: Cluster,
    /// The endpoint of the first member.
    pub endpoint: String,
}

impl Etcd {
    /// A cluster that has not been started. `flags` apply to every member.
    pub fn plan(program: PathBuf, count: usize, flags: &[&str]) -> Etcd {
        let cluster = Cluster::plan_of("tools", vec![program; count], &[&["--bcrypt-cost=4"], flags].concat());
        Etcd { endpoint: cluster.members[0].endpoint(), cluster }
    }

    /// Starts a cluster of etcd 3.7.
    pub fn several(count: usize, flags: &[&str]) -> Etcd {
        Etcd::plan(etcd_3_7("etcd"), count, flags).start()
    }

    /// Starts a single member of etcd 3.7.
    pub fn single() -> Etcd {
        Etcd::several(1, &[])
    }

    /// Starts all members, and waits until they are healthy.
    pub fn start(mut self) -> Etcd {
        self.cluster.start_all();
        for member in &mut self.cluster.members {
            wait_for_page(member, "/health", r#""health":"true""#);
        }
        self
    }

    /// Stops the member gracefully, so that its database is complete.
    pub fn stop(&mut self) {
        self.member().signal(rustix::process::Signal::TERM);
        self.member().wait();
    }

    pub fn member(&mut self) -> &mut Member {
        &mut self.cluster.members[0]
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.cluster.members[0].data
    }

    /// The path of a file that is removed with the cluster.
    pub fn path(&self, name: &str) -> String {
        self.cluster.directory.join(name).display().to_string()
    }

    /// Waits until the HTTP page at `path` contains this text.
    pub fn wait_for_page(&mut self, path: &str, text: &str) {
        wait_for_page(self.member(), path, text);
    }

    /// Waits until etcd 3.7 has set the cluster version and then the storage version, which it does in the background.
    pub fn wait_for_versions(&mut self) {
        self.wait_for_page("/version", r#""etcdcluster":"3.7.0","storage":"3.7.0""#);
    }

    /// Waits until exactly one watch is established.
    pub fn wait_for_watcher(&mut self) {
        self.wait_for_watchers(1);
    }

    /// Waits until exactly `count` watches are established.
    pub fn wait_for_watchers(&mut self, count: usize) {
        self.wait_for_page("/metrics", &format!("\netcd_debugging_mvcc_watcher_total {count}\n"));
    }

    /// Calls the JSON gateway, for requests that etcdctl cannot send. Returns the response or the error.
    pub fn post(&self, path: &str, body: &str) -> Value {
        self.post_as(None, path, body)
    }

    /// Like [`Etcd::post`], with an auth token.
    pub fn post_as(&self, token: Option<&str>, path: &str, body: &str) -> Value {
        let header = token.map(|token| ("authorization", token));
        let request = http1::request("POST", &format!("/v3/{path}"), header.as_slice(), body);
        block_on(http1::ask(self.cluster.members[0].client_port, request)).json()
    }

    /// Runs the etcdctl of the member's release, which must succeed. Returns its stdout.
    #[track_caller]
    pub fn ctl(&self, arguments: &[&str]) -> String {
        self.ctl_with(arguments, b"")
    }

    /// Like [`Etcd::ctl`], with input.
    #[track_caller]
    pub fn ctl_with(&self, arguments: &[&str], input: &[u8]) -> String {
        let mut etcdctl = command::new(self.cluster.members[0].program.with_file_name("etcdctl"));
        etcdctl.args(["--endpoints", &self.endpoint, "--command-timeout=30s", "--dial-timeout=30s"]);
        command::succeed(etcdctl.args(arguments), input)
    }

    /// Like [`Etcd::ctl`], for output in JSON.
    #[track_caller]
    pub fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.ctl(&[arguments, &["-w", "json"]].concat())).expect("JSON")
    }

    /// Restores a snapshot with the etcdutl of the member's release, and starts the member on it.
    pub fn restore(mut self, snapshot: &str, flags: &[&str]) -> Etcd {
        let member = self.member();
        let mut etcdutl = command::new(member.program.with_file_name("etcdutl"));
        etcdutl.args(["snapshot", "restore", snapshot, "--name", &member.name, "--data-dir"]).arg(&member.data);
        etcdutl.args(["--initial-cluster", &member.pair(), "--initial-advertise-peer-urls", &member.peer_url()]);
        command::succeed(etcdutl.args(flags), b"");
        self.start()
    }
}

fn wait_for_page(member: &mut Member, path: &str, text: &str) {
    let page = || {
        assert_eq!(member.exit_status(), None, "{} has exited", member.name);
        block_on(http1::try_get(member.client_port, path)).map(|answer| answer.text())
    };
    let _found = poll(page, |page| page.as_ref().is_ok_and(|page| page.contains(text)));
}
