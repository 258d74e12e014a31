//! The file of a load, with the prefix that its keys get, and the decision whether it allows pruning.

use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use keyfile::{Entry, File, Incomplete};
use syntax::shell_bytes;

use crate::print::keys::name;

/// The name of the file that is standard input.
pub const STANDARD_INPUT: &[u8] = b"-";

/// The values of the flags.
pub struct Prefixes {
    pub source: Option<Vec<u8>>,
    pub destination: Option<Vec<u8>>,
    pub prune: Option<Vec<u8>>,
}

/// A checked file. Its entries have positions in the order of their keys.
pub struct Input {
    file: File,
    /// All keys of the file begin with this, and `destination` replaces it.
    source: Vec<u8>,
    destination: Vec<u8>,
    /// The file has all keys that are to exist with this prefix.
    pub prune: Option<Vec<u8>>,
}

impl Input {
    pub fn read(path: &[u8], prefixes: Prefixes) -> Result<Input> {
        let shown = if path == STANDARD_INPUT { "standard input".to_owned() } else { name(path) };
        let file = if path == STANDARD_INPUT {
            File::read(&mut std::io::stdin().lock())
        } else {
            let opened = std::fs::File::open(OsStr::from_bytes(path));
            File::read(&mut opened.map_err(|error| Failure::new(Exit::Io, format!("cannot open {shown}: {error}")))?)
        };
        let file = file.map_err(|error| Failure::new(Exit::Error, format!("{shown}, {error}")))?;

        let source = prefixes.source.clone().or(file.prefix.clone());
        if source.is_none() && prefixes.destination.is_some() {
            let text = "the file states no prefix that --dest-prefix could replace; name it with --source-prefix";
            return Err(Failure::arguments(text));
        }
        let source = source.unwrap_or_default();
        let destination = prefixes.destination.unwrap_or_else(|| source.clone());
        let input = Input { file, source, destination, prune: prefixes.prune };

        input.check_keys().map_err(|error| Failure::new(Exit::Error, format!("{shown}, {error}")))?;
        let pruning = input.check_pruning(prefixes.source.is_some());
        pruning.map_err(|reason| Failure::new(Exit::Error, format!("cannot prune: {reason}")))?;
        input.warn_of_slash();
        Ok(input)
    }

    pub fn len(&self) -> usize {
        self.file.entries.len()
    }

    /// The prefix in the cluster whose keys the file claims to have, if it states one.
    pub fn stated_prefix(&self) -> Option<Vec<u8>> {
        // The flag can narrow the stated prefix, but not widen it.
        let stated = self.file.prefix.as_ref()?;
        Some(self.moved(if stated.len() > self.source.len() { stated } else { &self.source }))
    }

    /// An entry with the key that it has in the file.
    pub fn entry(&self, at: usize) -> Entry<'_> {
        self.file.entries.get(at).expect("the position is in the file")
    }

    /// The key that an entry has in the cluster.
    pub fn key(&self, at: usize) -> Bytes {
        self.moved(self.entry(at).key).into()
    }

    /// The positions of the keys that have this prefix in the cluster.
    pub fn positions(&self, prefix: &[u8]) -> Range<usize> {
        let entries = &self.file.entries;
        let is_before = |key: &[u8]| &self.moved(key)[..] < prefix;
        entries.partition_point(is_before)
            ..entries.partition_point(|key| is_before(key) || self.moved(key).starts_with(prefix))
    }

    fn moved(&self, key: &[u8]) -> Vec<u8> {
        [&self.destination, &key[self.source.len()..]].concat()
    }

    fn check_keys(&self) -> std::result::Result<(), keyfile::Error> {
        for Entry { key, line, .. } in self.file.entries.iter() {
            let problem = match key.strip_prefix(&self.source[..]) {
                None => "does not begin with --source-prefix",
                Some([]) if self.destination.is_empty() => "would become empty; give another --dest-prefix",
                Some(_) => continue,
            };
            return Err(keyfile::Error { line, message: format!("the key {} {problem}", name(key)) });
        }
        Ok(())
    }

    fn check_pruning(&self, has_source_flag: bool) -> std::result::Result<(), String> {
        let Some(prune) = &self.prune else { return Ok(()) };
        if let Some(reason) = self.file.incomplete.filter(|it| *it != Incomplete::UnknownRange || !has_source_flag) {
            return Err(reason.to_string());
        }
        // A variable that is not set looks the same.
        if prune.is_empty() && self.file.prefix.as_deref() != Some(b"") {
            return Err(
                "an empty prefix means all keys of the cluster, and needs a file with `prefix: \"\"`".to_owned()
            );
        }

        let assumed = if has_source_flag { &self.source } else { self.file.covered_prefix() };
        let covered = self.stated_prefix().unwrap_or_else(|| self.moved(assumed));
        if prune.starts_with(&covered) {
            return Ok(());
        }

        let remedy = match self.file.prefix.is_none() && !has_source_flag && covered.starts_with(prune) {
            true => format!("If it has all keys that are to stay, add --source-prefix={}", shell_bytes(prune)),
            false => "Give --prune that prefix or a longer one".to_owned(),
        };
        Err(format!("the file covers only the prefix \"{}\", not \"{}\". {remedy}", name(&covered), name(prune)))
    }

    fn warn_of_slash(&self) {
        let prefixes = [&self.source, &self.destination];
        let differs = self.source.ends_with(b"/") != self.destination.ends_with(b"/");
        if differs && self.len() > 0 && prefixes.iter().all(|prefix| !prefix.is_empty()) {
            let [old, new] = [self.entry(0).key, &self.key(0)].map(name);
            out::warning(&format!("only one of the two prefixes ends with a slash, so {old} becomes {new}"));
        }
    }
}
