//! Tests of the load generator against a mock server.

mod server;

use proto::etcdserverpb::{PutRequest, PutResponse};

use super::*;
use crate::security::Security;
use server::{Fault, with_secured_server, with_server};

fn load(kind: Kind, requests: u64) -> Load {
    Load { kind, connections: 3, in_flight: 20, extent: Extent::Requests(requests) }
}

#[test]
fn puts_and_ranges_succeed() {
    with_server(Fault::None, |endpoints| {
        let keyspace = Rc::new(Keyspace::new(50, 256));
        for kind in [Kind::Put, Kind::Range, Kind::SerializableRange] {
            let outcome = run(endpoints, &keyspace, &load(kind, 500)).unwrap();
            assert_eq!(outcome.failures, BTreeMap::new());
            assert_eq!(outcome.answered, 500);
            assert_eq!(outcome.latencies.count(), 500);
            assert!(outcome.seconds > 0.0 && outcome.rate() > 0.0);
        }
    });
}

/// Runs a load with a warm-up, which is extended if a stall of the machine has used up all its time.
fn run_timed(endpoints: &[Endpoint], kind: Kind, measured: Duration) -> Outcome {
    let keyspace = Rc::new(Keyspace::new(50, 256));
    let extents = [100, 1000, 10_000].map(|millis| Extent::Time { warm_up: Duration::from_millis(millis), measured });
    let mut outcomes = extents.into_iter().map(|extent| run(endpoints, &keyspace, &Load { extent, ..load(kind, 0) }));
    outcomes
        .find(|outcome| !matches!(outcome, Ok(Outcome { answered: 0, .. })))
        .expect("a request is answered")
        .unwrap()
}

#[test]
fn a_timed_load_ends_and_excludes_the_warm_up() {
    with_server(Fault::None, |endpoints| {
        let outcome = run_timed(endpoints, Kind::Put, Duration::from_millis(100));
        assert_eq!(outcome.failures, BTreeMap::new());
        assert!((outcome.seconds - 0.1).abs() < 1e-9);
        assert!(outcome.latencies.count() < outcome.answered);
        assert_eq!(run_timed(endpoints, Kind::Put, Duration::ZERO).latencies.count(), 0);
    });
}

#[test]
fn wrong_replies_are_counted_by_reason() {
    let keyspace = Rc::new(Keyspace::new(50, 256));
    let failed = |fault, kind| {
        let outcome = with_server(fault, |endpoints| run(endpoints, &keyspace, &load(kind, 200)).unwrap());
        assert_eq!(outcome.answered + outcome.failures.values().sum::<u64>(), 200);
        outcome.failures
    };
    let stuck = failed(Fault::StuckRevision, Kind::Put);
    assert!(stuck.contains_key("a put has revision 1, but 1 was seen before it began"), "{stuck:?}");
    assert_eq!(failed(Fault::Refuses, Kind::Put), [("grpc-status 8 too many".to_owned(), 200)].into());
    assert_eq!(failed(Fault::None, Kind::Range), [("a range of one key found 0".to_owned(), 200)].into());
}

#[test]
fn a_lost_connection_ends_the_load() {
    with_server(Fault::Closes, |endpoints| {
        let keyspace = Rc::new(Keyspace::new(50, 256));
        let error = format!("{:#}", run(endpoints, &keyspace, &load(Kind::Put, 2000)).err().unwrap());
        // The next read or write finds the connection closed.
        assert!(["closed the connection", "reset", "Broken pipe"].iter().any(|end| error.contains(end)), "{error}");
        let ports = testkit::Ports::reserve();
        let closed_port = [Endpoint::new(format!("127.0.0.1:{}", ports.port(0)), None)];
        let error = format!("{:#}", run(&closed_port, &keyspace, &load(Kind::Put, 1)).err().unwrap());
        assert!(error.contains("refused"), "{error}");
    });
}

#[test]
fn a_single_call() {
    with_server(Fault::None, |endpoints| {
        let put = PutRequest { key: "k".into(), value: "v".into(), ..Default::default() };
        let reply: PutResponse = call(&endpoints[0], Kind::Put.path(), &put).unwrap();
        assert_eq!(reply.header.unwrap().revision, 2);
    });
}

#[test]
fn leases_are_renewed_on_streams() {
    with_server(Fault::None, |endpoints| {
        let keyspace = Rc::new(Keyspace::new(50, 256));
        let granted = run(endpoints, &keyspace, &Load::fill(Kind::Grant, 50)).unwrap();
        assert_eq!((granted.answered, granted.failures), (50, BTreeMap::new()));
        // More bytes than the initial window of a stream.
        let outcome = run(endpoints, &keyspace, &load(Kind::KeepAlive, 20_000)).unwrap();
        assert_eq!((outcome.answered, outcome.failures), (20_000, BTreeMap::new()));
        assert_eq!(outcome.latencies.count(), 20_000);
    });
}

#[test]
fn a_renewal_with_the_wrong_ttl_is_a_failure() {
    let keyspace = Rc::new(Keyspace::new(50, 256));
    with_server(Fault::ShortLease, |endpoints| {
        run(endpoints, &keyspace, &Load::fill(Kind::Grant, 50)).unwrap();
        let outcome = run(endpoints, &keyspace, &load(Kind::KeepAlive, 200)).unwrap();
        assert_eq!((outcome.answered, outcome.failures.values().sum::<u64>()), (0, 200));
        let reason = outcome.failures.keys().next().unwrap();
        assert!(reason.contains("seconds instead of"), "{reason}");
    });
    with_server(Fault::EndsStream, |endpoints| {
        run(endpoints, &keyspace, &Load::fill(Kind::Grant, 50)).unwrap();
        let error = run(endpoints, &keyspace, &load(Kind::KeepAlive, 200)).err().unwrap().to_string();
        assert!(error.contains("the server ended the stream"), "{error}");
    });
}

fn watch(fault: Fault, in_flight: usize) -> Result<Outcome> {
    let keyspace = Rc::new(Keyspace::new(50, 256));
    let load = Load { connections: 2, in_flight, ..load(Kind::Watch, 30) };
    with_server(fault, |endpoints| {
        run(endpoints, &keyspace, &Load::fill(Kind::Put, 70)).unwrap();
        run(endpoints, &keyspace, &load)
    })
}

#[test]
fn every_watcher_receives_every_put() {
    for in_flight in [1, 8] {
        let outcome = watch(Fault::None, in_flight).unwrap();
        assert_eq!((outcome.answered, outcome.failures), (2 * 100 * 30, BTreeMap::new()));
        assert_eq!(outcome.latencies.count(), 2 * 100 * 30);
    }
}

#[test]
fn one_wrong_event_ends_the_load() {
    for (fault, reason) in [
        (Fault::MissesEvents, "expected 10"),
        (Fault::DuplicatesEvents, "received version 10, expected 11"),
        (Fault::DropsEvents, "received version 11, expected 10"),
        (Fault::EndsStream, "the server ended the stream"),
        // Either the put's reply or its event fails the check, whichever is read first.
        (Fault::StuckRevision, "was seen before it"),
    ] {
        let error = watch(fault, 8).err().unwrap().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_timed_watch_load_ends() {
    with_server(Fault::None, |endpoints| {
        assert_eq!(run_timed(endpoints, Kind::Watch, Duration::ZERO).latencies.count(), 0);
        let outcome = run_timed(endpoints, Kind::Watch, Duration::from_millis(100));
        assert!((outcome.seconds - 0.1).abs() < 1e-9);
        assert!(outcome.latencies.count() < outcome.answered);
        assert_eq!(outcome.answered % 300, 0, "all watchers received the same number of events");
    });
}

#[test]
fn every_load_runs_with_tls() {
    let directory = tempfile::tempdir().unwrap();
    let security = Security::new(directory.path()).unwrap();
    with_secured_server(&security, |address| {
        let endpoints = [Endpoint::new(address, Some(security.client().unwrap()))];
        let keyspace = Rc::new(Keyspace::new(50, 256));
        for kind in [Kind::Put, Kind::Range] {
            let outcome = run(&endpoints, &keyspace, &load(kind, 500)).unwrap();
            assert_eq!((outcome.answered, outcome.failures), (500, BTreeMap::new()));
        }
        run(&endpoints, &keyspace, &Load::fill(Kind::Grant, 50)).unwrap();
        let renewed = run(&endpoints, &keyspace, &load(Kind::KeepAlive, 20_000)).unwrap();
        assert_eq!((renewed.answered, renewed.failures), (20_000, BTreeMap::new()));
        let watched = run(&endpoints, &keyspace, &Load { connections: 2, ..load(Kind::Watch, 30) }).unwrap();
        assert_eq!(watched.answered, 2 * 100 * 30);
    });
}

#[test]
fn tls_needs_certificates_on_both_sides() {
    let [ours, others] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [security, untrusted] = [&ours, &others].map(|directory| Security::new(directory.path()).unwrap());
    let put = PutRequest { key: "k".into(), value: "v".into(), ..Default::default() };
    with_secured_server(&security, |address| {
        let call = |tls| {
            let endpoint = Endpoint::new(address.clone(), tls);
            call::<PutResponse>(&endpoint, Kind::Put.path(), &put).map_err(|error| format!("{error:#}"))
        };
        assert_eq!(call(Some(security.client().unwrap())).unwrap().header.unwrap().revision, 2);
        let error = call(Some(untrusted.client().unwrap())).unwrap_err();
        assert!(error.contains("unknown authority"), "{error}");
        let anonymous = endpoint::client(Some(security.authority.clone()), None).unwrap();
        let error = call(Some(anonymous)).unwrap_err();
        assert!(error.contains("certificate"), "{error}");
        assert!(call(None).is_err());
    });
}
