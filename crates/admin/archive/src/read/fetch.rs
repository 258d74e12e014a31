//! Downloads and decodes objects, several at a time.

use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use offline::Backup;
use prost::Message;
use store::reply::key_value::KeyValueRef;

use super::rows::{Rows, invalid};
use crate::catalog::{Span, Stored, Timeline};
use crate::messages::{Events, Fingerprint, Header, PART_BYTES, Summary};
use crate::name::{Chunk, Label, Name};
use crate::scratch::{self, blocking};
use crate::{Error, Identities, Location, Report};

/// How many parts and chunks are read at a time.
const CONCURRENT_PARTS: usize = 6;
const CONCURRENT_CHUNKS: usize = 16;

pub struct Fetcher {
    pub location: Location,
    pub identities: Identities,
    pub temp_dir: PathBuf,
    pub progress: Report,
}

/// A chunk that was read.
pub struct Fetched {
    pub name: Name,
    pub header: Header,
    pub content: Bytes,
}

impl Fetched {
    /// Passes each event to `each`, with whether it is a deletion.
    pub fn each_event(&self, mut each: impl FnMut(bool, KeyValueRef<'_>)) -> Result<(), Error> {
        for event in decode::<Events>(&self.name, &self.content)?.events {
            each(event.is_deletion, KeyValueRef::decode(&event.kv).map_err(|error| invalid(&self.name, error))?);
        }
        Ok(())
    }
}

impl Fetcher {
    /// Reads an object. `then` gets its content on another thread.
    async fn get<T: Send + 'static>(
        &self,
        name: Name,
        then: impl FnOnce(Name, Bytes) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (object, identities) = (self.location.get(&name).await?, self.identities.clone());
        blocking(move || identities.open(&name, &object).and_then(|content| then(name, content))).await
    }

    pub async fn summary(&self, span: Span<'_>) -> Result<Summary, Error> {
        let name = span.name();
        self.get(name, |name, content| decode(&name, &content)).await
    }

    pub async fn chunk(&self, timeline: &Timeline, chunk: &Stored<Chunk>) -> Result<Fetched, Error> {
        let decoded = |name, content| Ok(Fetched { header: decode(&name, &content)?, name, content });
        self.get(timeline.name(Label::Chunk(chunk.label), chunk.suffix), decoded).await
    }

    /// Reads chunks in the given order.
    pub fn chunks<'a>(
        &'a self,
        timeline: &'a Timeline,
        chunks: impl ExactSizeIterator<Item = &'a Stored<Chunk>> + Send + 'a,
    ) -> BoxStream<'a, Result<Fetched, Error>> {
        let total = chunks.len();
        let fetched = stream::iter(chunks).map(|chunk| self.chunk(timeline, chunk)).buffered(CONCURRENT_CHUNKS);
        let shown = move |(done, chunk)| {
            (self.progress)(format!("reading changes: {done} of {total} objects"));
            chunk
        };
        fetched.enumerate().map(shown).boxed()
    }

    /// Copies a snapshot and some of its chunks into temporary files. `each` gets the headers of the chunks.
    pub async fn rows(&self, span: Span<'_>, chunks: usize, mut each: impl FnMut(Header)) -> Result<Rows, Error> {
        let (dir, summary) = (&self.temp_dir, self.summary(span).await?);
        let image = Arc::new(scratch::file(dir)?);
        let copy = |index: usize| {
            let (part, image, dir) = (span.parts[index], image.clone(), dir.clone());
            let offset = index as u64 * PART_BYTES;
            self.get(span.timeline.name(Label::Part(part.label), part.suffix), move |name, content| {
                if content.len() as u64 != summary.bytes.saturating_sub(offset).min(PART_BYTES) {
                    return Err(invalid(&name, "its size differs from that in the manifest"));
                }
                image.write_all_at(&content, offset).map_err(scratch::failed(&dir))
            })
        };
        let mut copied = stream::iter(0..span.parts.len()).map(copy).buffer_unordered(CONCURRENT_PARTS);
        for done in 0..span.parts.len() {
            (self.progress)(format!("reading a snapshot: {} %", 100 * done / span.parts.len()));
            copied.try_next().await?;
        }
        let (mut changes, mut sizes) = (scratch::file(dir)?, Vec::new());
        let mut fetched = self.chunks(span.timeline, span.chunks[..chunks].iter());
        while let Some(Fetched { name, header, content, .. }) = fetched.try_next().await? {
            changes.write_all(&content).map_err(scratch::failed(dir))?;
            sizes.push((name, content.len()));
            each(header);
        }
        // The archiver has checked the snapshot's own hash, and those of the parts cover it since.
        let image = Backup::new(image.try_clone().map_err(scratch::failed(dir))?, dir)?;
        Rows::new(image, Some(span.snapshot().revision), Some((changes, sizes)), dir)
    }

    /// The fingerprint of a revision that the span reaches, or that is in the history of its snapshot.
    pub async fn fingerprint(&self, span: Span<'_>, revision: i64) -> Result<Fingerprint, Error> {
        if revision < span.snapshot().revision {
            let rows = self.rows(span, 0, drop).await?;
            return blocking(move || rows.fingerprint(revision)).await;
        }
        let mut chunks = Vec::new();
        for chunk in span.chunks[..span.chunks_until(revision)].iter().rev() {
            let chunk = self.chunk(span.timeline, chunk).await?;
            let is_continued = chunk.header.is_continued && chunk.header.after == revision - 1;
            chunks.push(chunk);
            if !is_continued {
                break;
            }
        }
        if chunks.is_empty() {
            return Ok(self.summary(span).await?.fingerprint);
        }
        let mut fingerprint = Fingerprint::default();
        for chunk in chunks.iter().rev() {
            chunk.each_event(|is_deletion, kv| {
                if kv.mod_revision == revision {
                    fingerprint.add(is_deletion, &kv);
                }
            })?;
        }
        Ok(fingerprint)
    }
}

fn decode<M: Message + Default>(name: &Name, content: &Bytes) -> Result<M, Error> {
    M::decode(content.clone()).map_err(|error| invalid(name, error))
}
