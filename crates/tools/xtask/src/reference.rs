//! Renders the pages of flags and commands from `deploy/commands.json`, and of metrics and API errors from the source.
//!
//! A test keeps that file equal to the programs. This module only formats their help, and never rewords it.
//! The pages of limits, findings and errors are prose: [`figures`] writes their numbers, and [`quotes`] checks them.

mod figures;
mod markdown;
mod metrics;
mod quotes;
mod source;
mod statuses;

use crate::shell;
use anyhow::{Context, Result};
use markdown::{escape, row};
use serde_json::Value;
use std::fs;

const SOURCE: &str = "deploy/commands.json";

struct Page {
    program: &'static str,
    path: &'static str,
    title: &'static str,
    /// Links to related pages, as Markdown.
    related: &'static str,
}

const PAGES: [Page; 3] = [
    Page {
        program: "etcd",
        path: "docs/reference/flags.md",
        title: "Flags of a member",
        related: "[Configuring a member](configuration.md) shows how to write these settings in a file. The \
            [proxies](../guides/proxies.md) and the playground have other flags, which their `--help` lists.",
    },
    Page {
        program: "etcdctl",
        path: "docs/reference/etcdctl.md",
        title: "Commands of etcdctl",
        related: "[Use etcdctl](../guides/etcdctl.md) shows the everyday commands with their output.",
    },
    Page {
        program: "etcdutl",
        path: "docs/reference/etcdutl.md",
        title: "Commands of etcdutl",
        related: "[Set up a cluster](../guides/setup.md), [Back up and restore](../guides/backup.md) and \
            [Repair a cluster](../guides/repair.md) show these commands in use.",
    },
];

const METRICS_INTRODUCTION: &str = "\
# Metrics

*`cargo x reference` generates this page from the declarations of the metrics in the source.*

A member serves its metrics at `/metrics`, and the gRPC proxy serves its own at `/proxy/metrics`.
[Monitor a cluster](../guides/monitoring.md) sets up alerts and a dashboard for them. The archiver
[serves its own](archive.md#metrics) too.

A metric with labels may be absent until its first event, and those of TLS and the audit log need these features.
`grpc_server_handling_seconds` needs `--metrics=extensive`.

The metrics that etcd also has keep its descriptions. In these, the backend or database is Quorate's revision log.
[A few measure something else](../internals/differences.md#metrics) than in etcd. `etcd_server_version` has the version
of the compatible etcd, and `quorate_build_info` has that of Quorate.";

/// The title of each section, and the prefixes of its metrics. The longest matching prefix decides.
const METRIC_SECTIONS: [(&str, &[&str]); 8] = [
    ("Metrics that etcd lacks", &["quorate_"]),
    ("Members and consensus", &["etcd_server_", "etcd_cluster_"]),
    ("Keys and disks", &["etcd_mvcc_", "etcd_disk_", "etcd_snap_"]),
    ("Network and calls", &["etcd_network_", "grpc_"]),
    ("Details for debugging", &["etcd_debugging_"]),
    ("The gRPC proxy", &["etcd_grpc_proxy_"]),
    ("The archiver", &["quorate_archive_"]),
    ("The process", &[""]),
];

/// Writes the pages.
pub fn write() -> Result<()> {
    for (path, text) in pages()? {
        fs::write(shell::root().join(path), text).with_context(|| format!("cannot write {path}"))?;
    }
    Ok(())
}

/// Adds each page that is missing or outdated, and each wrong quotation, to `problems`.
pub fn check(problems: &mut Vec<String>) -> Result<()> {
    for (path, text) in pages()? {
        if !fs::read_to_string(shell::root().join(path)).is_ok_and(|stored| stored == text) {
            problems.push(format!(
                "{path} is outdated: run `cargo x reference`. To change what it generates, edit the code"
            ));
        }
    }
    quotes::check(&source::read(SOURCE)?, problems)
}

/// The path and the text of each page.
fn pages() -> Result<Vec<(&'static str, String)>> {
    let json = source::read(SOURCE)?;
    let programs: Vec<Value> = serde_json::from_str(&json).with_context(|| format!("cannot parse {SOURCE}"))?;
    let render = |page: &Page| {
        let program = programs.iter().find(|program| program["name"] == page.program);
        Ok((page.path, render(page, program.with_context(|| format!("{SOURCE} has no program {}", page.program))?)))
    };
    let metrics = ("docs/reference/metrics.md", metrics_page(&metrics::all()?));
    let statuses = ("docs/reference/api-errors.md", statuses::page()?);
    PAGES.iter().map(render).chain([Ok(metrics), Ok(statuses)]).chain(figures::pages()?.into_iter().map(Ok)).collect()
}

fn metrics_page(metrics: &[metrics::Metric]) -> String {
    let mut sections = METRIC_SECTIONS
        .map(|(title, _)| format!("## {title}\n\n| metric | type | labels | meaning |\n|---|---|---|---|"));
    for metric in metrics {
        let section = (0..sections.len()).max_by_key(|index| {
            let prefixes = METRIC_SECTIONS[*index].1.iter();
            prefixes.filter(|prefix| metric.name.starts_with(**prefix)).map(|prefix| prefix.len()).max()
        });
        let labels: Vec<_> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
        sections[section.expect("the last section accepts every name")] +=
            &row(&[&format!("`{}`", metric.name), metric.kind, &labels.join(", "), &escape(&metric.help)]);
    }
    format!("{METRICS_INTRODUCTION}\n\n{}\n", sections.join("\n\n"))
}

fn render(page: &Page, program: &Value) -> String {
    let mut blocks = vec![
        format!("# {}", page.title),
        format!("*`cargo x reference` generates this page from `{SOURCE}`, which has the help of the programs.*"),
    ];
    blocks.extend(description(text(program, "description")));
    blocks.push(page.related.to_owned());

    let commands = list(program, "commands");
    if !commands.is_empty() {
        blocks.push(index(page.program, commands));
    }
    for flags in list(program, "flags").chunk_by(|a, b| a["section"] == b["section"]) {
        blocks.push(format!("## {}", flags[0]["section"].as_str().unwrap_or("Global flags")));
        blocks.push(flag_table(&flags.iter().collect::<Vec<_>>()));
    }
    blocks.extend(commands.iter().flat_map(|below| command(page.program, below, &[])));
    blocks.join("\n\n") + "\n"
}

/// The blocks of a command and of its subcommands. `inherited` are the flags that its parents pass down.
fn command(parents: &str, spec: &Value, inherited: &[&Value]) -> Vec<String> {
    let path = format!("{parents} {}", text(spec, "name"));
    let mut blocks = vec![format!("{} {path}", "#".repeat(path.split(' ').count()))];
    blocks.push(format!("```text\n{}\n```", text(spec, "usage")));
    let (about, details) = (text(spec, "about"), text(spec, "description"));
    if !details.starts_with(about) {
        blocks.push(escape(about));
    }
    blocks.extend(description(details));

    let inherited: Vec<_> = list(spec, "inherited_flags").iter().chain(inherited.iter().copied()).collect();
    let flags: Vec<_> = list(spec, "flags").iter().chain(inherited.iter().copied()).collect();
    if !flags.is_empty() {
        blocks.push(flag_table(&flags));
    }
    let commands = list(spec, "commands");
    if !commands.is_empty() {
        blocks.push(index(&path, commands));
    }
    blocks.extend(commands.iter().flat_map(|below| command(&path, below, &inherited)));
    blocks
}

/// A table of commands, with links to their headings.
fn index(parents: &str, commands: &[Value]) -> String {
    let rows = commands.iter().map(|command| {
        let name = text(command, "name");
        row(&[&format!("[`{name}`](#{}-{name})", parents.replace(' ', "-")), &escape(text(command, "about"))])
    });
    format!("| command | purpose |\n|---|---|{}", rows.collect::<String>())
}

fn flag_table(flags: &[&Value]) -> String {
    let rows = flags.iter().map(|flag| {
        let short = flag["short"].as_str().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
        let value = match flag["value"].as_str() {
            // The member's flags all have the placeholder "value", which says nothing.
            None | Some("value") => String::new(),
            Some(kind) if flag["needs_equals"] == true => format!("={kind}"),
            Some(kind) => format!(" {kind}"),
        };
        let default = flag["default"].as_str().map(|default| format!("`{default}`")).unwrap_or_default();
        row(&[&format!("{short}`--{}{value}`", text(flag, "name")), &default, &escape(text(flag, "help"))])
    });
    format!("| flag | default | meaning |\n|---|---|---|{}", rows.collect::<String>())
}

/// Splits help that was written for a terminal into blocks of prose and of code.
///
/// A line is code if it is indented, begins with `$ `, or stands between "For example:" and the next sentence.
fn description(help: &str) -> Vec<String> {
    let (mut in_example, mut is_code) = (false, false);
    let mut lines = Vec::new();
    for line in help.lines() {
        in_example &= !line.starts_with(char::is_uppercase);
        // An empty line continues its block, because it can be a part of an example.
        if !line.is_empty() {
            is_code = in_example || line.starts_with("  ") || line.starts_with("$ ");
        }
        lines.push((is_code, line.strip_prefix("  ").unwrap_or(line)));
        in_example |= line == "For example:";
    }
    let blocks = lines.chunk_by(|a, b| a.0 == b.0).map(|lines| {
        let block = lines.iter().map(|(_, line)| *line).collect::<Vec<_>>().join("\n");
        let block = block.trim_matches('\n');
        if lines[0].0 { format!("```text\n{block}\n```") } else { escape(block) }
    });
    blocks.collect()
}

/// The file omits empty fields.
fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object[field].as_str().unwrap_or_default()
}

fn list<'a>(object: &'a Value, field: &str) -> &'a [Value] {
    object[field].as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn examples_become_code_blocks() {
        let help = "Examples:\n  # one\n\n  a <b>\nOr\n$ c\n\nFor example:\n\nput *\n\nget\n\nThe end.\n";
        assert_eq!(
            description(help),
            [
                "Examples:",
                "```text\n# one\n\na <b>\n```",
                "Or",
                "```text\n$ c\n```",
                "For example:",
                "```text\nput *\n\nget\n```",
                "The end."
            ]
        );
    }

    #[test]
    fn a_subcommand_lists_its_own_flags_and_those_of_its_parent() {
        let flag = json!({"name": "tls", "short": "t", "value": "bool", "needs_equals": true, "default": "true", "help": "Encrypt"});
        let add = json!({"name": "add", "usage": "ctl user add <name>", "about": "Adds", "description": "Needs root.", "flags": [flag]});
        let user = json!({"name": "user", "inherited_flags": [{"name": "all", "help": "All"}], "commands": [add]});
        let blocks = command("ctl", &user, &[]);
        assert_eq!(
            blocks[blocks.len() - 6..],
            [
                "| command | purpose |\n|---|---|\n| [`add`](#ctl-user-add) | Adds |",
                "### ctl user add",
                "```text\nctl user add <name>\n```",
                "Adds",
                "Needs root.",
                "| flag | default | meaning |\n|---|---|---|\n| `-t`, `--tls=bool` | `true` | Encrypt |\n| `--all` |  | All |",
            ]
        );
    }
}
