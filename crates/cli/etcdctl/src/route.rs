//! Decides which API version runs a command line. It must never make a request.
//!
//! Scripts written for version 3 may set `ETCDCTL_API=2`, because etcdctl 3.6 ignores it. Their lines keep running as
//! version 3 unless both versions accept them and the server has version 2.

use std::ffi::OsString;

use cmdline::cli::{self, Parsed as V3};
use cmdline::spec::CommandSpec;

use crate::cmd::ETCDCTL;
use crate::v2::commands;
use crate::v2::line::{self, Line, Parsed as V2};

/// How to run a command line.
pub enum Route {
    /// As version 3. A hint follows its output.
    V3 { hint: Option<String> },
    /// As version 3, with a notice that gives this reason: version 2 has the command too, but not in this form.
    V3Only(String),
    /// As version 2. A hint follows its output.
    V2 { parsed: V2, hint: Option<String> },
    /// As version 2 if the server has it.
    Either(Line),
    /// Not at all, for this reason.
    Refused(String),
}

const ACCESS: &str = "`user`, `role` and `auth` manage the users of API version 3, which also apply to version 2. They \
                      have the subcommands and flags of version 3; --help lists them";

/// The names of the same global flag in version 2 and in version 3.
const RENAMED: [(&str, &str); 5] = [
    ("--username", "--user"),
    ("-u", "--user"),
    ("--ca-file", "--cacert"),
    ("--cert-file", "--cert"),
    ("--key-file", "--key"),
];

/// Routes the arguments, excluding the program name. `is_v2` is whether `ETCDCTL_API` is 2.
pub fn route(words: &[OsString], is_v2: bool) -> Route {
    let v3 = cli::parse(&ETCDCTL, words);
    let v2 = line::parse(&words.iter().map(|word| word.as_encoded_bytes()).collect::<Vec<_>>());
    if !is_v2 {
        return Route::V3 { hint: hint(&v3, &v2) };
    }
    let only_v3 = "only version 3 accepts this command line";
    match (v2, v3) {
        (V2::Run(line), V3::Run(..)) if loses_words(&line) => Route::V3Only(only_v3.to_owned()),
        (V2::Run(line), V3::Run(..)) => Route::Either(line),
        (parsed @ (V2::Run(_) | V2::Help(_) | V2::Version), _) => Route::V2 { parsed, hint: None },
        (_, V3::Run(path, _)) if is_shared(&path) => {
            Route::V3Only(renamed_flag(words, 2).map_or(only_v3.to_owned(), |hint| format!("{only_v3}; {hint}")))
        }
        (_, V3::UnknownSubcommand(path, word)) if is_access(&path) && word == b"remove" => {
            Route::Refused(format!("`remove` is called `delete`. {ACCESS}"))
        }
        (_, V3::UsageError(path, _)) if is_access(&path) => Route::V3 { hint: Some(ACCESS.to_owned()) },
        (_, V3::UsageError(path, _)) if !path.is_empty() && !is_shared(&path) => {
            Route::V3 { hint: renamed_flag(words, 3) }
        }
        (_, V3::Run(path, _) | V3::Help(path) | V3::UnknownSubcommand(path, _))
            if !path.is_empty() && !is_shared(&path) =>
        {
            Route::V3 { hint: None }
        }
        (V2::UnknownCommand(word), _) if ETCDCTL.below(&[]).any(|spec| spec.name() == word) => Route::Refused(format!(
            "`{word}` is a command of API version 3, and accepts no flags of version 2. `etcdctl options` lists its \
             global flags"
        )),
        (parsed, _) => Route::V2 { parsed, hint: renamed_flag(words, 2) },
    }
}

/// The hint for a global flag that has another name in this version.
fn renamed_flag(words: &[OsString], version: u8) -> Option<String> {
    let names = RENAMED.map(|(v2, v3)| if version == 2 { (v3, v2) } else { (v2, v3) });
    let is_given = |name: &str| words.iter().any(|word| word.to_string_lossy().split('=').next() == Some(name));
    let (given, own) = names.into_iter().find(|(given, _)| is_given(given))?;
    Some(format!("in commands of version {version}, {given} is called {own}"))
}

/// Whether version 2 would ignore a part of a line that version 3 accepts.
fn loses_words(line: &Line) -> bool {
    let reads_key = matches!(line.path[0].name(), "get" | "watch");
    line.has_unknown_flag || line.has_repeated_flag || (reads_key && line.arguments.len() > 1)
}

/// The hint for a line that version 3 refuses and that was written for version 2.
fn hint(v3: &V3, v2: &V2) -> Option<String> {
    let is_v2 = match (v3, v2) {
        (V3::UnknownCommand(word), _) if word == "backup" => return Some(etcdutl::NO_BACKUP.to_owned()),
        // Version 3 takes the URLs from a flag.
        (V3::Run(..), V2::Run(line)) if line.path[0].name() == "member" => {
            line.arguments.len() == 2 && !line.has_unknown_flag
        }
        (V3::UnknownCommand(word), _) if commands::ALL.iter().any(|spec| spec.name() == word) => true,
        (V3::UnknownCommand(_) | V3::UsageError(..), V2::Run(line)) => !line.has_unknown_flag,
        _ => false,
    };
    is_v2.then(|| "this is a command line of API version 2. Set ETCDCTL_API=2 to run it".to_owned())
}

/// Whether version 2 has a command of the same name.
fn is_shared(path: &[&'static CommandSpec]) -> bool {
    let find = |below: &'static [CommandSpec], spec: &&CommandSpec| {
        below.iter().find(|found| found.name() == spec.name()).map(|found| found.subcommands)
    };
    path.iter().try_fold(commands::ALL, find).is_some()
}

fn is_access(path: &[&'static CommandSpec]) -> bool {
    path.first().is_some_and(|spec| ["user", "role", "auth"].contains(&spec.name()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn routed(line: &str, is_v2: bool) -> &'static str {
        match route(&line.split(' ').map(OsString::from).collect::<Vec<_>>(), is_v2) {
            Route::V3 { hint: None } => "3",
            Route::V3 { hint: Some(_) } => "3 with a hint",
            Route::V3Only(_) => "3 with a notice",
            Route::V2 { hint: None, .. } => "2",
            Route::V2 { .. } => "2 with a hint",
            Route::Either(_) => "either",
            Route::Refused(_) => "refused",
        }
    }

    #[test]
    fn lines_of_version_3_survive_the_variable() {
        for (expected, lines) in [
            ("3", "put a b|-w json put a b|del a --cacert c|put --zzz|lease|help put|member promote 1|copy-v2|version"),
            ("3", "--endpoints a:1 endpoint health|user add a|auth enable|snapshot svae|member promote --zzz"),
            ("3 with a notice", "get a --prefix|get --prefix a|-w json get a|--cacert c member list|watch -i|mem l"),
            ("3 with a notice", "member add a --peer-urls=b|member list -w table|get a --endpoints b:1"),
            ("3 with a notice", "get a b|watch a -- echo|--endpoints a:1 --endpoints b:1 get a"),
            ("either", "get a|--endpoints a:1 watch a|--debug member list|member remove 1|get -- -a"),
            ("2", "ls|set a --prefix|get -q a|-o json get a|watch a -f|get --zzz|-w json ls|zzz|help|-v|member|backup"),
            ("3 with a hint", "role grant r --path /a --read|user grant a --roles r|-u a:b user list"),
            ("3 with a hint", "--ca-file a snapshot save b"),
            ("2 with a hint", "--user a set b c|--cacert=a ls"),
            ("refused", "user remove a|--no-sync put a b"),
        ] {
            lines.split('|').for_each(|line| assert_eq!(routed(line, true), expected, "{line}"));
        }
    }

    #[test]
    fn version_3_recognizes_lines_of_version_2() {
        for line in [
            "ls",
            "ls --zzz",
            "set a b",
            "--no-sync cluster-health",
            "-C a:1 ls",
            "get --quorum a",
            "member update 1 http://a:1",
            "backup",
        ] {
            assert_eq!(routed(line, false), "3 with a hint", "{line}");
        }
        for line in ["get a", "zzz", "get a --zzz", "member list", "--version"] {
            assert_eq!(routed(line, false), "3", "{line}");
        }
    }
}
