//! The file of a load, with the prefix that its keys get, and the decision whether it allows pruning.

use std::ops::Range;

use bytes::Bytes;
use keyfile::{Entry, File, Incomplete};

use crate::change::name;
use crate::guards::{Refusal, check_name};
use crate::record::digest;

/// The prefixes that the user has given.
#[derive(Default)]
pub struct Prefixes {
    /// The one whose keys the file has, in place of the one that it states.
    pub source: Option<Vec<u8>>,
    /// The one that the keys get instead.
    pub destination: Option<Vec<u8>>,
    /// The keys below it are deleted if the file lacks them.
    pub prune: Option<Vec<u8>>,
    /// Whether a prefix may end inside a name.
    pub allows_partial_name: bool,
}

/// Why a file does not fit the prefixes. The caller adds the remedy.
#[derive(Debug, thiserror::Error)]
pub enum InputError {
    /// There is a destination, but no source.
    #[error("the file states no prefix that could be replaced")]
    NoPrefix,
    /// A key does not fit.
    #[error(transparent)]
    Key(keyfile::Error),
    /// The new prefix is probably a mistake.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The absence of a key from the file means nothing.
    #[error("cannot prune: {0}")]
    Incomplete(Incomplete),
    /// A variable that is not set looks like an empty prefix.
    #[error("cannot prune: an empty prefix means all keys of the cluster, and needs a file with `prefix: \"\"`")]
    Everything,
    /// The pruned prefix is wider than that of the file.
    #[error("cannot prune: the file covers only the prefix \"{}\", not \"{}\"", name(covered), name(prune))]
    NotCovered {
        /// The prefix of the file, in the cluster.
        covered: Vec<u8>,
        /// The prefix to prune.
        prune: Vec<u8>,
        /// Whether `covered` is only the beginning that the keys share, and a source could widen it.
        is_guess: bool,
    },
}

/// A checked file. Its entries have positions in the order of their keys.
pub struct Input {
    file: File,
    /// All keys of the file begin with this, and `destination` replaces it.
    source: Vec<u8>,
    destination: Vec<u8>,
    /// The file has all keys that are to exist with this prefix.
    pub(super) prune: Option<Vec<u8>>,
    pub(super) allows_partial_name: bool,
}

impl Input {
    /// Checks the file against the prefixes.
    pub fn new(file: File, prefixes: Prefixes) -> Result<Input, InputError> {
        let Prefixes { source, destination, prune, allows_partial_name } = prefixes;
        let is_source_given = source.is_some();
        let source = source.or(file.prefix.clone());
        if source.is_none() && destination.is_some() {
            return Err(InputError::NoPrefix);
        }

        let source = source.unwrap_or_default();
        let destination = destination.unwrap_or_else(|| source.clone());
        let input = Input { file, source, destination, prune, allows_partial_name };

        input.check_keys().map_err(InputError::Key)?;
        input.check_pruning(is_source_given)?;
        if input.source != input.destination && !allows_partial_name {
            input.check_move()?;
        }
        Ok(input)
    }

    /// A number by which a repetition recognises the same keys and values.
    pub fn identity(&self) -> u64 {
        let entries = (0..self.len()).map(|at| digest(&self.key(at), Some(self.entry(at).value)));
        entries.fold(digest(b"", self.prune.as_deref()), u64::wrapping_add)
    }

    pub(super) fn len(&self) -> usize {
        self.file.entries.len()
    }

    /// The prefix in the cluster whose keys the file claims to have, if it states one.
    pub(super) fn stated_prefix(&self) -> Option<Vec<u8>> {
        // A given source can narrow the stated prefix, but not widen it.
        let stated = self.file.prefix.as_ref()?;
        Some(self.moved(if stated.len() > self.source.len() { stated } else { &self.source }))
    }

    /// An entry with the key that it has in the file.
    pub(super) fn entry(&self, at: usize) -> Entry<'_> {
        self.file.entries.get(at).expect("the position is in the file")
    }

    /// The key that an entry has in the cluster.
    pub(super) fn key(&self, at: usize) -> Bytes {
        self.moved(self.entry(at).key).into()
    }

    /// The positions of the keys that have this prefix in the cluster.
    pub(super) fn positions(&self, prefix: &[u8]) -> Range<usize> {
        let entries = &self.file.entries;
        let is_before = |key: &[u8]| &self.moved(key)[..] < prefix;
        entries.partition_point(is_before)
            ..entries.partition_point(|key| is_before(key) || self.moved(key).starts_with(prefix))
    }

    fn moved(&self, key: &[u8]) -> Vec<u8> {
        [&self.destination, &key[self.source.len()..]].concat()
    }

    fn check_keys(&self) -> Result<(), keyfile::Error> {
        for Entry { key, line, .. } in self.file.entries.iter() {
            let problem = match key.strip_prefix(&self.source[..]) {
                None => "does not begin with the source prefix",
                Some([]) if self.destination.is_empty() => "would become empty; give it another prefix",
                Some(_) => continue,
            };
            return Err(keyfile::Error { line, message: format!("the key {} {problem}", name(key)) });
        }
        Ok(())
    }

    fn check_pruning(&self, is_source_given: bool) -> Result<(), InputError> {
        let Some(prune) = &self.prune else { return Ok(()) };
        match self.file.incomplete {
            Some(Incomplete::UnknownRange) if is_source_given => {}
            Some(reason) => return Err(InputError::Incomplete(reason)),
            None => {}
        }
        if prune.is_empty() && self.file.prefix.as_deref() != Some(b"") {
            return Err(InputError::Everything);
        }

        let assumed = if is_source_given { &self.source } else { self.file.covered_prefix() };
        let covered = self.stated_prefix().unwrap_or_else(|| self.moved(assumed));
        if prune.starts_with(&covered) {
            return Ok(());
        }
        let is_guess = self.file.prefix.is_none() && !is_source_given && covered.starts_with(prune);
        Err(InputError::NotCovered { covered, prune: prune.clone(), is_guess })
    }

    fn check_move(&self) -> Result<(), Refusal> {
        let differs = self.source.ends_with(b"/") != self.destination.ends_with(b"/");
        if differs && self.len() > 0 && !self.source.is_empty() && !self.destination.is_empty() {
            return Err(Refusal::Slash { old: Bytes::copy_from_slice(self.entry(0).key), new: self.key(0) });
        }
        (0..self.len()).try_for_each(|at| check_name(&self.destination, &self.key(at)))
    }
}
