//! Generates man pages from the programs' own tables of commands and flags.

use crate::release::{Release, VERSION};
use anyhow::Result;
use clap::{Arg, Command};
use clap_mangen::Man;

const SERVER: &str = "\
Runs one member of a cluster of Quorate, a distributed key-value store with the API and the flags of etcd.

Each flag can also be given as an environment variable: ETCD_ and its name in capitals, with _ for -. The systemd unit \
reads these from /etc/default/etcd. With --config-file, the environment and the other flags are ignored.

At its first start with a data directory of etcd 3.5 to 3.7, a member imports the data. etcdutl-export(1) converts it \
back.

etcd --version prints the version, and etcd playground runs a whole cluster on this machine.";

/// `etcd`, `etcdctl` and `etcdutl`.
pub fn programs() -> impl Iterator<Item = Command> {
    [server(), etcdctl::manual(), etcdutl::manual()].into_iter()
}

fn server() -> Command {
    let flags = config::flag_help().map(|flag| {
        let argument = Arg::new(flag.name).long(flag.name).help(flag.text).help_heading(flag.section);
        let default = Some(flag.default).filter(|default| !default.is_empty());
        argument.value_name("value").require_equals(true).default_value(default)
    });
    let command = Command::new("etcd").about("distributed key-value store").long_about(SERVER);
    command.override_usage("etcd [flags]").args(flags)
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
