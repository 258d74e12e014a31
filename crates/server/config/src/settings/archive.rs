//! The arguments of a member's archiver.

use super::security::list;
use crate::flags::{Value, Values, arguments};

/// The words of the earlier values of `--archive-args`, and those of the last.
pub(super) fn lists(values: &Values) -> (Vec<String>, Vec<String>) {
    let Value::List(words) = values.get("archive-args") else { return Default::default() };
    let mut lists: Vec<&[String]> = words.split(|word| *word == arguments::SEPARATOR).collect();
    let last = lists.pop().unwrap_or_default();
    (lists.concat(), last.to_vec())
}

/// `--archive-args`, and the flags for the settings that have names of their own.
pub(super) fn arguments(values: &Values) -> Result<Vec<String>, String> {
    let is_set = |name: &str| !values.text(name).is_empty();
    let needs_location = ["archive-retain", "archive-recipient"].into_iter().find(|name| is_set(name));
    if let Some(name) = needs_location
        && !is_set("archive-location")
    {
        return Err(format!("--{name} needs --archive-location"));
    }

    let (_, mut words) = lists(values);
    if is_set("archive-retain") {
        if words.iter().any(|word| arguments::name(word) == "--retain") {
            return Err("--archive-retain is set, so remove --retain from --archive-args".to_owned());
        }
        words.push(format!("--retain={}", values.text("archive-retain")));
    }

    // As with age itself, each of several settings counts.
    let recipients = list(values, "archive-recipient");
    // An unset variable must not turn encryption off.
    if recipients.is_empty() && values.is_given("archive-recipient") {
        return Err("--archive-recipient is empty: give a public key of age, or omit the setting".to_owned());
    }
    words.extend(recipients.iter().map(|key| format!("--recipient={key}")));
    Ok(words)
}

#[cfg(test)]
mod tests {
    use crate::{Action, parse_with};

    /// The replaced arguments, and those that apply.
    fn read(flags: &[&str], lines: &str) -> Result<[String; 2], String> {
        let file = format!("archive-location: backup\n{lines}");
        let flags: Vec<String> = flags.iter().map(|&flag| flag.to_owned()).collect();
        match parse_with(&flags, &[], &|_| Ok(file.clone().into())).map_err(|exit| exit.message)? {
            Action::Run(config, _) => Ok([config.replaced_archive_args.join("|"), config.archive_args.join("|")]),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn no_way_of_writing_arguments_loses_one() {
        for (lines, expected) in [
            ("archive-args: [--retain 30d]", ["", "--retain=30d"]),
            ("archive-args: --retain 2 weeks  --recipient=a", ["", "--retain=2 weeks|--recipient=a"]),
            ("archive-args: [--retain, 30d, '--password= a --b']", ["", "--retain|30d|--password= a --b"]),
            ("archive-args: [--recipient=a]\narchive-args: [--retain=1y]", ["--recipient=a", "--retain=1y"]),
            ("archive-args: [--retain, 1y]\narchive-args: [--b]\narchive-args:", ["--retain|1y|--b", ""]),
            ("archive-recipient: a\narchive-recipient: [b, c]", ["", "--recipient=a|--recipient=b|--recipient=c"]),
            ("archive-recipient: a\narchive-recipient:", ["", "--recipient=a"]),
            ("archive-retain: 6mo\narchive-recipient: [a, b]", ["", "--retain=6mo|--recipient=a|--recipient=b"]),
        ] {
            assert_eq!(read(&["--config-file=f"], lines).unwrap(), expected, "{lines}");
        }

        let twice = ["--archive-location=b", "--archive-args=--recipient a", "--archive-args=--retain=1d"];
        assert_eq!(read(&twice, "").unwrap(), ["--recipient=a", "--retain=1d"]);
        let twice = ["--archive-location=b", "--archive-recipient=a", "--archive-recipient=b"];
        assert_eq!(read(&twice, "").unwrap(), ["", "--recipient=a|--recipient=b"]);
    }

    #[test]
    fn a_setting_that_cannot_be_obeyed_is_refused() {
        for (lines, cause) in [
            ("archive-retain: 1d\narchive-args: [--retain 2d]", "remove --retain"),
            ("archive-recipient: ''", "is empty"),
            ("archive-recipient:", "is empty"),
            ("archive-location: ''\narchive-retain: 1d", "needs --archive-location"),
        ] {
            assert!(read(&["--config-file=f"], lines).unwrap_err().contains(cause), "{lines}");
        }
    }
}
