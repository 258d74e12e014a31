//! Help, with the sections of etcdctl 3.4.

use cmdline::help::flags;
use cmdline::spec::CommandSpec;

use super::commands::{ALL, GLOBAL, HELP};

const ROOT: CommandSpec = CommandSpec {
    long: "ETCDCTL_API=2 selects these commands. They need members that run with --enable-v2.\n   \
           The commands that only version 3 has, such as put and user, also run, with the flags of version 3.",
    ..CommandSpec::new("etcdctl", "A simple command line client for etcd.").flags(GLOBAL).subcommands(ALL)
};

/// The help of a command; of the program if `path` is empty.
pub fn help(path: &[&'static CommandSpec]) -> String {
    let spec = path.last().copied().unwrap_or(&ROOT);
    let name = path.iter().fold("etcdctl".to_owned(), |name, spec| format!("{name} {}", spec.name()));
    let mut out = format!("NAME:\n   {name} - {}\n\nUSAGE:\n   {name}", spec.short);
    if path.is_empty() {
        let version = syntax::version::SERVER;
        out += &format!(" [global options] command [command options] [arguments...]\n\nVERSION:\n   {version}\n");
    } else {
        let options = if spec.flags.is_empty() { "" } else { " [command options]" };
        out += &format!("{options}{}\n", &spec.usage[spec.name().len()..]);
    }
    if !spec.long.is_empty() {
        out += &format!("\nDESCRIPTION:\n   {}\n", spec.long);
    }
    if let Some(width) = spec.subcommands.iter().map(|below| below.name().len()).max() {
        out += "\nCOMMANDS:\n";
        out.extend(spec.subcommands.iter().map(|below| format!("   {:width$}  {}\n", below.name(), below.short)));
    }
    out += if path.is_empty() { "\nGLOBAL OPTIONS:\n" } else { "\nOPTIONS:\n" };
    flags(&mut out, spec.flags.iter().chain([&HELP]).map(|flag| (*flag, flag.help)).collect());
    out
}
