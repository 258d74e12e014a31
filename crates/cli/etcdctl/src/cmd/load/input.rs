//! Reads the file of a load, and names the flags that mend a refusal.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use changes::load::{Input, InputError, Prefixes};
use cmdline::fail::{Exit, Failure, Result};
use keyfile::File;
use syntax::shell_bytes;

use crate::cmd::apply::refused;
use crate::print::keys::name;

/// The name of the file that is standard input.
pub const STANDARD_INPUT: &[u8] = b"-";

pub fn read(path: &[u8], prefixes: Prefixes) -> Result<Input> {
    let shown = if path == STANDARD_INPUT { "standard input".to_owned() } else { name(path) };
    let file = if path == STANDARD_INPUT {
        File::read(&mut std::io::stdin().lock())
    } else {
        let opened = std::fs::File::open(OsStr::from_bytes(path));
        File::read(&mut opened.map_err(|error| Failure::new(Exit::Io, format!("cannot open {shown}: {error}")))?)
    };
    let file = file.map_err(|error| Failure::new(Exit::Error, format!("{shown}, {error}")))?;

    Input::new(file, prefixes).map_err(|error| {
        let text = match &error {
            InputError::NoPrefix => return Failure::arguments(format!("{error}; name it with --source-prefix")),
            InputError::Refused(refusal) => return refused(refusal.clone()),
            InputError::Key(_) => format!("{shown}, {error}"),
            InputError::Incomplete(_) | InputError::Everything => error.to_string(),
            InputError::NotCovered { is_guess: false, .. } => {
                format!("{error}. Give --prune that prefix or a longer one")
            }
            InputError::NotCovered { covered, prune, .. } => {
                let whole_name = [prune, &b"/"[..]].concat();
                if covered.starts_with(&whole_name) {
                    let prefix = shell_bytes(&whole_name);
                    format!(
                        "{error}. If it has all keys that are to stay, give --prune={prefix} --source-prefix={prefix}"
                    )
                } else {
                    format!("{error}. If it has all keys that are to stay, add --source-prefix={}", shell_bytes(prune))
                }
            }
        };
        Failure::new(Exit::Error, text)
    })
}
