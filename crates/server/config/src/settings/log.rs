//! Logging settings from the flags.

use crate::flags::{Value, Values};
use telemetry::logging::outputs::{self, Targets};
use telemetry::logging::{self, Level};

/// Returns the logging settings, and the outputs that must be opened.
pub(super) fn settings(values: &Values) -> Result<(logging::Settings, Targets), String> {
    let logger = values.text("logger");
    if logger != "zap" {
        return Err(format!("unknown logger option {logger:?}"));
    }
    let Value::List(names) = values.get("log-outputs") else { return Err("log-outputs is not a list".to_owned()) };
    let rotation = values.boolean("enable-log-rotation").then(|| values.text("log-rotation-config-json"));
    let (outputs, targets) = outputs::read(&names, rotation.as_deref()).map_err(|error| error.to_string())?;
    let settings = logging::Settings {
        level: Level::parse(&values.text("log-level")).unwrap_or(Level::Info),
        format: match values.text("log-format").as_str() {
            "console" => logging::Format::Console,
            _ => logging::Format::Json,
        },
        outputs,
    };
    Ok((settings, targets))
}
