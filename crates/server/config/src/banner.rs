//! What the program reports about its build.

use syntax::version::SERVER;

/// The commit that the binary was built from, if the build provided it.
pub const GIT_SHA: &str = match option_env!("QUORATE_GIT_SHA") {
    Some(sha) => sha,
    None => "unknown",
};

/// The four lines of `--version`. Tools read them by position; the third names the language, which is not Go.
pub fn banner() -> String {
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    format!(
        "etcd Version: {SERVER}\nGit SHA: {GIT_SHA}\nGo Version: none (Rust)\nGo OS/Arch: {}/{arch}\n",
        std::env::consts::OS
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_banner_has_four_lines() {
        assert_eq!(super::banner().lines().count(), 4);
    }
}
