//! The question after a preview.

use std::fs::File;
use std::io::{BufRead, BufReader, IsTerminal};
use std::os::fd::AsFd;

use clap::ArgMatches;

use crate::fail::{Exit, Failure, Result};
use crate::flag::Flag;
use crate::out;

/// Ends a command after its preview.
pub const DRY_RUN: Flag = Flag::switch("dry-run", "Show all changes, and make none");
/// See [`ask`].
pub const YES: Flag = Flag::switch("yes", "Do not ask for confirmation").short('y');

/// Succeeds with `--yes`, or if the user at a terminal agrees. Output for a program has no `question`.
pub fn ask(matches: &ArgMatches, question: Option<&str>) -> Result<()> {
    let stdin = std::io::stdin();
    ask_with(matches, question.filter(|_| stdin.is_terminal()), |answer| stdin.read_line(answer))
}

/// Like [`ask`], for a command whose standard input was its data. The answer comes from the terminal of the output.
pub fn ask_after_input(matches: &ArgMatches, question: Option<&str>) -> Result<()> {
    ask_with(matches, question, |answer| {
        BufReader::new(File::from(std::io::stdout().as_fd().try_clone_to_owned()?)).read_line(answer)
    })
}

fn ask_with(
    matches: &ArgMatches,
    question: Option<&str>,
    read_line: impl FnOnce(&mut String) -> std::io::Result<usize>,
) -> Result<()> {
    if YES.is_on(matches) {
        return Ok(());
    }
    let Some(question) = question.filter(|_| out::is_terminal()) else {
        return Err(Failure::new(Exit::Error, "nothing was changed; add --yes to make these changes"));
    };
    out::write(format!("{question} [y/N] ").as_bytes())?;
    let mut answer = String::new();
    read_line(&mut answer)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Exit::Error, "nothing was changed")),
    }
}
