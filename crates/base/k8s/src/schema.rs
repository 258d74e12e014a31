//! The messages of Kubernetes' built-in kinds, from `schema.txt`, which `cargo x kubernetes-schema` writes.
//!
//! A line is a comment, an API version, or a space and a message of that version: its name and its fields. A field is
//! `NUMBER:NAME:TYPE`.
//!
//! - NAME is the name in JSON. If it is empty, the fields of the value belong to the enclosing object. If it is `.`, the
//!   value replaces the enclosing object.
//! - TYPE is a built-in type, a message of the same version, or `VERSION.MESSAGE`. `[]` before it makes a list, and `{}`
//!   a map. `?` after it omits a zero value, and `!` makes a missing value null.

use std::collections::HashMap;
use std::sync::LazyLock;

/// The API version and the name of a message.
pub type Name<'a> = (&'a str, &'a str);

/// The name of a field whose value replaces its message.
pub const WHOLE: &str = ".";

pub struct Field {
    pub number: u32,
    pub name: &'static str,
    pub shape: Shape,
    pub element: Type,
    pub omits_zero: bool,
    pub is_nullable: bool,
}

#[derive(Clone, Copy)]
pub enum Shape {
    Single,
    List,
    /// Its keys are strings.
    Map,
}

#[derive(Clone, Copy)]
pub enum Type {
    String,
    Bytes,
    Bool,
    Int,
    Float,
    /// Bytes that hold JSON.
    Json,
    Time,
    MicroTime,
    IntOrString,
    Message(Name<'static>),
}

static MESSAGES: LazyLock<HashMap<Name<'static>, Vec<Field>>> = LazyLock::new(|| {
    let (mut messages, mut version) = (HashMap::new(), "");
    for line in include_str!("schema.txt").lines().filter(|line| !line.starts_with('#')) {
        let Some(message) = line.strip_prefix(' ') else {
            version = line;
            continue;
        };
        let mut words = message.split(' ');
        let name = words.next().unwrap_or_default();
        let fields = words.map(|word| field(version, word).expect("schema.txt is well formed"));
        messages.insert((version, name), fields.collect());
    }
    messages
});

/// The fields of a message, if it is known.
pub fn message<'a>(name: Name<'a>) -> Option<&'a [Field]> {
    let messages: &'a HashMap<Name<'a>, Vec<Field>> = &MESSAGES;
    messages.get(&name).map(Vec::as_slice)
}

fn field(version: &'static str, word: &'static str) -> Option<Field> {
    let (number, rest) = word.split_once(':')?;
    let (name, rest) = rest.split_once(':')?;
    let (shape, element) = match rest.trim_end_matches(['?', '!']) {
        list if list.starts_with("[]") => (Shape::List, &list[2..]),
        map if map.starts_with("{}") => (Shape::Map, &map[2..]),
        single => (Shape::Single, single),
    };
    let element = match element {
        "string" => Type::String,
        "bytes" => Type::Bytes,
        "bool" => Type::Bool,
        "int" => Type::Int,
        "float" => Type::Float,
        "json" => Type::Json,
        "time" => Type::Time,
        "microtime" => Type::MicroTime,
        "intstr" => Type::IntOrString,
        message => Type::Message(message.rsplit_once('.').unwrap_or((version, message))),
    };
    let (omits_zero, is_nullable) = (rest.ends_with('?'), rest.ends_with('!'));
    Some(Field { number: number.parse().ok()?, name, shape, element, omits_zero, is_nullable })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_field_has_a_known_type_and_its_own_number() {
        assert!(message(("apps/v1", "Deployment")).is_some());
        for (name, fields) in MESSAGES.iter() {
            assert!(fields.is_sorted_by(|a, b| a.number < b.number), "{name:?}");
            for field in fields {
                let is_known = !matches!(field.element, Type::Message(name) if message(name).is_none());
                assert!(is_known, "{name:?} {}", field.name);
            }
        }
    }
}
