//! `--write-out=table`, for tabular results.

use tabled::builder::Builder;
use tabled::settings::object::Rows;
use tabled::settings::peaker::Priority;
use tabled::settings::{Alignment, Modify, Style, Width};

use super::style::unsupported;
use super::{Answer, rows};
use crate::fail::Result;
use crate::out;

/// The last column is not cut to fewer characters.
const LAST_COLUMN_MIN: usize = 20;

/// The answer as a table.
pub fn text(answer: &Answer) -> Result<String> {
    match answer {
        Answer::Members(response) => Ok(draw(rows::members(response))),
        Answer::Health(all) => Ok(draw(rows::healths(all))),
        Answer::Status(all) => Ok(draw(rows::statuses(all))),
        Answer::HashKv(all) => Ok(draw(rows::hashes(all))),
        _ => Err(unsupported("table")),
    }
}

/// Draws a table with centred upper-case titles and right-aligned cells. It fits the terminal, if there is one.
pub fn draw(table: rows::Table) -> String {
    draw_within(&table, out::width(std::io::stdout()))
}

fn draw_within(table: &rows::Table, width: Option<usize>) -> String {
    let titles: Vec<String> = table.titles.iter().map(|title| title.to_uppercase().replace('_', " ")).collect();
    let mut drawn = Builder::from_iter([&titles].into_iter().chain(&table.rows)).build();
    if table.rows.is_empty() {
        // The line under the titles would take the place of the lower border.
        drawn.with(Style::sharp().remove_horizontals());
    } else {
        drawn.with(Style::sharp());
    }
    drawn.with(Alignment::right()).with(Modify::new(Rows::first()).with(Alignment::center()));
    let Some(width) = width.filter(|width| drawn.total_width() > *width) else { return format!("{drawn}\n") };
    // A wide table is turned, so that each row becomes a column. Columns that do not fit go to further tables.
    let turned = |rows: &[Vec<String>]| {
        let line = |at: usize| [&titles].into_iter().chain(rows).map(move |row| row[at].clone());
        let mut turned = Builder::from_iter((0..titles.len()).map(line)).build();
        turned.with(Style::sharp());
        turned
    };
    let (mut text, mut rest) = (String::new(), table.rows.as_slice());
    while text.is_empty() || !rest.is_empty() {
        let fitting = (2..=rest.len()).take_while(|count| turned(&rest[..*count]).total_width() <= width).last();
        let (rows, others) = rest.split_at(fitting.unwrap_or(rest.len().min(1)));
        text += &format!("{}\n", turned(rows).with(Width::wrap(width).priority(Priority::max(false))));
        rest = others;
    }
    text
}

/// Aligned columns without borders. The first column is aligned left if `has_names`, the last always, and the others
/// right. On a terminal, the last is cut to fit. If that is not enough, the table is drawn and turned.
pub fn columns(table: rows::Table, has_names: bool) -> String {
    let titles = table.titles.iter().map(|title| title.to_uppercase()).collect();
    let lines: Vec<Vec<String>> = [titles].into_iter().chain(table.rows.iter().cloned()).collect();
    let widest = |at: usize| lines.iter().map(|line| line[at].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..table.titles.len() - 1).map(widest).collect();
    let terminal = out::width(std::io::stdout()).unwrap_or(usize::MAX);
    if widths.iter().map(|width| width + 2).sum::<usize>() + widest(widths.len()).min(LAST_COLUMN_MIN) > terminal {
        return draw(table);
    }
    let format_line = |line: &Vec<String>| {
        let cell = |(at, (cell, &width)): (usize, (&String, &usize))| {
            let padding = " ".repeat(width - cell.chars().count());
            if at == 0 && has_names { format!("{cell}{padding}  ") } else { format!("{padding}{cell}  ") }
        };
        let start: String = line.iter().zip(&widths).enumerate().map(cell).collect();
        let last = cut(&line[widths.len()], terminal - start.chars().count());
        format!("{}\n", (start + &last).trim_end())
    };
    lines.iter().map(format_line).collect()
}

/// The text, or its beginning and `…`, in at most this many characters.
pub fn cut(text: &str, characters: usize) -> String {
    match text.chars().nth(characters) {
        None => text.to_owned(),
        Some(_) => text.chars().take(characters.saturating_sub(1)).chain(['…']).collect(),
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{Member, MemberListResponse, RangeResponse};

    use super::*;

    #[test]
    fn members_look_like_etcdctl_3_7() {
        let answer = Answer::Members(MemberListResponse {
            members: vec![Member {
                id: 0x8e9e_05c5_2164_694d,
                name: "m1".into(),
                peer_urls: vec!["http://localhost:2380".into()],
                client_urls: vec!["http://localhost:2379".into()],
                is_learner: false,
            }],
            ..MemberListResponse::default()
        });
        let expected = "\
┌──────────────────┬─────────┬──────┬───────────────────────┬───────────────────────┬────────────┐
│        ID        │ STATUS  │ NAME │      PEER ADDRS       │     CLIENT ADDRS      │ IS LEARNER │
├──────────────────┼─────────┼──────┼───────────────────────┼───────────────────────┼────────────┤
│ 8e9e05c52164694d │ started │   m1 │ http://localhost:2380 │ http://localhost:2379 │      false │
└──────────────────┴─────────┴──────┴───────────────────────┴───────────────────────┴────────────┘
";
        assert_eq!(text(&answer).unwrap(), expected);
    }

    #[test]
    fn a_table_without_rows_has_a_bottom_border() {
        let expected = "\
┌──────────┬──────┬───────────────┐
│ ENDPOINT │ HASH │ HASH REVISION │
└──────────┴──────┴───────────────┘
";
        assert_eq!(text(&Answer::HashKv(Vec::new())).unwrap(), expected);
    }

    #[test]
    fn a_wide_table_is_turned_and_split_to_fit() {
        let row = |name: &str| vec![name.to_owned(), "x".repeat(12), "y".repeat(12), "z".repeat(12)];
        let table = rows::Table { titles: vec!["name", "a", "b", "c"], rows: ["m1", "m2", "m3"].map(row).into() };
        for (width, tables) in [(80, 1), (50, 2), (25, 3), (16, 3)] {
            let text = draw_within(&table, Some(width));
            assert!(text.lines().all(|line| line.chars().count() <= width), "{text}");
            assert_eq!((text.matches('┌').count(), text.matches('z').count()), (tables, 36), "{text}");
        }
    }

    #[test]
    fn ranges_are_not_supported() {
        let failure = text(&Answer::Get(RangeResponse::default())).unwrap_err();
        assert_eq!(failure.text.as_deref(), Some("table not supported as output format"));
    }
}
