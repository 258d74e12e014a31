//! `/var/lib/quorate`: what was applied to this host. It is not below the member's folder, so only root can change it.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result, failed};
use crate::files::Files;
use crate::wire::{Former, Record};

const DIRECTORY: &str = "/var/lib/quorate";
const APPLIED: &str = "applied.json";
const FORMER: &str = "former.json";

fn load<T: DeserializeOwned>(name: &str) -> Result<Option<T>> {
    let path = Path::new(DIRECTORY).join(name);
    match fs::read(&path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
            Error::Failed(format!("{} is damaged ({error}); delete it, and repeat the command", path.display()))
        }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed("read", &path)(error)),
    }
}

fn store(name: &str, value: &impl Serialize) -> Result<()> {
    let directory = Path::new(DIRECTORY);
    fs::DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed("create", directory))?;

    let text = serde_json::to_string(value).expect("all keys are strings");
    Ok(tls::replace_files(&[(&directory.join(name), &text, 0o600)])?)
}

pub fn read() -> Result<Record> {
    Ok(load(APPLIED)?.unwrap_or_default())
}

pub fn former() -> Result<Option<Former>> {
    load(FORMER)
}

pub fn write_former(former: &Former) -> Result<()> {
    store(FORMER, former)
}

pub fn forget_former() -> Result<()> {
    let path = Path::new(DIRECTORY).join(FORMER);
    if path.exists() { fs::remove_file(&path).map_err(failed("remove", &path)) } else { Ok(()) }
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
    store(APPLIED, record)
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

        let text = concat!(
            r#"{"token":"t","unit":"kv.service","was_enabled":true,"program":"/bin/etcd","release":"3.5.1","#,
            r#""data_dir":"/d","wal_dir":null,"needed":["/c"],"moved":[["/a","/a.replaced-1"],["/b",null]]}"#
        );
        assert_eq!(serde_json::to_string(&serde_json::from_str::<Former>(text).unwrap()).unwrap(), text);
    }
}
