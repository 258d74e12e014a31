//! Long responses that delay other clients while their own client does not read.

use std::time::Duration;

use bytes::Bytes;
use grpc::Limits;
use h2::{Reason, RecvStream};
use testkit::http2::{Client, data, frame};
use tokio::time::{Instant, sleep};

use crate::service::{FLOOD_BYTES, Server};

async fn connect(server: &Server, window_bytes: u32) -> Client {
    Client::with(server.connect(), h2::client::Builder::new().initial_window_size(window_bytes)).await
}

/// Requests a response of two pieces.
async fn long(client: &mut Client, kind: u8) -> RecvStream {
    let mut call = client.begin("/test.Echo/Long", &[]);
    call.send.send_data(Bytes::from(frame(&[kind; 2])), true).unwrap();
    call.body().await
}

#[tokio::test(start_paused = true)]
async fn a_stalled_response_ends_early_if_it_delays_others_and_only_a_read_is_repeated() {
    for (kind, seconds, reason) in
        [(b'r', 2, Reason::REFUSED_STREAM), (b'w', 2, Reason::CANCEL), (0, 60, Reason::CANCEL)]
    {
        // Pings are no progress.
        let server = Server::new(Limits { keepalive_interval: Duration::from_secs(1), ..Limits::default() });
        let mut client = connect(&server, 1_000).await;
        let (mut body, started) = (long(&mut client, kind).await, Instant::now());
        let error = loop {
            if let Err(error) = body.data().await.unwrap() {
                break error;
            }
        };
        assert_eq!((started.elapsed().as_secs(), error.reason()), (seconds, Some(reason)));
    }
}

#[tokio::test(start_paused = true)]
async fn later_responses_on_a_stalled_connection_end_at_their_first_check() {
    let server = Server::new(Limits::default());
    let mut client = connect(&server, 0).await;
    for seconds in [2, 0] {
        let (mut body, started) = (long(&mut client, b'r').await, Instant::now());
        assert_eq!(body.trailers().await.unwrap().unwrap()["grpc-status"], "14");
        assert_eq!(started.elapsed().as_secs(), seconds);
    }
    let write = long(&mut client, b'w').await.trailers().await;
    assert_eq!(write.unwrap_err().reason(), Some(Reason::CANCEL), "Unavailable would invite a repetition");
}

#[tokio::test(start_paused = true)]
async fn a_slow_client_may_read_its_responses_one_after_the_other() {
    let server = Server::new(Limits::default());
    let mut client = connect(&server, 4_000).await;
    for mut body in [long(&mut client, b'r').await, long(&mut client, b'r').await] {
        let mut bytes = 0;
        while let Some(piece) = data(&mut body).await {
            bytes += piece.len();
            sleep(Duration::from_micros(250) * piece.len() as u32).await;
        }
        assert_eq!(bytes, 5 + 2 * FLOOD_BYTES);
    }
}
