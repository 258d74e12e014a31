//! The output of `etcdctl get -w json`, which omits every field that is empty, zero or false.

use crate::entries::{Entries, Entry};
use crate::error::{Error, Result, name};
use crate::file::{File, Incomplete};
use crate::token::{Token, Tokens, base64};

/// The names at its top level.
pub(crate) const FIELDS: [&[u8]; 4] = [b"header", b"kvs", b"more", b"count"];

/// What has been read of a response.
#[derive(Default)]
pub(crate) struct RangeResponse {
    entries: Entries,
    has_values: bool,
    has_more: bool,
    /// The keys in the range, before limits and filters.
    count: usize,
}

impl RangeResponse {
    /// Reads the value of one of the [`FIELDS`].
    pub fn read(&mut self, tokens: &mut dyn Tokens, field: &[u8], line: usize) -> Result<()> {
        match field {
            b"kvs" => self.read_list(tokens, line)?,
            b"more" => self.has_more = tokens.value(field, line)? != b"false",
            b"count" => {
                let count = String::from_utf8_lossy(&tokens.value(field, line)?).parse();
                self.count = count.map_err(|_| Error::new(line, "count must be a number"))?;
            }
            _ => tokens.skip()?,
        }
        Ok(())
    }

    pub fn finish(self) -> Result<File> {
        if !self.has_values && (self.count > 0 || !self.entries.is_empty()) {
            let problem = "this output of `get` has no values, as with --keys-only or --count-only. Get the keys \
                           without these flags, or use `etcdctl dump` if all values are empty";
            return Err(Error::new(1, problem));
        }
        let is_whole = !self.has_more && self.count == self.entries.len();
        let incomplete = Some(if is_whole { Incomplete::UnknownRange } else { Incomplete::Limited });
        Ok(File { prefix: None, entries: self.entries, incomplete })
    }

    fn read_list(&mut self, tokens: &mut dyn Tokens, line: usize) -> Result<()> {
        let invalid = |line| Error::new(line, "kvs must be a list of objects");
        if tokens.next()?.0 != Token::List {
            return Err(invalid(line));
        }
        loop {
            match tokens.next()? {
                (Token::Close, _) => return Ok(()),
                (Token::Mapping, line) => self.read_entry(tokens, line)?,
                (_, line) => return Err(invalid(line)),
            }
        }
    }

    fn read_entry(&mut self, tokens: &mut dyn Tokens, line: usize) -> Result<()> {
        const NAMES: [&[u8]; 6] = [b"key", b"value", b"lease", b"create_revision", b"mod_revision", b"version"];
        let mut fields: [Option<Vec<u8>>; 6] = Default::default();
        while let Some((field, line)) = tokens.name()? {
            let at = NAMES.iter().position(|known| *known == field).filter(|at| fields[*at].is_none());
            let at =
                at.ok_or_else(|| Error::new(line, format!("the field {} is unknown or repeated", name(&field))))?;
            fields[at] = Some(tokens.value(&field, line)?);
        }

        let [key, value, lease, ..] = fields;
        let key = base64(&key.unwrap_or_default(), line)?;
        let value = base64(&value.unwrap_or_default(), line)?;
        self.has_values |= !value.is_empty();
        self.entries.push(Entry { key: &key, value: &value, is_leased: lease.is_some_and(|id| id != b"0"), line });
        Ok(())
    }
}
