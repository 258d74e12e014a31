//! Input that etcd's tools silently read differently than it was probably meant.
//!
//! It is refused if that reading can change the result, and causes a warning otherwise. No message may repeat a value or a
//! password.

use clap::ArgMatches;

use crate::cli::is_switch;
use crate::fail::{Failure, Result};
use crate::flag::Flag;
use crate::spec::{CommandSpec, arguments};

/// The warnings for a command line. `matches` is the result of parsing `words` with these global flags.
///
/// # Errors
/// If a switch would be turned on by `false`, or a word would be dropped or taken for a key.
pub fn command(
    global: &[Flag],
    path: &[&'static CommandSpec],
    words: &[Vec<u8>],
    matches: &ArgMatches,
) -> Result<Vec<String>> {
    let given = arguments(matches).len();
    let name = path.iter().map(|spec| spec.name()).collect::<Vec<_>>().join(" ");
    let takes_keys = ["get", "del", "watch", "put"].contains(&name.as_str());
    // In `get --prefix true`, the word is the key.
    let is_key = given == 1 && takes_keys;

    let mut warnings = Vec::new();
    for pair in words.windows(2).take_while(|pair| pair[0] != b"--" && !is_key) {
        if is_switch(global, path, &pair[0]) && matches!(&pair[1][..], b"true" | b"false") {
            let [flag, value] = [&pair[0], &pair[1]].map(|word| String::from_utf8_lossy(word));
            let text = format!(
                "`{flag} {value}` turns the flag on, and `{value}` is a separate argument. To set the flag, write \
                 `{flag}={value}`"
            );
            if value == "false" || takes_keys {
                return Err(Failure::arguments(format!("{text}. For an argument, write `--` before it")));
            }
            warnings.push(text);
        }
    }

    match path.last().and_then(|spec| spec.reads).filter(|(count, _)| given > *count) {
        None => {}
        // Each warning is about one argument that changes nothing. An empty one is an unset variable of a script.
        Some((0, _)) if arguments(matches).iter().filter(|word| !word.is_empty()).count() == warnings.len() => {}
        Some((0, advice)) => return Err(Failure::arguments(format!("`{name}` takes no arguments. {advice}"))),
        Some((count, advice)) => {
            return Err(Failure::arguments(format!(
                "`{name}` has {given} arguments, but takes at most {count}. {advice}"
            )));
        }
    }
    Ok(warnings)
}

/// The warning for a password with invisible characters from the file that it was read from.
pub fn password(password: &str) -> Option<&'static str> {
    if password.as_bytes().starts_with(syntax::text::MARK) {
        return Some("the password begins with a byte order mark, which is part of it. Save its file without one");
    }
    let line_end = "the password ends with a line break, which is part of it. Save its file with Unix line endings, \
                    or remove the break";
    password.ends_with(['\r', '\n']).then_some(line_end)
}

/// The warning for the first line of an input in UTF-16.
pub fn encoding(line: &[u8]) -> Option<&'static str> {
    syntax::text::is_utf_16(line).then_some("the input is in UTF-16. Save it as UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_characters_in_a_password_have_a_warning() {
        assert!(password("\u{feff}secret").unwrap().contains("byte order mark"));
        assert!(password("secret\r").unwrap().contains("line break"));
        assert_eq!(password(" sec ret "), None);
    }
}
