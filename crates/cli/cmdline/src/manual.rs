//! Describes the commands and flags for `deploy/commands.json`, from which the man pages and completions are made.

use serde_json::{Value, json};

use crate::cli::Program;
use crate::flag::{Flag, Kind};
use crate::spec::CommandSpec;

/// A program with all its commands.
pub fn program(program: &Program, about: &str, description: Option<&str>) -> Value {
    let commands = program.below(&[]).filter(|spec| spec.name() != crate::cli::HELP.name());
    json!({
        "name": program.name,
        "about": about,
        "description": description,
        "flags": flags(program.global),
        "commands": commands.map(|spec| command(program.name, spec)).collect::<Value>(),
    })
}

fn command(parents: &str, spec: &CommandSpec) -> Value {
    let path = format!("{parents} {}", spec.name());
    json!({
        "name": spec.name(),
        "about": spec.short,
        "description": if spec.long.is_empty() { spec.short } else { spec.long },
        "usage": format!("{parents} {}", spec.usage),
        "flags": flags(spec.flags),
        "inherited_flags": flags(spec.shared),
        "commands": spec.subcommands.iter().map(|below| command(&path, below)).collect::<Value>(),
    })
}

fn flags(flags: &[Flag]) -> Value {
    let describe = |flag: &Flag| {
        let (is_bool, default) =
            (matches!(flag.kind, Kind::Bool), Some(flag.default).filter(|text| !flag.kind.is_zero(text)));
        // A switch that is on by default can be turned off only with `=false`.
        let value = if is_bool { default.map(|_| "bool") } else { Some(flag.kind.name()) };
        json!({
            "name": flag.name,
            "short": flag.short,
            "help": flag.help,
            "value": value,
            "needs_equals": is_bool && default.is_some(),
            "default": default,
        })
    };
    flags.iter().map(describe).collect()
}
