//! `completion`: generates shell completion scripts.

use clap::ArgMatches;
use clap_complete::Shell;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};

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
    let arguments = arguments(matches);
    let count = arguments.len();
    let [shell] = arguments.as_slice() else {
        let text = format!("accepts 1 arg(s), received {count}");
        return Err(Failure::new(Exit::Error, text));
    };
    let shell = match shell.as_slice() {
        b"bash" => Shell::Bash,
        b"zsh" => Shell::Zsh,
        b"fish" => Shell::Fish,
        b"powershell" => Shell::PowerShell,
        other => {
            let other = syntax::go::quote(other);
            let text = format!("invalid argument {other} for \"etcdctl completion\"");
            return Err(Failure::new(Exit::Error, text));
        }
    };
    let mut command = program.tree();
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "etcdctl", &mut script);
    out::write(&script)
}
