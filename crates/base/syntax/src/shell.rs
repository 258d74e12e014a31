//! Quoting for commands that an operator pastes into a shell. Each form means the same in every POSIX shell.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::go::quote::escape_controls;

/// Quotes a word for a POSIX shell if necessary.
pub fn shell_word(word: &str) -> String {
    shell_bytes(word.as_bytes())
}

/// Like [`shell_word`], for any bytes but 0, which no argument can have.
pub fn shell_bytes(word: &[u8]) -> String {
    // A command substitution would drop the line breaks at its end.
    let length = word.iter().rposition(|byte| *byte != b'\n').map_or(0, |last| last + 1);
    let (body, breaks) = word.split_at(length);

    let text = escape_controls(body, &[]);
    let quoted = if text.as_bytes() != body {
        printed(body)
    } else if !body.is_empty() && body.iter().copied().all(is_plain) {
        text
    } else {
        format!("'{}'", text.replace('\'', "'\\''"))
    };

    if breaks.is_empty() { quoted } else { format!("{quoted}'{}'", "\n".repeat(breaks.len())) }
}

/// A word as the last argument of a command, where it cannot be taken for a flag.
pub fn shell_operand(word: &[u8]) -> String {
    let separator = if word.starts_with(b"-") { "-- " } else { "" };
    separator.to_owned() + &shell_bytes(word)
}

/// A path as any argument of a command.
pub fn shell_path(path: &Path) -> String {
    let bytes = path.as_os_str().as_bytes();
    let directory = if bytes.starts_with(b"-") { "./" } else { "" };
    directory.to_owned() + &shell_bytes(bytes)
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"_-./:=,+@%".contains(&byte)
}

/// Bytes that a terminal cannot show. Some shells lack `$'…'`, and would execute parts of it.
fn printed(word: &[u8]) -> String {
    let escape = |(at, &byte): (usize, &u8)| {
        let is_special = byte == b'%' || byte == b'-' && at == 0;
        if is_plain(byte) && !is_special { char::from(byte).to_string() } else { format!("\\{byte:03o}") }
    };
    format!("\"$(printf '{}')\"", word.iter().enumerate().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_for_a_shell() {
        assert_eq!(shell_word("--initial-cluster"), "--initial-cluster");
        assert_eq!(shell_word("m1=http://127.0.0.1:2380,m2"), "m1=http://127.0.0.1:2380,m2");
        assert_eq!(shell_word("/my data/m1"), "'/my data/m1'");
        assert_eq!(shell_word("it's $HOME"), "'it'\\''s $HOME'");
        assert_eq!(shell_word(""), "''");
        assert_eq!(shell_word("a\x1b1"), r#""$(printf 'a\0331')""#);
    }

    #[test]
    fn a_name_is_not_taken_for_a_flag() {
        assert_eq!([b"-a", b"a-"].map(|word| shell_operand(word)), ["-- -a", "a-"]);
        assert_eq!(["-a b", "/-a"].map(|path| shell_path(path.as_ref())), ["./'-a b'", "/-a"]);
    }

    #[test]
    fn a_shell_reads_the_same_bytes() {
        let mut words: Vec<Vec<u8>> = (1..=u8::MAX).flat_map(|byte| [vec![byte], vec![byte, b'\t', byte]]).collect();
        words.extend(["a\n'$(echo ran) #", "\n\n", "%s\\c\n\n", "ä\u{202e}", ""].map(Vec::from));

        let quoted: Vec<String> = words.iter().map(|word| shell_bytes(word)).collect();
        let script = format!("printf '%s\\0' {}", quoted.join(" "));
        let expected: Vec<u8> = words.iter().flat_map(|word| [word, &b"\0"[..]].concat()).collect();

        for shell in ["sh", "bash"] {
            let output = std::process::Command::new(shell).args(["-c", &script]).output().unwrap();
            assert_eq!(output.stdout, expected, "{shell}");
        }
    }
}
