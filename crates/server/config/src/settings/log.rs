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
    let read = |rotation| outputs::read(&names, rotation).map_err(|error| error.to_string());
    let (outputs, targets) = match (read(None), rotation.as_deref()) {
        // The audit log may be the only file to rotate.
        (Ok((outputs, targets)), Some(text)) if targets.files.is_empty() && !values.text("audit-log").is_empty() => {
            (outputs, Targets { rotation: Some(logging::Rotation::read(text)?), ..targets })
        }
        (_, rotation) => read(rotation)?,
    };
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
