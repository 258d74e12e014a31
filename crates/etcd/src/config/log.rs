//! Logging settings from the flags.

use super::{boolean, text};
use crate::flags::{Value, Values};
use crate::logging::outputs::{self, Targets};
use crate::logging::{self, Level};

/// Returns the logging settings, and the outputs that must be opened.
pub(super) fn settings(values: &Values) -> Result<(logging::Settings, Targets), String> {
    let logger = text(values, "logger");
    if logger != "zap" {
        return Err(format!("unknown logger option {logger:?}"));
    }
    let Value::List(names) = values.get("log-outputs") else { return Err("log-outputs is no list".to_owned()) };
    let rotation = boolean(values, "enable-log-rotation").then(|| text(values, "log-rotation-config-json"));
    let (outputs, targets) = outputs::read(&names, rotation.as_deref())?;
    let settings = logging::Settings {
        level: Level::parse(&text(values, "log-level")).unwrap_or(Level::Info),
        format: match text(values, "log-format").as_str() {
            "console" => logging::Format::Console,
            _ => logging::Format::Json,
        },
        outputs,
    };
    Ok((settings, targets))
}
