//! Warnings on standard error, for input that is checked before any request.

use crate::{closed, etcdctl};
use testkit::command;

#[test]
fn misread_input_has_one_warning() {
    // The invalid format ends a command before its first request.
    for (line, input, warning) in [
        ("put a b c -w none", "", "`put` has 3 arguments, and ignores those after the first 2. Put quotes around"),
        ("txn", "\nput a b\n\n", "nothing was executed: the input lacks 1 line break at its end"),
        ("watch a echo changed -w none", "", "`watch` has more than 2 arguments"),
        ("watch -i --prefix -w none", "", "`watch --interactive` ignores its arguments"),
        ("watch -i", "", "the end of the input ends all watches"),
        ("role grant-permission r read  z -w none", "", "the endkey is ignored"),
        ("user add a --interactive=false -w none", "two words\n", "the password is only the first word"),
        ("user add a --interactive=false -w none", "", "the password is empty"),
        ("user add a --interactive=false -w none", "\u{feff}secret\r\n", "the password begins with a byte order mark"),
        ("user add a --no-password --new-user-password b -w none", "", "--new-user-password is ignored"),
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
fn an_unknown_subcommand_fails() {
    let output = command::run(&mut etcdctl(&closed(), "snapshot svae backup.db"), b"");
    let stderr = String::from_utf8_lossy(&output.stderr);

    assert_eq!(output.status.code(), Some(128));
    assert!(stderr.contains("\"svae\" is not a subcommand. `etcdctl snapshot --help` lists them"), "{stderr}");
}
