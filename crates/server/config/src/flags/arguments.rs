//! The values of `--archive-args` and `--archive-recipient`: the arguments of another program, as a list.

/// Separates the lists of a setting that is given several times. [`split`] never returns it.
pub const SEPARATOR: String = String::new();

/// Splits the items that were written as in a shell, such as `--retain 30d --interval 1s`.
pub fn split<'a>(items: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut words = Vec::new();
    for item in items.filter(|item| !item.is_empty()) {
        // A password can have any characters.
        let Some(flags) = item.strip_prefix("--").filter(|_| !["--user", "--password"].contains(&name(item))) else {
            words.push(item.to_owned());
            continue;
        };
        words.extend(flags.split(" --").map(|flag| match flag.trim().split_once([' ', '\t', '=']) {
            Some((name, value)) => format!("--{name}={}", value.trim_start()),
            None => format!("--{}", flag.trim()),
        }));
    }
    words
}

/// The flag of a word, with its dashes.
pub fn name(word: &str) -> &str {
    word.split_once('=').map_or(word, |(name, _)| name)
}

/// The values that a flag has among the words, each after `=` or as the next word.
pub fn values<'a>(words: &'a [String], flag: &'a str) -> impl Iterator<Item = &'a str> {
    words.iter().enumerate().filter_map(move |(at, word)| match word.strip_prefix(flag)? {
        "" => words.get(at + 1).map(String::as_str),
        rest => rest.strip_prefix('='),
    })
}
