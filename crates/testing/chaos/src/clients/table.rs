//! Formats the counts of all columns, and compares Quorate's with etcd's.

use super::count::{Count, Counts, NAMES, NEW_CLIENTS, STALE_READS};
use crate::columns::Column;

/// Libraries choose members at random, so two counts may differ by this many standard deviations.
const DEVIATIONS_MAX: f64 = 3.0;
/// Without a majority, the end of the failures also depends on an election and on the phase of a reconnection delay.
/// This share of the calls is about three seconds of them.
const PHASE_SHARE: f64 = 0.1;

/// The counts of each client in one column.
pub struct Measured {
    pub column: Column,
    pub ours: Vec<Counts>,
    pub etcd: Vec<Counts>,
}

impl Measured {
    /// One message for each count that is worse than etcd's.
    pub fn violations(&self, clients: &[&str]) -> Vec<String> {
        let mut messages = Vec::new();
        for ((client, ours), etcd) in clients.iter().zip(&self.ours).zip(&self.etcd) {
            for ((name, &ours), &etcd) in NAMES.iter().zip(ours).zip(etcd) {
                if is_worse(self.column, name, ours, etcd) {
                    let (column, Count { bad, all }) = (self.column.name(), ours);
                    messages.push(format!("{column}, {client}: {bad} {name} of {all}, and {} with etcd", etcd.bad));
                }
            }
        }
        messages
    }

    fn cell(&self, row: usize) -> String {
        let counts = NAMES.iter().zip(self.ours[row]).zip(self.etcd[row]).map(|((name, ours), etcd)| {
            let mark = if is_worse(self.column, name, ours, etcd) { "**" } else { "" };
            format!("{mark}{}/{}{mark}", ours.bad, etcd.bad)
        });
        counts.collect::<Vec<_>>().join(" ")
    }
}

/// The table in Markdown, with its legend.
pub fn format(clients: &[&str], columns: &[Measured], has_tls: bool) -> String {
    let line = |first: &str, cell: &dyn Fn(&Measured) -> String| {
        format!("| {first} |{}\n", columns.iter().map(|column| format!(" {} |", cell(column))).collect::<String>())
    };
    let transport = if has_tls { "With TLS" } else { "In plain text" };
    let mut text = format!("{transport}. Each cell has {}, as Quorate/etcd. Bold is worse.\n\n", NAMES.join(", "));
    text += &line("client", &|measured| measured.column.name());
    text += &line("---", &|_| "---".to_owned());
    text.extend(clients.iter().enumerate().map(|(row, client)| line(client, &|measured| measured.cell(row))));
    text
}

/// Where etcd has zero, there is no tolerance, unless that zero is chance too. Otherwise this is the test for two binomial
/// proportions.
fn is_worse(column: Column, name: &str, ours: Count, etcd: Count) -> bool {
    // In both programs, such a victim accepts new clients and serves old data to those that happen to choose it.
    let is_chance = matches!(
        (column, name),
        (Column::CutOff | Column::HungDisk, NEW_CLIENTS | STALE_READS) | (Column::Paused, STALE_READS)
    );
    if etcd.bad == 0 && !is_chance {
        return ours.bad > 0;
    }
    let all = f64::from(ours.all + etcd.all);
    let share = f64::from(ours.bad + etcd.bad) / all;
    let chance = DEVIATIONS_MAX * (all * share * (1.0 - share)).sqrt();
    let phase = if column.has_healthy_majority() { 0.0 } else { PHASE_SHARE * f64::from(ours.all) };
    f64::from(ours.bad) > f64::from(etcd.bad) + chance + phase
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_chance_is_tolerated_and_none_where_etcd_has_zero() {
        for (column, ours, etcd, all, expected) in [
            (Column::Killed, 0, 0, 240, false),
            (Column::Killed, 1, 0, 240, true),
            (Column::MajorityLost, 1, 0, 3, true),
            (Column::Paused, 80, 60, 240, false),
            (Column::Paused, 100, 60, 240, true),
            (Column::ShortLoss, 100, 60, 240, false),
            (Column::Paused, 15, 5, 20, true),
            (Column::Paused, 3, 3, 3, false),
        ] {
            let [ours, etcd] = [ours, etcd].map(|bad| Count { bad, all });
            assert_eq!(is_worse(column, NAMES[0], ours, etcd), expected, "{ours:?}, {etcd:?}");
        }
        let is_stale = |column| is_worse(column, STALE_READS, Count { bad: 1, all: 160 }, Count { bad: 0, all: 160 });
        assert_eq!([Column::Restarted, Column::Paused].map(is_stale), [true, false]);
    }
}
