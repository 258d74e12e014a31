//! WebSocket transport. Each client message is a chunk of the request body, and each response line is one message.

use crate::failure::{Failure, INVALID_ARGUMENT};
use crate::objects::INCOMPLETE_BYTES_MIN;
use crate::response::error_response;
use crate::routes;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use fair::Flow;
use fair::memory::GATEWAY_REQUESTS;
use futures_util::{SinkExt, Stream, StreamExt, stream};
use http::header::{
    AUTHORIZATION, CONNECTION, HeaderMap, HeaderName, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::upgrade::{self, OnUpgrade};
use hyper_util::rt::TokioIo;
use net::drain::{Busy, Stopped};
use net::page::{Body, full_body};
use net::shutdown_signal;
use net::turn::take_turns;
use proto::methods;
use sha1::{Digest, Sha1};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use tokio::sync::mpsc;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::protocol::frame::Frame as SocketFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Message, Role, WebSocketConfig};
use tokio_util::io::InspectReader;

/// RFC 6455, section 1.3.
const KEY_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const BUFFER_BYTES: usize = 8 * 1024;
/// A longer message is sent in several frames, because the library copies each frame into a buffer that never shrinks.
const FRAME_BYTES_MAX: usize = 128 * 1024;
/// The longest header of a frame.
const FRAME_HEADER_BYTES: usize = 14;

/// Whether the headers ask for a WebSocket.
pub(crate) fn is_requested(headers: &HeaderMap) -> bool {
    has_token(headers, CONNECTION, "upgrade") && has_token(headers, UPGRADE, "websocket")
}

fn has_token(headers: &HeaderMap, name: HeaderName, token: &str) -> bool {
    let values = headers.get_all(name);
    let mut tokens = values.iter().filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(','));
    tokens.any(|found| found.trim().eq_ignore_ascii_case(token))
}

/// Accepts the WebSocket, and serves it in a new task. `call` handles the request that it carries.
pub(crate) fn accept<F: Future<Output = Response<Body>> + Send + 'static>(
    mut request: Request<Body>,
    json_bytes_max: usize,
    call: impl FnOnce(Request<Body>) -> F + Send + 'static,
) -> Response<Body> {
    let key = request.headers().get(SEC_WEBSOCKET_KEY).cloned();
    let is_known = request.headers().get(SEC_WEBSOCKET_VERSION).is_some_and(|version| version == "13");
    let (Some(key), true, &Method::GET) = (key, is_known, request.method()) else {
        let text = "a WebSocket is opened by GET with Sec-WebSocket-Version: 13 and a Sec-WebSocket-Key";
        return error_response(&Failure::new(INVALID_ARGUMENT, text));
    };
    let mut response = Response::new(full_body(Bytes::new()));
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    let hash = Sha1::new().chain_update(key.as_bytes()).chain_update(KEY_SUFFIX).finalize();
    let accepted = HeaderValue::from_str(&BASE64_STANDARD.encode(hash));
    headers.insert(SEC_WEBSOCKET_ACCEPT, accepted.expect("base64 is a header value"));
    if let Some(token) = token(request.headers()) {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("Bearer"));
        request.headers_mut().insert(AUTHORIZATION, token);
    }
    let upgraded = upgrade::on(&mut request);
    let head = request.into_parts().0;
    tokio::spawn(Flow::current().scope(async move {
        let _panics = os::threads::ConnectionGuard;
        take_turns(pin!(serve(head, upgraded, json_bytes_max, call))).await;
    }));
    response
}

/// Browser scripts cannot set `Authorization`. They send `Bearer` and the token as subprotocols instead.
fn token(headers: &HeaderMap) -> Option<HeaderValue> {
    let protocols = headers.get(SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?;
    let token = protocols.strip_prefix("Bearer")?.trim_start().strip_prefix(',')?;
    HeaderValue::from_str(&format!("Bearer {}", token.trim())).ok()
}

/// Returns when the call has ended or the client has closed the WebSocket, or when the server stops and owes no response.
async fn serve<F: Future<Output = Response<Body>>>(
    mut head: http::request::Parts,
    upgraded: OnUpgrade,
    json_bytes_max: usize,
    call: impl FnOnce(Request<Body>) -> F,
) {
    // Errors here and below mean that the client has disconnected, so they are not reported.
    let Ok(upgraded) = upgraded.await else { return };
    let message_bytes_max = Some(json_bytes_max);
    let config = WebSocketConfig::default()
        .read_buffer_size(BUFFER_BYTES)
        .write_buffer_size(0)
        .max_message_size(message_bytes_max)
        .max_frame_size(message_bytes_max);
    let buffered = AtomicUsize::new(0);
    let connection = InspectReader::new(TokioIo::new(upgraded), |bytes: &[u8]| {
        buffered.fetch_add(bytes.len(), Ordering::Relaxed);
    });
    let (mut outgoing, incoming) =
        WebSocketStream::from_raw_socket(connection, Role::Server, Some(config)).await.split();
    let mut incoming = within_allowance(incoming, &buffered);

    let stopped = head.extensions.remove::<Stopped>();
    let is_lasting = routes::find(head.uri.path()).is_some_and(methods::Method::is_lasting);
    let busy = Busy::default();
    let stopping = async {
        let Some(Stopped(stopped)) = &stopped else { return std::future::pending().await };
        shutdown_signal(stopped.clone()).await;
        busy.until_idle().await;
    };

    let (chunks, received) = mpsc::channel(1);
    let reading = async {
        while let Some(message) = incoming.next().await {
            if message.is_text() || message.is_binary() {
                busy.set(!is_lasting);
                let _not_needed = chunks.send(message.into_data()).await;
            }
        }
    };
    let body = stream::unfold(received, |mut received: mpsc::Receiver<Bytes>| async {
        let chunk = received.recv().await?;
        Some((Ok(Frame::data(chunk)), received))
    });
    let mut request = Request::from_parts(head, StreamBody::new(body).boxed_unsync());
    *request.method_mut() = Method::POST;
    enum Fragment {
        Continued,
        Final,
    }
    let answering = async {
        let mut answer = call(request).await.into_body();
        let mut is_within_message = false;
        let mut frame = |data: Bytes, fragment: Fragment| {
            let is_final = matches!(fragment, Fragment::Final);
            let kind = if std::mem::replace(&mut is_within_message, !is_final) { Data::Continue } else { Data::Text };
            Message::Frame(SocketFrame::message(data, OpCode::Data(kind), is_final))
        };
        // A message ends with a line or with the body, so the last data is held back until its end is known.
        let mut held = Bytes::new();
        while let Some(next) = answer.frame().await {
            // An incomplete message is not finished.
            let Ok(next) = next else { return outgoing.close().await };
            let Ok(mut data) = next.into_data() else { continue };
            let ends_line = data.ends_with(b"\n");
            data.truncate(data.len() - usize::from(ends_line));
            while !data.is_empty() {
                let earlier = std::mem::replace(&mut held, data.split_to(data.len().min(FRAME_BYTES_MAX)));
                if !earlier.is_empty() {
                    outgoing.send(frame(earlier, Fragment::Continued)).await?;
                }
            }
            if ends_line {
                outgoing.send(frame(std::mem::take(&mut held), Fragment::Final)).await?;
            }
        }
        if !held.is_empty() {
            outgoing.send(frame(held, Fragment::Final)).await?;
        }
        outgoing.close().await
    };
    tokio::select! {
        () = reading => {}
        _closed = answering => {}
        () = stopping => {}
    }
}

/// The client's messages. They end at an error, or when the library's buffer grows while [`GATEWAY_REQUESTS`] is used up. That
/// buffer never shrinks, so its peak counts. The connection adds the bytes that it reads to `buffered`.
fn within_allowance(
    mut incoming: impl Stream<Item = Result<Message, Error>> + Unpin,
    buffered: &AtomicUsize,
) -> impl Stream<Item = Message> {
    let (mut share, mut peak) = (GATEWAY_REQUESTS.holding(), INCOMPLETE_BYTES_MIN);
    stream::poll_fn(move |context| {
        let next = incoming.poll_next_unpin(context).map(|next| next?.ok());
        let bytes = buffered.load(Ordering::Relaxed);
        if bytes > peak {
            peak = bytes;
            if !share.try_set(peak - INCOMPLETE_BYTES_MIN) {
                return Poll::Ready(None);
            }
        }
        if let Poll::Ready(Some(message)) = &next {
            buffered.store(bytes.saturating_sub(FRAME_HEADER_BYTES + message.len()), Ordering::Relaxed);
        }
        next
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_from_the_subprotocols() {
        let token = |protocols: &'static str| {
            token(&HeaderMap::from_iter([(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(protocols))]))
        };
        assert_eq!(token("Bearer, a.b").unwrap(), "Bearer a.b");
        assert_eq!(token("Bearer,a.b").unwrap(), "Bearer a.b");
        assert_eq!(token("chat"), None);
    }

    #[test]
    fn upgrades_are_recognized() {
        let headers = |connection: &'static str, upgrade: &'static str| {
            HeaderMap::from_iter([
                (CONNECTION, HeaderValue::from_static(connection)),
                (UPGRADE, HeaderValue::from_static(upgrade)),
            ])
        };
        assert!(is_requested(&headers("keep-alive, Upgrade", "websocket")));
        assert!(!is_requested(&headers("keep-alive", "websocket")));
        assert!(!is_requested(&headers("Upgrade", "h2c")));
    }
}
