//! Runs the example in `docs/guides/locks.md` with etcd's own etcdctl. Each block of commands must print the block
//! below it.

use testkit::{Cluster, command};

/// The command blocks and their expected output.
fn blocks(text: &str) -> Vec<(String, String)> {
    let fenced: Vec<(&str, &str)> = text
        .split("```")
        .skip(1)
        .step_by(2)
        .map(|block| block.split_once('\n').expect("a block begins with its kind"))
        .collect();
    fenced
        .windows(2)
        .filter(|pair| pair[0].0 == "sh" && pair[1].0 == "text")
        .map(|pair| (pair[0].1.to_owned(), pair[1].1.to_owned()))
        .collect()
}

#[tokio::test]
async fn the_example_of_the_docs_runs() {
    run_example(&testkit::ours("etcdctl"), |printed| printed).await;
    // etcd's program does not report a lost lock.
    run_example(&testkit::etcd_3_5("etcdctl"), |printed| printed.replace("the lock was lost\n", "")).await;
}

async fn run_example(etcdctl: &std::path::Path, expected: fn(String) -> String) {
    let cluster = Cluster::start("fenced", 3, &[]).await;
    let docs = testkit::project_root().join("docs/guides/locks.md");
    let blocks = blocks(&std::fs::read_to_string(docs).expect("the page"));
    assert_eq!(blocks.len(), 3);
    let tools = etcdctl.parent().expect("a directory").display();
    let path = format!("{tools}:{}", std::env::var("PATH").unwrap_or_default());
    for (commands, printed) in blocks {
        let mut shell = command::new("sh");
        shell.args(["-c", &commands]).env("PATH", &path).env("ETCDCTL_ENDPOINTS", cluster.members[0].endpoint());
        let ran = command::run(&mut shell, b"");
        let output = String::from_utf8_lossy(&ran.stderr);
        assert_eq!(String::from_utf8_lossy(&ran.stdout), expected(printed), "{commands}{output}");
        assert!(ran.status.success(), "{commands}{output}");
    }
}
