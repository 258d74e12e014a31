//! Builds a JSON object field by field, as Go's encoder does.
//!
//! Go omits zero values, keeps the field order, writes 64-bit integers as numbers and escapes HTML characters.

use std::fmt::{Display, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use syntax::go::json::string;

/// An object being written.
#[derive(Debug, Default)]
pub struct Object {
    text: String,
}

impl Object {
    /// An empty object.
    pub fn new() -> Self {
        Self::default()
    }

    /// A field whose value is JSON already.
    pub fn raw(mut self, name: &str, json: impl Display) -> Self {
        let separator = if self.text.is_empty() { '{' } else { ',' };
        write!(self.text, "{separator}\"{name}\":{json}").expect("writing to a String cannot fail");
        self
    }

    /// A field that may be missing.
    pub fn maybe(self, name: &str, json: Option<impl Display>) -> Self {
        match json {
            Some(json) => self.raw(name, json),
            None => self,
        }
    }

    /// A number, unless it is 0.
    pub fn number<N: Display + Default + PartialEq>(self, name: &str, number: N) -> Self {
        if number == N::default() {
            return self;
        }
        self.raw(name, number)
    }

    /// A boolean, unless it is false.
    pub fn boolean(self, name: &str, value: bool) -> Self {
        if value { self.raw(name, true) } else { self }
    }

    /// A string, unless it is empty.
    pub fn text(self, name: &str, text: &str) -> Self {
        if text.is_empty() {
            return self;
        }
        self.raw(name, string(text))
    }

    /// Bytes, unless there are none.
    pub fn bytes(self, name: &str, bytes: &[u8]) -> Self {
        if bytes.is_empty() {
            return self;
        }
        self.raw(name, base64(bytes))
    }

    /// A list, unless it is empty.
    pub fn list<T>(self, name: &str, items: &[T], json: impl Fn(&T) -> String) -> Self {
        if items.is_empty() {
            return self;
        }
        self.raw(name, array(items, json))
    }

    /// The object as JSON.
    pub fn finish(mut self) -> String {
        if self.text.is_empty() {
            self.text.push('{');
        }
        self.text.push('}');
        self.text
    }
}

/// A list, which is `[]` if empty.
pub fn array<T>(items: &[T], json: impl Fn(&T) -> String) -> String {
    let items: Vec<String> = items.iter().map(json).collect();
    format!("[{}]", items.join(","))
}

/// A list, which is `null` if empty, like a nil slice in Go.
pub fn slice<T>(items: &[T], json: impl Fn(&T) -> String) -> String {
    if items.is_empty() { "null".to_owned() } else { array(items, json) }
}

/// Bytes in base64, as a string.
pub fn base64(bytes: &[u8]) -> String {
    format!("\"{}\"", STANDARD.encode(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_values_are_omitted() {
        let object = Object::new()
            .number("a", 0u64)
            .number("b", -1i64)
            .boolean("c", false)
            .text("d", "")
            .bytes("e", b"\xff")
            .list("f", &[] as &[u8], u8::to_string)
            .list("g", &[1u8, 2], u8::to_string);
        assert_eq!(object.finish(), r#"{"b":-1,"e":"/w==","g":[1,2]}"#);
        assert_eq!(Object::new().finish(), "{}");
    }
}
