//! Types of flag values, parsed with Go's rules for numbers, booleans and durations.

use std::fmt;

use super::arguments;
use crate::gates;
use crate::value_error::ValueError;
use syntax::go::Duration;
use syntax::go::number::{Invalid, parse_bool, parse_flag_int, parse_flag_uint};
use syntax::url::{Url, parse_list};
use telemetry::logging::Level;

/// How a flag's text is read.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    /// Any text.
    Text,
    /// Go's ParseBool: 1, t, T, TRUE, true, True and their opposites.
    Bool,
    /// A signed 64-bit number. The prefixes 0x, 0o and 0b and the separator `_` are accepted.
    Int,
    /// An unsigned 64-bit number.
    Uint,
    /// An unsigned 32-bit number.
    Uint32,
    /// A Go duration such as `1h30m`, `100ms`, `0`.
    Duration,
    /// The same, or a period as `etcdutl cluster` reads it, such as `90d` or `1y6mo`.
    Period,
    /// A Go duration, or `never` for the longest one.
    Timeout,
    /// Comma-separated URLs, sorted and deduplicated. An empty string selects the default.
    Urls,
    /// Like [`Kind::Urls`]. `*` allows all origins.
    Origins,
    /// Comma-separated words.
    List,
    /// Comma-separated words for the archiver. The earlier values of a repeated flag are kept.
    Arguments,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// Comma-separated words, each one of these.
    SomeOf(&'static [&'static str]),
    /// A log level, case-insensitive.
    Level,
    /// `Name=true,Other=false`. Repeated flags accumulate.
    Gates,
}

/// A flag's value, typed.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// [`Kind::Text`], [`Kind::OneOf`], [`Kind::SomeOf`], [`Kind::Level`] and [`Kind::Gates`].
    Text(String),
    /// [`Kind::Bool`].
    Bool(bool),
    /// [`Kind::Int`].
    Int(i64),
    /// [`Kind::Uint`] and [`Kind::Uint32`].
    Uint(u64),
    /// [`Kind::Duration`], in nanoseconds.
    Duration(i64),
    /// [`Kind::Urls`] and [`Kind::Origins`]. None: empty text was given. Empty: `*` was.
    Urls(Option<Vec<Url>>),
    /// [`Kind::List`].
    List(Vec<String>),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Text(text) => f.write_str(text),
            Value::Bool(value) => value.fmt(f),
            Value::Int(value) => value.fmt(f),
            Value::Uint(value) => value.fmt(f),
            Value::Duration(nanoseconds) => Duration(*nanoseconds).fmt(f),
            Value::Urls(urls) => {
                let urls: Vec<String> = urls.iter().flatten().map(Url::to_string).collect();
                f.write_str(&urls.join(","))
            }
            Value::List(words) => f.write_str(&words.join(",")),
        }
    }
}

impl Kind {
    /// Parses a value. Errors use Go's and etcd's messages.
    pub fn parse(self, text: &str) -> Result<Value, ValueError> {
        match self {
            Kind::Text => Ok(Value::Text(text.to_owned())),
            Kind::Bool => parse_bool(text).map(Value::Bool).map_err(|_| ValueError::Syntax),
            Kind::Int => Ok(Value::Int(parse_flag_int(text)?)),
            Kind::Uint => Ok(Value::Uint(parse_flag_uint(text)?)),
            Kind::Uint32 => match parse_flag_uint(text)? {
                value if value <= u64::from(u32::MAX) => Ok(Value::Uint(value)),
                _ => Err(Invalid::Range.into()),
            },
            Kind::Duration => Ok(Value::Duration(Duration::parse(text).map_err(|_| ValueError::Syntax)?.0)),
            Kind::Timeout if text == "never" => Ok(Value::Duration(i64::MAX)),
            Kind::Timeout => Kind::Duration.parse(text),
            Kind::Period => Kind::Duration.parse(text).or_else(|error| {
                let period = period::parse(text).filter(|_| period::with_months(text).is_none()).ok_or(error)?;
                Ok(Value::Duration(i64::try_from(period.as_nanos()).map_err(|_| Invalid::Range)?))
            }),
            Kind::Arguments => Ok(Value::List(arguments::split(text.split(',').map(str::trim)))),
            Kind::Urls if text.is_empty() => Ok(Value::Urls(None)),
            Kind::Origins if text.is_empty() => Ok(Value::Urls(None)),
            Kind::Origins if text == "*" => Ok(Value::Urls(Some(Vec::new()))),
            Kind::Urls | Kind::Origins => Ok(Value::Urls(Some(parse_list(text)?))),
            Kind::List if text.is_empty() => Ok(Value::List(Vec::new())),
            Kind::List => Ok(Value::List(text.split(',').map(|word| word.trim().to_owned()).collect())),
            Kind::OneOf(words) if words.contains(&text) => Ok(Value::Text(text.to_owned())),
            Kind::OneOf(words) => Err(ValueError::Unexpected(format!("(expected one of: {})", words.join(", ")))),
            Kind::SomeOf(words) => match text.split(',').find(|word| !words.contains(word)) {
                None => Ok(Value::Text(text.to_owned())),
                Some(word) => Err(ValueError::Unexpected(format!("{word:?} (expected one of: {})", words.join(", ")))),
            },
            Kind::Level => match Level::parse(text) {
                Some(level) => Ok(Value::Text(level.name().to_owned())),
                None => {
                    let names = Level::names().join(", ");
                    Err(ValueError::Other(format!("unrecognized level: {text:?} (expected one of: {names})")))
                }
            },
            Kind::Gates => gates::pairs(text).map(|_| Value::Text(text.to_owned())),
        }
    }

    /// Combines the values of a repeated flag. The last one wins, except for feature gates and arguments.
    pub fn merge(self, before: Value, value: Value) -> Value {
        match (self, before, value) {
            (Kind::Gates, before, value) => Value::Text(format!("{before},{value}")),
            (Kind::Arguments, Value::List(before), Value::List(words)) => {
                Value::List([before, vec![arguments::SEPARATOR], words].concat())
            }
            (_, _, value) => value,
        }
    }
}
