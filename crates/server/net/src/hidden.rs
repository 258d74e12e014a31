//! Keeps gRPC libraries waiting at a port that is open only for diagnosis
//! (`docs/decisions/020-members-that-cannot-serve.md`).
//!
//! A library treats an endpoint as usable once it gets an answer: some after the TLS handshake, others after the first
//! frame of HTTP/2. The decision therefore comes before both. It only peeks at the first bytes, and sends nothing.

use crate::protocol::TLS;
use rustix::net::{RecvFlags, recv};
use socket::Socket;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use tokio::io::Interest;
use tokio::sync::watch;

/// What a client of HTTP/2 sends first. Its settings follow.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER_BYTES: usize = 9;
/// `quorate-client` is known by this setting in plain text, which is 16 MiB for MAX_HEADER_LIST_SIZE, and by
/// [`tls::DIAGNOSIS`] with TLS. A library that has the same limit by chance gets refusals, and does not wait.
const OWN_SETTING: [u8; 6] = [0, 6, 1, 0, 0, 0];
/// One TLS record. A client whose greeting is longer waits.
const GREETING_BYTES_MAX: usize = 5 + (16 << 10);

/// Returns the socket at once if its client is one of Quorate's or speaks HTTP/1, and otherwise when `is_hidden` becomes
/// false. Returns `None` if the client gives up, or the sender is dropped before that.
pub(crate) async fn admit(socket: Socket, mut is_hidden: watch::Receiver<bool>) -> Option<Socket> {
    let is_admitted = tokio::select! {
        result = until_diagnosis(&socket) => result.is_ok(),
        result = is_hidden.wait_for(|is_hidden| !is_hidden) => result.is_ok(),
    };
    // The runtime has reported the unread bytes already. It does so again only for a new registration.
    is_admitted.then(|| socket.detach()?.attach())?.ok()
}

/// Resolves if the client need not wait. Fails if it has closed the connection.
async fn until_diagnosis(socket: &Socket) -> io::Result<()> {
    let check = |socket: BorrowedFd<'_>| {
        let mut greeting = [0; GREETING_BYTES_MAX];
        let (length, _) = recv(socket, &mut greeting, RecvFlags::PEEK)?;
        if may_enter(&greeting[..length]) { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
    };
    loop {
        let (ready, checked) = match socket {
            Socket::Tcp(it) => {
                (it.ready(Interest::READABLE).await?, it.try_io(Interest::READABLE, || check(it.as_fd())))
            }
            Socket::Unix(it) => {
                (it.ready(Interest::READABLE).await?, it.try_io(Interest::READABLE, || check(it.as_fd())))
            }
        };
        match checked {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && !ready.is_read_closed() => {}
            checked => return checked,
        }
    }
}

/// Whether these first bytes show that the client is not a gRPC library.
fn may_enter(greeting: &[u8]) -> bool {
    if greeting.first() == Some(&TLS) {
        // Browsers and curl also offer HTTP/1.
        return tls::offers_only_http2(greeting) == Some(false);
    }
    let Some(frames) = greeting.strip_prefix(PREFACE) else { return !PREFACE.starts_with(greeting) };
    let Some((header, rest)) = frames.split_first_chunk::<FRAME_HEADER_BYTES>() else { return false };
    let length = u32::from_be_bytes([0, header[0], header[1], header[2]]) as usize;
    rest[..length.min(rest.len())].as_chunks().0.contains(&OWN_SETTING)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixStream;

    fn with_setting(setting: [u8; 6]) -> Vec<u8> {
        [PREFACE, &[0, 0, 12, 4, 0, 0, 0, 0, 0], &[0, 2, 0, 0, 0, 0], &setting].concat()
    }

    #[test]
    fn only_a_complete_sign_admits_a_client() {
        let own = with_setting(OWN_SETTING);
        assert!(may_enter(&own));
        assert!((0..own.len()).all(|length| !may_enter(&own[..length])));
        assert!(!may_enter(&with_setting([0, 6, 0, 0, 64, 0])));
        assert!(may_enter(b"GET /") && may_enter(b"PO"));
        assert!(!may_enter(&[TLS, 3, 1]));
    }

    #[tokio::test]
    async fn a_library_waits_until_it_gives_up_or_the_port_is_shown() {
        let (shown, is_hidden) = watch::channel(true);
        let connect = async || {
            let (mut client, server) = UnixStream::pair().unwrap();
            client.write_all(PREFACE).await.unwrap();
            (client, tokio::spawn(admit(Socket::Unix(server), is_hidden.clone())))
        };
        let ((_patient, waiting), (impatient, abandoned)) = (connect().await, connect().await);
        drop(impatient);
        assert!(abandoned.await.unwrap().is_none());
        assert!(!waiting.is_finished());
        shown.send_replace(false);
        let mut first = [0; PREFACE.len()];
        waiting.await.unwrap().unwrap().read_exact(&mut first).await.unwrap();
        assert_eq!(first, PREFACE);
    }
}
