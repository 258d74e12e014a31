//! Warnings and refusals, for input that is checked before any request.

use crate::{closed, etcdctl};
use testkit::command;

#[test]
fn misread_input_has_one_warning() {
    // The invalid format ends a command before its first request.
    for (line, input, warning) in [
        ("txn", "\nput a b\n\n", "nothing was executed: the input lacks 1 line break at its end"),
        ("watch -i", "", "the end of the input ends all watches"),
        ("user add a --interactive=false -w none", "\u{feff}secret\r\n", "the password begins with a byte order mark"),
        ("get a --user root:secret\r -w none", "", "the password ends with a line break"),
        ("get a --user root: -w none", "", "the user is ignored"),
    ] {
        let output = command::run(&mut etcdctl(&closed(), line), input.as_bytes());
        let stderr = String::from_utf8_lossy(&output.stderr);
        let warnings: Vec<&str> = stderr.lines().filter_map(|line| line.strip_prefix("Warning: ")).collect();
        assert!(warnings.len() == 1 && warnings[0].starts_with(warning), "{line}: {stderr}");
    }
}

#[test]
fn input_whose_misreading_would_change_the_result_is_refused() {
    for (line, input, refusal) in [
        ("snapshot svae backup.db", "", "\"svae\" is not a subcommand. `etcdctl snapshot --help` lists them"),
        ("watch -i --prefix", "", "`watch --interactive` takes its arguments and watch flags on each"),
        ("endpoint health 10.0.0.1:2379", "", "`endpoint health` takes no arguments"),
        ("snapshot save -", "", "cannot be written to standard output"),
        ("put a b c", "", "`put` has 3 arguments, but takes at most 2. Put quotes around"),
        ("txn", "\nput a two words\n\n\n", "`put` has 3 arguments"),
        ("watch a echo changed", "", "`watch` has more than 2 arguments"),
        ("role grant-permission r read  z", "", "an endkey needs a key"),
        ("user add a --interactive=false", "two words\n", "the password has several words"),
        ("user add a --interactive=false", "", "the password is empty"),
        ("user add a --no-password --new-user-password b", "", "give either"),
    ] {
        let output = command::run(&mut etcdctl(&closed(), line), input.as_bytes());
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(128) && stderr.contains(refusal), "{line}: {output:?}");
    }
}
