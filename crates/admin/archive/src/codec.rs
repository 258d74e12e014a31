//! Turns content into an object and back: zstd, then optionally age, then the hash in the name.

use age::secrecy::ExposeSecret;
use std::collections::HashSet;
use std::fmt::Display;
use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;

use age_core::format::{FileKey, Stanza};
use aws_lc_rs::hmac;
use bytes::Bytes;

use crate::Error;
use crate::name::{Label, Name, TimelineId};

/// The fastest regular level. Higher ones gain little on keys and values.
const LEVEL: i32 = 1;
/// No content is larger. A chunk exceeds its usual size by one event at most.
const CONTENT_BYTES_MAX: u64 = 1 << 30;
const KEY_FILE_BYTES_MAX: u64 = 1 << 20;
const SECRET_PREFIX: &str = "AGE-SECRET-KEY-";
/// The type of the stanza with a note. Readers of age files ignore the types that they do not know.
const NOTE_STANZA: &str = "quorate-state";

/// The public keys for which objects are encrypted. Without any, they are not.
#[derive(Clone, Default)]
pub struct Recipients {
    keys: Vec<Arc<dyn age::Recipient + Send + Sync>>,
    /// The same as one text, in which their order does not matter.
    text: String,
}

impl Recipients {
    /// Parses keys of the form `age1…`, and those in files with one on each line.
    #[expect(deprecated, reason = "X25519 is the kind of key that `age-keygen` creates by default")]
    pub fn new(mut keys: Vec<String>, files: &[String]) -> Result<Recipients, Error> {
        for file in files {
            keys.extend(key_lines(Path::new(file))?);
        }

        let parse = |(at, key): (usize, &String)| -> Result<Arc<dyn age::Recipient + Send + Sync>, Error> {
            // The text is not repeated, because it may be a secret.
            let problem = match (key.parse::<age::x25519::Recipient>(), key.parse::<age::pq::Recipient>()) {
                (Ok(key), _) => return Ok(Arc::new(key)),
                (_, Ok(key)) => return Ok(Arc::new(key)),
                _ if key.to_uppercase().starts_with(SECRET_PREFIX) => "is a secret key",
                _ if Path::new(key).is_file() => "is a file; give the key in it, or --recipients-file to the archiver",
                _ if key.contains(char::is_whitespace) => "has a space, but commas separate keys",
                _ if key.starts_with("age1") => "is not a public key of age, or is incomplete",
                _ => "is not a public key of age, which begins with age1",
            };
            Err(Error::Argument(format!("recipient {} {problem}: `age-keygen -y FILE` prints the public key", at + 1)))
        };
        let parsed = keys.iter().enumerate().map(parse).collect::<Result<_, _>>()?;

        keys.sort();
        keys.dedup();
        let recipients = Recipients { keys: parsed, text: keys.concat() };
        if !keys.is_empty() {
            recipients.encryptor(None).map_err(|error| Error::Argument(format!("cannot encrypt: {error}")))?;
        }
        Ok(recipients)
    }

    /// Whether objects stay unencrypted.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Stands for a hash in a place that is not encrypted. With the hash itself, a reader of the location could test
    /// guesses of the data. This needs the recipients too, and no object reveals them.
    pub(crate) fn conceal(&self, timeline: &TimelineId, hash: impl Display) -> u64 {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.text.as_bytes());
        let tag = hmac::sign(&key, format!("{} {hash}", timeline.name).as_bytes());
        u64::from_le_bytes(*tag.as_ref().first_chunk().expect("a tag has 32 bytes"))
    }

    fn encryptor(&self, note: Option<Note>) -> Result<age::Encryptor, age::EncryptError> {
        let (first, others) = self.keys.split_first().ok_or(age::EncryptError::MissingRecipients)?;
        let first = WithNote { recipient: &**first, note };
        let others = others.iter().map(|key| &**key as &dyn age::Recipient);
        age::Encryptor::with_recipients(std::iter::once(&first as &dyn age::Recipient).chain(others))
    }

    pub(crate) fn seal(&self, timeline: &TimelineId, label: Label, content: &[u8]) -> (Name, Bytes) {
        self.seal_with_note(timeline, label, content, None)
    }

    /// An encrypted object gets the note, with its digest concealed.
    pub(crate) fn seal_with_note(
        &self,
        timeline: &TimelineId,
        label: Label,
        content: &[u8],
        note: Option<Note>,
    ) -> (Name, Bytes) {
        let mut object = zstd::bulk::compress(content, LEVEL).expect("compression in memory does not fail");
        if !self.keys.is_empty() {
            let note = note.map(|note| Note { digest: self.conceal(timeline, note.digest), ..note });
            let encryptor = self.encryptor(note).expect("the recipients were checked");
            let encrypted = encryptor.wrap_output(Vec::with_capacity(object.len() + object.len() / 1024 + 4096));
            let encrypted = encrypted.and_then(|mut writer| writer.write_all(&object).and_then(|()| writer.finish()));
            object = encrypted.expect("encryption in memory does not fail");
        }
        object.shrink_to_fit();
        (Name::of(timeline, label, !self.keys.is_empty(), &object), object.into())
    }
}

/// Adds a stanza with a note to those of a recipient. As a recipient of its own, it would need their labels.
struct WithNote<'a> {
    recipient: &'a dyn age::Recipient,
    note: Option<Note>,
}

impl age::Recipient for WithNote<'_> {
    fn wrap_file_key(&self, file_key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), age::EncryptError> {
        let (mut stanzas, labels) = self.recipient.wrap_file_key(file_key)?;
        if let Some(Note { digest, auth_revision }) = self.note {
            let args = vec![digest.to_string(), auth_revision.to_string()];
            stanzas.push(Stanza { tag: NOTE_STANZA.to_owned(), args, body: Vec::new() });
        }
        Ok((stanzas, labels))
    }
}

/// What the next archiver must know about a chunk. It has no secret key, so this is in the header of an encrypted one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Note {
    /// Of all keys.
    pub digest: u64,
    pub auth_revision: u64,
}

impl Note {
    pub fn of(object: &[u8]) -> Option<Note> {
        let lines = object.split(|byte| *byte == b'\n').map_while(|line| str::from_utf8(line).ok());
        let mut header = lines.take_while(|line| !line.starts_with("---"));
        let stanza = header.find_map(|line| line.strip_prefix("-> ")?.strip_prefix(NOTE_STANZA))?;

        let (digest, auth_revision) = stanza.trim().split_once(' ')?;
        Some(Note { digest: digest.parse().ok()?, auth_revision: auth_revision.parse().ok()? })
    }
}

/// The secret keys with which objects are decrypted.
#[derive(Clone, Default)]
pub struct Identities(Vec<KeyPair>);

/// A secret key, and its public one as text.
type KeyPair = (Arc<dyn age::Identity + Send + Sync>, String);

impl Identities {
    /// Reads a file as `age-keygen` writes it. It may have several keys.
    pub fn read(path: &Path) -> Result<Identities, Error> {
        let parse = |key: &String| -> Result<KeyPair, Error> {
            let problem = match (
                key.parse::<age::x25519::Identity>().map(Arc::new),
                key.parse::<age::pq::Identity>().map(Arc::new),
            ) {
                (Ok(key), _) => return Ok((key.clone(), key.to_public().to_string())),
                (_, Ok(key)) => return Ok((key.clone(), key.to_public().to_string())),
                _ if key.starts_with("age1") => "has a public key",
                _ if key.contains("age-encryption.org") || key.contains("AGE ENCRYPTED") => {
                    "is encrypted, and `age -d` decrypts it"
                }
                _ => "has a line that is not a secret key of age",
            };
            let path = path.display();
            Err(Error::Argument(format!("{path} {problem}: give a file with a line that begins with {SECRET_PREFIX}")))
        };
        Ok(Identities(key_lines(path)?.iter().map(parse).collect::<Result<_, _>>()?))
    }

    /// A new secret key as the text of such a file, and its public key.
    #[expect(deprecated, reason = "older releases of age cannot use the other kind, and the kinds do not mix")]
    pub fn generate() -> (String, String) {
        let key = age::x25519::Identity::generate();
        let public = key.to_public().to_string();
        (format!("# public key: {public}\n{}\n", key.to_string().expose_secret()), public)
    }

    /// Adds the keys of another file.
    pub fn and(mut self, other: Identities) -> Identities {
        self.0.extend(other.0);
        self
    }

    /// The public keys of those that decrypt an object.
    pub(crate) fn recipients_of(&self, name: &Name, object: &[u8]) -> Vec<String> {
        let opens =
            |pair: &&KeyPair| name.suffix.is_encrypted && Identities(vec![(*pair).clone()]).open(name, object).is_ok();
        self.0.iter().filter(opens).map(|(_, public)| public.clone()).collect()
    }

    /// The content of an object. The hash is checked first, so damage is never mistaken for a wrong key.
    pub(crate) fn open(&self, name: &Name, object: &[u8]) -> Result<Bytes, Error> {
        let damaged = |what: String| Error::Object { path: name.to_string(), what: format!("is damaged: {what}") };
        if Name::of(&name.timeline, name.label, name.suffix.is_encrypted, object) != *name {
            return Err(damaged("its content does not match the hash in its name".to_owned()));
        }
        let mut decrypted = Vec::new();
        if name.suffix.is_encrypted {
            if self.0.is_empty() {
                return Err(Error::Key("the objects are encrypted: give the secret key with --identity FILE"));
            }
            let keys = self.0.iter().map(|(key, _)| &**key as &dyn age::Identity);
            let mut reader = match age::Decryptor::new_buffered(object).and_then(|file| file.decrypt(keys)) {
                Err(age::DecryptError::NoMatchingKeys) => {
                    return Err(Error::Key("the objects are encrypted for another key than those of --identity"));
                }
                other => other.map_err(|error| damaged(error.to_string()))?,
            };
            decrypted.reserve(object.len());
            reader.read_to_end(&mut decrypted).map_err(|error| damaged(error.to_string()))?;
        }
        let compressed = if name.suffix.is_encrypted { &decrypted } else { object };
        let size = zstd::zstd_safe::get_frame_content_size(compressed).ok().flatten();
        let size =
            size.filter(|size| *size <= CONTENT_BYTES_MAX).ok_or_else(|| damaged("its size is invalid".into()))?;
        Ok(zstd::bulk::decompress(compressed, size as usize).map_err(|error| damaged(error.to_string()))?.into())
    }
}

/// The lines of a file of keys, without comments. There is at least one.
fn key_lines(path: &Path) -> Result<Vec<String>, Error> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(KEY_FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| match path.to_string_lossy().to_uppercase().starts_with(SECRET_PREFIX) {
        true => Error::Argument("a secret key was given in place of the name of its file".to_owned()),
        false => Error::file("read", path)(error),
    })?;

    let text = syntax::text::decode_lossy(&bytes);
    let lines = text.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines: Vec<String> = lines.map(str::to_owned).collect();
    if lines.is_empty() {
        return Err(Error::Argument(format!("{} has no key", path.display())));
    }
    Ok(lines)
}

#[cfg(test)]
#[expect(deprecated, reason = "X25519 keys are supported")]
mod tests {
    use age::secrecy::ExposeSecret;

    use super::*;
    use crate::Time;
    use crate::name::Part;

    fn identities(file: impl AsRef<[u8]>) -> Result<Identities, Error> {
        let saved = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(saved.path(), file).unwrap();
        Identities::read(saved.path())
    }

    fn seal(keys: &[String]) -> (Name, Bytes) {
        let label = Label::Part(Part { sequence: 0, time: Time(1), index: 0 });
        Recipients::new(keys.to_vec(), &[]).unwrap().seal(&TimelineId::new(1, Time(1)), label, b"content")
    }

    #[test]
    fn damage_and_wrong_keys_are_told_apart() {
        let [key, other] = [(); 2].map(|()| age::x25519::Identity::generate());
        let (name, object) = seal(&[key.to_public().to_string()]);
        let [key, other] = [key, other].map(|key| identities(key.to_string().expose_secret()).unwrap());
        assert_eq!(key.open(&name, &object).unwrap(), "content");
        assert!(matches!(other.open(&name, &object), Err(Error::Key(text)) if text.contains("another key")));
        assert!(matches!(Identities::default().open(&name, &object), Err(Error::Key(_))));
        assert!(matches!(other.open(&name, &object[1..]), Err(Error::Object { .. })));
        let moved = Name { timeline: TimelineId::new(2, Time(1)), ..name };
        assert!(matches!(key.open(&moved, &object), Err(Error::Object { .. })));
    }

    #[test]
    fn a_digest_can_be_compared_only_with_the_recipients() {
        let key = age::pq::Identity::generate();
        let keys = [&key, &age::pq::Identity::generate()].map(|key| key.to_public().to_string());
        let reversed = [keys[1].clone(), keys[0].clone()];
        let [both, reversed, one] =
            [&keys[..], &reversed, &keys[..1]].map(|keys| Recipients::new(keys.to_vec(), &[]).unwrap());
        let timeline = TimelineId::new(1, Time(1));

        let note = Note { digest: 7, auth_revision: 3 };
        let (name, object) = both.seal_with_note(&timeline, Label::Index(0), b"content", Some(note));
        assert_eq!(Note::of(&object), Some(Note { digest: reversed.conceal(&timeline, 7), ..note }));
        assert_ne!(both.conceal(&timeline, 7), one.conceal(&timeline, 7));
        assert_eq!(identities(key.to_string().expose_secret()).unwrap().open(&name, &object).unwrap(), "content");
        assert_eq!(Note::of(&seal(&keys).1), None);
    }

    #[test]
    fn key_files_are_read_as_editors_save_them() {
        let key = age::pq::Identity::generate();
        let (name, object) = seal(&[key.to_public().to_string()]);
        let text = format!("\u{feff}# für uns\r\n\r\n  {} \r\n", key.to_string().expose_secret());
        let utf_16: Vec<u8> = text.replace('ü', "u").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for file in [text.into_bytes(), utf_16] {
            assert_eq!(identities(file).unwrap().open(&name, &object).unwrap(), "content");
        }
    }

    #[test]
    fn a_misplaced_secret_is_refused_and_not_shown() {
        let key = age::x25519::Identity::generate();
        let secret = key.to_string().expose_secret().to_owned();
        for error in [Recipients::new(vec![secret.clone()], &[]).err(), Identities::read(Path::new(&secret)).err()] {
            let text = error.unwrap().to_string();
            assert!(text.contains("secret key") && !text.contains(&secret), "{text}");
        }
        assert!(identities(key.to_public().to_string()).err().unwrap().to_string().contains("has a public key"));
        assert!(identities("# nothing\n").err().unwrap().to_string().contains("has no key"));
    }
}
