//! A script finds etcd's messages and valid JSON on a terminal too.

use testkit::terminal::Terminal;
use testkit::{Cluster, command, ours, poll};

#[tokio::test]
async fn messages_are_verbatim() {
    let cluster = Cluster::start("verbatim", 1, &[]).await;
    let script = r#""$0" snapshot save saved; "$1" snapshot restore saved --data-dir new; "$1" defrag --data-dir new
        "$0" member remove nobody -w json; "$0" role add "$2"; "$0" role list -w json; printf end"#;
    let mut shell = command::new("sh");
    shell.args(["-c", script]).args(["etcdctl", "etcdutl"].map(ours)).arg("a\x7f").current_dir(&cluster.directory);
    shell.env("ETCDCTL_ENDPOINTS", cluster.members[0].endpoint()).env("ETCDCTL_COMMAND_TIMEOUT", "30s");
    let mut terminal = Terminal::run(&mut shell, 80);
    let shown = poll(|| terminal.output(), |shown| shown.ends_with("\nend"));
    for message in [
        "fetched snapshot",
        "Trimming membership information from the backend...",
        "added member",
        "finished defragmenting directory",
        "no member is called",
        "Error: bad member ID",
        "[\"a\x7f\"]",
    ] {
        assert!(shown.contains(message), "no {message}: {shown}");
    }
}
