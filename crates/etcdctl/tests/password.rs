//! The password prompt hides its input and restores the terminal, also after Ctrl-C. `script` from util-linux provides
//! the terminal.

use std::io::{Read, Write};
use std::process::{Command, Stdio};

/// Types `answer` at the prompt. Returns the terminal output, followed by the exit code and the terminal settings.
fn typed(answer: &[u8]) -> String {
    let etcdctl = env!("CARGO_BIN_EXE_etcdctl");
    let arguments = "get a --user root --endpoints 127.0.0.1:1 --dial-timeout 100ms";
    let line = format!("'{etcdctl}' {arguments} 2>/dev/null; echo code=$?; stty -a");
    let mut child = Command::new("script")
        .args(["--quiet", "--return", "--command", &line, "/dev/null"])
        .env("SHELL", "/bin/sh")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("script (package bsdutils or util-linux) starts");
    let (mut stdin, mut stdout) = (child.stdin.take().expect("piped"), child.stdout.take().expect("piped"));
    let (mut shown, mut chunk) = (Vec::new(), [0; 4096]);
    while !shown.ends_with(b"Password: ") {
        let read = stdout.read(&mut chunk).expect("a terminal");
        assert!(read > 0, "no prompt: {}", String::from_utf8_lossy(&shown));
        shown.extend_from_slice(&chunk[..read]);
    }
    stdin.write_all(answer).expect("the write succeeds");
    stdout.read_to_end(&mut shown).expect("a terminal");
    assert!(child.wait().expect("an exit status").success());
    String::from_utf8(shown).expect("text")
}

fn is_terminal_restored(shown: &str) -> bool {
    let settings: Vec<&str> = shown.split([' ', ';', '\r', '\n']).collect();
    assert!(settings.contains(&"echo") || settings.contains(&"-echo"), "no settings: {shown}");
    settings.contains(&"echo") && settings.contains(&"isig")
}

#[test]
fn a_password_is_not_shown() {
    let shown = typed(b"secret\n");
    assert!(!shown.contains("secret"), "{shown}");
    // The login fails because the endpoint is closed.
    assert!(shown.contains("code=2\r\n"), "{shown}");
    assert!(is_terminal_restored(&shown), "{shown}");
}

#[test]
fn an_interrupt_restores_the_terminal() {
    let shown = typed(b"sec\x03");
    assert!(!shown.contains("sec\r"), "{shown}");
    assert!(shown.contains("code=255\r\n"), "{shown}");
    assert!(is_terminal_restored(&shown), "{shown}");
}
