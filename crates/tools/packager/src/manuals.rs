//! Generates man pages from `deploy/commands.json`, which a test keeps equal to the programs' own tables.
//!
//! Linking those tables would compile the programs a second time, and a program for another architecture cannot be asked.

use crate::release::{Release, VERSION};
use anyhow::Result;
use clap::{Arg, ArgAction, Command};
use clap_mangen::Man;
use serde_json::Value;
use std::sync::LazyLock;

static PROGRAMS: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../../../deploy/commands.json")).expect("the file is generated")
});

/// `etcd`, `etcdctl` and `etcdutl`.
pub fn programs() -> impl Iterator<Item = Command> {
    items(&PROGRAMS).map(|program| command(program).disable_help_subcommand(true))
}

fn items(list: &'static Value) -> impl Iterator<Item = &'static Value> {
    list.as_array().into_iter().flatten()
}

fn command(described: &'static Value) -> Command {
    let text = |field: &str| described[field].as_str();
    Command::new(text("name").unwrap_or_default())
        .about(text("about"))
        .long_about(text("description"))
        .override_usage(text("usage"))
        .args(items(&described["flags"]).map(flag))
        .args(items(&described["inherited_flags"]).map(|described| flag(described).global(true)))
        .subcommands(items(&described["commands"]).map(command))
}

fn flag(described: &'static Value) -> Arg {
    let text = |field: &str| described[field].as_str();
    let name = text("name").unwrap_or_default();
    let short = text("short").and_then(|short| short.chars().next());
    let flag = Arg::new(name).long(name).short(short).help(text("help")).help_heading(text("section"));
    match text("value") {
        None => flag.action(ArgAction::SetTrue),
        Some(value) => {
            flag.value_name(value).require_equals(described["needs_equals"] == true).default_value(text("default"))
        }
    }
}

/// The name and the content of a page for the program, and of one for each of its commands.
pub fn pages(program: &Command, release: &Release) -> Result<Vec<(String, Vec<u8>)>> {
    let mut program = program.clone();
    program.build();
    let (mut pages, mut commands) = (Vec::new(), vec![&program]);
    while let Some(command) = commands.pop() {
        commands.extend(command.get_subcommands());
        let name = command.get_display_name().unwrap_or(command.get_name());
        let description = command.get_long_about().map(|text| keep_line_breaks(&text.to_string()));
        let described = description.into_iter().fold(command.clone(), Command::long_about);
        let man = Man::new(described).title(name.to_uppercase()).date(release.time.strftime("%F").to_string());
        let mut page = Vec::new();
        man.source(format!("Quorate {VERSION}")).render(&mut page)?;
        pages.push((name.to_owned(), page));
    }
    Ok(pages)
}

/// roff joins the lines of a paragraph unless they begin with a space. That would change the examples.
fn keep_line_breaks(text: &str) -> String {
    let indent = |paragraph: &str| match paragraph.contains('\n') {
        true => format!(" {}", paragraph.replace('\n', "\n ")),
        false => paragraph.to_owned(),
    };
    text.trim_end().split("\n\n").map(indent).collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_program_has_its_commands_and_flags() {
        let [etcd, etcdctl, etcdutl] = &programs().collect::<Vec<_>>()[..] else { panic!("there are three programs") };
        let flag = |command: &Command, name: &str| {
            command.get_arguments().find(|flag| flag.get_id() == name).cloned().unwrap()
        };
        assert_eq!(flag(etcd, "name").get_default_values(), ["default"]);
        assert_eq!(flag(etcdctl, "write-out").get_short(), Some('w'));
        assert!(flag(etcdctl, "insecure-transport").is_require_equals_set());
        assert!(!flag(etcdctl.find_subcommand("get").unwrap(), "prefix").get_action().takes_values());
        assert!(etcdutl.find_subcommand("snapshot").unwrap().find_subcommand("restore").is_some());
    }
}
