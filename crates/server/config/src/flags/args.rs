//! Parses arguments with Go's flag syntax, using the flag table.

use std::collections::BTreeMap;

use super::hint;
use super::table::{self, OBSOLETE};
use super::value::{Kind, Value};

/// The parsed command line.
pub(crate) struct ParsedArgs {
    /// The value of every flag that was given. [`Kind::merge`] handles repeated flags.
    pub given: BTreeMap<&'static str, Value>,
    /// `--version` was given.
    pub version: bool,
    /// The first positional argument. Parsing stops there.
    pub positional: Option<String>,
    /// The boolean flag directly before that argument.
    pub switch: Option<String>,
}

/// Why parsing stopped early.
pub(crate) enum Stop {
    /// `-h`, `--help`.
    Help,
    /// A syntax error. `message` is printed before the usage, `hint` after it.
    Invalid { message: String, hint: String },
}

/// Parses the arguments. Flags end at the first argument that does not start with `-`, at `-` itself, and after `--`.
pub(crate) fn split(arguments: &[String]) -> Result<ParsedArgs, Stop> {
    let mut split = ParsedArgs { given: BTreeMap::new(), version: false, positional: None, switch: None };
    let mut remaining = arguments.iter();
    while let Some(argument) = remaining.next() {
        if argument == "--" {
            split.switch = None;
            split.positional = remaining.next().cloned();
            break;
        }
        let Some(body) = argument.strip_prefix('-').filter(|body| !body.is_empty()) else {
            split.positional = Some(argument.clone());
            break;
        };
        split.switch = None;
        let body = body.strip_prefix('-').unwrap_or(body);
        if body.is_empty() || body.starts_with(['-', '=']) {
            return Err(invalid(format!("bad flag syntax: {argument}"), String::new()));
        }
        let (name, inline) = match body.split_once('=') {
            Some((name, text)) => (name, Some(text)),
            None => (body, None),
        };
        read_flag(name, inline, &mut remaining, &mut split)?;
    }
    Ok(split)
}

fn read_flag<'a>(
    name: &str,
    inline: Option<&'a str>,
    remaining: &mut std::slice::Iter<'a, String>,
    split: &mut ParsedArgs,
) -> Result<(), Stop> {
    if matches!(name, "h" | "help") {
        return Err(Stop::Help);
    }
    if OBSOLETE.contains(&name) {
        return Ok(());
    }
    if name == "version" {
        return match Kind::Bool.parse(inline.unwrap_or("true")) {
            Ok(value) => {
                split.version = value == Value::Bool(true);
                Ok(())
            }
            Err(reason) => {
                let given = inline.unwrap_or("");
                Err(invalid(format!("invalid boolean value {given:?} for -{name}: {reason}"), String::new()))
            }
        };
    }
    let Some(flag) = table::find(name) else {
        return Err(invalid(format!("flag provided but not defined: -{name}"), hint::unknown(name)));
    };
    let text = match (inline, flag.kind) {
        (Some(text), _) => text,
        (None, Kind::Bool) => {
            split.switch = Some(format!("--{name}"));
            "true"
        }
        (None, _) => match remaining.next() {
            Some(text) => text.as_str(),
            None => return Err(invalid(format!("flag needs an argument: -{name}"), hint::value(flag))),
        },
    };
    match flag.kind.parse(text) {
        Ok(value) => {
            let value = match split.given.remove(flag.name) {
                Some(before) => flag.kind.merge(before, value),
                None => value,
            };
            split.given.insert(flag.name, value);
            Ok(())
        }
        Err(reason) if flag.kind == Kind::Bool => {
            Err(invalid(format!("invalid boolean value {text:?} for -{name}: {reason}"), hint::value(flag)))
        }
        Err(reason) => Err(invalid(format!("invalid value {text:?} for flag -{name}: {reason}"), hint::value(flag))),
    }
}

/// The command line with passwords hidden, for logging.
pub(crate) fn redacted(arguments: &[String]) -> Vec<String> {
    let mut is_secret = false;
    let redacted = arguments.iter().map(|argument| {
        if std::mem::take(&mut is_secret) {
            return "<hidden>".to_owned();
        }
        let (name, value) =
            argument.split_once('=').map_or((argument.as_str(), None), |(name, value)| (name, Some(value)));
        let flag = if name.starts_with('-') { table::find(name.trim_start_matches('-')) } else { None };
        match (flag.filter(|flag| flag.is_secret()), value) {
            (Some(_), Some(_)) => format!("{name}=<hidden>"),
            (Some(_), None) => {
                is_secret = true;
                argument.clone()
            }
            (None, _) => argument.clone(),
        }
    });
    redacted.collect()
}

fn invalid(message: String, hint: String) -> Stop {
    Stop::Invalid { message, hint }
}
