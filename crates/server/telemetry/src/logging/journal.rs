//! The systemd journal (`--log-outputs systemd/journal`), over its own protocol: one datagram for each record, with the
//! fields that etcd sends.

use super::level::Level;
use super::record::Line;
use rustix::io::Errno;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};

/// The default path of the journal's socket.
const SOCKET: &str = "/run/systemd/journal/socket";
/// Overrides the socket path, for containers that mount it elsewhere and for tests.
const SOCKET_VARIABLE: &str = "QUORATE_JOURNAL_SOCKET";

/// A client of the journal.
pub(super) struct Journal {
    socket: UnixDatagram,
    path: PathBuf,
    /// The name of the program, `SYSLOG_IDENTIFIER`.
    identifier: String,
}

/// The path of the journal's socket for this process.
pub(super) fn socket_path() -> PathBuf {
    std::env::var_os(SOCKET_VARIABLE).map_or_else(|| PathBuf::from(SOCKET), PathBuf::from)
}

impl Journal {
    /// # Errors
    /// When nothing listens at `path`.
    pub fn open(path: &Path) -> io::Result<Journal> {
        UnixDatagram::unbound()?.connect(path)?;
        let program = std::env::args_os().next().map(PathBuf::from).unwrap_or_default();
        let identifier = program.file_name().map_or_else(|| "etcd".to_owned(), |name| name.display().to_string());
        // The socket stays unconnected, so that it survives a restart of the journal.
        Ok(Journal { socket: UnixDatagram::unbound()?, path: path.to_owned(), identifier })
    }

    /// Sends a record.
    ///
    /// # Errors
    /// If the journal does not accept the record.
    pub fn send(&self, line: &Line) -> io::Result<()> {
        let entry = entry(line, &self.identifier);
        match self.socket.send_to(&entry, &self.path) {
            Ok(_) => Ok(()),
            Err(error) if is_too_long(&error) => os::send_as_sealed_file(&self.socket, &self.path, &entry),
            Err(error) => Err(error),
        }
    }
}

fn is_too_long(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MSGSIZE | Errno::NOBUFS))
}

/// Encodes a record's fields in the journal's format.
fn entry(line: &Line, identifier: &str) -> Vec<u8> {
    // These are syslog priorities.
    let priority = match line.level {
        Level::Debug => "7",
        Level::Info => "6",
        Level::Warn => "4",
        Level::Error => "3",
        Level::DPanic | Level::Panic | Level::Fatal => "2",
    };
    let package = line.caller.rsplit_once('/').map_or(".", |(folder, _)| folder);
    let mut entry = Vec::with_capacity(line.text.len() + 100);
    field(&mut entry, "PRIORITY", priority);
    field(&mut entry, "MESSAGE", line.text.trim_end_matches('\n'));
    field(&mut entry, "PACKAGE", package);
    field(&mut entry, "SYSLOG_IDENTIFIER", identifier);
    entry
}

/// Appends `NAME=value`, or the length-prefixed form for a multi-line value.
fn field(entry: &mut Vec<u8>, name: &str, value: &str) {
    entry.extend_from_slice(name.as_bytes());
    if value.contains('\n') {
        entry.push(b'\n');
        entry.extend_from_slice(&(value.len() as u64).to_le_bytes());
    } else {
        entry.push(b'=');
    }
    entry.extend_from_slice(value.as_bytes());
    entry.push(b'\n');
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
    use std::fs::File;
    use std::mem::MaybeUninit;
    use std::os::unix::fs::FileExt;

    fn line(level: Level, text: &str) -> Line {
        Line { level, caller: "embed/etcd.rs:7".to_owned(), text: text.to_owned() }
    }

    /// A mock journal.
    fn listen() -> (tempfile::TempDir, UnixDatagram, Journal) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let listener = UnixDatagram::bind(&path).unwrap();
        let journal = Journal { identifier: "etcd".to_owned(), ..Journal::open(&path).unwrap() };
        (directory, listener, journal)
    }

    #[test]
    fn a_record_has_the_fields_that_etcd_sends() {
        let (_directory, listener, journal) = listen();
        let mut received = [0; 1000];
        let mut next = || {
            let length = listener.recv(&mut received).unwrap();
            String::from_utf8_lossy(&received[..length]).into_owned()
        };
        journal.send(&line(Level::Warn, "{\"level\":\"warn\"}\n")).unwrap();
        let rest = "PACKAGE=embed\nSYSLOG_IDENTIFIER=etcd\n";
        assert_eq!(next(), format!("PRIORITY=4\nMESSAGE={{\"level\":\"warn\"}}\n{rest}"));
        journal.send(&line(Level::Fatal, "one\ntwo\n")).unwrap();
        assert_eq!(next(), format!("PRIORITY=2\nMESSAGE\n\u{7}\0\0\0\0\0\0\0one\ntwo\n{rest}"));
    }

    #[test]
    fn a_record_too_large_for_a_datagram_is_sent_as_a_file() {
        let (_directory, listener, journal) = listen();
        let text = "x".repeat(10 << 20);
        journal.send(&line(Level::Info, &text)).unwrap();
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let received = recvmsg(&listener, &mut [], &mut control, RecvFlags::empty()).unwrap();
        assert_eq!(received.bytes, 0);
        let Some(RecvAncillaryMessage::ScmRights(mut files)) = control.drain().next() else { panic!("no file") };
        let file = File::from(files.next().unwrap());
        let mut sent = vec![0; usize::try_from(file.metadata().unwrap().len()).unwrap()];
        file.read_exact_at(&mut sent, 0).unwrap();
        assert_eq!(sent, entry(&line(Level::Info, &text), "etcd"));
    }

    #[test]
    fn a_missing_journal_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let error = Journal::open(&directory.path().join("socket")).map(drop).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        let (directory, listener, journal) = listen();
        drop((listener, directory));
        assert_eq!(journal.send(&line(Level::Info, "lost")).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
