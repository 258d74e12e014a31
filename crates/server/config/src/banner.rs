//! What the program reports about its build.

use std::env::consts::{ARCH, OS};
use syntax::version::{QUORATE, SERVER};

/// The processor architecture, by Go's name.
pub(crate) fn architecture() -> &'static str {
    match ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// The output of `--version`: etcd's four lines, which tools read by position, and Quorate's version.
pub fn banner(commit: &str) -> String {
    format!(
        "etcd Version: {SERVER}\nGit SHA: {commit}\nGo Version: none (Rust)\nGo OS/Arch: {OS}/{}\n\
         Quorate Version: {QUORATE}\n",
        architecture()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorates_version_follows_etcds_four_lines() {
        let text = banner("1234abc");
        assert!(text.starts_with("etcd Version: 3.7.5\nGit SHA: 1234abc\n"), "{text}");
        assert_eq!(text.lines().skip(4).collect::<Vec<_>>(), [format!("Quorate Version: {QUORATE}")]);
    }
}
