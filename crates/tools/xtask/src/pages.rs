//! Checks that the files, headings and `cargo x` commands that Markdown pages refer to exist.

use crate::shell;
use anyhow::{Context, Result};
use clap::Command;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// Folders that hold no pages of the project.
const SKIPPED: [&str; 2] = ["target", "node_modules"];

/// Adds each broken reference to `problems`. `commands` are those of `cargo x`.
pub fn check(commands: &Command, problems: &mut Vec<String>) -> Result<()> {
    let mut pages = BTreeMap::new();
    read(shell::root().as_path(), Path::new(""), &mut pages)?;
    check_pages(&pages, &|path| shell::root().join(path).exists(), commands, problems);
    Ok(())
}

/// Reads all pages below `root`, keyed by relative path.
fn read(root: &Path, folder: &Path, pages: &mut BTreeMap<PathBuf, String>) -> Result<()> {
    let directory = root.join(folder);
    for entry in fs::read_dir(&directory).with_context(|| format!("cannot read {}", directory.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = folder.join(&name);
        if entry.file_type()?.is_dir() {
            if !name.starts_with('.') && !SKIPPED.contains(&name.as_str()) {
                read(root, &path, pages)?;
            }
        } else if name.ends_with(".md") {
            pages.insert(path, fs::read_to_string(entry.path())?);
        }
    }
    Ok(())
}

fn check_pages(
    pages: &BTreeMap<PathBuf, String>,
    exists: &dyn Fn(&Path) -> bool,
    commands: &Command,
    problems: &mut Vec<String>,
) {
    for (page, text) in pages {
        let mut report =
            |number: usize, what: String| problems.push(format!("{}:{}: {what}", page.display(), number + 1));
        for (number, line) in text.lines().enumerate() {
            if let Some(what) = line.split("cargo x ").skip(1).find_map(|rest| unknown_command(rest, commands)) {
                report(number, what);
            }
        }
        for (number, line) in prose(text) {
            for target in links(line) {
                let (file, heading) = target.split_once('#').unwrap_or((target, ""));
                let path = if file.is_empty() { page.clone() } else { resolve(page, file) };
                let has_heading = || pages.get(&path).is_some_and(|text| headings(text).any(|name| name == heading));
                if !exists(&path) {
                    report(number, format!("the link {target} is broken"));
                } else if !heading.is_empty() && !has_heading() {
                    report(number, format!("{} has no heading #{heading}", path.display()));
                }
            }
        }
    }
}

/// Describes an unknown subcommand or flag in the text after `cargo x`.
fn unknown_command(rest: &str, commands: &Command) -> Option<String> {
    let line = rest.split(['`', '#', '|', ')']).next().unwrap_or_default();
    let mut arguments =
        line.split_whitespace().map(|word| word.trim_matches(|letter: char| "[](),.;:".contains(letter)));
    let name = arguments.next().filter(|name| name.starts_with(|letter: char| letter.is_ascii_alphabetic()))?;
    let Some(command) = commands.find_subcommand(name) else {
        return Some(format!("there is no command cargo x {name}"));
    };
    let mut flags = arguments.take_while(|word| *word != "--").filter_map(|word| word.strip_prefix("--"));
    let unknown = flags.find(|flag| command.get_arguments().all(|argument| argument.get_long() != Some(flag)))?;
    Some(format!("cargo x {name} has no flag --{unknown}"))
}

/// The numbered lines of a page, excluding code blocks.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_code = false;
    text.lines().enumerate().filter(move |(_, line)| {
        let is_fence = line.trim_start().starts_with("```");
        in_code ^= is_fence;
        !in_code && !is_fence
    })
}

/// The targets of a line's links to project files.
fn links(line: &str) -> impl Iterator<Item = &str> {
    let targets = line.split("](").skip(1).filter_map(|rest| rest.split_once(')').map(|(target, _)| target));
    targets.filter(|target| !target.contains("://") && !target.starts_with("mailto:"))
}

/// Resolves a link in `page` to a path relative to the project root.
fn resolve(page: &Path, link: &str) -> PathBuf {
    let mut path = page.parent().map(PathBuf::from).unwrap_or_default();
    for part in Path::new(link).components() {
        match part {
            Component::ParentDir => _ = path.pop(),
            Component::CurDir => {}
            other => path.push(other),
        }
    }
    path
}

/// The anchors of a page's headings: lower case, hyphens for spaces, no punctuation.
fn headings(text: &str) -> impl Iterator<Item = String> {
    prose(text).filter(|(_, line)| line.starts_with('#')).map(|(_, line)| {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Arg;

    fn problems(text: &str) -> Vec<String> {
        let other = "# Other\n\n## Disks: full, and broken\n\n```\n# no heading\n```\n".to_owned();
        let pages = BTreeMap::from([("docs/a.md".into(), text.to_owned()), ("other.md".into(), other)]);
        let commands = Command::new("x").subcommand(Command::new("check").arg(Arg::new("only").long("only")));
        let mut problems = Vec::new();
        let exists = |path: &Path| pages.contains_key(path) || path == Path::new("docs/folder");
        check_pages(&pages, &exists, &commands, &mut problems);
        problems
    }

    #[test]
    fn valid_references_pass() {
        let text = "## Here\n[a](../other.md), [b](../other.md#disks-full-and-broken) [c](#here) [d](folder/)\n\
            [e](https://example.org/none)\n```\n[no](link)\n```\n`cargo x check [--only NAME]`, `cargo x …`, \
            `cargo x check -- --more`\n$(cargo x check) --all\ncargo x check  # --all";
        assert_eq!(problems(text), [""; 0]);
    }

    #[test]
    fn broken_references_are_reported() {
        let text = "[a](other.md) [b](../other.md#no-heading)\n[c](#gone)\n`cargo x chek`\n`cargo x check --all`.";
        let mut reported = problems(text);
        reported.sort();
        assert_eq!(
            reported,
            [
                "docs/a.md:1: other.md has no heading #no-heading",
                "docs/a.md:1: the link other.md is broken",
                "docs/a.md:2: docs/a.md has no heading #gone",
                "docs/a.md:3: there is no command cargo x chek",
                "docs/a.md:4: cargo x check has no flag --all",
            ]
        );
    }
}
