//! Flag declarations, shared by the parser, the help and the handling of environment variables.

use clap::{Arg, ArgAction, ArgMatches};
use syntax::go;

/// One flag.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// Long name, without dashes.
    pub name: &'static str,
    /// One-letter name.
    pub short: Option<char>,
    /// Type of the value.
    pub kind: Kind,
    /// The default, in command-line syntax.
    pub default: &'static str,
    /// The help text.
    pub help: &'static str,
}

/// The value type of a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// True if given without a value. A value requires `=`.
    Bool,
    /// 64 bits, signed.
    Int,
    /// 64 bits, unsigned.
    Uint,
    /// Like `1.5s`.
    Duration,
    /// A string.
    Text,
    /// Comma-separated strings, optionally quoted. Repeated flags accumulate.
    Texts,
}

impl Kind {
    /// The type name in the help. Empty for booleans.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Bool => "",
            Kind::Int => "int",
            Kind::Uint => "uint",
            Kind::Duration => "duration",
            Kind::Text => "string",
            Kind::Texts => "strings",
        }
    }

    /// Whether a default is the zero value, which the help omits.
    pub fn is_zero(self, default: &str) -> bool {
        match self {
            Kind::Bool => default == "false",
            Kind::Int | Kind::Uint => default == "0",
            Kind::Duration => default == "0s",
            Kind::Text | Kind::Texts => default.is_empty(),
        }
    }
}

impl Flag {
    /// A boolean flag that defaults to false.
    pub const fn switch(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Bool, "false", help)
    }

    /// An integer flag that defaults to 0.
    pub const fn int(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Int, "0", help)
    }

    /// A string flag.
    pub const fn text(name: &'static str, default: &'static str, help: &'static str) -> Self {
        Self::new(name, Kind::Text, default, help)
    }

    /// Any flag without a short name.
    pub const fn new(name: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Self {
        Self { name, short: None, kind, default, help }
    }

    /// Sets the short name.
    pub const fn short(mut self, short: char) -> Self {
        self.short = Some(short);
        self
    }

    /// The clap argument.
    pub fn arg(&self) -> Arg {
        let arg = Arg::new(self.name).long(self.name).short(self.short).help(self.help).allow_hyphen_values(true);
        match self.kind {
            Kind::Bool => arg
                .num_args(0..=1)
                .require_equals(true)
                .default_missing_value("true")
                .value_parser(go::number::parse_bool),
            Kind::Int => arg.value_parser(parse_int),
            Kind::Uint => arg.value_parser(parse_uint),
            Kind::Duration => arg.value_parser(go::Duration::parse),
            Kind::Text => arg.action(ArgAction::Append),
            Kind::Texts => arg.action(ArgAction::Append).value_parser(go::parse_list),
        }
    }

    /// The last value on the command line, if any.
    fn written<T: Clone + Send + Sync + 'static>(&self, matches: &ArgMatches) -> Option<T> {
        matches.get_many::<T>(self.name)?.next_back().cloned()
    }

    /// The value of a [`Kind::Bool`] flag.
    pub fn is_on(&self, matches: &ArgMatches) -> bool {
        assert_eq!(self.kind, Kind::Bool);
        self.written(matches).unwrap_or(self.default == "true")
    }

    /// The value of a [`Kind::Int`] flag.
    pub fn number(&self, matches: &ArgMatches) -> i64 {
        assert_eq!(self.kind, Kind::Int);
        let default = || parse_int(self.default).expect("the default is a number");
        self.written(matches).unwrap_or_else(default)
    }

    /// The value of a [`Kind::Uint`] flag.
    pub fn count(&self, matches: &ArgMatches) -> u64 {
        assert_eq!(self.kind, Kind::Uint);
        let default = || parse_uint(self.default).expect("the default is a number");
        self.written(matches).unwrap_or_else(default)
    }

    /// Whether the flag is on the command line.
    pub fn is_given(&self, matches: &ArgMatches) -> bool {
        matches.contains_id(self.name)
    }

    /// The value of a [`Kind::Text`] flag.
    pub fn value(&self, matches: &ArgMatches) -> String {
        assert_eq!(self.kind, Kind::Text);
        let default = || self.default.to_owned();
        self.written(matches).unwrap_or_else(default)
    }

    /// All values of a [`Kind::Text`] flag that are on the command line.
    pub fn values(&self, matches: &ArgMatches) -> Vec<String> {
        assert_eq!(self.kind, Kind::Text);
        matches.get_many::<String>(self.name).unwrap_or_default().cloned().collect()
    }

    /// The trimmed, non-empty values of a [`Kind::Texts`] flag.
    pub fn list(&self, matches: &ArgMatches) -> Vec<String> {
        assert_eq!(self.kind, Kind::Texts);
        match matches.get_many::<Vec<String>>(self.name) {
            None => trimmed(&go::parse_list(self.default).expect("the default is a list")),
            Some(given) => given.flat_map(|texts| trimmed(texts)).collect(),
        }
    }

    /// The value of a [`Kind::Duration`] flag.
    pub fn duration(&self, matches: &ArgMatches) -> go::Duration {
        assert_eq!(self.kind, Kind::Duration);
        let default = || go::Duration::parse(self.default).expect("the default is a duration");
        self.written(matches).unwrap_or_else(default)
    }
}

/// Trims the strings and drops empty ones.
pub fn trimmed(texts: &[String]) -> Vec<String> {
    let trimmed = texts.iter().map(|text| text.trim()).filter(|text| !text.is_empty());
    trimmed.map(str::to_owned).collect()
}

fn parse_int(text: &str) -> Result<i64, syntax::ParseError> {
    go::number::parse_int(text.as_bytes(), 0)
}

fn parse_uint(text: &str) -> Result<u64, syntax::ParseError> {
    go::number::parse_uint(text.as_bytes(), 0)
}
