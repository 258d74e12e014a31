//! Lists the mutants with cargo-mutants, and orders them by a seed.

use crate::{shell, tools};
use anyhow::{Context, Result};
use serde_json::Value;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

/// The crates in `crates/core` that are mutated.
pub const CRATES: [&str; 3] = ["raft", "store", "member"];

/// A line and a column in characters, both from 1.
type Position = (usize, usize);

/// One change of one file.
pub struct Mutant {
    /// The file, the position and the change.
    pub name: String,
    pub crate_name: &'static str,
    /// Relative to the root of the project.
    pub file: String,
    /// The end is exclusive.
    span: [Position; 2],
    replacement: String,
}

impl Mutant {
    fn parse(listed: &Value) -> Option<Mutant> {
        let text = |key: &str| listed[key].as_str().map(str::to_owned);
        let number = |end: &str, key: &str| usize::try_from(listed["span"][end][key].as_u64()?).ok();
        let position = |end| number(end, "line").zip(number(end, "column"));

        Some(Mutant {
            name: text("name")?.split_whitespace().collect::<Vec<_>>().join(" "),
            crate_name: CRATES.into_iter().find(|name| listed["package"] == format!("quorate-{name}"))?,
            file: text("file")?,
            span: [position("start")?, position("end")?],
            replacement: text("replacement")?,
        })
    }

    /// The text of its file with the change.
    pub fn apply(&self, original: &str) -> String {
        let [start, end] = self.span.map(|(line, column)| {
            let before: usize = original.split_inclusive('\n').take(line - 1).map(str::len).sum();
            before + original[before..].chars().take(column - 1).map(char::len_utf8).sum::<usize>()
        });
        [&original[..start], &self.replacement, &original[end..]].concat()
    }
}

/// The mutants of `source` in the order of the seed. `cache` keeps their list.
pub fn shuffled(source: &Path, cache: &Path, seed: u64) -> Result<Vec<Mutant>> {
    if !cache.exists() {
        let mut list = shell::cargo(&["mutants", "--list", "--json"]);
        list.args(CRATES.map(|name| format!("--package=quorate-{name}")));
        list.current_dir(source).env("PATH", tools::path_with(tools::CARGO_MUTANTS)?);
        fs::write(cache, shell::stdout(list)?)?;
    }

    let listed: Vec<Value> = serde_json::from_slice(&fs::read(cache)?)?;
    let mutants: Option<Vec<Mutant>> = listed.iter().map(Mutant::parse).collect();
    let mut mutants = mutants.context("cannot parse the list of cargo-mutants")?;

    // A mutant's rank does not depend on the others, so a change of another file keeps it in the sample.
    mutants.sort_by_cached_key(|mutant| {
        let mut hasher = DefaultHasher::new();
        (seed, &mutant.name).hash(&mut hasher);
        hasher.finish()
    });
    Ok(mutants)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_counts_characters_and_may_cross_lines() {
        let listed = serde_json::json!({
            "name": "a.rs:2:5: replace\n  it",
            "package": "quorate-store",
            "file": "a.rs",
            "span": { "start": { "line": 2, "column": 5 }, "end": { "line": 3, "column": 2 } },
            "replacement": "0",
        });

        let mutant = Mutant::parse(&listed).unwrap();
        assert_eq!((mutant.name.as_str(), mutant.crate_name), ("a.rs:2:5: replace it", "store"));
        assert_eq!(mutant.apply("// …\nµ = 1 +\n2;\n"), "// …\nµ = 0;\n");
    }
}
