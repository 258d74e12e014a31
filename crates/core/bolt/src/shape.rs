//! The shape of a tree that is filled in key order: which pairs share a page, and which number each page gets.
//!
//! Both passes use [`Shape`], so they cannot disagree. It works on sizes only and tracks one open page per level, so
//! its memory use depends on the height of the tree, not on the number of pairs.

use crate::page::{ELEMENT_BYTES, PAGE_HEADER_BYTES};

/// A page is closed only if at most one part in this many is padding. Until then it grows by overflow pages. Otherwise
/// values of 4 KiB would take twice their size. bbolt splits a long page when it changes it.
const PADDING_DIVISOR: usize = 16;

/// Elements of a page are counted in 16 bits.
const ELEMENTS_MAX: usize = u16::MAX as usize;

/// One tree.
#[derive(Debug)]
pub(crate) struct Shape {
    page_bytes: usize,
    /// From the leaves up.
    levels: Vec<Level>,
    next_page: u64,
}

/// The page being filled on one level.
#[derive(Debug, Default)]
struct Level {
    used_bytes: usize,
    count: usize,
    first_key_bytes: usize,
}

/// A page that is complete. Its number is the next one in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Closed {
    /// 0 is a leaf.
    pub level: usize,
    pub page: u64,
    /// How many pages long it is, overflow included.
    pub run: u64,
}

impl Shape {
    /// A tree whose first page will be `next_page`.
    pub fn new(page_bytes: usize, next_page: u64) -> Shape {
        Shape { page_bytes, levels: Vec::new(), next_page }
    }

    /// The first unassigned page number.
    pub fn next_page(&self) -> u64 {
        self.next_page
    }

    /// Adds the next pair. Pages that must be closed *before* it are pushed to `closed`, parents first, so that the
    /// parent of a closed page always has space for it.
    pub fn add(&mut self, key_bytes: usize, value_bytes: usize, closed: &mut Vec<Closed>) {
        let size = ELEMENT_BYTES + key_bytes + value_bytes;
        if self.is_full(0, size) {
            self.close(0, closed);
        }
        self.put(0, size, key_bytes);
    }

    /// Closes all open pages, children first, and returns the page number of the root, which is closed last. Returns
    /// `None` for an empty tree.
    pub fn finish(&mut self, closed: &mut Vec<Closed>) -> Option<u64> {
        for level in 0.. {
            if level + 1 >= self.levels.len() {
                break;
            }
            self.close(level, closed);
        }
        let root = self.levels.len().checked_sub(1)?;
        Some(self.number(root, closed))
    }

    fn is_full(&self, level: usize, size: usize) -> bool {
        // A branch has at least two children, however long their keys are. Otherwise the levels would never narrow to a
        // root.
        let least = if level == 0 { 1 } else { 2 };
        self.levels.get(level).is_some_and(|open| {
            let used_bytes = PAGE_HEADER_BYTES + open.used_bytes;
            let run_bytes = used_bytes.next_multiple_of(self.page_bytes);
            let padding = run_bytes - used_bytes;
            let is_filled = size > padding && padding <= run_bytes / PADDING_DIVISOR;
            open.count >= least && (is_filled || open.count == ELEMENTS_MAX)
        })
    }

    fn put(&mut self, level: usize, size: usize, key_bytes: usize) {
        if self.levels.len() == level {
            self.levels.push(Level::default());
        }
        let open = &mut self.levels[level];
        if open.count == 0 {
            open.first_key_bytes = key_bytes;
        }
        open.count += 1;
        open.used_bytes += size;
    }

    fn close(&mut self, level: usize, closed: &mut Vec<Closed>) {
        let key_bytes = self.levels[level].first_key_bytes;
        let size = ELEMENT_BYTES + key_bytes;
        if self.is_full(level + 1, size) {
            self.close(level + 1, closed);
        }
        self.number(level, closed);
        self.put(level + 1, size, key_bytes);
    }

    /// Gives the open page of a level its number and opens the next.
    fn number(&mut self, level: usize, closed: &mut Vec<Closed>) -> u64 {
        let full = std::mem::take(&mut self.levels[level]);
        assert!(full.count > 0, "an empty page is never closed");
        let page = self.next_page;
        let run = (PAGE_HEADER_BYTES + full.used_bytes).div_ceil(self.page_bytes) as u64;
        self.next_page += run;
        closed.push(Closed { level, page, run });
        page
    }
}
