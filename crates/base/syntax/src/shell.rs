//! The words of shell commands that messages print.

/// Quotes a word for a shell, if that is needed.
pub fn shell_word(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-./:=,+@%".contains(letter);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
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
    }
}
