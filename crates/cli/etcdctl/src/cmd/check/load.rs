//! A write load over many connections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use proto::etcdserverpb::PutRequest;
use quorate_client::Client;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;

/// The results of the writes.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The latency of each successful write, in seconds.
    pub latencies: Vec<f64>,
    /// The count of each error.
    pub errors: BTreeMap<String, u64>,
    /// The time from the first write to the last response.
    pub total: Duration,
}

impl Outcome {
    /// Writes per second.
    pub fn rate(&self) -> f64 {
        self.latencies.len() as f64 / self.total.as_secs_f64().max(f64::EPSILON)
    }

    /// The longest latency.
    pub fn slowest(&self) -> f64 {
        self.latencies.iter().copied().fold(0.0, f64::max)
    }

    /// The standard deviation of the latencies.
    pub fn deviation(&self) -> f64 {
        let count = self.latencies.len().max(1) as f64;
        let average = self.latencies.iter().sum::<f64>() / count;
        let squares: f64 = self.latencies.iter().map(|latency| (latency - average).powi(2)).sum();
        (squares / count).sqrt()
    }

    /// The error report, one line per distinct error. Empty if there were none.
    pub fn error_lines(&self) -> String {
        let each = self.errors.iter().map(|(error, count)| format!("FAIL: ERROR({error}) -> {count}\n"));
        if self.errors.is_empty() {
            String::new()
        } else {
            format!("FAIL: too many errors\n{}", each.collect::<String>())
        }
    }

    fn add(&mut self, other: Outcome) {
        self.latencies.extend(other.latencies);
        for (error, count) in other.errors {
            *self.errors.entry(error).or_default() += count;
        }
    }
}

/// A put of a zero-filled value, with a random key of `key_bytes` after the prefix.
pub fn random_put(prefix: &str, key_bytes: usize, value_bytes: usize) -> PutRequest {
    let mut key = [prefix.as_bytes(), &fastrand::u64(..).to_be_bytes()].concat();
    key.resize(prefix.len() + key_bytes, 0);
    PutRequest { key: key.into(), value: vec![0; value_bytes].into(), ..PutRequest::default() }
}

/// Executes queued puts, one at a time per client, until the queue closes.
pub async fn write(clients: Vec<Client>, puts: mpsc::Receiver<PutRequest>) -> Outcome {
    let started = Instant::now();
    let puts = Arc::new(Mutex::new(puts));
    let mut workers = JoinSet::new();
    for client in clients {
        workers.spawn(work(client, puts.clone()));
    }
    let mut outcome = Outcome::default();
    for worker in workers.join_all().await {
        outcome.add(worker);
    }
    outcome.total = started.elapsed();
    outcome
}

async fn work(client: Client, puts: Arc<Mutex<mpsc::Receiver<PutRequest>>>) -> Outcome {
    let mut outcome = Outcome::default();
    loop {
        let next = puts.lock().await.recv().await;
        let Some(put) = next else { return outcome };
        let started = Instant::now();
        match client.put(put).await {
            Ok(_) => outcome.latencies.push(started.elapsed().as_secs_f64()),
            Err(error) => *outcome.errors.entry(error.to_string()).or_default() += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_of_an_outcome() {
        let outcome =
            Outcome { latencies: vec![0.1, 0.3, 0.1, 0.3], total: Duration::from_secs(2), ..Outcome::default() };
        assert_eq!((outcome.rate(), outcome.slowest()), (2.0, 0.3));
        assert!((outcome.deviation() - 0.1).abs() < 1e-9, "{outcome:?}");
        assert_eq!(Outcome::default().deviation(), 0.0);
    }
}
