//! An HTTP proxy that injects faults.

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use testkit::http1;
use tokio::net::TcpListener;

/// What happens to one request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    None,
    Status(u16),
    /// The connection ends before the request is forwarded.
    Reset,
    /// The connection ends after the server has responded.
    LostResponse,
    /// There is no response.
    Hang,
}

pub struct Faults {
    /// The faults of the next requests.
    pub next: VecDeque<Fault>,
    /// The fault of all requests after those.
    pub others: Fault,
}

#[derive(Clone)]
pub struct Proxy(Arc<Mutex<Faults>>);

impl Proxy {
    /// Forwards from one loopback port to another, until the test ends.
    pub async fn start(port: u16, server_port: u16) -> Proxy {
        let proxy = Proxy(Arc::new(Mutex::new(Faults { next: VecDeque::new(), others: Fault::None })));
        let (listener, shared) =
            (TcpListener::bind(("127.0.0.1", port)).await.expect("a reserved port"), proxy.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let proxy = shared.clone();
                let service = service_fn(move |request| forward(request, server_port, proxy.next_fault()));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service),
                );
            }
        });
        proxy
    }

    pub fn faults(&self) -> MutexGuard<'_, Faults> {
        self.0.lock().expect("no holder panics")
    }

    fn next_fault(&self) -> Fault {
        let mut faults = self.faults();
        faults.next.pop_front().unwrap_or(faults.others)
    }
}

async fn forward(request: Request<Incoming>, port: u16, fault: Fault) -> io::Result<Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    let request = Request::from_parts(head, body.collect().await.map_err(io::Error::other)?.to_bytes());
    let mut response = Response::default();
    match fault {
        Fault::Status(code) => *response.status_mut() = StatusCode::from_u16(code).expect("a status"),
        Fault::Reset => return Err(io::ErrorKind::ConnectionReset.into()),
        Fault::Hang => std::future::pending().await,
        Fault::None | Fault::LostResponse => {
            let mut answer = http1::try_ask(port, request).await?;
            if fault == Fault::LostResponse {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            answer.headers.remove("transfer-encoding");
            (*response.status_mut(), *response.headers_mut()) = (answer.status, answer.headers);
            *response.body_mut() = Full::new(answer.body);
        }
    }
    Ok(response)
}
