//! Adds up keys by prefix. Memory is bounded by the rows that are returned, however many keys there are.

use std::cmp::Reverse;

use memchr::memmem::Finder;
use proto::quoratepb::{UsageRequest, UsageResponse, UsageRow};

/// The maximum number of rows in a response.
const ROWS_MAX: usize = 10_000;
/// The rows of a response end early when their names exceed this size.
const NAME_BYTES_MAX: usize = 1 << 20;
/// Deeper levels get no rows.
const DEPTH_MAX: usize = 64;

/// The sizes of the keys that have been added.
pub struct Usage {
    request: UsageRequest,
    filter: Finder<'static>,
    limit: usize,
    total: Sums,
    /// The innermost prefix of the previous key.
    path: Vec<u8>,
    /// The length and the sums of each prefix of the previous key, outermost first.
    open: Vec<(usize, Sums)>,
    /// The candidates for the response, and the size of their names.
    rows: Vec<UsageRow>,
    name_bytes: usize,
    /// The best row that has been dropped. No worse one can be in the response.
    cutoff: Option<UsageRow>,
    offered: u64,
}

#[derive(Clone, Copy, Default)]
struct Sums {
    keys: u64,
    bytes: u64,
    versions: u64,
}

/// What the name of a row stands for.
enum Scope {
    Key,
    Prefix,
}

impl Sums {
    fn add(&mut self, other: Sums) {
        self.keys += other.keys;
        self.bytes += other.bytes;
        self.versions = self.versions.saturating_add(other.versions);
    }

    fn row(self, name: &[u8], scope: Scope) -> UsageRow {
        let is_prefix = matches!(scope, Scope::Prefix);
        UsageRow { name: name.to_vec().into(), is_prefix, keys: self.keys, bytes: self.bytes, versions: self.versions }
    }
}

impl Usage {
    /// No keys yet.
    pub fn new(request: UsageRequest) -> Usage {
        Usage {
            filter: Finder::new(&lower_case(&request.contains)).into_owned(),
            limit: if request.limit == 0 { ROWS_MAX } else { ROWS_MAX.min(request.limit as usize) },
            request,
            total: Sums::default(),
            path: Vec::new(),
            open: Vec::new(),
            rows: Vec::new(),
            name_bytes: 0,
            cutoff: None,
            offered: 0,
        }
    }

    fn matches(&self, key: &[u8]) -> bool {
        self.request.contains.is_empty() || self.filter.find(&lower_case(key)).is_some()
    }

    /// Adds a key with the size of its record and its version. Keys must ascend. Those without the prefix are ignored.
    pub fn add(&mut self, key: &[u8], bytes: u64, version: i64) {
        if !key.starts_with(&self.request.prefix) || !self.matches(key) {
            return;
        }
        while self.open.last().is_some_and(|(length, _)| !key.starts_with(&self.path[..*length])) {
            self.close();
        }
        let depth = DEPTH_MAX.min(self.request.depth as usize);
        while self.open.len() < depth {
            let from = self.open.last().map_or(self.request.prefix.len() + 1, |(length, _)| *length);
            let Some(end) = level_end(key, from) else { break };
            self.path.clear();
            self.path.extend_from_slice(&key[..end]);
            self.open.push((end, Sums::default()));
        }
        let sums = Sums { keys: 1, bytes, versions: version.unsigned_abs() };
        self.innermost().add(sums);
        if depth == 0 || self.open.len() < depth {
            self.offer(key, Scope::Key, sums);
        }
    }

    /// The response, without a header.
    pub fn finish(mut self) -> UsageResponse {
        while !self.open.is_empty() {
            self.close();
        }
        self.shrink();
        UsageResponse {
            header: None,
            total: Some(self.total.row(&self.request.prefix, Scope::Prefix)),
            omitted: self.offered - self.rows.len() as u64,
            next: self.cutoff.filter(|_| !self.request.largest_first).map(|row| row.name).unwrap_or_default(),
            rows: self.rows,
            is_history: self.request.history,
            is_partial: false,
        }
    }

    fn innermost(&mut self) -> &mut Sums {
        self.open.last_mut().map_or(&mut self.total, |(_, sums)| sums)
    }

    fn close(&mut self) {
        let (length, sums) = self.open.pop().expect("a prefix is open");
        self.innermost().add(sums);
        let path = std::mem::take(&mut self.path);
        self.offer(&path[..length], Scope::Prefix, sums);
        self.path = path;
    }

    fn offer(&mut self, name: &[u8], scope: Scope, sums: Sums) {
        if name < &self.request.start[..] {
            return;
        }
        self.offered += 1;
        let by_size = self.request.largest_first;
        let is_worse = |cutoff: &UsageRow| rank(by_size, sums.bytes, name) > rank(by_size, cutoff.bytes, &cutoff.name);
        if self.cutoff.as_ref().is_some_and(is_worse) {
            return;
        }
        self.rows.push(sums.row(name, scope));
        self.name_bytes += name.len();
        if self.rows.len() > 2 * self.limit || self.name_bytes > 4 * NAME_BYTES_MAX {
            self.shrink();
        }
    }

    /// Sorts the candidates, and keeps those that fit into a response.
    fn shrink(&mut self) {
        let by_size = self.request.largest_first;
        self.rows.sort_by(|a, b| rank(by_size, a.bytes, &a.name).cmp(&rank(by_size, b.bytes, &b.name)));
        let mut kept = 0;
        self.name_bytes = 0;
        while kept < self.limit.min(self.rows.len()) && self.name_bytes < NAME_BYTES_MAX {
            self.name_bytes += self.rows[kept].name.len();
            kept += 1;
        }
        if let Some(best) = self.rows.drain(kept..).next() {
            self.cutoff = Some(best);
        }
    }
}

/// Bytes that are not UTF-8 stay as they are.
fn lower_case(bytes: &[u8]) -> Vec<u8> {
    let mut lower = Vec::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        lower.extend_from_slice(chunk.valid().to_lowercase().as_bytes());
        lower.extend_from_slice(chunk.invalid());
    }
    lower
}

/// Rows with a lower rank come first.
fn rank(by_size: bool, bytes: u64, name: &[u8]) -> (Reverse<u64>, &[u8]) {
    (Reverse(if by_size { bytes } else { 0 }), name)
}

/// The position after the first `/` at or after `from`.
fn level_end(key: &[u8], from: usize) -> Option<usize> {
    Some(from + memchr::memchr(b'/', key.get(from..)?)? + 1)
}

/// The first `depth` levels of a key. Its last part is a level too, so a key that has no more is its own prefix.
pub fn prefix_of(key: &[u8], depth: usize) -> &[u8] {
    let mut ends = std::iter::successors(level_end(key, 1), |&end| level_end(key, end));
    ends.nth(depth.saturating_sub(1)).map_or(key, |end| &key[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [(&str, u64); 7] =
        [("/a", 1), ("/a.b", 2), ("/a/", 4), ("/a/x/1", 8), ("/a/x/2", 16), ("/b/y", 32), ("c", 64)];

    fn usage(request: UsageRequest) -> UsageResponse {
        let mut usage = Usage::new(request);
        KEYS.iter().for_each(|(key, bytes)| usage.add(key.as_bytes(), *bytes, 2));
        usage.finish()
    }

    fn rows(request: UsageRequest) -> String {
        let text = |row: &UsageRow| format!("{}={}", row.name.escape_ascii(), row.bytes);
        usage(request).rows.iter().map(text).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn rows_follow_the_depth_the_prefix_and_the_filter() {
        let at = |depth| UsageRequest { depth, ..UsageRequest::default() };
        assert_eq!(rows(at(1)), "/a=1 /a.b=2 /a/=28 /b/=32 c=64");
        let largest = UsageRequest { largest_first: true, ..at(2) };
        assert_eq!(rows(largest), "c=64 /b/=32 /b/y=32 /a/=28 /a/x/=24 /a/=4 /a.b=2 /a=1");
        assert_eq!(rows(UsageRequest { prefix: "/a".into(), ..at(1) }), "/a=1 /a.b=2 /a/=4 /a/x/=24");
        assert_eq!(rows(UsageRequest { contains: "x/".into(), ..at(0) }), "/a/x/1=8 /a/x/2=16");
        assert_eq!(rows(UsageRequest { contains: "X/".into(), ..at(0) }), "/a/x/1=8 /a/x/2=16");
        let total = usage(at(3)).total.unwrap();
        assert_eq!((total.keys, total.bytes, total.versions), (7, 127, 14));
    }

    #[test]
    fn pages_of_any_size_add_up_to_the_listing() {
        for limit in 1..6 {
            let mut request = UsageRequest { depth: 1, limit, ..UsageRequest::default() };
            let mut names = Vec::new();
            for _ in 0..5_u32.div_ceil(limit) {
                let page = usage(request.clone());
                names.extend(page.rows.into_iter().map(|row| row.name));
                assert_eq!(page.omitted, 5 - names.len() as u64);
                request.start = page.next;
            }
            assert_eq!(names, ["/a", "/a.b", "/a/", "/b/", "c"]);
            assert!(request.start.is_empty());
        }
    }

    #[test]
    fn the_largest_rows_survive_any_number_of_keys() {
        let mut usage = Usage::new(UsageRequest { limit: 2, largest_first: true, ..UsageRequest::default() });
        (0..1000_u64).for_each(|number| usage.add(&number.to_be_bytes(), number * 7 % 1000, 1));
        assert!(usage.rows.len() <= 4);
        let response = usage.finish();
        assert_eq!((response.rows[0].bytes, response.rows[1].bytes, response.omitted), (999, 998, 998));
    }

    #[test]
    fn long_names_end_a_page_early() {
        let mut usage = Usage::new(UsageRequest::default());
        (0..20).for_each(|byte| usage.add(&vec![byte; NAME_BYTES_MAX / 2], 1, 1));
        let response = usage.finish();
        assert_eq!((response.rows.len(), response.next[0], response.omitted), (2, 2, 18));
    }

    #[test]
    fn a_prefix_has_whole_levels_and_may_be_the_key() {
        for (key, prefix) in [("/a/b/c/d", "/a/b/"), ("/a/b", "/a/b"), ("a/b/c", "a/b/"), ("/a", "/a"), ("", "")] {
            assert_eq!(prefix_of(key.as_bytes(), 2), prefix.as_bytes());
        }
    }
}
