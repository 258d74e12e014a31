//! Parsing of command lines against a tree of commands.
//!
//! As in etcd's etcdctl, flags may appear anywhere and a command may be abbreviated to a unique prefix. `clap` does the
//! parsing, and its errors are translated to etcdctl's messages.

use std::ffi::{OsStr, OsString};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command};
use clap_complete::Shell;

use crate::flag::{Flag, Kind};
use crate::spec::{CommandSpec, arguments};

/// A titled group of commands in the help.
#[derive(Debug)]
pub struct Group {
    /// The title.
    pub title: &'static str,
    /// The commands.
    pub commands: &'static [CommandSpec],
}

/// The description of a program, such as etcdctl.
#[derive(Debug)]
pub struct Program {
    /// The name.
    pub name: &'static str,
    /// The description in the help. Empty if the help shows only the usage.
    pub about: &'static str,
    /// All commands.
    pub groups: &'static [Group],
    /// Flags that every command has.
    pub global: &'static [Flag],
    /// The command that lists the global flags. If there is none, the help of each command lists them.
    pub lists_global: Option<&'static str>,
    /// Whether a usage error is printed again after the usage.
    pub repeats_errors: bool,
}

/// The command that shows help.
pub const HELP: CommandSpec = CommandSpec {
    long: "\
Help provides help for any command in the application.
Simply type etcdctl help [path to command] for full details.
",
    ..CommandSpec::new("help [command]", "Help about any command")
};

/// The flag every command has.
pub(crate) const HELP_FLAG: Flag = Flag::switch("help", "").short('h');

/// A parsed command line.
#[derive(Debug)]
pub enum Parsed {
    /// Run this command.
    Run(Vec<&'static CommandSpec>, ArgMatches),
    /// Show help for this command; the root when empty.
    Help(Vec<&'static CommandSpec>),
    /// `help` was given an unknown topic.
    UnknownTopic(Vec<Vec<u8>>),
    /// This group has no such command. As in etcd, its help is shown and the exit code is 0.
    UnknownSubcommand(Vec<&'static CommandSpec>, Vec<u8>),
    /// No such command.
    UnknownCommand(String),
    /// A usage error of this command, with its message.
    UsageError(Vec<&'static CommandSpec>, String),
}

impl Program {
    /// The script that `completion` prints, or the message for invalid arguments.
    pub fn completion(&self, matches: &ArgMatches) -> Result<Vec<u8>, String> {
        let arguments = arguments(matches);
        let [shell] = arguments.as_slice() else {
            return Err(format!("accepts 1 arg(s), received {}", arguments.len()));
        };
        let shell = match shell.as_slice() {
            b"bash" => Shell::Bash,
            b"zsh" => Shell::Zsh,
            b"fish" => Shell::Fish,
            b"powershell" => Shell::PowerShell,
            other => {
                return Err(format!("invalid argument {} for \"{} completion\"", syntax::go::quote(other), self.name));
            }
        };
        let mut script = Vec::new();
        clap_complete::generate(shell, &mut self.tree(), self.name, &mut script);
        Ok(script)
    }

    /// The whole command tree, for shell completion.
    pub fn tree(&self) -> Command {
        parser(self, &[]).subcommands(self.all().map(CommandSpec::tree))
    }

    /// Panics if declarations conflict, such as two flags with one name. Each program calls this in a test.
    pub fn assert_valid(&self) {
        self.tree().debug_assert();
        for spec in self.all() {
            parser(self, &[spec]).debug_assert();
            spec.subcommands.iter().for_each(|below| parser(self, &[spec, below]).debug_assert());
        }
    }

    fn all(&self) -> impl Iterator<Item = &'static CommandSpec> + use<> {
        self.groups.iter().flat_map(|group| group.commands)
    }

    /// The direct subcommands of a path.
    pub fn below(&self, path: &[&'static CommandSpec]) -> Box<dyn Iterator<Item = &'static CommandSpec>> {
        match path.last() {
            None => Box::new(self.all()),
            Some(spec) => Box::new(spec.subcommands.iter()),
        }
    }
}

/// The parser for a command's flags and arguments, after the command names are removed.
fn parser(program: &Program, path: &[&'static CommandSpec]) -> Command {
    let (command, above) = match path.split_last() {
        Some((last, above)) => (last.command(), above),
        None => (CommandSpec::new(program.name, "").command(), path),
    };
    let above = above.iter().flat_map(|spec| spec.shared);
    let flags = program.global.iter().chain(above).chain([&HELP_FLAG]);
    command.no_binary_name(true).args(flags.map(|flag| flag.arg().global(true)))
}

/// Parses the arguments, excluding the program name.
pub fn parse(program: &Program, line: &[OsString]) -> Parsed {
    let (path, rest) = find(program, line);
    if let (true, Some(at)) = (path.is_empty(), first_below(program, &path, &rest)) {
        return Parsed::UnknownCommand(rest[at].to_string_lossy().into_owned());
    }
    let matches = match parser(program, &path).try_get_matches_from(&rest) {
        Ok(matches) => matches,
        Err(error) => {
            let text = error_message(program.global, &path, &rest, &error);
            return Parsed::UsageError(path, text);
        }
    };
    match path.as_slice() {
        _ if HELP_FLAG.is_on(&matches) => Parsed::Help(path),
        [only] if only.name() == HELP.name() => topic(program, &arguments(&matches)),
        [.., last] if last.subcommands.is_empty() => Parsed::Run(path, matches),
        [_, ..] if !arguments(&matches).is_empty() => Parsed::UnknownSubcommand(path, arguments(&matches).remove(0)),
        _ => Parsed::Help(path),
    }
}

/// Finds the command. Returns its path and the remaining arguments.
///
/// As in cobra, a flag may precede its command. Only the flags of the commands found so far are known at that point. An
/// unknown flag without `=` consumes the next word as its value.
fn find(program: &Program, line: &[OsString]) -> (Vec<&'static CommandSpec>, Vec<OsString>) {
    let (mut path, mut rest) = (Vec::new(), line.to_vec());
    while let Some(at) = first_below(program, &path, &rest) {
        let Some(spec) = named(program, &path, &rest[at]) else { break };
        rest.remove(at);
        path.push(spec);
    }
    (path, rest)
}

/// The index of the first word that is neither a flag nor a flag's value.
pub fn first_word<'a>(words: impl Iterator<Item = &'a [u8]>, is_switch: impl Fn(&[u8]) -> bool) -> Option<usize> {
    let mut words = words.enumerate();
    while let Some((at, word)) = words.next() {
        let is_flag = word.starts_with(b"-");
        if word == b"--" {
            return None;
        }
        if !is_flag && !word.is_empty() {
            return Some(at);
        }
        let is_bare = word.starts_with(b"--") || (is_flag && word.len() == 2);
        if is_bare && !word.contains(&b'=') && !is_switch(word) {
            // Skip the flag's value.
            words.next();
        }
    }
    None
}

/// Like [`first_word`], with the flags known at `path`.
fn first_below(program: &Program, path: &[&'static CommandSpec], words: &[OsString]) -> Option<usize> {
    first_word(words.iter().map(|word| word.as_encoded_bytes()), |word| is_switch(program.global, path, word))
}

/// Whether the word is a boolean flag known at `path`.
pub(crate) fn is_switch(global: &[Flag], path: &[&'static CommandSpec], word: &[u8]) -> bool {
    let own = path.last().into_iter().flat_map(|spec| spec.flags);
    let shared = path.iter().flat_map(|spec| spec.shared);
    let help = path.is_empty().then_some(&HELP_FLAG);
    let mut switches = global.iter().chain(own).chain(shared).chain(help).filter(|flag| flag.kind == Kind::Bool);
    match word {
        [b'-', b'-', name @ ..] => switches.any(|flag| flag.name.as_bytes() == name),
        [b'-', letter] => switches.any(|flag| flag.short == Some(char::from(*letter))),
        _ => false,
    }
}

/// Abbreviations that keep their meaning, although a newer command has the same prefix.
const KEPT: [(&str, &str); 1] = [("re", "revert")];

/// The subcommand of `path` with this name or unique prefix.
fn named(program: &Program, path: &[&'static CommandSpec], word: &OsStr) -> Option<&'static CommandSpec> {
    let word = word.to_str()?;
    if let Some(spec) = program.below(path).find(|spec| spec.name() == word || KEPT.contains(&(word, spec.name()))) {
        return Some(spec);
    }
    let mut candidates = program.below(path).filter(|spec| spec.name().starts_with(word));
    candidates.next().filter(|_| candidates.next().is_none())
}

/// Resolves the topic of `help`.
fn topic(program: &Program, words: &[Vec<u8>]) -> Parsed {
    let mut path = Vec::new();
    for word in words {
        let word = String::from_utf8_lossy(word);
        match named(program, &path, OsStr::new(&*word)) {
            Some(spec) => path.push(spec),
            None => break,
        }
    }
    match words {
        [_, ..] if path.is_empty() => Parsed::UnknownTopic(words.to_vec()),
        _ => Parsed::Help(path),
    }
}

/// Translates a clap error to pflag's message.
fn error_message(global: &[Flag], path: &[&CommandSpec], line: &[OsString], error: &clap::Error) -> String {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.clone(),
        _ => String::new(),
    };
    let argument = context(ContextKind::InvalidArg);
    let value = context(ContextKind::InvalidValue);
    match error.kind() {
        ErrorKind::UnknownArgument => match argument.strip_prefix("--") {
            Some("") => "bad flag syntax: --=".to_owned() + &nameless(line),
            Some(name) if name.starts_with('-') => format!("bad flag syntax: {argument}"),
            Some(_) => format!("unknown flag: {argument}"),
            None => {
                let letter = argument.chars().nth(1).unwrap_or('-');
                format!("unknown shorthand flag: '{letter}' in {}", from_letter(line, letter))
            }
        },
        ErrorKind::InvalidValue if value.is_empty() => needs_argument(line, &argument),
        ErrorKind::ValueValidation | ErrorKind::InvalidValue => {
            let quoted = syntax::go::quote(value.as_bytes());
            let flag = full_name(global, path, &argument);
            let why = std::error::Error::source(error).map_or(String::new(), ToString::to_string);
            format!("invalid argument {quoted} for \"{flag}\" flag: {why}")
        }
        _ => {
            let text = error.to_string();
            let first = text.lines().next().unwrap_or_default();
            first.strip_prefix("error: ").unwrap_or(first).to_owned()
        }
    }
}

/// The word that contains this short flag, starting at the flag, as pflag prints it.
fn from_letter(line: &[OsString], letter: char) -> String {
    let words = line.iter().filter_map(|word| word.to_str()?.strip_prefix('-'));
    let mut letters = words.filter(|letters| !letters.starts_with('-'));
    let from = letters.find_map(|letters| letters.find(letter).map(|at| &letters[at..]));
    format!("-{}", from.map_or_else(|| letter.to_string(), str::to_owned))
}

/// The value of a flag that has no name.
fn nameless(line: &[OsString]) -> String {
    let mut values = line.iter().filter_map(|word| word.to_str()?.strip_prefix("--="));
    values.next().unwrap_or_default().to_owned()
}

/// The message for a final flag without its value.
fn needs_argument(line: &[OsString], argument: &str) -> String {
    let last = line.last().map_or(String::new(), |word| word.to_string_lossy().into_owned());
    match last.strip_prefix('-') {
        Some(letters) if !letters.starts_with('-') => {
            let letter = letters.chars().next_back().unwrap_or('-');
            format!("flag needs an argument: '{letter}' in {last}")
        }
        _ => {
            let name = argument.split(' ').next().unwrap_or_default();
            format!("flag needs an argument: {name}")
        }
    }
}

/// A flag's name preceded by its short name, as pflag prints it.
fn full_name(global: &[Flag], path: &[&CommandSpec], argument: &str) -> String {
    let long = argument.split([' ', '=', '[']).next().unwrap_or_default();
    let of_path = path.iter().flat_map(|spec| spec.flags.iter().chain(spec.shared));
    let flag = global.iter().chain(of_path).find(|flag| long.strip_prefix("--") == Some(flag.name));
    match flag.and_then(|flag| flag.short) {
        Some(short) => format!("-{short}, {long}"),
        None => long.to_owned(),
    }
}

/// Parses the arguments of one command without global flags, as in a line of `txn`.
pub fn parse_alone(spec: &CommandSpec, words: &[Vec<u8>]) -> Result<ArgMatches, String> {
    use std::os::unix::ffi::OsStringExt;
    let words: Vec<OsString> = words.iter().cloned().map(OsString::from_vec).collect();
    let command = spec.command().no_binary_name(true);
    command.try_get_matches_from(&words).map_err(|error| error_message(&[], &[spec], &words, &error))
}
