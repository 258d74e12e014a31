//! Runs every target on the stored corpus, the seeds, and mutations of both.

use fuzz::{ALL, Target, mutate};
use std::path::Path;

/// Mutated inputs per target.
const MUTATIONS: u64 = 3_000;
/// Fewer for the targets whose inputs are many calls of a running member.
const SERVICE_MUTATIONS: u64 = 1_000;
/// Fewer still if each input is written to files.
const FILE_MUTATIONS: u64 = 200;
/// The targets that may have seeds alone.
const WITHOUT_CORPUS: [&str; 9] = [
    "revisions_index",
    "tokens",
    "config_file",
    "certificates",
    "json_gateway",
    "v2_requests",
    "http2",
    "archive",
    "kubernetes",
];

/// The stored corpus: inputs that libFuzzer found useful, and all that ever caused a failure.
fn corpus(target: Target) -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target.name);
    if WITHOUT_CORPUS.contains(&target.name) && !folder.exists() {
        return Vec::new();
    }
    let files = std::fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut paths: Vec<_> = files.map(|file| file.expect("a file").path()).collect();
    paths.sort();
    paths.iter().map(|path| std::fs::read(path).expect("the file can be read")).collect()
}

fn run(name: &str) {
    let target = fuzz::target(name);
    let mut inputs = (target.seeds)();
    assert!(!inputs.is_empty(), "{name} has seeds");
    inputs.extend(corpus(target));
    for input in &inputs {
        (target.run)(input);
    }
    let mut rng = fastrand::Rng::with_seed(name.len() as u64);
    let usual = match name {
        "services" | "v2_requests" => SERVICE_MUTATIONS,
        "archive" => FILE_MUTATIONS,
        _ => MUTATIONS,
    };
    let given = std::env::var("QUORATE_FUZZ_MUTATIONS");
    for number in 0..given.map_or(usual, |count| count.parse().expect("QUORATE_FUZZ_MUTATIONS is a number")) {
        let from = rng.usize(..inputs.len());
        let mutated = mutate(&mut rng, &inputs[from], &inputs);
        let outcome = std::panic::catch_unwind(|| (target.run)(&mutated));
        assert!(outcome.is_ok(), "{name}: mutation {number} failed: {mutated:?}");
    }
}

macro_rules! each {
    ($($name:ident)*) => {
        $(#[test] fn $name() { run(stringify!($name)); })*

        #[test]
        fn every_target_has_a_test() {
            assert_eq!(ALL.map(|target| target.name), [$(stringify!($name)),*]);
        }
    };
}

each! {
    wal_file wal_frames revisions_file revisions_frames revisions_index snapshot peer_stream entries services peer_requests flags tokens
    config_file certificates json_gateway v2_requests http2 archive kubernetes
}
