//! The question after a preview.

use std::io::IsTerminal;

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
    if YES.is_on(matches) {
        return Ok(());
    }
    let Some(question) = question.filter(|_| std::io::stdin().is_terminal() && out::is_terminal()) else {
        return Err(Failure::new(Exit::Error, "nothing was changed; add --yes to make these changes"));
    };
    out::write(format!("{question} [y/N] ").as_bytes())?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Exit::Error, "nothing was changed")),
    }
}
