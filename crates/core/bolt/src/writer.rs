//! Writes a bbolt image from its first byte to its last, in two passes over the same pairs.
//!
//! The first page of the file points to the root, whose position is known last. So the first pass ([`Planner`]) takes
//! only sizes and counts pages, which also gives the total size. The second pass ([`Writer`]) takes the pairs and emits
//! the pages sequentially. The first pass holds a few numbers per tree level in memory, the second one open page per
//! level, and both a few numbers per bucket.

use std::collections::BTreeMap;
use std::io;

use crate::page::{
    BUCKET_HEADER_BYTES, ELEMENT_BYTES, ELEMENT_IS_BUCKET, FLAG_BRANCH, FLAG_FREELIST, FLAG_LEAF, Meta,
    PAGE_BYTES_RANGE, PAGE_HEADER_BYTES, header,
};
use crate::shape::{Closed, Shape};
use crate::{Error, KEY_BYTES_MAX, PAGE_BYTES, VALUE_BYTES_MAX};

/// The page of the (empty) freelist, after the two meta pages.
const FREELIST_PAGE: u64 = 2;

/// Value of a bucket without pairs: its header and an empty leaf page, inline.
const EMPTY_BUCKET_BYTES: usize = BUCKET_HEADER_BYTES + PAGE_HEADER_BYTES;

/// Pages are collected until they have this size, so that a sink needs no buffer of its own.
const BATCH_BYTES: usize = 128 << 10;

/// The first pass: takes the sizes of the pairs and counts pages.
#[derive(Debug)]
pub struct Planner {
    page_bytes: usize,
    next_page: u64,
    open: Option<(Vec<u8>, Shape)>,
    /// Finished buckets and the sizes of their values in the root.
    done: BTreeMap<Vec<u8>, usize>,
    pairs: u64,
    closed: Vec<Closed>,
}

/// The layout of an image, which the second pass must reproduce.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    page_bytes: usize,
    root: u64,
    high_water: u64,
    pairs: u64,
}

impl Default for Planner {
    fn default() -> Planner {
        Planner::new()
    }
}

impl Planner {
    /// A plan with etcd's usual pages of 4096 bytes.
    pub fn new() -> Planner {
        Planner::with_page_bytes(PAGE_BYTES)
    }

    /// A plan with another page size: a power of two from 1 KiB to 16 MiB.
    ///
    /// # Panics
    /// With any other size.
    pub fn with_page_bytes(page_bytes: usize) -> Planner {
        assert!(
            page_bytes.is_power_of_two() && PAGE_BYTES_RANGE.contains(&page_bytes),
            "a page cannot have {page_bytes} bytes"
        );
        Planner {
            page_bytes,
            next_page: FREELIST_PAGE + 1,
            open: None,
            done: BTreeMap::new(),
            pairs: 0,
            closed: Vec::new(),
        }
    }

    /// Starts a bucket for the pairs that follow. Buckets may come in any order, but both passes must use the same one.
    pub fn bucket(&mut self, name: &[u8]) -> Result<(), Error> {
        self.end_bucket();
        check_name(name, self.done.contains_key(name))?;
        let shape = Shape::new(self.page_bytes, self.next_page);
        self.open = Some((name.to_vec(), shape));
        Ok(())
    }

    /// Adds the bucket's next pair to the plan, given its key and value sizes in bytes. Pairs must come in key order.
    pub fn entry(&mut self, key_bytes: usize, value_bytes: usize) -> Result<(), Error> {
        check_sizes(key_bytes, value_bytes)?;
        let (_, shape) = self.open.as_mut().ok_or_else(no_bucket)?;
        self.closed.clear();
        shape.add(key_bytes, value_bytes, &mut self.closed);
        self.pairs += 1;
        Ok(())
    }

    /// Returns the plan. Call it after the last pair.
    pub fn finish(mut self) -> Plan {
        self.end_bucket();
        let mut root = Shape::new(self.page_bytes, self.next_page);
        for (name, value_bytes) in &self.done {
            root.add(name.len(), *value_bytes, &mut self.closed);
        }
        // An image without buckets has an empty leaf for a root.
        let (root, high_water) = match root.finish(&mut self.closed) {
            Some(page) => (page, root.next_page()),
            None => (self.next_page, self.next_page + 1),
        };
        Plan { page_bytes: self.page_bytes, root, high_water, pairs: self.pairs }
    }

    fn end_bucket(&mut self) {
        if let Some((name, mut shape)) = self.open.take() {
            let root = shape.finish(&mut self.closed);
            self.next_page = shape.next_page();
            let value_bytes = root.map_or(EMPTY_BUCKET_BYTES, |_| BUCKET_HEADER_BYTES);
            self.done.insert(name, value_bytes);
        }
    }
}

impl Plan {
    /// Bytes of the whole image.
    pub fn size_bytes(&self) -> u64 {
        self.high_water * self.page_bytes as u64
    }

    /// Begins the second pass. Every byte goes to `sink`, in order, in pieces of whole pages. All but the first and the
    /// last piece have at least 128 KiB.
    pub fn write<W: FnMut(&[u8]) -> io::Result<()>>(&self, mut sink: W) -> Result<Writer<W>, Error> {
        let mut pages = Vec::new();
        for number in [0, 1] {
            let meta = Meta {
                page_bytes: self.page_bytes,
                root: self.root,
                sequence: 0,
                freelist: FREELIST_PAGE,
                high_water: self.high_water,
                transaction: number,
            };
            pages.extend(meta.encode(number));
        }
        push_empty_page(&mut pages, FREELIST_PAGE, FLAG_FREELIST, self.page_bytes);
        sink(&pages)?;
        Ok(Writer {
            plan: self.clone(),
            sink,
            batch: Vec::new(),
            next_page: FREELIST_PAGE + 1,
            open: None,
            done: BTreeMap::new(),
            pairs: 0,
        })
    }
}

/// The second pass: takes the pairs and emits pages.
#[derive(Debug)]
pub struct Writer<W> {
    plan: Plan,
    sink: W,
    /// Complete pages that the sink has not received yet.
    batch: Vec<u8>,
    next_page: u64,
    open: Option<(Vec<u8>, Tree)>,
    /// Finished buckets and their values in the root.
    done: BTreeMap<Vec<u8>, Vec<u8>>,
    pairs: u64,
}

impl<W: FnMut(&[u8]) -> io::Result<()>> Writer<W> {
    /// Begins the next bucket of the plan.
    pub fn bucket(&mut self, name: &[u8]) -> Result<(), Error> {
        self.end_bucket();
        check_name(name, self.done.contains_key(name))?;
        let tree = Tree::new(self.plan.page_bytes, self.next_page, 0);
        self.open = Some((name.to_vec(), tree));
        Ok(())
    }

    /// Writes the next pair. Keys of a bucket must ascend.
    pub fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        check_sizes(key.len(), value.len())?;
        if self.pairs == self.plan.pairs {
            return Err(Error::PlanMismatch("more pairs than were planned".into()));
        }
        let (_, tree) = self.open.as_mut().ok_or_else(no_bucket)?;
        tree.add(key, value, &mut self.batch)?;
        self.pairs += 1;
        if self.batch.len() >= BATCH_BYTES {
            (self.sink)(&self.batch)?;
            self.batch.clear();
        }
        Ok(())
    }

    /// Writes the root. The image is complete when this returns without an error.
    pub fn finish(mut self) -> Result<(), Error> {
        self.end_bucket();
        let mut tree = Tree::new(self.plan.page_bytes, self.next_page, ELEMENT_IS_BUCKET);
        for (name, value) in &self.done {
            tree.add(name, value, &mut self.batch)?;
        }
        let (root, high_water) = match tree.finish(&mut self.batch) {
            Some(page) => (page, tree.shape.next_page()),
            None => {
                push_empty_page(&mut self.batch, self.next_page, FLAG_LEAF, self.plan.page_bytes);
                (self.next_page, self.next_page + 1)
            }
        };
        let actual = Plan { page_bytes: self.plan.page_bytes, root, high_water, pairs: self.pairs };
        if actual != self.plan {
            return Err(Error::PlanMismatch(format!(
                "{} pairs in {} pages were planned, {} in {} were written",
                self.plan.pairs, self.plan.high_water, actual.pairs, actual.high_water
            )));
        }
        Ok((self.sink)(&self.batch)?)
    }

    fn end_bucket(&mut self) {
        let Some((name, mut tree)) = self.open.take() else { return };
        let root = tree.finish(&mut self.batch);
        self.next_page = tree.shape.next_page();
        // Root page and sequence; no root page means that an (empty) leaf page follows.
        let mut value = root.unwrap_or(0).to_le_bytes().to_vec();
        value.extend(0u64.to_le_bytes());
        if root.is_none() {
            value.extend(header(0, FLAG_LEAF, 0, 0));
        }
        self.done.insert(name, value);
    }
}

/// A tree being written. `shape` determines the page boundaries, and `open` buffers the bytes.
#[derive(Debug)]
struct Tree {
    page_bytes: usize,
    shape: Shape,
    /// From the leaves up.
    open: Vec<OpenPage>,
    /// Flags of every leaf element.
    flags: u32,
    last_key: Vec<u8>,
    closed: Vec<Closed>,
}

/// The buffered elements of a page that is not full yet.
#[derive(Debug, Default)]
struct OpenPage {
    /// Size of the key, then the size of the value (in a leaf) or the page of the child.
    elements: Vec<(u32, u64)>,
    /// Keys and values, one after the other.
    data: Vec<u8>,
}

impl Tree {
    fn new(page_bytes: usize, next_page: u64, flags: u32) -> Tree {
        Tree {
            page_bytes,
            shape: Shape::new(page_bytes, next_page),
            open: Vec::new(),
            flags,
            last_key: Vec::new(),
            closed: Vec::new(),
        }
    }

    fn add(&mut self, key: &[u8], value: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        if key <= &self.last_key[..] {
            return Err(Error::Refused("keys are not in order".into()));
        }
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        self.shape.add(key.len(), value.len(), &mut self.closed);
        self.emit(out);
        self.put(0, key, value.len() as u64, value);
        Ok(())
    }

    /// Emits the open pages and returns the number of the root; `None` if nothing was added.
    fn finish(&mut self, out: &mut Vec<u8>) -> Option<u64> {
        let root = self.shape.finish(&mut self.closed);
        self.emit(out);
        root
    }

    fn put(&mut self, level: usize, key: &[u8], number: u64, value: &[u8]) {
        if self.open.len() == level {
            self.open.push(OpenPage::default());
        }
        let open = &mut self.open[level];
        open.elements.push((key.len() as u32, number));
        open.data.extend_from_slice(key);
        open.data.extend_from_slice(value);
    }

    /// Emits the closed pages and adds each to its parent. The root's parent is never emitted.
    fn emit(&mut self, out: &mut Vec<u8>) {
        for index in 0..self.closed.len() {
            let closed = self.closed[index];
            let mut full = std::mem::take(&mut self.open[closed.level]);
            self.encode(&full, closed, out);
            let first_key_bytes = full.elements[0].0 as usize;
            self.put(closed.level + 1, &full.data[..first_key_bytes], closed.page, &[]);
            // The next page of this level reuses the buffers.
            full.elements.clear();
            full.data.clear();
            self.open[closed.level] = full;
        }
        self.closed.clear();
    }

    /// Appends one page, overflow included, to `out`.
    fn encode(&self, full: &OpenPage, closed: Closed, out: &mut Vec<u8>) {
        let is_leaf = closed.level == 0;
        let flags = if is_leaf { FLAG_LEAF } else { FLAG_BRANCH };
        let count = u16::try_from(full.elements.len()).expect("the element count of a page fits in 16 bits");
        let start = out.len();
        let overflow = (closed.run - 1) as u32;
        out.extend(header(closed.page, flags, count, overflow));
        let mut data_start = out.len() + full.elements.len() * ELEMENT_BYTES;
        for (key_bytes, number) in &full.elements {
            // Positions count from the element itself.
            let position = (data_start - out.len()) as u32;
            if is_leaf {
                out.extend(self.flags.to_le_bytes());
                out.extend(position.to_le_bytes());
                out.extend(key_bytes.to_le_bytes());
                out.extend((*number as u32).to_le_bytes());
                data_start += *key_bytes as usize + *number as usize;
            } else {
                out.extend(position.to_le_bytes());
                out.extend(key_bytes.to_le_bytes());
                out.extend(number.to_le_bytes());
                data_start += *key_bytes as usize;
            }
        }
        out.extend_from_slice(&full.data);
        let end = start + closed.run as usize * self.page_bytes;
        assert!(out.len() <= end, "the page fits in its planned size");
        out.resize(end, 0);
    }
}

fn push_empty_page(out: &mut Vec<u8>, number: u64, flags: u16, page_bytes: usize) {
    let end = out.len() + page_bytes;
    out.extend(header(number, flags, 0, 0));
    out.resize(end, 0);
}

fn check_name(name: &[u8], is_taken: bool) -> Result<(), Error> {
    if is_taken {
        let name = String::from_utf8_lossy(name);
        return Err(Error::Refused(format!("two buckets named {name:?}")));
    }
    check_sizes(name.len(), 0)
}

fn check_sizes(key_bytes: usize, value_bytes: usize) -> Result<(), Error> {
    let refused = |what: &str| Err(Error::Refused(what.into()));
    if key_bytes == 0 {
        return refused("an empty key");
    }
    if key_bytes > KEY_BYTES_MAX {
        return refused("a key of more than 32 KiB");
    }
    if value_bytes > VALUE_BYTES_MAX {
        return refused("a value of 2 GiB or more");
    }
    Ok(())
}

fn no_bucket() -> Error {
    Error::Refused("a pair outside of all buckets".into())
}
