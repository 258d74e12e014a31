//! Random sequences of requests get the same responses and events from Quorate and from etcd 3.5.1.

use super::answers::{align_index, summary, without_times};
use crate::single::Single;
use fastrand::Rng;
use testkit::v2::{self, ENABLE, Wait};
use tokio::task::JoinHandle;

const SEEDS: u64 = 8;
/// etcd keeps 1,000 events.
const REQUESTS: usize = 1_500;
/// As keys of version 3, `a-b` sorts between `a` and its children.
const NAMES: [&str; 5] = ["a", "a", "b", "_h", "a-b"];
/// No name begins with another here: in its history, etcd takes `/a` for an ancestor of `/a-b`.
const WATCHED: [&str; 6] = ["/", "/a", "/a/b", "/a/_h", "/_h/a", "/b/a/a"];
/// The value of the last event of each watched path.
const END: &str = "end";

fn pick<'a>(rng: &mut Rng, options: &[&'a str]) -> &'a str {
    options[rng.usize(..options.len())]
}

/// A request. `index` is that of the latest response.
fn random_request(rng: &mut Rng, index: u64) -> String {
    let depth = if rng.u8(..30) == 0 { 0 } else { rng.usize(1..=3) };
    let path: Vec<&str> = (0..depth).map(|_| pick(rng, &NAMES)).collect();
    let method = pick(rng, &["GET", "GET", "PUT", "PUT", "PUT", "PUT", "POST", "DELETE", "DELETE"]);
    let value = |rng: &mut Rng| pick(rng, &["x", "x", "y", "", "%3C%C3%A9+%FF%22"]);
    // etcd lists children in random order otherwise.
    let mut query = vec!["sorted=true".to_owned()];
    for (name, odds) in [("recursive", 3), ("dir", 5), ("prevExist", 4), ("quorum", 5), ("noValueOnSuccess", 20)] {
        if rng.u8(..odds) == 0 {
            query.push(format!("{name}={}", pick(rng, &["true", "true", "1", "false", "F"])));
        }
    }
    let is_refresh = rng.u8(..8) == 0;
    let optional = [
        (is_refresh, "refresh=true".to_owned()),
        (is_refresh != (rng.u8(..5) == 0), "ttl=100000".to_owned()),
        (rng.u8(..6) == 0, format!("prevValue={}", value(rng))),
        (rng.u8(..8) == 0, format!("prevIndex={}", index.saturating_sub(rng.u64(..4)))),
        (rng.u8(..40) == 0, format!("{}=bad", pick(rng, &["ttl", "dir", "prevIndex", "refresh", "stream"]))),
    ];
    query.extend(optional.into_iter().filter_map(|(is_given, field)| is_given.then_some(field)));
    let form = if is_refresh == (rng.u8(..10) == 0) { format!("value={}", value(rng)) } else { String::new() };
    format!("{method} /{}?{} {form}", path.join("/"), query.join("&"))
}

/// Collects the events of a stream up to the one that sets `last` to [`END`].
fn collect(mut wait: Wait, last: String) -> JoinHandle<Vec<String>> {
    tokio::spawn(async move {
        let (mut events, end) = (Vec::new(), format!(r#""node":{{"key":"{last}","value":"{END}""#));
        while !events.last().is_some_and(|event: &String| event.contains(&end)) {
            events.push(without_times(&wait.next_line().await.expect("the stream is open")));
        }
        events
    })
}

async fn compare(seed: u64) {
    let members =
        [testkit::etcd_3_5("etcd"), testkit::our_program()].map(|program| Single::start_as(program, &[ENABLE]));
    let members = futures_util::future::join_all(members).await;
    // etcd 3.5 stores the cluster version in its v2 store, which uses an index.
    let has_version = async || (!members[0].get("/version").await.text().contains("not_decided")).then_some(());
    testkit::until("the cluster version is set", has_version).await;
    let [etcd, ours] = [0, 1].map(|number| members[number].client_port);
    let last_key = |path: &'static str| if path == "/" { "/last" } else { path };
    // The root itself never changes.
    let targets = WATCHED.into_iter().flat_map(|path| [(path, true), (path, false)]).filter(|it| *it != ("/", false));
    let targets: Vec<_> =
        targets.map(|(path, all)| (format!("{path}?wait=true&recursive={all}"), last_key(path))).collect();
    let mut streams = Vec::new();
    for port in [etcd, ours] {
        align_index(port).await;
        for (target, last) in &targets {
            streams.push(collect(v2::wait(port, &format!("{target}&stream=true")).await, (*last).to_owned()));
        }
    }
    let both = async |line: &str| {
        let expected = v2::ask(etcd, line).await;
        // etcd 3.5 cannot update a directory. `answers.txt` has the responses of 3.4.
        if !(expected.status == 500 && expected.text().contains("Not a file")) {
            assert_eq!(summary(&v2::ask(ours, line).await), summary(&expected), "seed {seed}: {line}");
        }
        v2::index(&expected)
    };
    let (mut rng, mut index) = (Rng::with_seed(seed), 10);
    for _ in 0..REQUESTS {
        index = index.max(both(&random_request(&mut rng, index)).await);
    }
    assert!((200..980).contains(&index), "seed {seed} has index {index}");
    for last in WATCHED.map(last_key) {
        let top = last.split('/').nth(1).expect("a name");
        both(&format!("DELETE /{top}?recursive=true")).await;
        both(&format!("PUT {last} value={END}")).await;
    }
    for (target, _) in &targets {
        for _ in 0..20 {
            both(&format!("GET {target}&waitIndex={}", rng.u64(11..=index))).await;
        }
    }
    let events = futures_util::future::try_join_all(streams).await.expect("the streams are complete");
    let (expected, found) = events.split_at(targets.len());
    for (((target, _), expected), found) in targets.iter().zip(expected).zip(found) {
        // etcd sends the removal of the watched node itself twice.
        let mut expected = expected.clone();
        expected.dedup();
        let different = expected.iter().zip(found).find(|(expected, found)| expected != found);
        assert_eq!((different, expected.len()), (None, found.len()), "seed {seed}: {target}");
    }
}

#[tokio::test]
async fn random_requests_have_the_same_responses_and_events() {
    for seed in 0..SEEDS {
        compare(seed).await;
    }
}
