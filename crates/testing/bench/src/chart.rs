//! Draws the main rates of a comparison as a bar chart in SVG.
//!
//! Each load has two bars. etcd's has the same length in all of them, so Quorate's shows the ratio.

use crate::figure::{Line, Unit};
use crate::report::number;

/// The loads of the chart, and their labels.
const LOADS: [(&str, &str); 7] = [
    ("put-leader", "writes"),
    ("put-leader-tls", "writes, TLS"),
    ("range", "linearizable reads"),
    ("range-tls", "linearizable reads, TLS"),
    ("serializable-range", "serializable reads"),
    ("watch", "events to 1,000 watchers"),
    ("keepalive", "lease renewals"),
];

/// The layout, in pixels.
const WIDTH: usize = 760;
const BARS_LEFT: usize = 190;
const BAR_LENGTH_MAX: f64 = 420.0;
const ROWS_TOP: usize = 48;
const ROW_HEIGHT: usize = 44;
const BAR_HEIGHT: usize = 16;

const OURS: &str = "#1f6feb";
const ETCD: &str = "#8c959f";

/// The chart of those loads that were measured for both programs.
pub fn svg(lines: &[Line]) -> String {
    let rates = |&(load, label): &(&str, &'static str)| {
        let line = lines.iter().find(|line| line.load == load && line.unit == Unit::PerSecond)?;
        Some((label, line.ours?, line.etcd.filter(|rate| *rate > 0.0)?))
    };
    let rows: Vec<_> = LOADS.iter().filter_map(rates).collect();
    let unit = BAR_LENGTH_MAX / rows.iter().map(|(_, ours, etcd)| ours / etcd).fold(1.0, f64::max);
    let height = ROWS_TOP + rows.len() * ROW_HEIGHT;
    let mut parts = vec![
        format!(
            r##"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" font-family="sans-serif" font-size="13" fill="#1f2328">"##
        ),
        r#"<rect width="100%" height="100%" fill="white"/>"#.to_owned(),
        r#"<text x="12" y="25" font-weight="bold">Operations per second</text>"#.to_owned(),
        bar(BARS_LEFT, 12, 16.0, OURS, "Quorate"),
        bar(BARS_LEFT + 100, 12, 16.0, ETCD, "etcd"),
    ];
    for (row, (label, ours, etcd)) in rows.into_iter().enumerate() {
        let top = ROWS_TOP + row * ROW_HEIGHT;
        let text = format!("{} ({:.1} times)", number(ours, Unit::PerSecond), ours / etcd);
        parts.push(format!(r#"<text x="12" y="{}">{label}</text>"#, top + BAR_HEIGHT + 5));
        parts.push(bar(BARS_LEFT, top, unit * ours / etcd, OURS, &text));
        parts.push(bar(BARS_LEFT, top + BAR_HEIGHT + 1, unit, ETCD, &number(etcd, Unit::PerSecond)));
    }
    parts.join("\n") + "\n</svg>\n"
}

/// A bar, with a text at its end.
fn bar(left: usize, top: usize, length: f64, colour: &str, text: &str) -> String {
    let (x, y) = (left as f64 + length + 6.0, top + BAR_HEIGHT - 3);
    format!(
        r#"<rect x="{left}" y="{top}" width="{length:.0}" height="{BAR_HEIGHT}" fill="{colour}"/><text x="{x:.0}" y="{y}">{text}</text>"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figure::{Measurement, Sample, Side, lines};

    #[test]
    fn the_bars_show_the_ratio_of_each_load_that_both_programs_have() {
        let sample = |load: &'static str, side, rate| Sample {
            round: 1,
            side,
            load,
            measurement: Measurement { rate, ..Measurement::default() },
        };
        let both =
            |&(load, _): &(&'static str, &str)| [sample(load, Side::Ours, 6000.0), sample(load, Side::Etcd, 1000.0)];
        let mut samples: Vec<Sample> = LOADS.iter().flat_map(both).collect();
        assert_eq!(svg(&lines(&samples)).matches("6,000 (6.0 times)").count(), LOADS.len());
        samples.truncate(3);
        let chart = svg(&lines(&samples));
        assert_eq!([r#"width="420""#, r#"width="70""#, "TLS"].map(|part| chart.matches(part).count()), [1, 1, 0]);
    }
}
