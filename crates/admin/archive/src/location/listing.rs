//! Lists the objects of a location.
//!
//! A bucket lists 1,000 names for each request, one request after the other, and a week has 200,000 chunks. A timeline
//! that goes on after a page is therefore read in blocks of 1,000 sequence numbers, many at a time. For each block
//! before its newest snapshot, the archiver stores an index, which costs the server much less than a listing.
//!
//! An index does not notice a deleted object. Neither the beginning of a timeline nor its newest state depends on one.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::list::PaginatedListOptions;
use object_store::path::Path as Key;

use super::Location;
use super::bucket::Bucket;
use crate::name::{BLOCK, Label, Name, RESTORED, ROOT, TimelineId, VERSION};
use crate::{Error, Identities, Recipients};

const CONCURRENT_BLOCKS: usize = 12;

/// An entry of a listing.
pub(crate) enum Entry {
    /// An object and its size.
    Object(Name, u64),
    /// An object of another version of the format.
    OtherVersion,
    /// The object [`RESTORED`].
    Restored,
}

/// Whether a listing may rely on indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Indexes {
    Used,
    Ignored,
}

/// Paths below the location, with their sizes.
type Paths = Vec<(String, u64)>;

/// The position of a listing.
#[derive(Default)]
struct Cursor {
    prefix: String,
    /// Earlier paths are omitted, also if the store ignores this.
    after: Option<String>,
    token: Option<String>,
    used_tokens: BTreeSet<String>,
}

impl Location {
    /// Checks that the location can be listed.
    pub(crate) async fn check(&self) -> Result<(), Error> {
        match &self.bucket {
            Some(bucket) => {
                self.page(bucket, &mut Cursor { prefix: format!("{ROOT}/"), ..Cursor::default() }).await.map(drop)
            }
            None => self.list(ROOT, Indexes::Used, &mut drop).await,
        }
    }

    /// Whether it has an archive of any cluster, or the record of [`Location::mark_restored`].
    pub async fn is_used(&self) -> Result<bool, Error> {
        let mut has_objects = false;
        self.list(ROOT, Indexes::Used, &mut |_| has_objects = true).await?;
        Ok(has_objects)
    }

    /// Passes the objects below a directory to `each`, in any order. One may be passed twice.
    pub(crate) async fn list(
        &self,
        directory: &str,
        indexes: Indexes,
        each: &mut (dyn FnMut(Entry) + Send),
    ) -> Result<(), Error> {
        let mut add = |(path, bytes): (String, u64)| entry(&path, bytes).into_iter().for_each(&mut *each);
        let Some(bucket) = &self.bucket else {
            let mut files = self.objects.list(Some(&Key::from(directory)));
            while let Some(file) = files.next().await {
                match file {
                    Ok(file) => add((file.location.into(), file.size)),
                    // A file of another program.
                    Err(object_store::Error::InvalidPath { .. }) => {}
                    Err(error) => return Err(self.failed("list", error)),
                }
            }
            return Ok(());
        };
        let (mut cursor, mut may_skip) =
            (Cursor { prefix: format!("{directory}/"), ..Cursor::default() }, bucket.is_sorted);
        let mut skipped = None;
        loop {
            let page = self.page(bucket, &mut cursor).await?;
            may_skip &= page.is_sorted() && !page.is_empty();
            let last = page.last().and_then(|(path, _)| Name::parse(path)).filter(|_| may_skip);
            page.into_iter().for_each(&mut add);
            if cursor.token.is_none() {
                return Ok(());
            }
            let Some((first, timeline)) = last.and_then(|it| Some((it.label.sequence()? / BLOCK, it.timeline))) else {
                continue;
            };
            if skipped.replace(timeline.clone()).is_some_and(|last| last == timeline) {
                continue;
            }
            let mut known =
                if indexes == Indexes::Used { self.indexes(bucket, &timeline).await? } else { BTreeMap::new() };
            known.remove(&first);
            // Some servers read the whole directory for each new listing. Without indexes, each therefore has ten blocks.
            let width = |at: i64| if at % 10 == 0 && known.is_empty() { 10 } else { 1 };
            let last = known.keys().next_back().copied().unwrap_or(i64::MAX);
            let starts = std::iter::successors(Some(first), |at| Some(at + width(*at)).filter(|next| *next <= last));
            let read = |at: i64| {
                let prefix =
                    if width(at) == 1 { block_prefix(&timeline, at) } else { format!("{timeline}/{:06}", at / 10) };
                self.block(bucket, prefix, known.get(&at))
            };
            let (mut blocks, mut end) = (stream::iter(starts).map(read).buffered(CONCURRENT_BLOCKS).boxed(), first);
            while let Some(block) = blocks.try_next().await?.filter(|block| !block.is_empty()) {
                block.into_iter().for_each(&mut add);
                end += width(end);
            }
            // The ordinary listing goes on from there, and so finds what follows a gap.
            if end > first {
                cursor =
                    Cursor { prefix: cursor.prefix, after: Some(block_prefix(&timeline, end)), ..Cursor::default() };
            }
        }
    }

    /// Stores the index of a block, to which no object may be added later.
    pub(crate) async fn write_index(&self, timeline: &TimelineId, block: i64) -> Result<(), Error> {
        let Some(bucket) = &self.bucket else { return Ok(()) };
        let paths = self.all(bucket, block_prefix(timeline, block)).await?;
        let names = || paths.iter().filter_map(|(path, bytes)| Some((Name::parse(path)?, bytes)));
        // An object that a listing has omitted, or that somebody will put back, must not stay hidden.
        if names().filter(|(name, _)| matches!(name.label, Label::Chunk(_))).count() as i64 != BLOCK {
            return Ok(());
        }
        let text: String = names().map(|(name, bytes)| format!("{bytes} {name}\n")).collect();
        let (name, object) = Recipients::default().seal(timeline, Label::Index(block), text.as_bytes());
        self.put(&name, object).await
    }

    async fn indexes(&self, bucket: &Bucket, timeline: &TimelineId) -> Result<BTreeMap<i64, Name>, Error> {
        let names =
            self.all(bucket, format!("{timeline}/index-")).await?.into_iter().filter_map(|it| Name::parse(&it.0));
        Ok(names
            .filter_map(|name| if let Label::Index(block) = name.label { Some((block, name)) } else { None })
            .collect())
    }

    async fn block(&self, bucket: &Bucket, prefix: String, index: Option<&Name>) -> Result<Paths, Error> {
        let line =
            |line: &str| line.split_once(' ').and_then(|(bytes, path)| Some((path.to_owned(), bytes.parse().ok()?)));
        if let Some(name) = index
            && let Ok(content) = self.get(name).await.and_then(|object| Identities::default().open(name, &object))
            && let Some(paths) = String::from_utf8_lossy(&content).lines().map(line).collect()
        {
            return Ok(paths);
        }
        self.all(bucket, prefix).await
    }

    async fn all(&self, bucket: &Bucket, prefix: String) -> Result<Paths, Error> {
        let mut cursor = Cursor { prefix, ..Cursor::default() };
        let mut paths = self.page(bucket, &mut cursor).await?;
        while cursor.token.is_some() {
            paths.extend(self.page(bucket, &mut cursor).await?);
        }
        Ok(paths)
    }

    /// Reads the next page. The cursor has no token after the last.
    async fn page(&self, bucket: &Bucket, cursor: &mut Cursor) -> Result<Paths, Error> {
        let whole = |path: &String| format!("{}{path}", bucket.prefix);
        let offset = cursor.after.as_ref().filter(|_| cursor.token.is_none()).map(whole);
        let options = PaginatedListOptions { offset, page_token: cursor.token.take(), ..Default::default() };
        let page = bucket.pages.list_paginated(Some(&whole(&cursor.prefix)), options).await;
        let page = page.map_err(|error| self.failed("list", error))?;
        cursor.token = page.page_token.filter(|token| !token.is_empty());
        if cursor.token.clone().is_some_and(|token| !cursor.used_tokens.insert(token)) {
            return Err(Error::Data(format!(
                "cannot list {self}: the store repeats a page. It must support ListObjectsV2"
            )));
        }
        let paths = page
            .result
            .objects
            .iter()
            .filter_map(|it| Some((it.location.as_ref().strip_prefix(&bucket.prefix)?, it.size)));
        let is_wanted = |path: &str| path.starts_with(&cursor.prefix) && Some(path) > cursor.after.as_deref();
        Ok(paths.filter(|(path, _)| is_wanted(path)).map(|(path, bytes)| (path.to_owned(), bytes)).collect())
    }
}

/// Sequence numbers have ten digits.
fn block_prefix(timeline: &TimelineId, block: i64) -> String {
    format!("{timeline}/{block:07}")
}

fn entry(path: &str, bytes: u64) -> Option<Entry> {
    let version = path.split('/').nth(1).filter(|version| *version != VERSION);
    match version.and_then(|version| version.strip_prefix('v')?.parse::<u32>().ok()) {
        Some(_) => Some(Entry::OtherVersion),
        None if path == RESTORED => Some(Entry::Restored),
        None => Name::parse(path).map(|name| Entry::Object(name, bytes)),
    }
}
