//! The part of `main` that all programs share: parse the command line, run the command, report the result.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::ArgMatches;

use crate::cli::{self, Parsed, Program};
use crate::fail::{Exit, Failure, Result, are_unresolved};
use crate::format::Format;
use crate::spec::CommandSpec;
use crate::{help, log, misread, out};

/// Whether the name of this process contains `program`. A copy named `etcdctl3` must not start a server.
pub fn is_called_as(program: &str) -> bool {
    let name = std::env::args_os().next().unwrap_or_default();
    std::path::Path::new(&name).file_name().is_some_and(|name| name.to_string_lossy().contains(program))
}

/// Runs a program that has only one exit code for failures. An error is printed, and gives the exit code 1.
pub fn main(
    program: &Program,
    run: impl FnOnce(&[&CommandSpec], &ArgMatches) -> std::result::Result<(), String>,
) -> ExitCode {
    report(dispatch(program, |path, matches| run(path, matches).map_err(|text| Failure::new(Exit::Error, text))))
}

/// Follows etcd's words, which name only the deadline.
const UNRESOLVED: &str = ": the host names of the endpoints cannot be looked up. Check --endpoints and DNS";

/// Prints the error of a failed command, and returns the exit code.
pub fn report(result: Result<()>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            log::troubles(&failure.troubles);
            if let Some(text) = &failure.text {
                let cause = if are_unresolved(&failure.troubles) { UNRESOLVED } else { "" };
                out::error_line(format_args!("{}", out::fitted(&format!("Error: {text}{cause}"), std::io::stderr())));
            }
            ExitCode::from(failure.exit.code())
        }
    }
}

/// Whether a format for programs is selected.
fn is_for_program(program: &Program, matches: &ArgMatches) -> bool {
    let flag = program.global.iter().find(|flag| flag.name == "write-out" && flag.is_given(matches));
    let variable = || std::env::var("ETCDCTL_WRITE_OUT").ok().filter(|_| program.name == "etcdctl");
    let name = flag.map(|flag| flag.value(matches)).or_else(variable).unwrap_or_default();
    matches!(Format::parse(&name), Ok(Format::Json | Format::Protobuf | Format::Fields))
}

/// Parses the command line of this process, then prints help or runs the command.
pub fn dispatch(program: &Program, run: impl FnOnce(&[&'static CommandSpec], &ArgMatches) -> Result<()>) -> Result<()> {
    let line: Vec<OsString> = std::env::args_os().skip(1).collect();
    match cli::parse(program, &line) {
        Parsed::Help(path) => out::write(help::help(program, &path).as_bytes()),
        // A scheduled job must not pass because it names the wrong program. etcd's groups exit with 0.
        Parsed::UnknownSubcommand(path, word) if path[0].name() == "archive" => Err(Failure::arguments(format!(
            "{} is not a subcommand here. There are `etcdctl archive run`, and `etcdutl archive list`, `verify` and `restore`",
            syntax::go::quote(&word)
        ))),
        Parsed::UnknownSubcommand(path, word) => {
            let group: Vec<&str> = path.iter().map(|command| command.name()).collect();
            let word = syntax::go::quote(&word);
            Err(Failure::arguments(format!(
                "{word} is not a subcommand. `{} {} --help` lists them",
                program.name,
                group.join(" ")
            )))
        }
        Parsed::UnknownTopic(words) => {
            let quote = |word: &Vec<u8>| format!("`{}`", String::from_utf8_lossy(word));
            let words: Vec<String> = words.iter().map(quote).collect();
            out::error_line(format_args!(
                "Unknown help topic [{}]\n{}",
                words.join(" "),
                help::usage(program, &[]).trim_end_matches('\n')
            ));
            Ok(())
        }
        Parsed::UnknownCommand(word) => {
            let text = help::unknown_command(program, &word);
            let Some((unknown, _)) = text.rsplit_once('\n').filter(|_| program.repeats_errors) else {
                return Err(Failure::new(Exit::Error, text));
            };
            out::error_line(format_args!("Error: {text}"));
            Err(Failure::new(Exit::Error, unknown))
        }
        Parsed::UsageError(path, text) => {
            out::error_line(format_args!("Error: {text}\n{}", help::usage(program, &path)));
            // For `grep`, 1 means that nothing matches.
            let exit = if path.first().is_some_and(|it| it.name() == "grep") { Exit::Program(2) } else { Exit::Error };
            Err(if program.repeats_errors { Failure::new(exit, text) } else { Failure::silent(exit) })
        }
        Parsed::Run(path, matches) => {
            if is_for_program(program, &matches) {
                out::disable_decoration();
            }
            let words: Vec<Vec<u8>> = line.into_iter().map(OsString::into_encoded_bytes).collect();
            misread::command(program.global, &path, &words, &matches)?.iter().for_each(|text| out::warning(text));
            run(&path, &matches)
        }
    }
}

/// Runs an asynchronous command on this thread.
pub fn block_on<T>(command: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(command);
    // A thread may still be blocked reading standard input.
    runtime.shutdown_background();
    result
}
