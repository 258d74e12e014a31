//! Recognises the settings that restrict who is served, also where they are misplaced or misspelt.

use super::hint;
use super::table::{FLAGS, Flag, keys};

/// The flags that restrict who is served, or who can read the backup.
const GUARDS: [&str; 15] = [
    "client-cert-auth",
    "trusted-ca-file",
    "client-crl-file",
    "client-cert-allowed-cn",
    "client-cert-allowed-hostname",
    "peer-client-cert-auth",
    "peer-trusted-ca-file",
    "peer-crl-file",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "initial-auth",
    "initial-root-password-file",
    "cors",
    "host-whitelist",
    "archive-recipient",
];

/// A shorter name is close to unrelated ones. Kubernetes sets `ETCD_PORT`, which is two edits from `cors`.
const MISSPELT_BYTES_MIN: usize = 10;

/// A guard with a restricting value that has no effect.
pub(crate) struct Ignored {
    pub flag: &'static Flag,
    pub value: String,
    /// Where the value is, and what to do.
    pub remedy: String,
}

impl Ignored {
    /// `None` unless the flag is a guard, and `value` turns it on.
    pub fn new(flag: &'static Flag, value: &str, remedy: String) -> Option<Ignored> {
        let is_off = ["", "*", "0", "f", "false", "n", "no", "off"].contains(&value.trim().to_lowercase().as_str());
        (GUARDS.contains(&flag.name) && !is_off).then_some(Ignored { flag, value: value.to_owned(), remedy })
    }
}

/// The guards that a name may mean, that of clients first. Both sections of a file have the same keys.
pub(crate) fn intended(name: &str) -> Vec<&'static Flag> {
    let name = name.trim_start_matches('-').to_ascii_lowercase().replace('_', "-");
    let guards = || FLAGS.iter().filter(|flag| GUARDS.contains(&flag.name));

    let meant = match name.as_str() {
        // etcd has had the first and the last.
        "ca-file" | "client-ca-file" | "client-trusted-ca-file" => "trusted-ca-file",
        "peer-ca-file" => "peer-trusted-ca-file",
        name if name.len() < MISSPELT_BYTES_MIN || FLAGS.iter().flat_map(spellings).any(|it| it == name) => name,
        name => hint::closest(name, guards().flat_map(spellings)).unwrap_or(name),
    };
    guards().filter(|flag| spellings(flag).any(|it| it == meant)).collect()
}

/// The name of a flag, and its keys without their section.
fn spellings(flag: &Flag) -> impl Iterator<Item = &'static str> {
    keys(flag).filter_map(|key| key.rsplit('.').next()).chain([flag.name])
}
