//! Renders the page of the errors that a gRPC client can receive.
//!
//! It must never omit one silently. A declaration in an unknown form is an error, and so is a message with etcd's prefix
//! that no known declaration has.

use super::markdown::{escape, row};
use super::source::{self, string};
use anyhow::{Context, Result, bail};
use std::collections::BTreeSet;

const INTRODUCTION: &str = "\
# Errors of the API

*`cargo x reference` generates this page from the declarations of the errors in the source.*

These are the messages that a member or the gRPC proxy sends to a gRPC client. `…` stands for a part that varies.
[Troubleshooting](../troubleshooting.md) and [Errors](errors.md) have the remedies.

The lock and election services send most errors with the code Unknown, as in etcd. This page omits other failures with
that code, such as those of a disk, and the answer to an unknown method. It also omits the errors that only the JSON
gateway or API version 2 sends.";

/// The variables and functions whose text a status only passes on.
const FORWARDED: [&str; 3] = ["error", "other", "unknown"];

/// The message, the gRPC code and the meaning of an error. The last two can be empty.
type Row = [String; 3];

pub fn page() -> Result<String> {
    let tokens = [source::tokens_below("crates/core")?, source::tokens_below("crates/server")?].concat();
    let sections = [
        ("Refused requests", refusals(&source::read("crates/core/store/src/refusal.rs")?)?),
        ("Temporary failures", failures(&source::read("crates/server/node/src/handle/error.rs")?, &tokens)?),
        ("Other errors of calls", statuses(&tokens)?),
        ("Reasons for a cancelled watch", cancel_reasons(&tokens)?),
    ];
    render(&sections, &tokens)
}

fn render(sections: &[(&str, Vec<Row>)], tokens: &[String]) -> Result<String> {
    let mut page = INTRODUCTION.to_owned();
    for (title, rows) in sections {
        let first = rows.first().with_context(|| format!("\"{title}\" has no errors: update {}", file!()))?;
        let width = first.iter().filter(|cell| !cell.is_empty()).count();
        let header = row(&["message", "gRPC code", "meaning"][..width]);
        page += &format!("\n\n## {title}\n{header}\n|{}", "---|".repeat(width));
        for [message, code, meaning] in BTreeSet::from_iter(rows) {
            let text = message.split(['{', '}']).step_by(2).collect::<Vec<_>>().join("…");
            let span = if text.contains('`') { format!("`` {text} ``") } else { format!("`{text}`") };
            page += &row(&[span.as_str(), code, &escape(meaning)][..width]);
        }
    }
    for literal in tokens.iter().filter(|token| token.starts_with("\"etcdserver: ")) {
        if !sections.iter().flat_map(|(_, rows)| rows).any(|row| string(literal).as_ref() == Some(&row[0])) {
            bail!("{literal} is declared in an unknown form: update {}", file!());
        }
    }
    Ok(page + "\n")
}

/// The entries `Name = CODE, message;` of `refusals!`.
fn refusals(file: &str) -> Result<Vec<Row>> {
    let tokens = block(file, "\nrefusals! {", "\n}")?;
    after(&tokens, &["="]).map(|at| variant(file, &tokens[at - 2], &tokens[at..], &[])).collect()
}

/// The arms `Name => (CODE, message)` of `code_and_message`.
fn failures(file: &str, all: &[String]) -> Result<Vec<Row>> {
    let tokens = block(file, "fn code_and_message(self) -> (u8, &'static str) {", "\n    }")?;
    after(&tokens, &["=", ">"]).map(|at| variant(file, &tokens[at - 3], &tokens[at..], all)).collect()
}

/// The calls `Status::new(Code::Name, message)`, except those that convert another error.
fn statuses(tokens: &[String]) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for at in after(tokens, &["Status", ":", ":", "new"]) {
        match without_path(&tokens[at..]) {
            [code, ..] if code == "from_number" => {}
            [_, _, rest @ ..] if FORWARDED.contains(&without_path(rest)[0].as_str()) => {}
            [code, _, rest @ ..] if tokens[at] == "Code" => {
                let binding = after(&tokens[..at], &["let", &rest[0], "="]).last();
                let is_local = |start: &usize| !tokens[*start..at].iter().any(|token| token == "fn");
                let expression = binding.filter(is_local).map_or(rest, |start| &tokens[start..]);
                rows.push([message(expression, tokens)?, code.clone(), String::new()]);
            }
            _ => bail!("a status has the unknown code `{}`: update {}", tokens[at], file!()),
        }
    }
    Ok(rows)
}

/// The member's constants `REASON_*`, and the proxy's `TOO_MANY`.
fn cancel_reasons(tokens: &[String]) -> Result<Vec<Row>> {
    let names = after(tokens, &["const"]).filter(|at| tokens[*at].starts_with("REASON_") || tokens[*at] == "TOO_MANY");
    names.map(|at| Ok([message(&tokens[at + 5..], tokens)?, String::new(), String::new()])).collect()
}

/// The row of a variant whose `value` is `CODE, message`. Sentences that link to Rust items are not for users.
fn variant(file: &str, name: &str, value: &[String], all: &[String]) -> Result<Row> {
    let declaration = [",", " = "].iter().find_map(|end| file.split_once(&format!("\n    {name}{end}")));
    let above = declaration.unwrap_or_default().0.lines().rev();
    let mut lines: Vec<_> = above.map_while(|line| line.trim().strip_prefix("/// ")).collect();
    lines.reverse();
    let meaning: String = lines.join(" ").split_inclusive(". ").filter(|sentence| !sentence.contains("[`")).collect();
    if meaning.is_empty() || !value[0].chars().all(|letter| letter.is_ascii_uppercase() || letter == '_') {
        bail!("the error {name} needs a doc comment, and a constant as its code");
    }
    let code = value[0].split('_').map(|word| word[..1].to_owned() + &word[1..].to_lowercase()).collect();
    Ok([message(&value[2..], all)?, code, meaning.trim().to_owned()])
}

/// The text of a literal, of a `format!`, of a closure with one, or of a constant that has one value in `all`.
fn message(expression: &[String], all: &[String]) -> Result<String> {
    let expression = if expression[0] == "|" { &expression[3..] } else { expression };
    let token = if expression[0] == "format" { &expression[2] } else { &without_path(expression)[0] };
    let values: BTreeSet<_> = after(all, &["const", token, ":", "&", "str", "="]).map(|at| &all[at]).collect();
    let literal = values.first().filter(|_| values.len() == 1).unwrap_or(&token);
    string(literal).with_context(|| format!("cannot find the text of the error `{token}`: update {}", file!()))
}

fn block(file: &str, start: &str, end: &str) -> Result<Vec<String>> {
    let block = file.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    source::tokens(block.with_context(|| format!("cannot find {start:?}: update {}", file!()))?.0)
}

/// The position after each occurrence of `pattern`.
fn after(tokens: &[String], pattern: &[&str]) -> impl Iterator<Item = usize> {
    (pattern.len()..tokens.len()).filter(move |end| tokens[end - pattern.len()..*end] == *pattern)
}

fn without_path(mut tokens: &[String]) -> &[String] {
    while tokens.get(1..3).is_some_and(|next| next == [":", ":"]) {
        tokens = &tokens[3..];
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variant_has_its_doc_comment_as_its_meaning() {
        let file = "\nrefusals! {\n    /// It is\n    /// gone. See [`B`].\n    A = NOT_FOUND, \"a\";\n}";
        assert_eq!(refusals(file).unwrap(), [["a", "NotFound", "It is gone."]]);
        for (old, new) in [("///", "//"), ("NOT_FOUND", "5"), ("\"a\"", "text()"), ("refusals", "errors")] {
            assert!(refusals(&file.replace(old, new)).is_err(), "{new}");
        }
        let file =
            "/// Late.\n    A,\nfn code_and_message(self) -> (u8, &'static str) { U::A => (UNKNOWN, \"a\")\n    }";
        assert_eq!(failures(file, &[]).unwrap(), [["a", "Unknown", "Late."]]);
    }

    #[test]
    fn a_status_has_a_known_code_and_text() {
        let found = |code| statuses(&source::tokens(code).unwrap());
        let code = r#"let text = |e| format!("a"); Status::new(Code::X, text(e)); Status::new(Code::Y, path::B);
            Status::new(Code::Z, error.to_string()); const B: &str = "b";"#;
        assert_eq!(found(code).unwrap(), [["a", "X", ""], ["b", "Y", ""]]);
        assert!(found(r#"let text = "a"; fn f(text: &str) { Status::new(Code::X, text) }"#).is_err());
        assert!(found(r#"Status::new(code, "a")"#).is_err());
    }

    #[test]
    fn no_message_of_etcd_is_omitted() {
        let tokens = source::tokens(r#"const REASON_A: &str = "etcdserver: {id} is late";"#).unwrap();
        let page = render(&[("Title", cancel_reasons(&tokens).unwrap())], &tokens).unwrap();
        assert!(page.ends_with("## Title\n\n| message |\n|---|\n| `etcdserver: … is late` |\n"));
        assert!(render(&[], &tokens).is_err());
        assert!(render(&[("Title", Vec::new())], &[]).is_err());
    }
}
