//! Reads a whole file and checks it.

use std::io::Read;

use crate::entries::{Entries, Entry};
use crate::error::{Error, Result, name};
use crate::file::{File, Incomplete};
use crate::json::Json;
use crate::range_response::{self, RangeResponse};
use crate::text::Text;
use crate::token::{Token, Tokens};
use crate::yaml::Yaml;

const NO_MAPPING: &str = "the file must begin with `keys:` or `prefix:` and a space or a line break, or with the `{` \
                          of JSON, which has no comments";

const NO_TAG: &str = "the file has lost its tags !!binary, as it does in yq, so base64 would be loaded as text. Use a \
                      dump in JSON with such tools. If you have removed all binary values, remove this line too";

impl File {
    /// Reads to the end of the input. It is JSON if it begins with a brace, and otherwise YAML.
    pub fn read(input: &mut dyn Read) -> Result<File> {
        let mut text = Text::new(input);
        let mut file = match text.first_visible() {
            Some('{') => read_document(&mut Json::new(text), false)?,
            _ => read_document(&mut Yaml::new(text), true)?,
        };

        file.entries.sort();
        file.check_keys()?;
        if file.entries.is_empty() {
            file.incomplete = Some(Incomplete::Empty);
        }
        Ok(file)
    }

    fn check_keys(&self) -> Result<()> {
        let prefix = self.prefix.as_deref().unwrap_or_default();
        let mut previous = Entry::default();
        for entry in self.entries.iter() {
            let problem = if entry.key.is_empty() {
                "a key must not be empty".to_owned()
            } else if entry.key == previous.key {
                format!("the key {} is also in line {}; remove one of them", name(entry.key), previous.line)
            } else if !entry.key.starts_with(prefix) {
                format!("the key {} does not begin with the file's prefix {}", name(entry.key), name(prefix))
            } else {
                previous = entry;
                continue;
            };
            return Err(Error::new(entry.line, problem));
        }
        Ok(())
    }
}

/// `needs_marker` is set for a syntax in which the beginning of a document is a document too.
fn read_document(tokens: &mut dyn Tokens, needs_marker: bool) -> Result<File> {
    match tokens.next()? {
        (Token::Mapping, _) => {}
        (Token::End | Token::Missing, _) => return Err(Error::new(1, "the file is empty")),
        (_, line) => {
            return Err(Error::new(line, NO_MAPPING));
        }
    }

    let mut file = File::default();
    let mut response = None;
    let mut binary_line = None;
    let mut fields: Vec<Vec<u8>> = Vec::new();
    let has = |fields: &[Vec<u8>], field: &[u8]| fields.iter().any(|seen| seen == field);
    while let Some((field, line)) = tokens.name()? {
        let is_of_response = range_response::FIELDS.contains(&&field[..]);
        match &field[..] {
            _ if has(&fields, &field) => return Err(Error::new(line, format!("{} occurs twice", name(&field)))),
            _ if !fields.is_empty() && is_of_response != response.is_some() => return Err(unknown(&field, line)),
            _ if is_of_response && !needs_marker => {
                response.get_or_insert_with(RangeResponse::default).read(tokens, &field, line)?;
            }
            b"prefix" => file.prefix = Some(tokens.value(&field, line)?),
            b"keys" | b"leased" => read_entries(tokens, &field, line, &mut file.entries)?,
            b"binary" if is_true(tokens, &field, line) => binary_line = Some(line),
            b"binary" => return Err(Error::new(line, "this line must be `binary: true`; add keys above it")),
            // A key that is appended to the file continues this value.
            b"complete" if is_true(tokens, &field, line) => {}
            b"complete" => return Err(Error::new(line, "the last line must be `complete: true`; add keys above it")),
            _ => return Err(unknown(&field, line)),
        }
        fields.push(field);
    }
    let (_, last_line) = tokens.next()?;

    if let Some(response) = response {
        return response.finish();
    }
    // Tools that sort the fields put `prefix` last.
    if needs_marker
        && has(&fields, b"complete")
        && !matches!(fields.last().map(|it| &it[..]), Some(b"complete" | b"prefix"))
    {
        return Err(Error::new(last_line, "the file may be cut off; if it is whole, move `complete: true` to its end"));
    }
    if needs_marker && !has(&fields, b"complete") {
        // The last value of a dump that is cut off may be cut off too, so it is not even loaded without pruning.
        if file.prefix.is_some() {
            return Err(Error::new(last_line, Incomplete::Unmarked.to_string()));
        }
        file.incomplete = Some(Incomplete::Unmarked);
    }
    if let Some(line) = binary_line
        && !tokens.has_binary()
    {
        return Err(Error::new(line, NO_TAG));
    }
    if !has(&fields, b"keys") && !has(&fields, b"leased") {
        return Err(Error::new(1, "the file has no field `keys`"));
    }
    Ok(file)
}

fn is_true(tokens: &mut dyn Tokens, field: &[u8], line: usize) -> bool {
    tokens.value(field, line).is_ok_and(|value| value.eq_ignore_ascii_case(b"true"))
}

fn unknown(field: &[u8], line: usize) -> Error {
    Error::new(line, format!("the field {} is unknown. If it is a key, indent it below `keys:`", name(field)))
}

fn read_entries(tokens: &mut dyn Tokens, field: &[u8], line: usize, entries: &mut Entries) -> Result<()> {
    match tokens.next()?.0 {
        Token::Mapping => {}
        Token::Missing => return Ok(()),
        _ => return Err(Error::new(line, format!("{} needs a `KEY: VALUE` in each line below it", name(field)))),
    }
    while let Some((key, line)) = tokens.name()? {
        let value = tokens.value(&key, line)?;
        entries.push(Entry { key: &key, value: &value, is_leased: field == b"leased", line });
    }
    Ok(())
}
