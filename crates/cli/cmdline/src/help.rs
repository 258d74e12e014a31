//! Help, usage, and the list of global flags, in the layout of etcdctl 3.7.

use std::fmt::Write;

use syntax::go;

use crate::cli::{HELP_FLAG, Program};
use crate::flag::{Flag, Kind};
use crate::spec::CommandSpec;

/// The minimum width of the column of command names.
const NAME_WIDTH_MIN: usize = 11;

/// The one command whose usage does not mention that it has flags.
const COMPLETION: &str = "completion";

/// The output of `--help`.
pub fn help(program: &Program, path: &[&'static CommandSpec]) -> String {
    let Some(lists_global) = program.lists_global else { return usage(program, path) };
    let about = match path.last() {
        None => program.about,
        Some(spec) if spec.long.is_empty() => spec.short,
        Some(spec) => spec.long.trim_end(),
    };
    format!(
        "{about}\n\n{}Use \"{} {lists_global}\" for a list of global command-line options (applies \
         to all commands).\n",
        usage(program, path),
        program.name
    )
}

/// The usage text, which also follows usage errors.
pub fn usage(program: &Program, path: &[&'static CommandSpec]) -> String {
    let mut out = String::from("Usage:\n");
    let mut names = vec![program.name];
    names.extend(path.iter().map(|spec| spec.name()));
    let full_name = names.join(" ");
    let is_group = program.below(path).next().is_some();
    match path.last() {
        Some(spec) if !is_group => {
            let parents = names[..names.len() - 1].join(" ");
            let flags = if spec.name() == COMPLETION { "" } else { " [flags]" };
            line(&mut out, format_args!("  {parents} {}{flags}", spec.usage));
        }
        _ => line(&mut out, format_args!("  {full_name} [command]")),
    }
    if path.is_empty() && program.lists_global.is_some() {
        for group in program.groups {
            line(&mut out, format_args!("\n{}", group.title));
            list_commands(&mut out, program, group.commands.iter());
        }
    } else if is_group {
        out.push_str("\nAvailable Commands:\n");
        list_commands(&mut out, program, program.below(path));
    }
    // Global flags are listed here unless a separate command lists them.
    let global: &[Flag] = if program.lists_global.is_some() { &[] } else { program.global };
    if path.is_empty() && program.lists_global.is_none() {
        let help = format!("help for {}", program.name);
        let mut own: Vec<(Flag, &str)> = vec![(HELP_FLAG, &help)];
        own.extend(global.iter().map(|flag| (*flag, flag.help)));
        out.push_str("\nFlags:\n");
        flags(&mut out, own);
    }
    if let Some(spec) = path.last() {
        let help = format!("help for {}", spec.name());
        let mut own: Vec<(Flag, &str)> = vec![(HELP_FLAG, &help)];
        own.extend(spec.flags.iter().map(|flag| (*flag, flag.help)));
        own.extend(spec.shared.iter().map(|flag| (*flag, flag.help)));
        out.push_str("\nFlags:\n");
        flags(&mut out, own);
        let above = path[..path.len() - 1].iter().flat_map(|spec| spec.shared);
        let above: Vec<(Flag, &str)> = above.chain(global).map(|flag| (*flag, flag.help)).collect();
        if !above.is_empty() {
            out.push_str("\nGlobal Flags:\n");
            flags(&mut out, above);
        }
    }
    if is_group {
        line(&mut out, format_args!("\nUse \"{full_name} [command] --help\" for more information about a command."));
    }
    out
}

/// A paragraph of flags, sorted by name.
pub fn flags(out: &mut String, mut all: Vec<(Flag, &str)>) {
    all.sort_by_key(|(flag, _)| flag.name);
    let names: Vec<String> = all.iter().map(|(flag, _)| name(flag)).collect();
    let width = names.iter().map(String::len).max().unwrap_or(0);
    for ((flag, help), name) in all.iter().zip(&names) {
        let default = match flag.kind {
            kind if kind.is_zero(flag.default) => String::new(),
            Kind::Text => format!(" (default {})", go::quote(flag.default.as_bytes())),
            Kind::Texts => format!(" (default [{}])", flag.default),
            _ => format!(" (default {})", flag.default),
        };
        line(out, format_args!("{name:width$}   {help}{default}"));
    }
}

fn name(flag: &Flag) -> String {
    let short = match flag.short {
        Some(short) => format!("  -{short}, "),
        None => "      ".to_owned(),
    };
    let kind = match flag.kind.name() {
        "" => String::new(),
        kind => format!(" {kind}"),
    };
    format!("{short}--{}{kind}", flag.name)
}

fn list_commands(out: &mut String, program: &Program, commands: impl Iterator<Item = &'static CommandSpec>) {
    let mut sorted: Vec<&CommandSpec> = commands.collect();
    sorted.sort_by_key(|spec| spec.name());
    let longest = sorted.iter().map(|spec| spec.name().len()).max();
    let width = longest.unwrap_or(0).max(NAME_WIDTH_MIN);
    for spec in sorted {
        line(out, format_args!("  {:width$} {}", spec.name(), summary(program, spec)));
    }
}

/// The one-line description of a command.
fn summary(program: &Program, spec: &CommandSpec) -> String {
    if spec.subcommands.is_empty() || program.lists_global.is_none() {
        return spec.short.to_owned();
    }
    format!("{}. Use `{} {} --help` to see subcommands", spec.short, program.name, spec.name())
}

fn line(out: &mut String, text: std::fmt::Arguments<'_>) {
    writeln!(out, "{text}").expect("writing to a String cannot fail");
}

/// The error message for an unknown command.
pub fn unknown_command(program: &Program, word: &str) -> String {
    let quoted = go::quote(word.as_bytes());
    let near: String = program
        .below(&[])
        .filter(|spec| is_near(word, spec.name()))
        .map(|spec| format!("\t{}\n", spec.name()))
        .collect();
    let suggestion = match near.as_str() {
        _ if let Some(other) = other_program(program, word) => format!("\n\nDid you mean this?\n\t{other} {word}\n"),
        "" => String::new(),
        near => format!("\n\nDid you mean this?\n{near}"),
    };
    let name = program.name;
    format!("unknown command {quoted} for \"{name}\"{suggestion}\nRun '{name} --help' for usage.")
}

/// The program that has a command of Quorate which this one lacks.
fn other_program(program: &Program, word: &str) -> Option<&'static str> {
    match (program.name, word) {
        ("etcdctl", "cluster" | "compare" | "dropped" | "export" | "import" | "salvage") => Some("etcdutl"),
        ("etcdutl", "diff" | "doctor" | "history" | "migration" | "restore-namespace" | "revert" | "top") => {
            Some("etcdctl")
        }
        ("etcdutl", "dump" | "edit" | "events" | "grep" | "load") => Some("etcdctl"),
        _ => None,
    }
}

/// The maximum edit distance of a suggestion.
const DISTANCE_MAX: usize = 2;

fn is_near(word: &str, name: &str) -> bool {
    let word = word.to_lowercase();
    name.starts_with(&word) || strsim::levenshtein(&word, name) <= DISTANCE_MAX
}
