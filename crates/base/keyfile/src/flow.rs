//! A check for files that a server reads. The YAML parser holds all tokens between `[` or `{` and its end in memory,
//! which takes about 50 times their size.

use saphyr_parser::{Event, Parser};

use crate::error::{Error, Result};
use crate::text::Text;

/// A file of this size may use any syntax.
const SMALL_BYTES_MAX: usize = 64 << 10;
/// The reader refuses a collection at this depth, and reads no further.
const DEPTH_MAX: usize = 3;

/// Refuses a large YAML file with a collection in brackets or braces. Other errors are left to [`crate::File::read`].
pub fn check_memory(mut file: &[u8]) -> Result<()> {
    if file.len() <= SMALL_BYTES_MAX || Text::new(&mut { file }).first_visible() == Some('{') {
        return Ok(());
    }
    let Some(position) = first_error(file) else { return Ok(()) };

    let mut text = Text::new(&mut file);
    while text.position() < position && text.take().is_some() {}
    if !text.peek().is_some_and(is_opening) {
        return Ok(());
    }
    let problem = "a mapping or a list begins here. Put a value in quotes, and write each key on a line of its own";
    Err(Error::new(position.0, problem))
}

/// Parses the text with `@` for each opening character. That is valid within a scalar, and cannot begin a token.
fn first_error(mut file: &[u8]) -> Option<(usize, usize)> {
    let mut text = Text::new(&mut file);
    let characters = std::iter::from_fn(|| {
        let character = text.take()?;
        // A dump may have an empty mapping.
        Some(if is_opening(character) && (character, text.peek()) != ('{', Some('}')) { '@' } else { character })
    });

    let mut depth = 0;
    for event in Parser::new_from_iter(characters) {
        match event {
            Ok((Event::MappingStart(..) | Event::SequenceStart(..), _)) => depth += 1,
            Ok((Event::MappingEnd | Event::SequenceEnd, _)) => depth -= 1,
            Ok(_) => {}
            Err(error) => return Some((error.marker().line(), error.marker().col())),
        }
        if depth == DEPTH_MAX {
            break;
        }
    }
    None
}

fn is_opening(character: char) -> bool {
    matches!(character, '[' | '{')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_collection_in_a_large_file_is_refused() {
        let list = format!("[{}]", "ä,".repeat(SMALL_BYTES_MAX));
        let line = |text: String| check_memory(text.as_bytes()).err().map(|error| error.line);

        assert_eq!(line(format!("keys:\n  a: b\n  {list}")), Some(3));
        assert_eq!(line(format!("\u{feff}# [\r\nkeys:\r\n  \"ä\" {list}")), Some(3));
        assert_eq!(line(format!("keys: {{ {list} }}")), Some(1));

        assert_eq!(line(format!("keys:\n  a: '{list}'\n  b: |\n    {list}\n  c: x{list}")), None);
        assert_eq!(line(format!("{{\"keys\": {{\"a\": \"{list}\"}}}}")), None);
        assert_eq!(line(format!("keys: {{}}\nleased:\n  a: '{list}'")), None);
        assert_eq!(line("keys: {a: b}".to_owned()), None);
    }
}
