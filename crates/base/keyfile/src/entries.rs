//! Many keys and values in little memory: 24 bytes for each entry besides its own.

/// The size of an allocation. One growing buffer would be copied, and thus need twice its size.
const CHUNK_BYTES: usize = 1 << 20;

/// A key with its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Entry<'a> {
    /// Shorter than 4 GiB.
    pub key: &'a [u8],
    /// Shorter than 4 GiB.
    pub value: &'a [u8],
    /// Whether the key had a lease.
    pub is_leased: bool,
    /// The line of the key in its file.
    pub line: usize,
}

/// A list of entries.
#[derive(Debug, Default)]
pub struct Entries {
    chunks: Vec<Vec<u8>>,
    slots: Vec<Slot>,
}

#[derive(Debug)]
struct Slot {
    chunk: u32,
    offset: u32,
    key_bytes: u32,
    value_bytes: u32,
    line: u32,
    is_leased: bool,
}

impl Entries {
    /// Appends a copy.
    pub fn push(&mut self, entry: Entry) {
        let bytes = entry.key.len() + entry.value.len();
        if self.chunks.last().is_none_or(|chunk| chunk.len() + bytes > CHUNK_BYTES) {
            if let Some(full) = self.chunks.last_mut() {
                full.shrink_to_fit();
            }
            self.chunks.push(Vec::with_capacity(bytes.max(CHUNK_BYTES)));
        }

        let narrow = |number: usize| u32::try_from(number).expect("an entry is shorter than 4 GiB");
        let last = self.chunks.len() - 1;
        let chunk = &mut self.chunks[last];
        self.slots.push(Slot {
            chunk: narrow(last),
            offset: narrow(chunk.len()),
            key_bytes: narrow(entry.key.len()),
            value_bytes: narrow(entry.value.len()),
            line: u32::try_from(entry.line).unwrap_or(u32::MAX),
            is_leased: entry.is_leased,
        });
        chunk.extend_from_slice(entry.key);
        chunk.extend_from_slice(entry.value);
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// Whether there is no entry.
    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// The entry at this position.
    pub fn get(&self, at: usize) -> Option<Entry<'_>> {
        self.slots.get(at).map(|slot| slot.entry(&self.chunks))
    }

    /// All entries in their order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Entry<'_>> {
        self.slots.iter().map(|slot| slot.entry(&self.chunks))
    }

    /// The number of entries at the beginning whose keys satisfy a condition that no later key does.
    pub fn partition_point(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.slots.partition_point(|slot| is_before(slot.entry(&self.chunks).key))
    }

    /// Sorts by key, and equal keys by line.
    pub(crate) fn sort(&mut self) {
        self.slots.sort_unstable_by_key(|slot| (slot.entry(&self.chunks).key, slot.line));
    }
}

impl Slot {
    fn entry<'a>(&self, chunks: &'a [Vec<u8>]) -> Entry<'a> {
        let (key, rest) = chunks[self.chunk as usize][self.offset as usize..].split_at(self.key_bytes as usize);
        Entry { key, value: &rest[..self.value_bytes as usize], is_leased: self.is_leased, line: self.line as usize }
    }
}
