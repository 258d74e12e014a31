//! Measures sets and gets of API version 2. Each client has one HTTP/1 connection and one request in flight.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use bytes::Bytes;
use fastrand::Rng;
use futures_util::future::try_join_all;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use testkit::v2::{ENABLE, request};
use tokio::net::TcpStream;

use crate::cluster::{Cluster, Shape};
use crate::figure::Measurement;
use crate::load::{self, Extent};
use crate::plan::Plan;

const CLIENTS: usize = 100;

/// Runs sets at the leader of a new cluster of this program, and then gets at a follower.
///
/// # Errors
/// When the cluster does not start, or a response is wrong.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let flags = [&plan.extra[..], &[ENABLE.to_owned()]].concat();
    let cluster = Cluster::start(program, &Shape { members: plan.members, is_secured: false }, directory, &flags)?;
    let leader = cluster.leader()?;
    let [leader, follower] = [leader, (leader + 1) % plan.members].map(|number| &cluster.endpoint(number).address);
    load::on_this_thread(async {
        let fill = (0..CLIENTS).map(|first| async move {
            let mut client = Client::connect(leader, plan).await?;
            for number in (first..plan.keys).step_by(CLIENTS) {
                client.call("PUT", "", number).await?;
            }
            anyhow::Ok(())
        });
        try_join_all(fill).await?;
        let mut rates = BTreeMap::new();
        for (name, address, method, query) in
            [("set", leader, "PUT", ""), ("quorum get", follower, "GET", "?quorum=true"), ("get", follower, "GET", "")]
        {
            rates.insert(name, rate(address, method, query, plan).await?);
        }
        Ok(Measurement { rates, ..Measurement::default() })
    })
}

/// Requests per second for random keys.
async fn rate(address: &str, method: &str, query: &str, plan: &Plan) -> Result<f64> {
    let Extent::Time { warm_up, measured } = Extent::after_warm_up(plan.measured) else { unreachable!("it is a time") };
    let begin = Instant::now() + warm_up;
    let clients = (1..=CLIENTS as u64).map(|seed| async move {
        let (mut client, mut rng, mut count) = (Client::connect(address, plan).await?, Rng::with_seed(seed), 0);
        while Instant::now() < begin + measured {
            client.call(method, query, rng.usize(..plan.keys)).await?;
            count += u32::from((begin..begin + measured).contains(&Instant::now()));
        }
        anyhow::Ok(f64::from(count))
    });
    Ok(try_join_all(clients).await?.iter().sum::<f64>() / measured.as_secs_f64())
}

struct Client {
    sender: SendRequest<Full<Bytes>>,
    value_bytes: usize,
}

impl Client {
    async fn connect(address: &str, plan: &Plan) -> Result<Client> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(Client { sender, value_bytes: plan.value_bytes })
    }

    /// Sets or gets the key with this number, and checks the value in the response.
    async fn call(&mut self, method: &str, query: &str, number: usize) -> Result<()> {
        let value = format!("{number:0width$}", width = self.value_bytes);
        let form = if method == "PUT" { format!("value={value}") } else { String::new() };
        let line = format!("{method} /bench/{}/{number}{query} {form}", number % 100);
        let exchange = async {
            self.sender.ready().await?;
            self.sender.send_request(request(&line, &[]).map(Full::new)).await?.into_body().collect().await
        };
        let body = tokio::time::timeout(testkit::TIMEOUT, exchange).await??.to_bytes();
        let text = std::str::from_utf8(&body)?;
        ensure!(text.contains(&format!(r#"/{number}","value":"{value}""#)), "{method} of key {number}: {text}");
        Ok(())
    }
}
