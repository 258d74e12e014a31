//! `completion`: generates shell completion scripts.

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use cmdline::spec::CommandSpec;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
To load completions for one session:

  bash        source <(etcdctl completion bash)
  zsh         source <(etcdctl completion zsh)
  fish        etcdctl completion fish | source
  PowerShell  etcdctl completion powershell | Out-String | Invoke-Expression

To load completions for each session, write the script to a file that the shell reads when it starts:

  bash        etcdctl completion bash > /etc/bash_completion.d/etcdctl
  zsh         etcdctl completion zsh > \"${fpath[1]}/_etcdctl\"
  fish        etcdctl completion fish > ~/.config/fish/completions/etcdctl.fish
",
    ..CommandSpec::new("completion [bash|zsh|fish|powershell]", "Generate completion script")
};

/// Runs the command.
pub fn run(program: &Program, matches: &ArgMatches) -> Result<()> {
    let script = program.completion(matches).map_err(|text| Failure::new(Exit::Error, text))?;
    out::write(&script)
}
