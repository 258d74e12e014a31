//! `docs/rules.md` names a test for every rule. All of them must exist, and every test script must be named.

use crate::shell;
use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const TABLE: &str = "docs/rules.md";
const SCRIPTS: &str = "crates/testing/e2e/testdata";

/// Adds each problem to `problems`.
pub fn check(problems: &mut Vec<String>) -> Result<()> {
    let text = fs::read_to_string(shell::root().join(TABLE)).context(TABLE)?;
    let mut scripts = BTreeSet::new();
    for entry in fs::read_dir(shell::root().join(SCRIPTS)).context(SCRIPTS)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name.ends_with(".txt") {
            scripts.insert(name);
        }
    }
    let crates = shell::crates()?;
    // A path begins with the name of a crate.
    let read = |path: &Path| crates.values().find_map(|own| fs::read_to_string(own.with_file_name(path)).ok());
    check_table(&text, &scripts, &read, problems);
    Ok(())
}

fn check_table(
    text: &str,
    scripts: &BTreeSet<String>,
    read: &dyn Fn(&Path) -> Option<String>,
    problems: &mut Vec<String>,
) {
    let mut unnamed = scripts.clone();
    for (number, line) in text.lines().enumerate() {
        let Some(tests) = tests_of(line) else { continue };
        let location = format!("{TABLE}:{}", number + 1);
        let named: Vec<&str> = tests.split('`').skip(1).step_by(2).collect();
        if named.is_empty() {
            problems.push(format!("{location}: the rule names no test"));
        }
        for name in named {
            unnamed.remove(name);
            let exists = match name.split_once("::") {
                None => scripts.contains(name),
                Some((path, function)) => {
                    read(Path::new(path)).is_some_and(|source| source.contains(&format!("fn {function}(")))
                }
            };
            if !exists {
                problems.push(format!("{location}: there is no test {name}"));
            }
        }
    }
    problems.extend(unnamed.iter().map(|script| format!("{TABLE}: the script {script} belongs to no rule")));
}

/// The last column of a table row. None for headers and separators.
fn tests_of(line: &str) -> Option<&str> {
    let row = line.strip_prefix("| ")?.strip_suffix(" |")?;
    let (_, last) = row.rsplit_once(" | ")?;
    (last.trim() != "test").then_some(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(text: &str) -> Vec<String> {
        let scripts = BTreeSet::from(["listed.txt".to_owned()]);
        let read = |path: &Path| (path == Path::new("a/tests/b.rs")).then(|| "async fn there() {}".to_owned());
        let mut problems = Vec::new();
        check_table(text, &scripts, &read, &mut problems);
        problems
    }

    #[test]
    fn a_valid_table_passes() {
        let text = "| rule | test |\n|---|---|\n| one \\| two | `listed.txt` `a/tests/b.rs::there` |";
        assert_eq!(problems(text), [""; 0]);
    }

    #[test]
    fn missing_tests_are_reported() {
        let text = "| a | `a/tests/b.rs::gone` |\n| b | `a/tests/c.rs::there` |\n| c | `gone.txt` |\n| d | nobody |";
        assert_eq!(
            problems(text),
            [
                "docs/rules.md:1: there is no test a/tests/b.rs::gone",
                "docs/rules.md:2: there is no test a/tests/c.rs::there",
                "docs/rules.md:3: there is no test gone.txt",
                "docs/rules.md:4: the rule names no test",
                "docs/rules.md: the script listed.txt belongs to no rule",
            ]
        );
    }
}
