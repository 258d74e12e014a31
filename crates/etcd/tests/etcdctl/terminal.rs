//! The password prompt hides its input and restores the terminal, also after Ctrl-C. Messages cannot control the
//! terminal.

use crate::{ETCDCTL, closed};
use testkit::terminal::Terminal;
use testkit::{command, poll};

/// Runs a script on a pseudo-terminal, and types `answer` at the prompt, if given. Returns the terminal's output. `$0`
/// is etcdctl, and `$1` a closed endpoint.
fn on_terminal(script: &str, answer: Option<&[u8]>) -> String {
    let script = format!("{script}; printf end");
    let mut terminal = Terminal::run(command::new("sh").args(["-c", &script, ETCDCTL, &closed()]), 200);
    if let Some(answer) = answer {
        poll(|| terminal.output(), |shown| shown.ends_with("Password: "));
        terminal.type_keys(answer);
    }
    poll(|| terminal.output(), |shown| shown.ends_with("\nend"))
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

#[test]
fn warnings_are_sentences_only_on_a_terminal() {
    let line = r#"ETCDCTL_ZZZ=1 "$0" get a --endpoints "$1" --command-timeout 300ms"#;
    let shown = on_terminal(line, None);
    assert!(shown.starts_with("Warning: unrecognized environment variable: environment-variable ETCDCTL_ZZZ=1.\r\n"));
    assert!(shown.contains(&format!("Warning: {} did not answer: ", closed())) && !shown.contains('{'), "{shown}");
    let piped = on_terminal(&format!("{line} 2>&1 | cat"), None);
    assert!(piped.starts_with("{\"level\":\"warn\"") && !piped.contains("Warning"), "{piped}");
}

#[test]
fn long_work_shows_a_progress_line_only_on_a_terminal() {
    let line = r#""$0" compaction 1 --endpoints "$1" --command-timeout 60s"#;
    let mut terminal = Terminal::run(command::new("sh").args(["-c", &format!("exec {line}"), ETCDCTL, &closed()]), 80);
    terminal.wait_for(&["compacting (1 s)"]);
    let piped = on_terminal(&format!("{} 2>&1 | cat", line.replace("60s", "700ms")), None);
    assert!(!piped.contains("compacting") && !piped.contains('\x1b'), "{piped}");
}

#[test]
fn formats_for_programs_get_no_decoration() {
    let line = r#""$0" endpoint hashkv --endpoints "$1" --command-timeout 900ms"#;
    let script = format!("{line} -w json & {line} -w protobuf & ETCDCTL_WRITE_OUT=fields {line}; wait");
    let shown = on_terminal(&script, None);
    assert!(shown.starts_with("{\"level\"") && !shown.contains('\x1b') && !shown.contains("Warning"), "{shown}");
}

#[test]
fn formats_for_programs_hide_no_warning() {
    let shown =
        on_terminal(r#""$0" endpoint status --cluster true -w json --endpoints "$1" --command-timeout 10ms"#, None);
    assert!(shown.starts_with("Warning: "), "{shown}");
}
