//! The help has the layout of etcdctl 3.7.

use cmdline::help::{help, unknown_command};

use crate::cmd::{self, ETCDCTL};

#[test]
fn help_of_a_command() {
    let text = help(&ETCDCTL, &[&cmd::put::COMMAND]);
    let expected = "\
Puts the given key into the store

Inserts value into the store.
";
    assert!(text.starts_with(&expected[..33]), "{text}");
    assert!(text.contains(
        "Usage:\n  etcdctl put [options] <key> <value> (<value> can also be given from stdin) \
         [flags]\n\nFlags:\n"
    ));
    assert!(text.contains("  -h, --help           help for put\n"), "{text}");
    assert!(text.contains("      --lease string   lease ID (in hexadecimal) to attach to the key (default \"0\")\n"));
    assert!(text.ends_with(
        "\nUse \"etcdctl options\" for a list of global command-line options (applies to all \
         commands).\n"
    ));
}

#[test]
fn help_of_a_group() {
    let text = help(&ETCDCTL, &[&cmd::lease::COMMAND]);
    assert!(text.starts_with(
        "Lease related commands\n\nUsage:\n  etcdctl lease [command]\n\nAvailable Commands:\n  \
         grant       Creates leases\n"
    ));
    let text = help(&ETCDCTL, &[]);
    assert!(text.contains("\nKey-value commands\n  compaction  Compacts"), "{text}");
    assert!(text.contains("\nUtility commands\n  check"), "{text}");
    let lease = "\n  lease       Lease related commands. Use `etcdctl lease --help` to see subcommands\n";
    assert!(text.contains(lease), "{text}");
}

#[test]
fn similar_commands_are_suggested() {
    let text = unknown_command(&ETCDCTL, "gett");
    assert_eq!(
        text,
        "unknown command \"gett\" for \"etcdctl\"\n\nDid you mean this?\n\tget\n\n\
         Run 'etcdctl --help' for usage."
    );
    assert!(!unknown_command(&ETCDCTL, "foobar").contains("mean"));
}
