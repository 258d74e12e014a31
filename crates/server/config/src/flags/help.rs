//! The output of `--help`. The list of flags is generated from the table.

use super::table::{FLAGS, Flag, Group, Status};

/// The short usage text, also printed after a syntax error.
pub(crate) const USAGE: &str = "Usage:

  etcd [flags]
    Start an etcd server.

  etcd --version
    Show the version of etcd.

  etcd -h | --help
    Show the help information about etcd.

  etcd --config-file PATH
    Path to the server configuration file. Other command line flags and environment variables are then ignored.

  etcd playground
    Run a whole cluster on this machine, to try it; etcd playground --help lists its flags.

  etcd gateway
    Run the stateless pass-through etcd TCP connection forwarding proxy.

  etcd grpc-proxy
    Run the stateless etcd v3 gRPC L7 reverse proxy.
";

/// The description of a flag.
#[derive(Debug)]
pub struct FlagHelp {
    /// The title of its section.
    pub section: &'static str,
    /// Its name, without dashes.
    pub name: &'static str,
    /// Its default value.
    pub default: &'static str,
    /// One line of help.
    pub text: String,
}

/// Every flag by group, in the order of the table.
pub fn flag_help() -> impl Iterator<Item = FlagHelp> {
    let flags = Group::ALL.into_iter().flat_map(|group| FLAGS.iter().filter(move |flag| flag.group == group));
    flags.map(|flag| FlagHelp { section: flag.group.title(), name: flag.name, default: flag.default, text: line(flag) })
}

/// The list of flags in `--help`.
pub(crate) fn flags() -> String {
    let (mut text, mut section) = (String::new(), "");
    for flag in flag_help() {
        if flag.section != section {
            section = flag.section;
            text.push_str(&format!("\n{section}:\n"));
        }
        text.push_str(&format!("  --{} '{}'\n    {}\n", flag.name, flag.default, flag.text));
    }
    text.push_str(
        "\nEvery flag can also be given as an environment variable: ETCD_ and the name in capitals, with _ for -.\n\
         \nCAUTIOUS with unsafe flag! It may break the guarantees given by the consensus protocol!\n",
    );
    text
}

fn line(flag: &Flag) -> String {
    match flag.status {
        Status::Works => flag.doc.to_owned(),
        Status::Always(what) => format!("{} (accepted, no effect: {what})", flag.doc),
        Status::Ignored(reason) => format!("{} (accepted, no effect: {reason})", flag.doc),
    }
}
