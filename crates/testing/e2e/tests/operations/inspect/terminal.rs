//! What a person at a terminal sees.

use super::support::{PATIENT, command, start};
use testkit::load::Load;
use testkit::terminal::Terminal;
use testkit::{our_program, poll, put};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn top_follows_the_cluster_and_restores_the_terminal() {
    let mut cluster = start("top", vec![our_program(); 3], &["--warning-unary-request-duration=1ns"]).await;
    cluster.make_leader(0).await;
    put(&cluster.members[1].client(), "/\x1b]0;title\x07/key", "").await;
    let load = Load::start(&cluster, "/busy/deep/er", 1, &[0]);
    let mut terminal =
        Terminal::run(&mut command(&cluster.members[0], &format!("top --interval 200ms {PATIENT}")), 100);
    terminal.wait_for(&[
        "m1 is the leader; the cluster survives 1 more failure",
        "WRITES/S",
        " /busy/deep/\n",
        "127.0.0.1",
    ]);
    terminal.type_keys(b"-");
    terminal.wait_for(&["depth 1", " /busy/\n"]);
    load.stop().await;
    put(&cluster.members[1].client(), "/\x1b]0;title\x07/key", "").await;
    terminal.wait_for(&[r"/\x1b]0;title\a/key"]);

    cluster.members[1].crash();
    cluster.members[2].crash();
    terminal.wait_for(&["no leader; m2 and m3 are unreachable", "CRITICAL: there is no quorum"]);
    terminal.type_keys(b"q");
    let status = poll(|| (terminal.output().len(), terminal.process.exit_status()), |(_, status)| status.is_some()).1;
    assert_eq!(status.and_then(|status| status.code()), Some(0));
    let output = terminal.output();
    assert!(output.contains("\x1b[?1049l") && !output.contains("\x1b]0;"), "{output:?}");
}

#[tokio::test]
async fn revert_asks_and_does_not_overwrite_a_change_after_its_preview() {
    let cluster = start("revert-guard", vec![our_program()], &[]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    put(&client, "k", "old").await;
    put(&client, "k", "new").await;
    let asked = |texts: &[&str]| {
        let mut terminal = Terminal::run(&mut command(member, &format!("revert k --rev 2 {PATIENT}")), 200);
        terminal.wait_for(&[texts, &["+ old", "[y/N]"]].concat());
        terminal
    };
    let mut terminal = asked(&["- new"]);
    terminal.type_keys(b"\n");
    terminal.wait_for(&["Error: nothing was changed"]);

    let mut terminal = asked(&["- new"]);
    put(&client, "k", "concurrent").await;
    terminal.type_keys(b"y\n");
    terminal.wait_for(&["Error: a key has changed since the preview; 0 of 1 key"]);

    let mut terminal = asked(&["- concurrent"]);
    terminal.type_keys(b"y\n");
    terminal.wait_for(&["Reverted 1 key"]);
    assert_eq!(testkit::appears(&client, "k").await.value, "old");
}

#[tokio::test]
async fn a_wide_table_fits_the_terminal() {
    let cluster = start("table-width", vec![our_program()], &[]).await;
    let mut terminal =
        Terminal::run(&mut command(&cluster.members[0], &format!("endpoint status -w table {PATIENT}")), 60);
    terminal.wait_for(&["│ IS LEADER ", "┘"]);
    assert!(terminal.output().lines().all(|line| line.chars().count() <= 60), "{}", terminal.output());
}

#[tokio::test]
async fn a_value_controls_no_terminal_and_reaches_a_pipe_unchanged() {
    let cluster = start("terminal-values", vec![our_program()], &[]).await;
    let member = &cluster.members[0];
    put(&cluster.client(), "k\x1b[2J", "\x1b]0;title\x07\u{9b}\nend").await;

    for line in ["get k --prefix", "watch k --prefix --rev 1", "get k --prefix -w protobuf"] {
        let mut terminal = Terminal::run(&mut command(member, &format!("{line} {PATIENT}")), 200);
        terminal.wait_for(&["end"]);
        let output = terminal.output();
        assert!(["\x1b]0;", "\x1b[2J", "\u{9b}"].iter().all(|it| !output.contains(it)), "{line}: {output:?}");
    }

    let piped = testkit::command::succeed(&mut command(member, &format!("get k --prefix {PATIENT}")), b"");
    assert_eq!(piped, "k\x1b[2J\n\x1b]0;title\x07\u{9b}\nend\n");
}
