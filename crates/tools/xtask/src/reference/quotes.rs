//! Compares the findings and the messages that the manual quotes with the code.
//!
//! The code has no text for the condition of a finding, or for the remedy of these messages, so their tables cannot be
//! generated. Every finding must be listed. A message need not be, because most of them include their remedy.

use super::source::{self, ERRORS, INSPECTION, LIMITS, string};
use anyhow::{Context, Result};
use std::collections::BTreeSet;

/// How the code spans begin that have several words, but are commands or settings.
const NOT_MESSAGES: [&str; 9] = [
    "etcdctl ",
    "etcdutl ",
    "openssl ",
    "mv ",
    "ulimit ",
    "--feature-gates ",
    "initial-cluster-state: ",
    "strict-first-start: ",
    "panic = ",
];

/// The messages of dependencies. This one is hyper's.
const FOREIGN: [&str; 1] = ["connection closed before message completed"];

/// The messages that are quoted with an argument filled in, and their text in the code.
const FORMATTED: [(&str, &str); 2] = [
    ("no leader, although enough members are reachable", "{problem}, although enough members are reachable"),
    ("too many client connections", "too many {} connections;"),
];

/// Adds each difference to `problems`.
pub fn check(problems: &mut Vec<String>) -> Result<()> {
    let reported = reported_findings(&source::tokens_below("crates/data/inspect/src")?)?;
    let listed = listed_findings(&source::read(INSPECTION)?);
    problems.extend(reported.difference(&listed).map(|code| format!("{INSPECTION} lacks the finding {code}")));
    problems.extend(listed.difference(&reported).map(|code| format!("{INSPECTION}: doctor has no finding {code}")));

    let tokens = source::tokens_below("crates")?;
    for page in [ERRORS, LIMITS, "docs/reference/memory.md"] {
        for quote in unknown_messages(&source::read(page)?, &tokens) {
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

/// The code spans of several words that no string literal contains. `…` stands for any text.
fn unknown_messages(page: &str, tokens: &[String]) -> Vec<String> {
    let literals: Vec<_> = tokens.iter().filter(|token| token.starts_with('"')).filter_map(string).collect();
    let is_message = |span: &str| span.contains(' ') && !NOT_MESSAGES.iter().any(|start| span.starts_with(start));
    let is_known = |span: &str| {
        let text = FORMATTED.iter().find(|(quote, _)| *quote == span).map_or(span, |(_, text)| text);
        FOREIGN.contains(&span) || literals.iter().any(|literal| text.split('…').all(|part| literal.contains(part)))
    };
    code_spans(page).filter(|span| is_message(span) && !is_known(span)).collect()
}

fn code_spans(text: &str) -> impl Iterator<Item = String> {
    text.split('`').skip(1).step_by(2).map(|span| span.replace('\n', " "))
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
        assert_eq!(unknown_messages(page, &source::tokens(code).unwrap()), ["old text", "test text"]);
    }
}
