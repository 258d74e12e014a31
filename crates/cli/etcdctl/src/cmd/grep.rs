//! `grep`: searches keys and values.

use std::borrow::Cow;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use etcdutl::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use etcdutl::failure;
use inspect::words::count;
use proto::mvccpb::KeyValue;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::{Value, json};
use syntax::go::quote::escape_controls;

use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::diff::is_json;
use super::past_flags::{READ_REV, READ_TIME, read_prefix, reading_session};
use crate::print::keys::{base64, name, text};

const IGNORE_CASE: Flag = Flag::switch("ignore-case", "Let upper and lower case match each other").short('i');
const FIXED: Flag = Flag::switch("fixed-strings", "The pattern is plain text, not a regular expression").short('F');
const KEYS_ONLY: Flag = Flag::switch("keys-only", "Print only the keys; their values are still searched").short('l');
const PREFIX: Flag = Flag::switch("prefix", "Has no effect, because the second argument is always a prefix");

const NO_MATCH: Exit = Exit::Program(1);
const TROUBLE: Exit = Exit::Program(2);
/// The progress line changes after so many keys.
const PROGRESS_KEYS: u64 = 1000;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Searches the keys with a prefix, or all keys, and each line of their values. The pattern is a regular expression with
the syntax of Rust's regex. Prints KEY:NUMBER:LINE for each line that matches, and the key alone if only the key
matches. With -w json, each key is an object on a line of its own.

Kubernetes objects are searched as the YAML of `get --decode`, so the data of Secrets is found only with --show-secrets.
The exit code is 0 if something matches, 1 if nothing does, and 2 if the search fails.
",
    ..CommandSpec::new("grep [options] <pattern> [prefix]", "Searches keys and values").flags(&[
        IGNORE_CASE,
        FIXED,
        KEYS_ONLY,
        PREFIX,
        SHOW_SECRETS,
        SHOW_MANAGED_FIELDS,
        READ_REV,
        ARCHIVE,
        READ_TIME,
        IDENTITY,
        TIMELINE,
        TEMP_DIR,
        CLOUD_CREDENTIALS,
    ])
};

/// What matches in one key.
#[derive(Default)]
struct Found {
    in_key: bool,
    in_binary_value: bool,
    /// With their numbers, and with control characters escaped.
    lines: Vec<(usize, String)>,
}

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    match search(matches).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(Failure::silent(NO_MATCH)),
        Err(failure) if failure.exit == Exit::BrokenPipe => Err(failure),
        Err(failure) => Err(failure.exiting(TROUBLE)),
    }
}

/// Returns whether anything matches.
async fn search(matches: &ArgMatches) -> Result<bool> {
    let (pattern, prefix) = match &arguments(matches)[..] {
        [pattern] => (compile(pattern, matches)?, Vec::new()),
        [pattern, prefix] => (compile(pattern, matches)?, prefix.clone()),
        _ => return Err(Failure::arguments("grep command needs a pattern, and optionally a prefix")),
    };
    let session = reading_session(matches).await?;
    let is_json = is_json(&session)?;
    let view = decoding::view(matches);
    let is_keys_only = KEYS_ONLY.is_on(matches);

    let progress = Progress::new("searching");
    let mut keys = read_prefix(&session, matches, &prefix, &progress).await?;
    let mut searched = 0;
    let mut has_match = false;
    while let Some(kv) = keys.next().await.map_err(failure::of_past)? {
        if let Some(found) = find(&pattern, &kv, view) {
            let found = if is_keys_only { Found { in_key: found.in_key, ..Found::default() } } else { found };
            out::write(if is_json { found.json(&kv.key) } else { found.text(&kv.key) }.as_bytes())?;
            has_match = true;
        }

        searched += 1;
        if searched % PROGRESS_KEYS == 0 {
            progress.set(format!("searched {}", count(searched, "key")));
        }
    }
    Ok(has_match)
}

fn compile(pattern: &[u8], matches: &ArgMatches) -> Result<Regex> {
    let not_text = |_| Failure::arguments("the pattern is not UTF-8; write a byte as in (?-u:\\xff)");
    let pattern = str::from_utf8(pattern).map_err(not_text)?;
    let pattern = if FIXED.is_on(matches) { regex::escape(pattern) } else { pattern.to_owned() };
    let compiled = RegexBuilder::new(&pattern).case_insensitive(IGNORE_CASE.is_on(matches)).build();
    compiled.map_err(|error| Failure::arguments(format!("{error}\nTo search for plain text, add --fixed-strings")))
}

fn find(pattern: &Regex, kv: &KeyValue, view: k8s::View) -> Option<Found> {
    let mut found = Found { in_key: pattern.is_match(&kv.key), ..Found::default() };
    match k8s::decode(&kv.value).text(view, None).map(Cow::Owned).or(text(&kv.value).map(Cow::Borrowed)) {
        Some(text) => {
            // An empty value is one empty line.
            let lines = text.lines().chain(text.is_empty().then_some(""));
            let matching = (1..).zip(lines).filter(|(_, line)| pattern.is_match(line.as_bytes()));
            found.lines = matching.map(|(number, line)| (number, escape_controls(line.as_bytes(), &['\t']))).collect();
        }
        None => found.in_binary_value = pattern.is_match(&kv.value),
    }
    (found.in_key || found.in_binary_value || !found.lines.is_empty()).then_some(found)
}

impl Found {
    fn text(&self, key: &[u8]) -> String {
        let key = name(key);
        match &self.lines[..] {
            [] if self.in_binary_value => format!("{key}: the binary value matches\n"),
            [] => format!("{key}\n"),
            lines => lines.iter().map(|(number, line)| format!("{key}:{number}:{line}\n")).collect(),
        }
    }

    fn json(&self, key: &[u8]) -> String {
        let lines: Value = self.lines.iter().map(|(number, line)| json!({ "number": number, "text": line })).collect();
        let found = json!({
            "key": base64(key), "key_matches": self.in_key, "binary_value_matches": self.in_binary_value,
            "lines": lines,
        });
        format!("{found}\n")
    }
}
