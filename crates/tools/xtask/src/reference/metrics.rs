//! Finds the declarations of metrics in the source.
//!
//! A running member cannot list its metrics, because many appear only with a flag or after an event. A name that looks
//! like a metric must never be skipped: a declaration of an unknown form is an error.

use super::source::{self, string};
use crate::shell;
use anyhow::{Context, Result, bail, ensure};
use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

const PREFIXES: [&str; 6] = ["quorate_", "etcd_", "grpc_server_", "promhttp_", "process_", "os_"];

/// The archiver has a registry of its own, and declares its metrics in another form.
const ARCHIVER: &str = "crates/admin/archive/src/write/metrics.rs";

#[derive(Debug, PartialEq)]
pub struct Metric {
    pub name: String,
    pub kind: &'static str,
    pub labels: Vec<String>,
    pub help: String,
}

/// The metrics of a member, of the gRPC proxy and of the archiver, ordered by name.
pub fn all() -> Result<Vec<Metric>> {
    let mut grep = Command::new("grep");
    grep.current_dir(shell::root()).args(["-rlE", "--include=*.rs", "prometheus::|telemetry::metrics|REGISTRY"]);
    grep.args(["tests", "testing", "tools"].map(|folder| format!("--exclude-dir={folder}"))).arg("crates");
    let mut metrics =
        of_archiver(&source::read(ARCHIVER)?).with_context(|| format!("cannot list the metrics of {ARCHIVER}"))?;
    for path in shell::stdout(grep)?.lines() {
        let source = fs::read_to_string(shell::root().join(path))?;
        metrics.extend(declared(&source).with_context(|| format!("cannot list the metrics of {path}"))?);
    }
    metrics.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(metrics)
}

fn declared(source: &str) -> Result<Vec<Metric>> {
    scan(source::parse(source)?, "", &mut BTreeMap::new())
}

/// Reads calls of the form `(name, help)`. After `opts`, the next statement has the type and the labels.
fn of_archiver(source: &str) -> Result<Vec<Metric>> {
    let tokens = source::tokens(source)?;
    let prefix = tokens.iter().find_map(|token| token.strip_prefix('"')?.strip_suffix("_{name}\""));
    let prefix = prefix.context("the names have no common prefix")?;
    let mut metrics = Vec::new();
    for (index, call) in tokens.windows(4).enumerate() {
        let is_call = call[0].starts_with(char::is_alphabetic) && call[2] == ",";
        let Some(name) = string(&call[1]) else { continue };
        if !is_call {
            continue;
        }
        let help = string(&call[3]).with_context(|| format!("the help of {name} is not a string literal"))?;
        let next = tokens[index..].split(|token| token == ";").nth(1).filter(|_| call[0] == "opts").unwrap_or_default();
        let kind = match next.iter().find(|token| token.ends_with("Vec")).unwrap_or(&call[0]).as_str() {
            "counter" | "IntCounterVec" => "counter",
            "gauge" | "seconds" | "IntGaugeVec" => "gauge",
            other => bail!("the type of {name} is unknown: add `{other}` to {}", file!()),
        };
        let labels = next.iter().filter_map(string).collect();
        metrics.push(Metric { name: format!("{prefix}_{name}"), kind, labels, help });
    }
    Ok(metrics)
}

/// Reads calls and tuples of the form `(name, help, &labels, ..)`, where the labels are optional.
///
/// `word` is the last identifier before `stream`: the called function, or the variable that holds the tuples.
/// `variables` has the first token of the latest value of each variable.
fn scan(stream: TokenStream, word: &str, variables: &mut BTreeMap<String, TokenTree>) -> Result<Vec<Metric>> {
    let tokens: Vec<_> = stream.into_iter().collect();
    let (mut word, mut metrics) = (word.to_owned(), Vec::new());
    for (index, token) in tokens.iter().enumerate() {
        match &tokens[index..] {
            [TokenTree::Ident(name), rest @ ..] => {
                word = name.to_string();
                if let [TokenTree::Punct(sign), value, ..] = rest
                    && sign.as_char() == '='
                {
                    variables.insert(word.clone(), value.clone());
                }
            }
            [TokenTree::Group(group), ..] => {
                let is_new = word == "new" && index >= 4;
                let function = if is_new { tokens[index - 4].to_string() } else { word.clone() };
                metrics.extend(scan(group.stream(), &function, variables)?);
            }
            _ => {
                let Some(name) = string(token).filter(|text| is_name(text)) else { continue };
                ensure!(index == 0, "{name} is not the first argument of its declaration");
                metrics.push(metric(name, &word, &tokens[1..], variables)?);
            }
        }
    }
    Ok(metrics)
}

fn metric(name: String, function: &str, rest: &[TokenTree], variables: &BTreeMap<String, TokenTree>) -> Result<Metric> {
    let kind = match function {
        "counter" | "counters" => "counter",
        "gauge" | "gauges" => "gauge",
        "histogram" | "histograms" | "Histograms" | "seconds" | "millis" => "histogram",
        _ => bail!("the type of {name} is unknown: add `{function}` to {}", file!()),
    };
    let argument = |index| rest.get(index).map(|token: &TokenTree| variables.get(&token.to_string()).unwrap_or(token));
    let help = argument(1).and_then(string).with_context(|| format!("the help of {name} is not a string literal"))?;
    let labels = match (argument(3), argument(4)) {
        (Some(TokenTree::Punct(_)), Some(TokenTree::Group(list))) if list.delimiter() == Delimiter::Bracket => {
            list.stream().into_iter().step_by(2).map(|label| string(&label)).collect()
        }
        (Some(TokenTree::Punct(_)), _) => None,
        _ => Some(Vec::new()),
    };
    let labels = labels.with_context(|| format!("the labels of {name} are not an array of string literals"))?;
    Ok(Metric { name, kind, labels, help })
}

fn is_name(text: &str) -> bool {
    PREFIXES.iter().any(|prefix| text.starts_with(prefix))
        && text.chars().all(|letter| letter == '_' || letter.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_and_labels_may_be_variables() {
        let source = "let help = \"One \\\n  line\"; let pair = [\"a\", \"b\"]; r.gauges(\"etcd_x\", help, &pair)";
        let labels = vec!["a".into(), "b".into()];
        let expected = Metric { name: "etcd_x".into(), kind: "gauge", labels, help: "One line".into() };
        assert_eq!(declared(source).unwrap(), [expected]);
    }

    #[test]
    fn the_archiver_declares_labels_in_the_next_statement() {
        let source = r#"format!("p_{name}"); let x = opts("x", "Help"); IntCounterVec::new(x, &["a", "b"]);"#;
        let labels = vec!["a".into(), "b".into()];
        let expected = Metric { name: "p_x".into(), kind: "counter", labels, help: "Help".into() };
        assert_eq!(of_archiver(source).unwrap(), [expected]);
        assert!(of_archiver(&source.replace("IntCounter", "Histogram")).is_err());
    }

    #[test]
    fn an_unknown_form_is_an_error() {
        for source in [
            r#"r.summary("etcd_x", "Help")"#,
            r#"r.gauge("etcd_x", HELP)"#,
            r#"r.gauges("etcd_x", "Help", &LABELS)"#,
            r#"const NAME: &str = "etcd_x";"#,
        ] {
            assert!(declared(source).is_err(), "{source}");
        }
    }
}
