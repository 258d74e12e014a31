//! The values of all flags, with typed access by name.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use super::table::{self, Flag};
use super::value::Value;
use syntax::Url;

/// Every flag's value, and which were given rather than left at their default.
#[derive(Debug, Clone)]
pub struct Values {
    pub(crate) given: BTreeMap<&'static str, Value>,
    pub(crate) is_from_file: bool,
    pub(crate) host: Option<IpAddr>,
}

impl Values {
    /// This machine's default address, if it is needed and was detected.
    pub fn host(&self) -> Option<IpAddr> {
        self.host
    }

    /// Whether the values come from a configuration file, for which some of etcd's defaults differ.
    pub fn is_from_file(&self) -> bool {
        self.is_from_file
    }

    /// Whether the command line, the environment or the configuration file set this flag.
    pub fn is_given(&self, name: &str) -> bool {
        self.given.contains_key(name)
    }

    /// The flags that differ from their defaults, and matter to a member that has data.
    pub(crate) fn lasting(&self) -> impl Iterator<Item = (&'static Flag, &Value)> {
        let is_for_start = |name: &str| {
            name == "config-file"
                || ["initial-cluster", "initial-restore", "discovery"].iter().any(|it| name.starts_with(it))
        };
        let given = table::FLAGS.iter().filter_map(|flag| Some((flag, self.given.get(flag.name)?)));
        // An empty value selects the default.
        let is_default = |flag: &Flag, value: &Value| *value == flag.default_value() || value.to_string().is_empty();
        given.filter(move |(flag, value)| !is_for_start(flag.name) && !is_default(flag, value))
    }

    /// The value given, else the default.
    pub fn get(&self, name: &str) -> Value {
        if let Some(value) = self.given.get(name) {
            return value.clone();
        }
        let flag = table::find(name).or_else(|| table::FILE_ONLY.iter().find(|flag| flag.name == name));
        assert!(flag.is_some(), "no row in the flag table for {name}");
        flag.map(Flag::default_value).unwrap_or(Value::Text(String::new()))
    }

    pub(crate) fn text(&self, name: &str) -> String {
        match self.get(name) {
            Value::Text(text) => text,
            other => other.to_string(),
        }
    }

    pub(crate) fn boolean(&self, name: &str) -> bool {
        self.get(name) == Value::Bool(true)
    }

    pub(crate) fn uint(&self, name: &str) -> u64 {
        let value = self.get(name);
        assert!(matches!(value, Value::Uint(_)), "--{name} is an unsigned number");
        if let Value::Uint(value) = value { value } else { 0 }
    }

    pub(crate) fn int(&self, name: &str) -> i64 {
        let value = self.get(name);
        assert!(matches!(value, Value::Int(_)), "--{name} is a number");
        if let Value::Int(value) = value { value } else { 0 }
    }

    pub(crate) fn size(&self, name: &str) -> Result<usize, String> {
        usize::try_from(self.uint(name)).map_err(|_| format!("--{name} is too large"))
    }

    /// A negative duration becomes zero.
    pub(crate) fn duration(&self, name: &str) -> Duration {
        match self.get(name) {
            Value::Duration(nanoseconds) => Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(0)),
            _ => Duration::ZERO,
        }
    }

    /// The URLs of a flag. An empty string selects the default.
    pub(crate) fn urls(&self, name: &str) -> Vec<Url> {
        let default = || table::find(name).map(Flag::default_value);
        match (self.get(name), default()) {
            (Value::Urls(Some(urls)), _) | (_, Some(Value::Urls(Some(urls)))) => urls,
            _ => Vec::new(),
        }
    }
}
