//! Parsing of command lines in the syntax of Go's package `flag`, which clap cannot express.
//!
//! A flag has one dash or two, and letters cannot be combined. Global flags precede the command. The flags of a command
//! may follow its arguments. After the first argument, an unknown flag is an argument, so that `set a -1` works.

use std::collections::BTreeMap;
use std::time::Duration;

use cmdline::flag::{Flag, Kind};
use cmdline::spec::CommandSpec;
use syntax::go;

use super::commands::{ALL, GLOBAL, HELP, VERSION};

/// The result of parsing.
pub enum Parsed {
    /// Run this command.
    Run(Line),
    /// Show help for this command; the root when empty.
    Help(Vec<&'static CommandSpec>),
    /// Show the version.
    Version,
    /// No such command or subcommand.
    UnknownCommand(String),
    /// A usage error of this command, with its message.
    UsageError(Vec<&'static CommandSpec>, String),
}

/// A command with its flags and arguments. It has no `Debug`, because a flag may hold a password.
#[derive(Default)]
pub struct Line {
    /// The command and its subcommand.
    pub path: Vec<&'static CommandSpec>,
    /// The arguments.
    pub arguments: Vec<Vec<u8>>,
    /// How many arguments precede `--`, if it is given.
    pub separator: Option<usize>,
    /// Whether a flag is given twice. The last value applies.
    pub has_repeated_flag: bool,
    /// Whether an argument before `--` looks like a flag.
    pub has_unknown_flag: bool,
    /// The given flags by name. Their values are valid.
    flags: BTreeMap<&'static str, Vec<u8>>,
}

/// Parses the arguments, excluding the program name.
pub fn parse(words: &[&[u8]]) -> Parsed {
    let mut line = Line::default();
    let mut words = words.iter().copied();
    let (mut flags, mut below, mut is_help) = (GLOBAL, ALL, false);
    while let Some(word) = words.next() {
        if word == b"--" && line.separator.is_none() {
            line.separator = below.is_empty().then_some(line.arguments.len());
        } else if word.len() > 1 && word.starts_with(b"-") && line.separator.is_none() {
            match line.read_flag(flags, word, &mut words) {
                // `backup` has one error, whatever its flags are.
                Err(text) if line.path.first().is_none_or(|spec| spec.name() != "backup") => {
                    return Parsed::UsageError(line.path, text);
                }
                _ if !below.is_empty() && line.is_on(&HELP) => return Parsed::Help(line.path),
                _ if line.is_on(&VERSION) => return Parsed::Version,
                _ => {}
            }
        } else if below.is_empty() {
            line.arguments.push(word.to_vec());
        } else if let Some(spec) = below.iter().find(|spec| spec.name().as_bytes() == word) {
            line.path.push(spec);
            (flags, below) = (spec.flags, spec.subcommands);
        } else if matches!(word, b"help" | b"h") {
            is_help = true;
        } else {
            return Parsed::UnknownCommand(String::from_utf8_lossy(word).into_owned());
        }
    }
    if is_help || line.is_on(&HELP) || !below.is_empty() { Parsed::Help(line.path) } else { Parsed::Run(line) }
}

impl Line {
    /// Reads the flag in `word`, and its value from `rest` if necessary. Errors have Go's messages.
    fn read_flag<'a>(
        &mut self,
        flags: &[Flag],
        word: &'a [u8],
        rest: &mut impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), String> {
        let mut parts = word.strip_prefix(b"--").unwrap_or(&word[1..]).splitn(2, |byte| *byte == b'=');
        let name = String::from_utf8_lossy(parts.next().unwrap_or_default());
        let is_named = |flag: &&Flag| flag.name == name || flag.short.is_some_and(|short| name.chars().eq([short]));
        let Some(flag) = flags.iter().chain([&HELP]).find(is_named) else {
            if !self.arguments.is_empty() {
                self.has_unknown_flag = true;
                self.arguments.push(word.to_vec());
                return Ok(());
            }
            // `-uroot:secret` is a flag of version 3.
            let name = name.split(':').next().unwrap_or_default();
            return Err(match name.is_empty() || name.starts_with('-') {
                true => format!("bad flag syntax: {}", String::from_utf8_lossy(word)),
                false => format!("flag provided but not defined: -{name}"),
            });
        };
        let value = parts.next().or_else(|| if flag.kind == Kind::Bool { Some(b"true") } else { rest.next() });
        let value = value.ok_or_else(|| format!("flag needs an argument: -{name}"))?;
        let (text, quoted) = (String::from_utf8_lossy(value), go::quote(value));
        let invalid = |why: &str| format!("invalid value {quoted} for flag -{name}: {why}");
        match flag.kind {
            Kind::Bool if go::number::parse_bool(&text).is_err() => {
                return Err(format!("invalid boolean value {quoted} for -{name}: parse error"));
            }
            Kind::Duration if go::Duration::parse(&text).is_err() => return Err(invalid("parse error")),
            Kind::Int => drop(go::number::parse_flag_int(&text).map_err(|error| invalid(&error.to_string()))?),
            _ => {}
        }
        self.has_repeated_flag |= self.flags.insert(flag.name, value.to_vec()).is_some();
        Ok(())
    }

    /// The value on the command line. It is empty if the flag is not given.
    pub fn given(&self, flag: &Flag) -> &[u8] {
        self.flags.get(flag.name).map_or(&[], Vec::as_slice)
    }

    /// The value of a flag, or its default.
    pub fn text(&self, flag: &Flag) -> String {
        self.flags.get(flag.name).map_or(flag.default.into(), |value| String::from_utf8_lossy(value)).into_owned()
    }

    /// The value of a [`Kind::Bool`] flag.
    pub fn is_on(&self, flag: &Flag) -> bool {
        go::number::parse_bool(&self.text(flag)).expect("the parser has checked the value")
    }

    /// The value of a [`Kind::Int`] flag.
    pub fn number(&self, flag: &Flag) -> i64 {
        go::number::parse_flag_int(&self.text(flag)).expect("the parser has checked the value")
    }

    /// The value of a [`Kind::Duration`] flag.
    pub fn duration(&self, flag: &Flag) -> Duration {
        go::Duration::parse(&self.text(flag)).expect("the parser has checked the value").to_std()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v2::commands::{OUTPUT, TTL};

    fn parsed(line: &str) -> Parsed {
        parse(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
    }

    #[test]
    fn flags_may_follow_arguments_and_values_may_look_like_flags() {
        for (text, arguments, ttl) in [
            ("set a b -ttl 5", "a b", 5),
            ("set --ttl=0x10 a -1", "a -1", 16),
            ("set a --ttl 5 -- --ttl", "a --ttl", 5),
            ("set -- -a -- -", "-a -- -", 0),
        ] {
            let Parsed::Run(line) = parsed(&format!("-o json {text}")) else { panic!("{text} is not a command") };
            assert_eq!(line.arguments.join(&b' '), arguments.as_bytes(), "{text}");
            assert_eq!((line.number(&TTL), line.text(&OUTPUT).as_str()), (ttl, "json"), "{text}");
        }
    }

    #[test]
    fn usage_errors_match_go() {
        for (line, expected) in [
            ("ls -rp", "flag provided but not defined: -rp"),
            ("member list -o json", "flag provided but not defined: -o"),
            ("-uroot:secret ls", "flag provided but not defined: -uroot"),
            ("set ---x", "bad flag syntax: ---x"),
            ("--timeout", "flag needs an argument: -timeout"),
            ("--timeout 5 ls", "invalid value \"5\" for flag -timeout: parse error"),
            ("set --ttl x a b", "invalid value \"x\" for flag -ttl: parse error"),
            ("ls --sort=x", "invalid boolean value \"x\" for -sort: parse error"),
        ] {
            assert!(matches!(parsed(line), Parsed::UsageError(_, text) if text == expected), "{line}");
        }
    }

    #[test]
    fn help_has_several_forms() {
        for (line, depth) in
            [("help", 0), ("-h ls", 0), ("h ls", 1), ("get a -h", 1), ("member", 1), ("member h add", 2)]
        {
            assert!(matches!(parsed(line), Parsed::Help(path) if path.len() == depth), "{line}");
        }
    }
}
