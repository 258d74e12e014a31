//! Formats results as the tables of the manual.

use crate::figure::{Line, Unit, quantile};
use crate::report::{thousands, unit_symbol};

/// A table whose first column has the titles of the rows, and no heading.
pub fn table(headings: &[&str], rows: impl Iterator<Item = (&'static str, Vec<String>)>) -> String {
    let mut text = format!("| | {} |\n|---|{}\n", headings.join(" | "), "---|".repeat(headings.len()));
    for (title, cells) in rows {
        text += &format!("| {title} | {} |\n", cells.join(" | ")).replace("  ", " ");
    }
    text
}

/// A table of figures, each with its ranges, its gain, and the gain in the CPU time that belongs to it.
pub fn gains<'a>(lines: impl Iterator<Item = (&'a Line, Option<&'a Line>)>) -> String {
    let rows = lines.map(|(line, cpu)| {
        let [ours, etcd] = [&line.ours_rounds, &line.etcd_rounds].map(|it| with_range(it, unit_symbol(line.unit)));
        (line.name, vec![ours, etcd, gain(line), cpu.map(gain).unwrap_or_default()])
    });
    table(&["Quorate", "etcd", "gain", "CPU"], rows)
}

/// The cells of Quorate's rounds, of etcd's, and of the gain, for a figure that should be low.
pub fn less_is_better([ours, etcd]: [Vec<f64>; 2]) -> Vec<String> {
    let gain = quantile(&ours, 0.5).zip(quantile(&etcd, 0.5)).map(|(ours, etcd)| times(etcd / ours));
    vec![with_range(&ours, ""), with_range(&etcd, ""), gain.unwrap_or_default()]
}

/// The cells of both programs, without ranges.
pub fn medians(line: &Line) -> Vec<String> {
    [line.ours, line.etcd].map(|median| with_range(median.as_slice(), unit_symbol(line.unit))).to_vec()
}

/// The median of the rounds with its unit, and their range.
pub fn with_range(rounds: &[f64], unit: &str) -> String {
    let [Some(min), Some(median), Some(max)] = [0.0, 0.5, 1.0].map(|part| quantile(rounds, part).map(number)) else {
        return String::new();
    };
    let range = if rounds.len() > 1 { format!(" ({min}–{max})") } else { String::new() };
    format!("{median} {unit}{range}")
}

fn number(value: f64) -> String {
    if value >= 100.0 || value.fract() == 0.0 {
        return thousands(value.round() as u64);
    }
    let decimals: usize = if value < 10.0 { 2 } else { 1 };
    format!("{value:.decimals$}")
}

fn gain(line: &Line) -> String {
    let Some(ratio) = line.ratio.filter(|ratio| *ratio > 0.0) else { return String::new() };
    times(if line.unit == Unit::PerSecond { ratio } else { 1.0 / ratio })
}

/// How many times better Quorate is. A loss is bold.
pub fn times(gain: f64) -> String {
    match gain {
        ..0.1 => format!("**{gain:.3}**"),
        0.1..1.0 => format!("**{gain:.2}**"),
        1.0..2.0 => format!("{gain:.2}"),
        2.0..10.0 => format!("{gain:.1}"),
        _ => format!("{gain:.0}"),
    }
}
