//! Runs data-driven scripts against a member. Each is a file in `testdata` with requests and expected responses.
//!
//! Each script gets a new member, so that revisions begin at 1. The scripts also run against etcd 3.5.1, except for
//! steps that name a known difference. `SCRIPT=name` selects scripts. `SCRIPT_UPDATE=1` rewrites them with Quorate's
//! responses; review the diff before committing it.

mod parse;
mod render;
mod runner;
mod script;
mod tokens;

use std::path::{Path, PathBuf};

use runner::Runner;
use script::Script;
use testkit::Cluster;
use tokio::task::LocalSet;

/// The number of members that run concurrently.
const AT_ONCE: usize = 3;

fn scripts() -> Vec<Script> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut paths: Vec<PathBuf> =
        std::fs::read_dir(&folder).expect("the scripts can be read").map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let wanted = std::env::var("SCRIPT").unwrap_or_default();
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "txt"));
    paths.retain(|path| path.file_stem().is_some_and(|stem| stem.to_string_lossy().contains(&wanted)));
    assert!(!paths.is_empty(), "no script name matches {wanted}");
    let compat = folder.join("../../../../docs/internals/exclusions.md");
    let excluded = std::fs::read_to_string(compat).expect("exclusions.md can be read");
    paths.into_iter().map(|path| Script::read(path, &excluded)).collect()
}

/// Runs one script against a new member. Returns the mismatches.
async fn run(script: &Script, program: PathBuf, is_real: bool) -> Vec<String> {
    let mut cluster = Cluster::plan_of(&format!("script-{}", script.name), vec![program], &[]);
    cluster.start_all();
    cluster.leader().await;
    let mut runner = Runner::new(cluster.members[0].client_port).await;
    let mut wrong = Vec::new();
    let mut answers = Vec::new();
    // A step that differs in 3.5 may also change its state differently, or crash it.
    for step in script.steps.iter().filter(|step| !(is_real && step.not_in_etcd_3_5)) {
        let actual = runner.run(step).await;
        if actual != step.expected {
            wrong.push(format!("{}:{}\n{}", script.path.display(), step.line, difference(&step.expected, &actual)));
        }
        answers.push(actual);
    }
    if let Some(left) = runner.unread().await {
        wrong.push(format!("{}: a stream received an unexpected response: {left}", script.path.display()));
    }
    if !is_real && std::env::var_os("SCRIPT_UPDATE").is_some() {
        script.write(&answers);
        wrong.clear();
    }
    wrong
}

fn difference(expected: &[String], actual: &[String]) -> String {
    format!("  expected:\n    {}\n  actual:\n    {}", expected.join("\n    "), actual.join("\n    "))
}

async fn run_all(program: &Path, is_real: bool) {
    let mut waiting = scripts().into_iter();
    let mut running = tokio::task::JoinSet::new();
    let mut wrong = Vec::new();
    let mut finished = 0;
    loop {
        while running.len() < AT_ONCE
            && let Some(script) = waiting.next()
        {
            let program = program.to_owned();
            running.spawn_local(async move { run(&script, program, is_real).await });
        }
        let Some(ended) = running.join_next().await else { break };
        wrong.extend(ended.expect("a script does not panic"));
        finished += 1;
    }
    assert!(finished > 0);
    assert!(wrong.is_empty(), "{} steps failed:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
async fn scripts_pass() {
    LocalSet::new().run_until(run_all(&testkit::our_program(), false)).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn scripts_pass_on_etcd() {
        LocalSet::new().run_until(run_all(&testkit::etcd_3_5("etcd"), true)).await;
    }
}
