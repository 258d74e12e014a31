//! Writes results into the README and the manual. It never changes the text outside the markers of a suite.

use std::fs;

use anyhow::{Context, Result};

use crate::figure::Line;
use crate::machine::Machine;
use crate::markdown;
use crate::origin::Origin;

pub const README: &str = "README.md";
pub const PERFORMANCE: &str = "docs/reference/performance.md";
pub const KUBERNETES: &str = "docs/reference/kubernetes-scale.md";

/// The markers after which the tables of each suite begin, and the one that ends them.
pub const API_SERVER: &str = "<!-- written by bench apiserver -->";
pub const CLIENTS: &str = "<!-- written by bench clients -->";
pub const REPLICAS: &str = "<!-- written by bench replicas -->";
pub const ZONES: &str = "<!-- written by bench zones -->";
const COMPARE: &str = "<!-- written by bench compare -->";
const END: &str = "<!-- end of bench -->";

/// The loads that the main table omits, because `bench clients` has their like.
const OMITTED: [&str; 5] = ["logins", "create", "update-watched", "million-keys", "million-compact"];

/// Writes the tables of `bench compare`.
pub fn write_comparison(lines: &[Line], source: &str) -> Result<()> {
    write(PERFORMANCE, COMPARE, &format!("{}\n{source}", main_table(lines)))
}

/// A figure of CPU time becomes a column of the figure before it.
fn main_table(lines: &[Line]) -> String {
    let rows = lines.chunk_by(|_, next| next.name.contains("CPU")).filter(|row| !OMITTED.contains(&row[0].load));
    markdown::gains(rows.map(|row| (&row[0], row.get(1))))
}

/// A sentence that says where figures come from.
pub fn source(origin: &Origin, rounds: usize) -> String {
    let Machine { cores, processor, .. } = Machine::here(testkit::project_root());
    let (commit, processor) =
        (origin.commit.as_deref().unwrap_or("unknown"), processor.as_deref().unwrap_or("unknown"));
    let rounds = if rounds == 1 { "one round".to_owned() } else { format!("{rounds} rounds") };
    let changes = if origin.changed { " with further changes" } else { "" };
    format!("These figures are from {rounds} at commit {commit:.8}{changes}, on {cores} cores ({processor}).\n")
}

/// Replaces the text after a marker.
pub fn write(page: &str, marker: &str, text: &str) -> Result<()> {
    let path = testkit::project_root().join(page);
    let old = fs::read_to_string(&path).with_context(|| format!("reading {page}"))?;
    let new = replace(&old, marker, text).with_context(|| format!("{page} lacks {marker} or the {END} after it"))?;
    fs::write(&path, new).with_context(|| format!("writing {page}"))
}

fn replace(page: &str, marker: &str, text: &str) -> Option<String> {
    let (before, rest) = page.split_once(marker)?;
    let (_, after) = rest.split_once(END).filter(|(old, _)| !old.contains("<!--"))?;
    Some(format!("{before}{marker}\n\n{text}\n{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figure::{FIGURES, Measurement, Sample, Side, lines};

    #[test]
    fn only_the_text_between_the_markers_changes() {
        let page = |text: &str| format!("a\n{CLIENTS}\n\n{text}\n{END}\nb\n{COMPARE}\nc\n{END}\n");
        assert_eq!(replace(&page("old\n"), CLIENTS, "new\n"), Some(page("new\n")));
        assert_eq!(replace(&page("old\n").replacen(END, "", 1), CLIENTS, "new\n"), None);
    }

    #[test]
    fn the_markers_and_the_named_loads_exist() {
        let pages = [README, KUBERNETES, README, PERFORMANCE, PERFORMANCE, README, PERFORMANCE, PERFORMANCE];
        let markers = [API_SERVER, API_SERVER, CLIENTS, CLIENTS, COMPARE, ZONES, ZONES, REPLICAS];
        for (page, marker) in pages.into_iter().zip(markers) {
            let text = fs::read_to_string(testkit::project_root().join(page)).unwrap();
            assert!(replace(&text, marker, "").is_some(), "{page} lacks {marker}");
        }
        for load in OMITTED {
            assert!(FIGURES.iter().any(|figure| figure.load == load), "{load}");
        }
    }

    #[test]
    fn cpu_time_is_a_column_and_a_loss_is_bold() {
        let sample = |side, rate, p99_us, server_us_per_request| {
            let measurement = Measurement { rate, p99_us, server_us_per_request, ..Default::default() };
            Sample { round: 1, side, load: "put-leader", measurement }
        };
        let samples = [
            sample(Side::Ours, 3000.0, 2500.0, 1.0),
            sample(Side::Ours, 5000.0, 2500.0, 1.0),
            sample(Side::Etcd, 1000.0, 1250.0, 12.0),
        ];
        assert_eq!(
            main_table(&lines(&samples)),
            "| | Quorate | etcd | gain | CPU |\n|---|---|---|---|---|\n\
             | put to the leader, c10 m100 | 4,000 /s (3,000–5,000) | 1,000 /s | 4.0 | 12 |\n\
             | p99 of a put under that load | 2.50 ms (2.50–2.50) | 1.25 ms | **0.50** | |\n"
        );
    }
}
