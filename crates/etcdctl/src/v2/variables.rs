//! The environment variables that select and configure API version 2.

const API: &str = "ETCDCTL_API";
/// The variables that version 3 lacks.
const OWN: [&str; 6] = [
    "ETCDCTL_ENDPOINT",
    "ETCDCTL_PEERS",
    "ETCDCTL_CA_FILE",
    "ETCDCTL_CERT_FILE",
    "ETCDCTL_KEY_FILE",
    "ETCDCTL_USERNAME",
];

/// The value of a variable. It is empty if the variable is not set.
pub fn get(name: &str) -> String {
    std::env::var_os(name).unwrap_or_default().to_string_lossy().into_owned()
}

/// Like [`get`], without the TLS files of version 2.
pub fn get_without_files(name: &str) -> String {
    if name.ends_with("_FILE") { String::new() } else { get(name) }
}

/// Whether `ETCDCTL_API` selects version 2.
pub fn is_selected() -> bool {
    get(API) == "2"
}

/// Whether a command of version 3 accepts this variable without a warning, although it has no such flag.
pub fn is_known(name: &str) -> bool {
    match get(API).as_str() {
        "2" => name == API || OWN.contains(&name),
        "3" => name == API,
        _ => false,
    }
}
