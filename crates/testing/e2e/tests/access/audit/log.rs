//! Reads an audit log in order, so that a missing or surplus line fails a test.

use crate::auth::secrets::Audit;
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::PathBuf;
use testkit::{Member, Scratch, until};

pub struct Log {
    pub directory: Scratch,
    /// [`Log::finish`] searches for these, and for the marked passwords and values.
    pub secrets: Audit,
    /// The start of the first unread line.
    offset: u64,
}

impl Log {
    pub fn new() -> Log {
        Log { directory: Scratch::new("audit-log"), secrets: Audit::default(), offset: 0 }
    }

    pub fn path(&self) -> PathBuf {
        self.directory.join("audit.log")
    }

    pub fn flag(&self) -> String {
        format!("--audit-log={}", self.path().display())
    }

    pub fn text(&self) -> String {
        std::fs::read_to_string(self.path()).expect("a file in UTF-8")
    }

    /// The next line, if it is complete.
    pub fn try_next(&mut self) -> Option<Value> {
        let (mut file, mut line) = (File::open(self.path()).expect("the file exists"), Vec::new());
        file.seek(SeekFrom::Start(self.offset)).expect("a regular file");
        BufReader::new(file).read_until(b'\n', &mut line).expect("the file can be read");
        line.ends_with(b"\n").then(|| {
            self.offset += line.len() as u64;
            parse(std::str::from_utf8(&line).expect("UTF-8")).remove(0)
        })
    }

    pub async fn next(&mut self) -> Value {
        until("the audit log has another line", async || self.try_next()).await
    }

    /// Skips lines up to and including the next one of this call.
    pub async fn skip_to(&mut self, call: &str) {
        let find = async || std::iter::from_fn(|| self.try_next()).find(|line| line["call"] == call);
        until(&format!("the audit log has {call}"), find).await;
    }

    /// Asserts that the next line has these fields, and none of those that are `null`. Returns it.
    pub async fn expect(&mut self, fields: Value) -> Value {
        let line = until(&format!("the audit log has {fields}"), async || self.try_next()).await;
        for (name, value) in fields.as_object().expect("an object") {
            assert_eq!(&line[name], value, "`{name}` of {line}; expected {fields}");
        }
        assert_eq!(line["error"].is_string(), line["result"] != "ok", "{line}");
        line
    }

    /// Stops the member. Asserts that all lines were read, and that none has a secret.
    pub async fn finish(&mut self, member: &mut Member) {
        member.terminate().await;
        let text = self.text();
        assert_eq!(&text[self.offset as usize..], "", "unexpected lines");
        self.secrets.add_text("audit log", &text);
        assert_eq!(self.secrets.leaks(), []);
    }
}

/// Asserts that the text consists of whole lines, each with one JSON object.
pub fn parse(text: &str) -> Vec<Value> {
    assert!(text.is_empty() || text.ends_with('\n'), "the last line is incomplete");
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line:.500}"));
    text.lines().map(parse).map(Value::Object).collect()
}
