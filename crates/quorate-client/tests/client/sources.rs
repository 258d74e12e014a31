//! The underlying errors of files, sockets and connections.

use std::error::Error as _;
use std::io;

use quorate_client::internal::Connector;
use quorate_client::{Client, Config, ConfigError, Error, Tls};

use crate::support::raw::{INTERNAL_ERROR, RawServer};
use crate::support::{NO_LEADER, SHORT_TIMEOUT, Server, client, clock, dead};

fn find<T: std::error::Error + 'static>(error: &dyn std::error::Error) -> Option<&T> {
    std::iter::successors(error.source(), |error| (*error).source()).find_map(|error| error.downcast_ref())
}

fn io_kind(error: &dyn std::error::Error) -> Option<io::ErrorKind> {
    find(error).map(io::Error::kind)
}

#[tokio::test]
async fn a_missing_tls_file_has_its_path_and_the_io_error() {
    let directory = tempfile::tempdir().unwrap();
    let missing = directory.path().join("missing");
    let config = Config::to(["127.0.0.1:1"]).with_tls(Tls::default().with_authorities(&missing));
    let error = Client::new(config).unwrap_err();
    assert!(matches!(&error, Error::Tls(tls) if tls.path() == Some(&missing)), "{error:?}");
    assert_eq!(io_kind(&error), Some(io::ErrorKind::NotFound));
}

#[tokio::test]
async fn a_malformed_endpoint_is_named() {
    let error = Client::new(Config::to(["127.0.0.1:1", "portless"])).unwrap_err();
    assert!(matches!(error, Error::Config(ConfigError::Endpoint { endpoint, .. }) if endpoint == "portless"));
}

#[tokio::test]
async fn a_refused_connection_is_the_source_of_every_kind_of_call() {
    clock::start();
    let dead = dead().await;
    let client = client(&[&dead]).with_timeout(Some(SHORT_TIMEOUT));
    let refused = Some(io::ErrorKind::ConnectionRefused);

    let timeout = client.kv().get("a").await.unwrap_err();
    assert_eq!((timeout.to_string().as_str(), io_kind(&timeout)), ("context deadline exceeded", refused));
    assert_eq!(io_kind(&client.metrics().await.unwrap_err()), refused);
    assert_eq!(io_kind(&Connector::new(&dead, None, SHORT_TIMEOUT).unwrap().connect().await.unwrap_err()), refused);
}

#[tokio::test]
async fn a_reset_stream_has_the_error_of_http2() {
    clock::start();
    let server = RawServer::new().await;
    let kv = client(&[&server.endpoint]).kv();
    let (put, _connection) = tokio::join!(kv.put("a", ""), async {
        let mut connection = server.connection().await;
        let stream = connection.request().await.stream;
        connection.reset(stream, INTERNAL_ERROR).await;
        connection
    });
    assert_eq!(find(&put.unwrap_err()).and_then(h2::Error::reason), Some(h2::Reason::INTERNAL_ERROR));
}

#[tokio::test]
async fn the_refusal_of_a_member_has_no_source() {
    clock::start();
    let server = Server::new(|_, _, _| NO_LEADER).await;
    assert!(client(&[&server.endpoint]).kv().put("a", "").await.unwrap_err().source().is_none());
}
