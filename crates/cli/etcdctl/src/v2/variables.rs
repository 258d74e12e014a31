//! The environment variables that select and configure API version 2.

const API: &str = "ETCDCTL_API";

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

/// Whether a command of version 3 accepts this variable without a warning, although it has no such flag. The other
/// variables of version 2 cause one, because the command may go to another cluster than they name.
pub fn is_known(name: &str) -> bool {
    name == API && matches!(get(API).as_str(), "2" | "3")
}
