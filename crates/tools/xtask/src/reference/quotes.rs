//! Compares the findings and the messages that the manual quotes with the code.
//!
//! The code has no text for the condition of a finding, or for the remedy of these messages, so their tables cannot be
//! generated. Every finding must be listed. A message need not be, because most of them include their remedy.

use super::source::{self, ERRORS, INSPECTION, LIMITS, MEMORY, string};
use crate::shell;
use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::fs;

/// The first words of commands, and of HAProxy's settings.
const COMMANDS: &str = "age-keygen apt cargo chown crictl ctr curl date docker etcdctl etcdutl findmnt helm install \
    iostat ip journalctl kubeadm kubectl mode mv openssl patronictl podman printf proto rustup scp sha256sum skopeo \
    ssh ssl systemctl timedatectl ulimit";

/// The messages of BoringSSL, of hyper, of the operating system and of Python.
const FOREIGN: [&str; 4] = [
    "unsupported name constraint type",
    "connection closed before message completed",
    "Connection refused",
    "CA cert does not include key usage extension",
];

/// The messages that are quoted with an argument filled in, and their text in the code.
const FORMATTED: [(&str, &str); 5] = [
    ("member/progress records index", "{PROGRESS} records index"),
    ("member/stopped records index", "{STOPPED} records index"),
    ("watch was canceled (etcdserver: no leader)", "watch was canceled ({why})"),
    ("no leader, although enough members are reachable", "{problem}, although enough members are reachable"),
    ("too many client connections", "too many {} connections;"),
];

/// Adds each difference to `problems`. `help` is the JSON that describes the programs.
pub fn check(help: &str, problems: &mut Vec<String>) -> Result<()> {
    let reported = reported_findings(&source::tokens_below("crates/data/inspect/src")?)?;
    let listed = listed_findings(&source::read(INSPECTION)?);
    problems.extend(reported.difference(&listed).map(|code| format!("{INSPECTION} lacks the finding {code}")));
    problems.extend(listed.difference(&reported).map(|code| format!("{INSPECTION}: doctor has no finding {code}")));

    let tokens = source::tokens_below("crates")?;
    let mut literals = literals(&tokens);
    // The guides also quote subcommands without their program.
    literals.push(help.lines().filter(|line| line.contains("\"usage\":")).collect());
    let mut pages = BTreeSet::from([ERRORS, LIMITS, MEMORY, "docs/troubleshooting.md"].map(String::from));
    for guide in fs::read_dir(shell::root().join("docs/guides"))? {
        pages.insert(format!("docs/guides/{}", guide?.file_name().display()));
    }
    for page in pages.iter().filter(|page| page.ends_with(".md")) {
        for quote in unknown_messages(&source::read(page)?, &literals) {
            problems.push(format!("{page}: no message contains `{quote}`. Correct it, or list it in {}", file!()));
        }
    }
    Ok(())
}

/// The first argument of each call of `finding` or `report`, which is a literal or a constant.
fn reported_findings(tokens: &[String]) -> Result<BTreeSet<String>> {
    let is_call = |it: &&[String]| ["finding", "report"].contains(&it[0].as_str()) && it[2] == ",";
    let constant = |name: &String| tokens.windows(7).find(|it| it[0] == "const" && it[1] == *name);
    // `report` passes its parameter `code` on to `finding`.
    let arguments = tokens.windows(3).filter(is_call).map(|call| &call[1]).filter(|argument| *argument != "code");
    let codes = arguments.map(|argument| {
        let literal = constant(argument).map_or(argument, |declaration| &declaration[6]);
        string(literal).with_context(|| format!("the code of the finding {argument} is not a literal or a constant"))
    });
    codes.collect()
}

fn listed_findings(page: &str) -> BTreeSet<String> {
    let tables = page.split("\n\n").filter(|block| block.starts_with("| `code` in JSON |"));
    let cells = tables.flat_map(|table| table.lines().skip(2)).filter_map(|row| row.split('|').nth(1));
    cells.flat_map(code_spans).collect()
}

fn literals(tokens: &[String]) -> Vec<String> {
    tokens.iter().filter(|token| token.starts_with('"')).filter_map(string).collect()
}

/// Whether a code span has several words, and is not a command, a flag, a setting or source code.
fn is_message(span: &str) -> bool {
    let Some((first, rest)) = span.split_once(' ') else { return false };
    let is_command = COMMANDS.split(' ').any(|command| command == first) || span.starts_with("etcd --");
    let is_setting = first.ends_with(':') && !rest.contains(' ');
    let is_code = ["{", "::", " = "].iter().any(|mark| span.contains(mark));
    !(span.starts_with(['-', '.', '/']) || is_command || is_setting || is_code)
}

/// The quoted messages that no literal contains. `…` stands for any text.
fn unknown_messages(page: &str, literals: &[String]) -> Vec<String> {
    let is_known = |span: &str| {
        let text = FORMATTED.iter().find(|(quote, _)| *quote == span).map_or(span, |(_, text)| text);
        FOREIGN.contains(&span) || literals.iter().any(|literal| text.split('…').all(|part| literal.contains(part)))
    };
    page.split("```").step_by(2).flat_map(code_spans).filter(|span| is_message(span) && !is_known(span)).collect()
}

fn code_spans(text: &str) -> impl Iterator<Item = String> {
    text.split('`').skip(1).step_by(2).map(|span| span.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_has_a_literal_or_a_constant_as_its_code() {
        let reported = |code| reported_findings(&source::tokens(code).unwrap());
        let code = r#"const B: &str = "b"; finding("a", Note); report(B, Note); finding(code, severity)"#;
        let page = "| `code` in JSON | condition |\n|---|---|\n| `a`, `b` | `c` |\n\n| other |\n|---|\n| `d` |";
        assert_eq!(reported(code).unwrap(), ["a".to_owned(), "b".to_owned()].into());
        assert_eq!(listed_findings(page), reported(code).unwrap());
        assert!(reported("finding(computed, Note)").is_err());
    }

    #[test]
    fn a_message_in_a_comment_or_a_test_is_unknown() {
        let code = "/// old text\nf(\"valid for {a}, \\\n  not {b}\");\n#[cfg(test)]\nmod tests { \"test text\" }";
        let page = "`valid for …,\nnot …`, `old text`, `test text`, `etcdctl get`, `word`";
        assert_eq!(unknown_messages(page, &literals(&source::tokens(code).unwrap())), ["old text", "test text"]);
    }

    #[test]
    fn commands_settings_and_code_are_not_messages() {
        let page = "`ip link`, `-w json`, `a: true`, `A::b(c, d)`\n```sh\nls -l\n```\n- `etcdserver: no\n  leader`";
        assert_eq!(unknown_messages(page, &[]), ["etcdserver: no leader"]);
    }
}
