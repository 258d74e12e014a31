//! The password prompt hides its input and restores the terminal, also after Ctrl-C. Messages cannot control the
//! terminal.

use crate::{ETCDCTL, closed};
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use std::fs::File;
use std::io::{Read, Write};
use testkit::{Process, command, poll};

/// Runs a script on a pseudo-terminal, and types `answer` at the prompt, if given. Returns the terminal's output. `$0`
/// is etcdctl, and `$1` a closed endpoint.
fn on_terminal(script: &str, answer: Option<&[u8]>) -> String {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let master = File::from(openpt(flags).expect("a pseudo-terminal"));
    unlockpt(&master).expect("the terminal can be unlocked");
    rustix::io::ioctl_fionbio(&master, true).expect("reads can be non-blocking");
    let terminal = || ioctl_tiocgptpeer(&master, flags).expect("the terminal can be opened");

    let script = format!("{script}; printf end");
    let mut shell = command::new("sh");
    shell.args(["-c", &script, ETCDCTL, &closed()]).stdin(terminal()).stdout(terminal());
    let _shell = Process::spawn(&mut shell).expect("sh starts");

    let mut shown = Vec::new();
    let mut read = || {
        let error = (&master).read_to_end(&mut shown).expect_err("the terminal stays open");
        assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock);
        String::from_utf8_lossy(&shown).into_owned()
    };
    if let Some(answer) = answer {
        poll(&mut read, |shown| shown.ends_with("Password: "));
        (&master).write_all(answer).expect("the write succeeds");
    }
    poll(read, |shown| shown.ends_with("\nend"))
}

/// Types `answer` at the prompt. Returns the terminal's output, followed by the exit code and the terminal's settings.
fn typed(answer: &[u8]) -> String {
    let script = r#""$0" get a --user root --endpoints "$1" --dial-timeout 100ms 2>/dev/null; echo code=$?; stty -a"#;
    on_terminal(script, Some(answer))
}

fn is_terminal_restored(shown: &str) -> bool {
    let settings: Vec<&str> = shown.split([' ', ';', '\r', '\n']).collect();
    settings.contains(&"echo") && settings.contains(&"isig")
}

#[test]
fn a_password_is_not_shown() {
    let shown = typed(b"secret\n");
    // The login fails because the endpoint is closed.
    assert!(shown.starts_with("Password: \r\ncode=2\r\n") && !shown.contains("secret"), "{shown}");
    assert!(is_terminal_restored(&shown), "{shown}");
}

#[test]
fn an_interrupt_restores_the_terminal() {
    let shown = typed(b"sec\x03");
    assert!(shown.starts_with("Password: \r\ncode=255\r\n"), "{shown}");
    assert!(is_terminal_restored(&shown), "{shown}");
}

#[test]
fn control_characters_are_escaped_only_on_a_terminal() {
    let error = "\"$0\" get a --order '\x1b[2J' 2>&1";
    let prompt = "\"$0\" user add '\x1b[2J' </dev/null 2>/dev/null";
    let shown = on_terminal(&format!("{error}; {prompt}"), None);
    assert_eq!(shown, "Error: bad sort order \\x1b[2J\r\nPassword of \\x1b[2J: \r\nend");
    let piped = on_terminal(&format!("({error}; {prompt}) | cat"), None);
    assert_eq!(piped, "Error: bad sort order \x1b[2J\r\nPassword of \x1b[2J: \r\nend");
}
