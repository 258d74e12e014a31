//! Log levels. An operator can change the current level at run time.

use std::sync::atomic::{AtomicU8, Ordering};

/// The severity of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the names are self-explanatory")]
pub enum Level {
    Debug,
    Info,
    Warn,
    Error,
    DPanic,
    Panic,
    Fatal,
}

impl Level {
    const NAMES: [(Level, &'static str); 7] = [
        (Level::Debug, "debug"),
        (Level::Info, "info"),
        (Level::Warn, "warn"),
        (Level::Error, "error"),
        (Level::DPanic, "dpanic"),
        (Level::Panic, "panic"),
        (Level::Fatal, "fatal"),
    ];

    /// Parses a level case-insensitively, as etcd's logger does. `warning` means warn, and an empty string means info.
    pub fn parse(text: &str) -> Option<Level> {
        let text = match text.to_ascii_lowercase() {
            text if text.is_empty() => "info".to_owned(),
            text if text == "warning" => "warn".to_owned(),
            text => text,
        };
        Self::NAMES.into_iter().find(|(_, name)| *name == text).map(|(level, _)| level)
    }

    /// All level names, least severe first.
    pub fn names() -> [&'static str; 7] {
        Self::NAMES.map(|(_, name)| name)
    }

    /// The name in records.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].1
    }

    pub(super) fn of(level: &tracing::Level) -> Level {
        match *level {
            tracing::Level::ERROR => Level::Error,
            tracing::Level::WARN => Level::Warn,
            tracing::Level::INFO => Level::Info,
            _ => Level::Debug,
        }
    }

    /// The `tracing` level that includes all records of this level and above.
    pub(super) fn to_tracing(self) -> tracing::Level {
        match self {
            Level::Debug => tracing::Level::DEBUG,
            Level::Info => tracing::Level::INFO,
            Level::Warn => tracing::Level::WARN,
            Level::Error | Level::DPanic | Level::Panic | Level::Fatal => tracing::Level::ERROR,
        }
    }
}

static LEVEL: AtomicU8 = AtomicU8::new(Level::Info as u8);

/// Records below this level are not written.
pub fn current() -> Level {
    Level::NAMES[usize::from(LEVEL.load(Ordering::Relaxed))].0
}

/// Whether debug logging is enabled.
pub fn is_debug() -> bool {
    current() == Level::Debug
}

/// Sets the minimum level of records that are written.
pub fn set(level: Level) {
    LEVEL.store(level as u8, Ordering::Relaxed);
    // tracing caches for each call site whether it is enabled.
    tracing::callsite::rebuild_interest_cache();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_have_an_order_and_names() {
        for (level, name) in Level::NAMES {
            assert_eq!((Level::parse(name), level.name()), (Some(level), name));
        }
        assert!(Level::Debug < Level::Info && Level::Error < Level::Fatal);
        assert_eq!(Level::parse("loud"), None);
    }
}
