//! `edit`: changes a value in an editor. It must never discard an edit that was not written.

use std::ffi::OsString;
use std::fs::{self, OpenOptions, Permissions};
use std::io::{IsTerminal, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use changes::guards::{broken_json, check_editable};
use changes::{Change, WriteError, Writer};
use clap::ArgMatches;
use cmdline::cancellation::{Cancellation, Cancelled};
use cmdline::confirm::{YES, ask};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use proto::mvccpb::KeyValue;
use serde_json::json;
use syntax::shell_operand;
use tokio::process::Command;
use tokio::signal::unix::SignalKind;

use super::apply::{Run, print_undo, refused};
use super::diff::is_json;
use crate::advice;
use crate::global::Session;
use crate::print::keys::{base64, name};

const FILE_MODE: u32 = 0o600;
/// Editors put their backups beside the file, with modes of their own.
const DIRECTORY_MODE: u32 = 0o700;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Opens the value in $VISUAL, $EDITOR or vi, and writes it when the editor exits. The key keeps its lease. If the key has
changed meanwhile, or the write fails, the edit stays in a file that the error names.

Editors end a file with a line break. If the value had none, one is therefore removed; leave two to add one. Nothing is
written if the value is unchanged, if the file is empty, or if the editor fails.

It asks before it replaces valid JSON by something else. It refuses a value that is binary or has mixed line ends,
because an editor would change other bytes too.
",
    ..CommandSpec::new("edit <key>", "Changes the value of a key in an editor").flags(&[YES])
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let Ok([key]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments("edit command needs 1 argument, the key"));
    };
    let editor = editor()?;
    let session = Session::open(matches).await?;
    let is_json = is_json(&session)?;
    let current = read(&session, &key).await?;
    check_editable(&current.key, &current.value).map_err(refused)?;

    let mut cancellation = Cancellation::new(None)?;
    let private = Permissions::from_mode(DIRECTORY_MODE);
    let directory = tempfile::Builder::new().prefix("etcdctl-edit-").permissions(private).tempdir()?;
    let path = directory.path().join(file_name(&key));
    OpenOptions::new().write(true).create_new(true).mode(FILE_MODE).open(&path)?.write_all(&current.value)?;

    let ended = run_editor(editor, &path, &mut cancellation).await;
    let edited = match fs::read(&path) {
        Ok(edited) => edited,
        Err(error) => {
            let directory = directory.keep();
            let text = format!("cannot read the edit: {error}. What the editor has left is in {}", directory.display());
            return Err(Failure::new(Exit::Io, text));
        }
    };
    let value = without_additions(&current.value, &edited);
    // nano and vim leave unsaved work in a file beside the edited one.
    if let Err(failure) = &ended
        && (value == current.value || value.is_empty())
        && fs::read_dir(directory.path()).is_ok_and(|files| files.count() > 1)
    {
        let text = failure.text.as_deref().unwrap_or("interrupted");
        let text = format!("{text}. What the editor has left is in {}", directory.keep().display());
        return Err(Failure::new(failure.exit, text));
    }
    if value == current.value {
        return ended.and_then(|()| report(&key, false, None, is_json));
    }
    if value.is_empty() {
        let text = "the file is empty, so nothing was written. To empty the value, use `put` with \"\"";
        return ended.and(Err(Failure::new(Exit::Error, text)));
    }

    let write = async {
        ended?;
        if let Some(reason) = broken_json(&current.value, value) {
            out::warning(&format!("the value was valid JSON, and is not any more: {reason}"));
            ask(matches, (!is_json).then_some("Write it?"))?;
        }
        cancellation.or(write(&session, current, value)).await.unwrap_or_else(|signal| Err(signal.failure("")))
    };
    let mut failure = match write.await {
        Ok(undo) => return report(&key, true, undo.as_deref(), is_json),
        Err(failure) => failure,
    };
    drop(directory.keep());
    failure.text = Some(format!("{}. {}", failure.text.as_deref().unwrap_or("interrupted"), keep(&path, value)));
    Err(failure)
}

/// The command line of the editor, for a shell.
fn editor() -> Result<OsString> {
    let chosen = ["VISUAL", "EDITOR"].into_iter().filter_map(std::env::var_os).find(|editor| !editor.is_empty());
    let default = std::io::stdin().is_terminal().then(|| "vi".into());
    chosen.or(default).ok_or_else(|| Failure::arguments("edit needs a terminal or $EDITOR; in a script, use `put`"))
}

async fn read(session: &Session, key: &[u8]) -> Result<KeyValue> {
    if let Some(node) = v2keys::Path::of_key(key) {
        let set = format!("{} set {} VALUE", advice::version_2(), shell_operand(node.text()));
        let text = format!("the key holds a node of API version 2, which an edit would damage. Use `{set}`");
        return Err(Failure::new(Exit::Error, text));
    }
    let missing = || Failure::new(Exit::Error, format!("the key {} does not exist; `put` creates it", name(key)));
    session.timed().kv().get(key).await?.ok_or_else(missing)
}

/// The file gets the extension of the key, by which editors recognise a language.
fn file_name(key: &[u8]) -> String {
    const EXTENSION_BYTES_MAX: usize = 10;
    let extension = Path::new(std::ffi::OsStr::from_bytes(key)).extension().and_then(|extension| extension.to_str());
    let is_word = |text: &&str| text.len() <= EXTENSION_BYTES_MAX && text.bytes().all(|it| it.is_ascii_alphanumeric());
    extension.filter(is_word).map_or_else(|| "value".to_owned(), |extension| format!("value.{extension}"))
}

async fn run_editor(mut editor: OsString, path: &Path, cancellation: &mut Cancellation) -> Result<()> {
    editor.push(" \"$@\"");
    let mut child = Command::new("/bin/sh").arg("-c").arg(editor).arg("sh").arg(path).spawn()?;
    let status = loop {
        match cancellation.or(child.wait()).await {
            Ok(status) => break status?,
            // Ctrl-C is meant for the editor.
            Err(Cancelled::Signal(number)) if i32::from(number) == SignalKind::interrupt().as_raw_value() => {}
            Err(cancelled) => return Err(cancelled.failure("")),
        }
    };
    if status.success() {
        return Ok(());
    }
    let text = format!("the editor has failed ({}), so nothing was written", crate::process::ended(status));
    Err(Failure::new(Exit::Error, text))
}

/// Removes the byte order mark and the last line break that an editor adds to a value without them.
fn without_additions<'a>(original: &[u8], edited: &'a [u8]) -> &'a [u8] {
    let edited = if original.starts_with(syntax::text::MARK) { edited } else { syntax::text::without_mark(edited) };
    match edited.strip_suffix(b"\n") {
        Some(rest) if !original.ends_with(b"\n") => rest.strip_suffix(b"\r").unwrap_or(rest),
        _ => edited,
    }
}

/// Returns the command that undoes the write.
async fn write(session: &Session, current: KeyValue, value: &[u8]) -> Result<Option<String>> {
    let client = session.timed();
    let identity = current.mod_revision.cast_unsigned();
    let after = KeyValue { value: value.to_vec().into(), ..current.clone() };
    let change = Change { before: Some(current), after: Some(after) };

    let mut run = Run::begin(client.clone(), Writer::new(client, 1, "written"), identity).await;
    let result = run.write(std::iter::once(change)).await?;
    let undo = run.end(true);
    match result {
        Ok(()) => Ok(undo),
        Err(WriteError::Conflict { .. }) => {
            Err(Failure::new(Exit::Error, "the key was changed or deleted during the edit, so nothing was written"))
        }
        Err(WriteError::Refused { source, .. }) => Err(source.into()),
        Err(error @ (WriteError::Rehearsal { .. } | WriteError::Quota { .. } | WriteError::Unrecorded { .. })) => {
            Err(Failure::new(Exit::Error, error))
        }
        Err(WriteError::Uncertain { source, .. }) => {
            let undo = undo.map(|command| format!(", which `{command}` undoes")).unwrap_or_default();
            Err(Failure::new(Exit::Error, format!("{source}; the value may have been written{undo}"))
                .caused_by(&source))
        }
    }
}

/// Leaves the value that would have been written in the file, and says where it is.
fn keep(path: &Path, value: &[u8]) -> String {
    // An editor may have replaced the file by another or by a link. If this fails, the edit is still there.
    let replace = || {
        let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
        file.write_all(value)?;
        file.persist(path).map_err(|refused| refused.error)
    };
    drop(replace());
    format!("Your edit is in {}", path.display())
}

fn report(key: &[u8], is_changed: bool, undo: Option<&str>, is_json: bool) -> Result<()> {
    match (is_json, is_changed) {
        (true, _) => out::line(&json!({ "key": base64(key), "changed": is_changed, "undo": undo }).to_string()),
        (false, true) => out::line(&format!("Changed {}.", name(key))).and_then(|()| print_undo(undo)),
        (false, false) => out::line(
            "The value is unchanged, so nothing was written. An editor with a window needs a flag such as --wait.",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_an_editor_adds_by_itself_is_removed() {
        for (original, edited, value) in [
            ("a", "b\n", "b"),
            ("a", "b", "b"),
            ("a", "\u{feff}b", "b"),
            ("\u{feff}a", "\u{feff}b", "\u{feff}b"),
            ("a", "b\n\n", "b\n"),
            ("", "b\n", "b"),
            ("a\n", "b\n", "b\n"),
            ("a\n", "b", "b"),
            ("a\r\nb", "a\r\nb\r\n", "a\r\nb"),
        ] {
            assert_eq!(without_additions(original.as_bytes(), edited.as_bytes()), value.as_bytes());
        }
    }
}
