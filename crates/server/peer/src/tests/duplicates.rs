//! Raft tolerates duplicate messages, but a forwarded proposal that is sent twice would be applied twice.

use super::*;

/// A mock member without streams. It reads the second POST request on each connection, and then closes the connection
/// without a response.
struct LossyPeer {
    url: String,
    posts: mpsc::UnboundedReceiver<Message>,
}

async fn lossy_peer() -> LossyPeer {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, posts) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, sender.clone()));
        }
    });
    LossyPeer { url, posts }
}

async fn serve(mut stream: TcpStream, posts: mpsc::UnboundedSender<Message>) {
    for number in 0..2 {
        let Some((head, mut body)) = head(&mut stream).await else { return };
        if !head.starts_with("POST /raft ") {
            return;
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap().parse().unwrap();
        while body.len() < length {
            assert!(stream.read_buf(&mut body).await.unwrap() > 0, "the body is complete");
        }
        // The receiver is dropped when the test ends.
        let _ = posts.send(wire::decode(body.into()).unwrap());
        if number == 0 {
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
        }
    }
}

/// Reads a request's headers. Returns them with the part of the body that has arrived.
async fn head(stream: &mut TcpStream) -> Option<(String, Vec<u8>)> {
    let mut read = Vec::new();
    loop {
        if let Some(end) = read.windows(4).position(|four| four == b"\r\n\r\n") {
            let body = read.split_off(end + 4);
            return Some((String::from_utf8(read).unwrap(), body));
        }
        if stream.read_buf(&mut read).await.ok()? == 0 {
            return None;
        }
    }
}

impl LossyPeer {
    /// The next message of this kind.
    async fn next(&mut self, kind: MessageKind) -> Message {
        loop {
            let message = in_time("a POST", self.posts.recv()).await.unwrap();
            if message.kind == kind {
                return message;
            }
        }
    }
}

#[tokio::test]
async fn a_proposal_whose_response_is_lost_is_not_sent_again() {
    let (one, mut other) = (node(1).await, lossy_peer().await);
    one.peers.set_remotes(vec![(MemberId(2), vec![other.url.clone()])]);
    let build = |kind, index| Message { from: MemberId(1), index, ..Message::new(kind, MemberId(2)) };
    // Send more messages than there are workers, so that each has a used connection.
    for index in 0..24 {
        one.send(build(MessageKind::HeartbeatResp, Index(index)));
        while other.next(MessageKind::HeartbeatResp).await.index != Index(index) {}
    }
    for index in 100..124 {
        one.send(Message { entries: vec![Entry::default()], ..build(MessageKind::Prop, Index(index)) });
        assert_eq!(other.next(MessageKind::Prop).await.index, Index(index), "a proposal arrived twice");
    }
}
