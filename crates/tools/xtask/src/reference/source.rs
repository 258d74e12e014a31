//! Reads pages and the product's code. Its tokens omit comments and tests, which must never count as declarations.

use crate::shell;
use anyhow::{Context, Result};
use proc_macro2::{TokenStream, TokenTree};
use std::fs;
use std::process::Command;

pub const ERRORS: &str = "docs/reference/errors.md";
pub const INSPECTION: &str = "docs/reference/inspection.md";
pub const LIMITS: &str = "docs/reference/limits.md";
pub const MEMORY: &str = "docs/reference/memory.md";

/// The text of a file of the project.
pub fn read(path: &str) -> Result<String> {
    fs::read_to_string(shell::root().join(path)).with_context(|| format!("cannot read {path}"))
}

/// The [`tokens`] of a file, or of all files of the product in a folder.
pub fn tokens_below(path: &str) -> Result<Vec<String>> {
    let mut grep = Command::new("grep");
    grep.current_dir(shell::root()).args(["-rl", "--include=*.rs", "--exclude=*tests.rs"]);
    grep.args(["tests", "benches", "testing", "tools"].map(|folder| format!("--exclude-dir={folder}")));
    grep.args([".", path]);
    let mut all = Vec::new();
    for path in shell::stdout(grep)?.lines() {
        all.extend(tokens(&read(path)?).with_context(|| format!("cannot parse {path}"))?);
    }
    Ok(all)
}

/// The tokens of a file, without brackets and doc comments.
pub fn tokens(source: &str) -> Result<Vec<String>> {
    Ok(flatten(parse(source)?))
}

/// The code of a file up to its unit tests.
pub fn parse(source: &str) -> Result<TokenStream> {
    let code = source.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    code.parse().ok().context("the file is not valid Rust")
}

fn flatten(stream: TokenStream) -> Vec<String> {
    let mut tokens = Vec::new();
    for token in stream {
        match token {
            TokenTree::Group(group) => tokens.extend(flatten(group.stream())),
            other => tokens.push(other.to_string()),
        }
    }
    if matches!(&tokens[..], [name, _, _] if name == "doc") { Vec::new() } else { tokens }
}

/// The value of a string literal. Apart from continued lines, JSON has the same common escapes.
pub fn string(token: &impl ToString) -> Option<String> {
    serde_json::from_str(&token.to_string().split("\\\n").map(str::trim_start).collect::<String>()).ok()
}
