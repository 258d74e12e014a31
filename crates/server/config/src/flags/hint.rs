//! Hints for mistyped flags and keys. etcd's error states the problem, and the hint suggests a fix.

use super::table::{FLAGS, Flag, keys};
use super::value::Kind;

/// Flags that were removed from etcd.
const REMOVED: [&str; 11] = [
    "debug",
    "discovery",
    "discovery-proxy",
    "experimental-enable-v2v3",
    "log-package-levels",
    "proxy",
    "proxy-dial-timeout",
    "proxy-failure-wait",
    "proxy-read-timeout",
    "proxy-refresh-interval",
    "proxy-write-timeout",
];
/// The maximum edit distance of a suggestion.
const TYPOS_MAX: usize = 2;

/// The hint for an unknown flag.
pub(crate) fn unknown(name: &str) -> String {
    if REMOVED.contains(&name) {
        return format!("--{name}: this flag {}", removed(name));
    }
    match closest(name, FLAGS.iter().flat_map(Flag::names)) {
        Some(known) => format!("--{name}: did you mean --{known}?"),
        None => "etcd --help lists all flags".to_owned(),
    }
}

/// The hint for an unknown key in the configuration file.
pub(crate) fn unknown_key(key: &str) -> String {
    let typed = key.to_ascii_lowercase().replace('_', "-");
    if REMOVED.contains(&typed.as_str()) {
        return format!("this setting {}", removed(&typed));
    }
    if typed == "archive-retention" {
        return "did you mean archive-retain?".to_owned();
    }
    let name = typed.rsplit('.').next().unwrap_or_default();
    // Detects a flag name whose key in the file differs, and a key in the wrong section.
    let moved = |flag: &&Flag| flag.name == name || keys(flag).any(|known| known.rsplit('.').next() == Some(name));
    if let Some(known) = FLAGS.iter().find(moved).and_then(|flag| keys(flag).next()) {
        return format!("did you mean {known}?");
    }
    closest(&typed, FLAGS.iter().flat_map(keys)).map_or_else(String::new, |known| format!("did you mean {known}?"))
}

/// The error for a value of the removed setting `proxy` that asks for a proxy. A member must not start in its place.
pub(crate) fn refuse_proxy(value: &str) -> Option<String> {
    ["on", "readonly"].contains(&value.trim()).then(|| format!("this setting {}", removed("proxy")))
}

/// What to do about one of the [`REMOVED`] flags.
fn removed(name: &str) -> &'static str {
    match name {
        "proxy" => "was removed from etcd, and the v2 proxy with it; omit it, and give clients the URLs of the members",
        "experimental-enable-v2v3" => "was removed from etcd; omit it, and use --enable-v2",
        "discovery" => "was removed from etcd; use --discovery-token and --discovery-endpoints, or --discovery-srv",
        _ => "was removed from etcd; omit it",
    }
}

/// The most similar name, if it is within [`TYPOS_MAX`] edits.
pub(crate) fn closest<'a>(typed: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let letters = typed.chars().count();
    let similar = names.filter(|known| known.len().abs_diff(letters) <= TYPOS_MAX);
    let close =
        similar.map(|known| (strsim::levenshtein(typed, known), known)).filter(|(edits, _)| *edits <= TYPOS_MAX);
    close.min().map(|(_, known)| known)
}

/// The hint for a missing or invalid flag value.
pub(crate) fn value(flag: &Flag) -> String {
    let takes = match flag.kind {
        Kind::Bool => format!(" takes true or false, after = (--{}=false)", flag.name),
        kind => takes(kind).to_owned(),
    };
    format!("--{}{takes}: {}", flag.name, flag.doc)
}

/// The hint for an invalid value in the configuration file.
pub(crate) fn in_file(flag: &Flag) -> String {
    match takes(flag.kind) {
        "" => format!(". {}", flag.doc),
        takes => format!("; it{takes}. {}", flag.doc),
    }
}

fn takes(kind: Kind) -> &'static str {
    match kind {
        Kind::Text | Kind::OneOf(_) | Kind::SomeOf(_) | Kind::Level | Kind::List | Kind::Arguments => "",
        Kind::Gates => " takes names of gates with true or false, such as LeaseCheckpoint=true",
        Kind::Bool => " takes true or false",
        Kind::Int => " takes a whole number",
        Kind::Uint | Kind::Uint32 => " takes a whole number without a sign or unit",
        Kind::Period => " takes a time with its unit, such as 12h, 90d, 6mo or 1y",
        Kind::Timeout => " takes a time with its unit, such as 30s or 1h30m, or the word never",
        Kind::Duration => " takes a time with its unit, such as 500ms, 10s or 1h30m",
        Kind::Urls | Kind::Origins => " takes URLs such as http://10.0.0.1:2379, with commas between them",
    }
}

/// The hint for a positional argument after a boolean flag, whose value must follow `=`.
pub(crate) fn switch(before: &str, word: &str) -> String {
    format!("a boolean flag takes its value after =, as in {before}={word}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closest_flag_is_suggested() {
        for (typed, meant) in [
            ("listen-client-url", "listen-client-urls"),
            ("advertise-clients-urls", "advertise-client-urls"),
            ("datadir", "data-dir"),
            ("initial_cluster", "initial-cluster"),
        ] {
            assert_eq!(unknown(typed), format!("--{typed}: did you mean --{meant}?"));
        }
        assert_eq!(unknown("nothing-like-it"), "etcd --help lists all flags");
        assert!(unknown("debug").contains("was removed"));
        for name in REMOVED {
            assert!(FLAGS.iter().all(|flag| flag.names().all(|known| known != name)), "--{name} still exists");
        }
    }
}
