//! `/var/lib/quorate`: what was applied to this host. It is not below the member's folder, so only root can change it.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use crate::error::{Error, Result, failed};
use crate::files::Files;
use crate::wire::Record;

const DIRECTORY: &str = "/var/lib/quorate";

fn file() -> PathBuf {
    Path::new(DIRECTORY).join("applied.json")
}

pub fn read() -> Result<Record> {
    let path = file();
    match fs::read(&path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
            Error::Failed(format!("{} is damaged ({error}); delete it, and repeat the command", path.display()))
        }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Record::default()),
        Err(error) => Err(failed("read", &path)(error)),
    }
}

/// The record, without what belongs to another cluster than that with this token.
pub fn read_for(token: String) -> Result<Record> {
    let old = read()?;
    if old.token == token {
        return Ok(old);
    }
    Ok(Record { token, programs: old.programs, retired: old.retired, ..Record::default() })
}

pub fn write(record: &Record) -> Result<()> {
    let directory = Path::new(DIRECTORY);
    fs::DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed("create", directory))?;

    let text = serde_json::to_string(record).expect("all keys are strings");
    Ok(tls::replace_files(&[(&file(), &text, 0o600)])?)
}

/// See [`Request::Accept`](crate::wire::Request::Accept).
pub fn accept(token: String, files: Files) -> Result<()> {
    write(&Record { files, ..read_for(token)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_format_is_read_whole() {
        let text = concat!(
            r#"{"token":"t","id":"1","files":{"etcd.yaml":"a"},"unfinished":{"previous":{"etcd.yaml":"a"},"#,
            r#""written":[{"etcd.yaml":"b"}],"previous_program":"0a"},"programs":["0a"],"retired":["s"]}"#
        );
        let record: Record = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&record).unwrap(), text.replace(r#""id":"1","#, ""));
    }
}
