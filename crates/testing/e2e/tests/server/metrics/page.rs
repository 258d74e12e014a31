//! Parses `/metrics` into families and rows.

use std::collections::{BTreeMap, BTreeSet};
use testkit::{Member, http1};

/// A family: its type, its help text, and its values by `name{labels}`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Family {
    pub kind: String,
    pub help: String,
    pub rows: BTreeMap<String, f64>,
}

/// All families by name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page(pub BTreeMap<String, Family>);

impl Page {
    /// Fetches the metrics of a running member.
    pub async fn of(member: &Member) -> Option<Page> {
        let page = http1::try_get(member.client_port, "/metrics").await.ok()?;
        assert_eq!(page.status, 200, "{page:?}");
        Some(Page::read(&page.text()))
    }

    pub fn read(text: &str) -> Page {
        let mut families: BTreeMap<String, Family> = BTreeMap::new();
        let mut present = String::new();
        for line in text.lines() {
            if let Some(comment) = line.strip_prefix("# ") {
                let mut parts = comment.splitn(3, ' ');
                let (what, name, text) = (parts.next(), parts.next().expect("a name"), parts.next().expect("a text"));
                let family = families.entry(name.to_owned()).or_default();
                match what {
                    Some("TYPE") => family.kind = text.to_owned(),
                    _ => family.help = text.to_owned(),
                }
                present = name.to_owned();
            } else {
                let (row, number) = line.rsplit_once(' ').expect("a number after the last space");
                let number = number.parse().unwrap_or_else(|_| panic!("a number: {line}"));
                assert!(row.starts_with(&present), "{row} is listed under {present}");
                let twice = families.get_mut(&present).expect("a family").rows.insert(row.to_owned(), number);
                assert_eq!(twice, None, "{row} occurs once");
            }
        }
        Page(families)
    }

    /// Merges in the metrics of another member.
    pub fn join(&mut self, other: Page) {
        for (name, family) in other.0 {
            let mine = self.0.entry(name).or_insert_with(|| Family { rows: BTreeMap::new(), ..family.clone() });
            mine.rows.extend(family.rows);
        }
    }

    /// The value of a row, `name{labels}`.
    pub fn value(&self, row: &str) -> Option<f64> {
        let name = row.split('{').next().unwrap_or(row);
        let parts = ["", "_count", "_sum", "_bucket"].into_iter();
        parts.filter_map(|part| self.0.get(name.strip_suffix(part)?)?.rows.get(row)).next().copied()
    }
}

impl Family {
    /// The names of its rows' labels, without the bound of a bucket.
    pub fn labels(&self) -> BTreeSet<&str> {
        self.rows.keys().flat_map(|row| labels(row)).map(|(name, _)| name).filter(|name| *name != "le").collect()
    }

    /// The bounds of its buckets, ascending, without the infinite one.
    pub fn bounds(&self) -> Vec<f64> {
        let bounds = self.rows.keys().flat_map(|row| labels(row)).filter(|(name, _)| *name == "le");
        let mut bounds: Vec<f64> = bounds.map(|(_, bound)| bound.parse().expect("a number")).collect();
        bounds.sort_by(f64::total_cmp);
        bounds.dedup();
        bounds.retain(|bound| bound.is_finite());
        bounds
    }
}

/// The labels of a row. No value in these tests has a quotation mark.
pub fn labels(row: &str) -> impl Iterator<Item = (&str, &str)> {
    let inside = row.split_once('{').map_or("", |(_, labels)| labels.trim_end_matches('}'));
    inside.split_terminator("\",").filter_map(|pair| pair.trim_end_matches('"').split_once("=\""))
}
