//! `bench` measures the speed of a cluster, and compares it with etcd or another build.
//!
//! ```text
//!   main ──▶ compare ──▶ cluster ──▶ started        processes
//!     │         │  │        └──────▶ security, auth certificates, users
//!     │         │  ├───▶ restart, backup, failover, floods, proxy, v2, origin
//!     │         │  ├───▶ workloads, size ──▶ dataset   history, large values
//!     │         │  └───▶ figure ───▶ report, chart  numbers
//!     └──▶ load ◀┘
//!           └──▶ request, keyspace, grpc            bytes
//! ```
//!
//! `bench load` sends one kind of load to a running server. `bench compare` starts clusters of two programs alternately
//! and compares them. `bench paired` compares two builds side by side, and `bench archive` measures continuous backup.
//! `bench kubernetes` models the load of a Kubernetes cluster, and `bench clients` compares with etcd's own clients.
//! `bench apiserver` measures the clients of the real kube-apiserver, and `bench dump` the commands `dump` and `load`.
//! `bench zones` measures latencies between distant members with slow disks.
//! Every reply is decoded and checked. The load generator must never be the bottleneck, so it uses the crate `http2`
//! directly, on one thread.

mod apiserver;
mod archive;
mod auth;
mod backup;
mod chart;
mod clients;
mod cluster;
mod compare;
mod costs;
mod dataset;
mod delay;
mod dump;
mod failover;
mod figure;
mod flood_kind;
mod floods;
mod grpc;
mod histogram;
mod keyspace;
mod kubernetes;
mod load;
mod machine;
mod markdown;
mod origin;
mod pages;
mod paired;
mod plan;
mod proxy;
mod replicas;
mod report;
mod request;
mod restart;
mod security;
mod size;
mod started;
mod threads;
mod v2;
mod workloads;
mod zones;

use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use serde_json::json;

use figure::Side;
use keyspace::Keyspace;
use load::{Extent, Load, endpoint::Endpoint};
use plan::Plan;
use request::Kind;
use tls::Pair;

fn main() -> ExitCode {
    let matches = command().get_matches();
    let result = match matches.subcommand() {
        Some(("load", matches)) => run_load(matches),
        Some(("compare", matches)) => run_compare(matches),
        Some(("clients", matches)) => run_clients(matches),
        Some(("paired", matches)) => run_paired(matches),
        Some(("archive", matches)) => run_archive(matches),
        Some(("dump", matches)) => run_dump(matches),
        Some(("kubernetes", matches)) => run_kubernetes(matches),
        Some(("apiserver", matches)) => run_apiserver(matches),
        Some(("replicas", matches)) => run_replicas(matches),
        Some(("zones", matches)) => run_zones(matches),
        _ => unreachable!("clap requires a subcommand"),
    };
    started::end_all();
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).help(help)
}

fn count(name: &'static str, default: &'static str, help: &'static str) -> Arg {
    option(name, "N", help).default_value(default).value_parser(value_parser!(u32).range(1..))
}

/// A list of milliseconds. Longer ones would make the members elect leaders.
fn times(name: &'static str, default: &'static str, help: &'static str) -> Arg {
    option(name, "N,...", help)
        .value_delimiter(',')
        .default_value(default)
        .value_parser(value_parser!(u32).range(..=100))
}

fn command() -> Command {
    let keys = count("keys", "10000", "Number of keys");
    let value_bytes = option("value-bytes", "N", "Size of a value in bytes")
        .default_value("256")
        .value_parser(value_parser!(u32).range(8..=8192));
    let seconds = option("seconds", "N", "How long each load is measured, after its warm-up")
        .default_value("5")
        .value_parser(value_parser!(u32).range(1..));
    let json = option("json", "FILE", "Write all measurements to this file");
    let file = |name, help| option(name, "FILE", help).value_parser(value_parser!(PathBuf));
    let path = |arg: Arg| arg.required(true).value_parser(value_parser!(PathBuf));
    let dir = option("dir", "DIR", "Where data goes [default: target, or the current directory]")
        .value_parser(value_parser!(PathBuf));
    let switch =
        |name: &'static str, help: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue).help(help);
    let ours_only = switch("ours-only", "Do not measure etcd");
    let write = switch("write", "Write this suite's figures into the documentation");
    let with = option("with", "FLAG", "An extra flag for every member of both programs (may be repeated)")
        .action(ArgAction::Append)
        .allow_hyphen_values(true);
    let objects = |name, help| option(name, "N", help).value_parser(value_parser!(u32).range(1..=100_000_000));
    let kinds = Kind::NAMES.map(|(name, _)| name);
    Command::new("bench")
        .about("Measures a cluster, or compares two programs")
        .version(env!("CARGO_PKG_VERSION"))
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(
            Command::new("load")
                .about("Sends one kind of request to a running server and prints rate and latencies")
                .arg(
                    option("endpoints", "HOST:PORT,...", "Servers to connect to, round-robin; https:// enables TLS")
                        .default_value("127.0.0.1:2379")
                        .value_delimiter(','),
                )
                .args([
                    file("cacert", "CA certificates for verifying servers [default: those of the system]"),
                    file("cert", "Client certificate").requires("key"),
                    file("key", "Private key of the client certificate").requires("cert"),
                ])
                .arg(option("kind", "KIND", "Kind of request").default_value("put").value_parser(kinds))
                .arg(count("connections", "10", "Number of connections"))
                .arg(count("in-flight", "100", "Requests in flight per connection"))
                .args([seconds.clone(), keys.clone(), value_bytes.clone()])
                .arg(
                    option("requests", "N", "Stop after this many requests instead of after a time")
                        .value_parser(value_parser!(u64).range(1..)),
                )
                .arg(
                    Arg::new("no-fill")
                        .long("no-fill")
                        .action(ArgAction::SetTrue)
                        .help("Do not write the keys before reading them, or grant leases before renewing them"),
                )
                .arg(Arg::new("json").long("json").action(ArgAction::SetTrue).help("Print JSON")),
        )
        .subcommand(
            Command::new("compare")
                .about("Starts clusters of Quorate and of etcd alternately and compares them")
                .after_help("`cargo x bench` supplies the programs. Its other suites are `apiserver`, `clients`, `kubernetes`, `replicas` and `zones`.")
                .arg(path(option("ours", "PATH", "Quorate's etcd program")))
                .arg(path(option("real", "PATH", "The original etcd program")))
                .arg(file("real-v2", "An etcd program with API version 2, for the load v2"))
                .arg(count("members", "3", "Members of each cluster"))
                .arg(count("rounds", "5", "How many times each program is measured"))
                .args([seconds.clone(), keys.clone(), value_bytes.clone()])
                .arg(count("fill", "100000", "Puts before memory is measured"))
                .arg(count("backup-mib", "1024", "MiB of values in the member whose snapshots are measured"))
                .arg(count("size-gib", "20", "GiB of values in the load size, which runs only with --only size"))
                .arg(count("scale", "1", "Multiplies the keys, versions or revisions of the workloads and the restart"))
                .arg(ours_only.clone())
                .arg(
                    option("only", "NAME", "Only these loads, separated by commas; `floods` selects all floods")
                        .value_delimiter(',')
                        .action(ArgAction::Append),
                )
                .arg(with.clone())
                .arg(dir.clone())
                .arg(write.clone().requires("real-v2").conflicts_with_all([
                    "only",
                    "ours-only",
                    "members",
                    "keys",
                    "value-bytes",
                    "backup-mib",
                    "scale",
                    "with",
                ]))
                .arg(file("chart", "Draw the main rates into this SVG file"))
                .arg(json.value_parser(value_parser!(PathBuf))),
        )
        .subcommand(
            Command::new("clients")
                .about("Compares two programs with etcd's Go client, etcd's tool benchmark and h2load")
                .after_help("`cargo x bench -- clients` supplies the programs.")
                .arg(path(option("ours", "PATH", "Quorate's etcd program")))
                .arg(path(option("real", "PATH", "The original etcd program, or another build of Quorate")))
                .arg(path(option("go-load", "PATH", "The program of compat/clients/go/load")))
                .arg(path(option("benchmark", "PATH", "etcd's tool benchmark")))
                .arg(count("rounds", "3", "How many times each program is measured"))
                .arg(count("percent", "100", "Do this percentage of the work of each load"))
                .arg(
                    option("only", "NAME", "Only these loads, separated by commas")
                        .action(ArgAction::Append)
                        .value_delimiter(',')
                        .value_parser(clients::ROWS.map(|row| row.name)),
                )
                .arg(objects("delay-ms", "Delay between members, in each direction"))
                .arg(objects("clients", "Concurrent callers of --go-load [default: the load's]"))
                .arg(objects("connections", "Connections of --go-load to each member [default: 1]"))
                .arg(write.clone().conflicts_with_all(["only", "percent", "delay-ms", "clients", "connections"]))
                .arg(dir.clone()),
        )
        .subcommand(
            Command::new("apiserver")
                .about("Measures what a client of the real kube-apiserver sees, with each program as its store")
                .arg(path(option("ours", "PATH", "Quorate's etcd program")))
                .arg(path(option("api-server", "PATH", "The program kube-apiserver")))
                .args([file("real", "The original etcd program"), ours_only.clone(), with.clone(), dir.clone()])
                .arg(count("rounds", "3", "How many times each program is measured"))
                .arg(count("objects", "100000", "ConfigMaps with which the API server starts"))
                .arg(write.clone().requires("real").conflicts_with_all(["ours-only", "with", "objects"]))
                .arg(seconds.clone().default_value("10")),
        )
        .subcommand(
            Command::new("replicas")
                .about("Measures what replicas cost the voters, and what their watchers cost beside etcd's gRPC proxy")
                .arg(path(option("ours", "PATH", "Quorate's etcd program")))
                .arg(file("real", "The original etcd program").required_unless_present("ours-only"))
                .args([ours_only.clone(), dir.clone(), seconds.clone(), write.clone().conflicts_with("ours-only")])
                .arg(count("rounds", "3", "How many times each program is measured")),
        )
        .subcommand(
            Command::new("zones")
                .about("Measures latencies between distant members with slow, journalled disks. It needs root")
                .arg(path(option("ours", "PATH", "Quorate's etcd program")))
                .arg(path(option("api-server", "PATH", "The program kube-apiserver, with kubectl beside it")))
                .arg(file("real", "The original etcd program").required_unless_present("ours-only"))
                .args([ours_only.clone(), dir.clone()])
                .arg(count("rounds", "3", "How many times each program is measured"))
                .arg(times("round-trip-ms", "1,2,10", "Round trips between the members, in whole milliseconds").default_value_if("write", "true", "10"))
                .arg(times("flush-ms", "1,4", "Times of a disk's flush, in whole milliseconds").default_value_if("write", "true", "4"))
                .arg(
                    option("file-system", "NAME,...", "All loads run on the first, and single puts on the others")
                        .value_delimiter(',')
                        .default_value("ext4,xfs")
                        .value_parser(value_parser!(zones::FileSystem)),
                )
                .arg(write.help("Measure only a round trip of 10 ms and a flush of 4 ms, and write that into the documentation").conflicts_with_all(["ours-only", "round-trip-ms", "flush-ms", "file-system"]))
                .arg(seconds.clone().default_value("2")),
        )
        .subcommand(
            Command::new("kubernetes")
                .about(
                    "Models the storage load of a Kubernetes cluster, and finds the largest that each program carries",
                )
                .arg(path(option("ours", "PATH", "Quorate's etcd program")))
                .args([file("real", "The original etcd program"), ours_only, with, dir.clone()])
                .arg(objects("nodes", "Run once with this many nodes, instead of searching"))
                .arg(switch("search", "Search although --nodes is given, and begin there"))
                .arg(objects("nodes-max", "The limit of the search").default_value("130000"))
                .arg(
                    objects("pods", "Number of pods [default: 7.7 for each node]")
                        .requires("nodes")
                        .conflicts_with("search"),
                )
                .arg(
                    value_bytes
                        .clone()
                        .id("pod-bytes")
                        .long("pod-bytes")
                        .default_value("4096")
                        .help("Size of a pod in bytes"),
                )
                .arg(count("warm-up", "20", "Seconds before the measurement; the compaction removes their history"))
                .arg(seconds.clone().default_value("40")),
        )
        .subcommand(
            Command::new("archive")
                .about("Measures the cost of continuous backup, and the time of a restore")
                .arg(path(option("ours", "PATH", "Quorate's etcd program")))
                .arg(count("turns", "9", "How many times each load is run with and without the archiver"))
                .arg(count("backup-mib", "1024", "MiB of values that are restored"))
                .args([seconds.clone(), dir.clone()]),
        )
        .subcommand(
            Command::new("dump")
                .about("Measures the time and the peak memory of `etcdctl dump` and `etcdctl load`")
                .arg(path(option("ours", "PATH", "Quorate's etcd program, with etcdctl beside it")))
                .arg(file("server", "The etcd program of the members [default: that of --ours]"))
                .arg(count("members", "3", "Members of the cluster"))
                .args([count("keys", "1000000", "Number of keys"), dir.clone()]),
        )
        .subcommand(
            Command::new("paired")
                .about("Runs clusters of two builds side by side and loads them in turns")
                .arg(path(option("before", "PATH", "The etcd program before a change")))
                .arg(path(option("after", "PATH", "The etcd program after the change")))
                .arg(count("turns", "20", "How many times each load is run on each build"))
                .arg(
                    Arg::new("audit-log")
                        .long("audit-log")
                        .action(ArgAction::SetTrue)
                        .help("The cluster of --after writes an audit log, and must lose no line"),
                )
                .args([seconds, keys, value_bytes, dir]),
        )
}

/// An argument that has a default or is required.
fn get<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, name: &str) -> T {
    matches.get_one::<T>(name).cloned().expect("the argument is required or has a default")
}

fn number(matches: &ArgMatches, name: &str) -> usize {
    get::<u32>(matches, name) as usize
}

fn many<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, name: &str) -> Vec<T> {
    matches.get_many(name).into_iter().flatten().cloned().collect()
}

/// Creates the directory of `--dir`, so that a wrong one fails before the first load.
fn directory(matches: &ArgMatches) -> Result<PathBuf> {
    let path = matches.get_one::<PathBuf>("dir").cloned().unwrap_or_else(compare::default_directory);
    std::fs::create_dir_all(&path).with_context(|| format!("creating {}; choose another --dir", path.display()))?;
    Ok(path)
}

/// The endpoints of a load. Those with the scheme `https` use TLS.
fn endpoints(matches: &ArgMatches) -> Result<Vec<Endpoint>> {
    let path = |name| matches.get_one::<PathBuf>(name).cloned();
    let pair = path("cert").zip(path("key")).map(|(certificate, key)| Pair { certificate, key });
    let has_files = pair.is_some() || path("cacert").is_some();
    let urls: Vec<String> = many(matches, "endpoints");
    let is_secured = urls.iter().any(|url| syntax::endpoint::split(url).scheme == Some("https"));
    ensure!(is_secured || !has_files, "certificates are given, but no endpoint begins with https://");
    let client = if is_secured { Some(load::endpoint::client(path("cacert"), pair)?) } else { None };
    let endpoint = |url: &String| {
        let syntax::endpoint::Parts { scheme, address, .. } = syntax::endpoint::split(url);
        let tls = match scheme.unwrap_or("http") {
            "http" => None,
            "https" => client.clone(),
            _ => bail!("{url}: only http:// and https:// endpoints are supported"),
        };
        Ok(Endpoint::new(address.to_owned(), tls))
    };
    urls.iter().map(endpoint).collect()
}

fn run_load(matches: &ArgMatches) -> Result<bool> {
    let endpoints = endpoints(matches)?;
    let kind = Kind::named(&get::<String>(matches, "kind")).expect("clap has validated the kind");
    let keyspace = Rc::new(Keyspace::new(number(matches, "keys"), number(matches, "value-bytes")));
    let (connections, in_flight) = (number(matches, "connections"), number(matches, "in-flight"));
    if let Some(kind) = kind.needs()
        && !matches.get_flag("no-fill")
    {
        let fill = Load::fill(kind, keyspace.len() as u64);
        let outcome = load::run(&endpoints[..1], &keyspace, &fill).context("filling")?;
        ensure!(outcome.failures.is_empty(), "filling failed: {:?}", outcome.failures);
    }
    let measured = Duration::from_secs(number(matches, "seconds") as u64);
    let extent = match matches.get_one::<u64>("requests") {
        Some(requests) => Extent::Requests(*requests),
        None => Extent::after_warm_up(measured),
    };
    let outcome = load::run(&endpoints, &keyspace, &Load { kind, connections, in_flight, extent })?;

    let failed: u64 = outcome.failures.values().sum();
    let parts = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("max", 1.0)];
    let latencies = parts.map(|(name, part)| (name, outcome.latencies.quantile(part).as_secs_f64() * 1e6));
    if matches.get_flag("json") {
        let latencies: serde_json::Map<_, _> =
            latencies.iter().map(|(name, us)| ((*name).to_owned(), json!(us))).collect();
        let result = json!({
            "rate": outcome.rate(), "seconds": outcome.seconds, "counted": outcome.latencies.count(),
            "answered": outcome.answered, "failures": outcome.failures, "latencies_us": latencies,
        });
        println!("{result:#}");
    } else {
        println!("{} requests/s over {:.1} s", report::thousands(outcome.rate() as u64), outcome.seconds);
        for (name, microseconds) in latencies {
            println!("{name:<6} {:>10.3} ms", microseconds / 1e3);
        }
        for (reason, count) in &outcome.failures {
            println!("FAILED {count} times: {reason}");
        }
    }
    Ok(failed == 0)
}

fn run_compare(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    compare::run(&Plan {
        ours: get(matches, "ours"),
        etcd: get(matches, "real"),
        etcd_v2: matches.get_one::<PathBuf>("real-v2").cloned(),
        members: number(matches, "members"),
        rounds: number(matches, "rounds"),
        measured: Duration::from_secs(number(matches, "seconds") as u64),
        keys: number(matches, "keys"),
        value_bytes: number(matches, "value-bytes"),
        fill: number(matches, "fill") as u64,
        backup_mib: number(matches, "backup-mib"),
        size_gib: number(matches, "size-gib"),
        scale: number(matches, "scale"),
        is_ours_only: matches.get_flag("ours-only"),
        only: many(matches, "only"),
        extra: many(matches, "with"),
        directory: directory(matches)?,
        json: matches.get_one::<PathBuf>("json").cloned(),
        chart: matches.get_one::<PathBuf>("chart").cloned(),
        writes_pages: matches.get_flag("write"),
    })
}

fn run_clients(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    let go_flag = |name: &str| matches.get_one::<u32>(name).map(|value| format!("-{name}={value}"));
    clients::run(&clients::Settings {
        programs: [get(matches, "ours"), get(matches, "real")],
        drivers: clients::Drivers {
            go_load: get(matches, "go-load"),
            benchmark: get(matches, "benchmark"),
            scale: number(matches, "percent") as f64 / 100.0,
            go_flags: ["clients", "connections"].into_iter().filter_map(go_flag).collect(),
        },
        rounds: number(matches, "rounds"),
        only: many(matches, "only"),
        delay: matches.get_one::<u32>("delay-ms").map(|delay| Duration::from_millis(u64::from(*delay))),
        directory: directory(matches)?,
        writes_pages: matches.get_flag("write"),
    })
}

/// Quorate, and etcd unless that is omitted.
fn programs(matches: &ArgMatches) -> Vec<(Side, PathBuf)> {
    let real = matches.get_one::<PathBuf>("real").filter(|_| !matches.get_flag("ours-only"));
    Side::BOTH.into_iter().zip([get(matches, "ours")].into_iter().chain(real.cloned())).collect()
}

fn run_apiserver(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    apiserver::run(&apiserver::Settings {
        programs: programs(matches),
        api_server: get(matches, "api-server"),
        rounds: number(matches, "rounds"),
        measured: Duration::from_secs(number(matches, "seconds") as u64),
        objects: number(matches, "objects"),
        extra: many(matches, "with"),
        directory: directory(matches)?,
        writes_pages: matches.get_flag("write"),
    })
}

fn run_replicas(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    replicas::run(&replicas::Settings {
        programs: programs(matches),
        rounds: number(matches, "rounds"),
        measured: Duration::from_secs(number(matches, "seconds") as u64),
        directory: directory(matches)?,
        writes_pages: matches.get_flag("write"),
    })
}

fn run_zones(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    let times = |name| many::<u32>(matches, name).into_iter().map(|ms| Duration::from_millis(ms.into())).collect();
    zones::run(&zones::Settings {
        programs: programs(matches),
        api_server: get(matches, "api-server"),
        round_trips: times("round-trip-ms"),
        flushes: times("flush-ms"),
        file_systems: many(matches, "file-system"),
        rounds: number(matches, "rounds"),
        measured: Duration::from_secs(number(matches, "seconds") as u64),
        directory: directory(matches)?,
        writes_pages: matches.get_flag("write"),
    })
}

fn run_kubernetes(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    let given = |name| matches.get_one::<u32>(name).map(|number| *number as usize);
    let seconds = |name| Duration::from_secs(number(matches, name) as u64);
    let is_search = given("nodes").is_none() || matches.get_flag("search");
    let limit = number(matches, "nodes-max");
    // Five doublings reach the limit.
    let size = kubernetes::Size::new(given("nodes").unwrap_or(limit.div_ceil(32)), number(matches, "pod-bytes"));
    kubernetes::run(&kubernetes::Settings {
        programs: programs(matches),
        size: kubernetes::Size { pods: given("pods").unwrap_or(size.pods), ..size },
        search_up_to: is_search.then_some(limit),
        timing: kubernetes::Timing { warm_up: seconds("warm-up"), measured: seconds("seconds"), ends_early: is_search },
        extra: many(matches, "with"),
        directory: directory(matches)?,
    })
}

fn run_archive(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    let parent = directory(matches)?;
    archive::run(&archive::Settings {
        program: std::path::absolute(get::<PathBuf>(matches, "ours"))?,
        turns: number(matches, "turns"),
        measured: Duration::from_secs(number(matches, "seconds") as u64),
        mib: number(matches, "backup-mib"),
        directory: parent.join(format!("bench-{}-archive", std::process::id())),
    })?;
    Ok(true)
}

fn run_dump(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    let ours = std::path::absolute(get::<PathBuf>(matches, "ours"))?;
    dump::run(&dump::Settings {
        etcdctl: ours.with_file_name("etcdctl"),
        server: matches.get_one::<PathBuf>("server").map_or(Ok(ours), std::path::absolute)?,
        members: number(matches, "members"),
        keys: number(matches, "keys"),
        directory: directory(matches)?.join(format!("bench-{}-dump", std::process::id())),
    })?;
    Ok(true)
}

fn run_paired(matches: &ArgMatches) -> Result<bool> {
    started::guard()?;
    paired::run(&paired::Settings {
        programs: [get(matches, "before"), get(matches, "after")],
        has_audit_log: matches.get_flag("audit-log"),
        turns: number(matches, "turns"),
        measured: Duration::from_secs(number(matches, "seconds") as u64),
        keyspace: Rc::new(Keyspace::new(number(matches, "keys"), number(matches, "value-bytes"))),
        directory: directory(matches)?,
    })?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_parses() {
        command().debug_assert();
        let line = ["bench", "compare", "--ours", "a", "--real", "b", "--only", "range", "--with", "--log-level=warn"];
        let matches = command().try_get_matches_from(line).unwrap();
        let matches = matches.subcommand_matches("compare").unwrap();
        assert_eq!(many::<String>(matches, "only"), ["range"]);
        assert_eq!(many::<String>(matches, "with"), ["--log-level=warn"]);
        assert_eq!(number(matches, "rounds"), 5);
        assert!(command().try_get_matches_from(["bench", "load", "--kind", "delete"]).is_err());
        assert!(command().try_get_matches_from(["bench", "load", "--connections", "0"]).is_err());
    }

    fn load_endpoints(arguments: &[&str]) -> Result<Vec<Endpoint>, String> {
        let line = ["bench", "load"].iter().chain(arguments);
        let matches = command().try_get_matches_from(line).map_err(|error| error.to_string())?;
        endpoints(matches.subcommand_matches("load").unwrap()).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn https_endpoints_use_tls() {
        let directory = tempfile::tempdir().unwrap();
        let security = security::Security::new(directory.path()).unwrap();
        let [authority, certificate, key] =
            [&security.authority, &security.pair.certificate, &security.pair.key].map(|path| path.to_str().unwrap());
        let shown = |arguments: &[&str]| {
            let endpoints = load_endpoints(arguments)?;
            Ok::<_, String>(endpoints.iter().map(Endpoint::to_string).collect::<Vec<_>>())
        };
        assert_eq!(shown(&[]).unwrap(), ["http://127.0.0.1:2379"]);
        let both = "--endpoints=https://a:1,http://b:2,c:3";
        assert_eq!(
            shown(&[both, "--cacert", authority, "--cert", certificate, "--key", key]).unwrap(),
            ["https://a:1", "http://b:2", "http://c:3"]
        );
        assert!(shown(&[both, "--cert", certificate]).unwrap_err().contains("--key"));
        assert!(shown(&[both, "--cacert", "/nowhere"]).unwrap_err().contains("/nowhere"));
        assert!(shown(&["--cacert", authority]).unwrap_err().contains("https://"));
        assert!(shown(&["--endpoints=unix://a:1"]).unwrap_err().contains("unix://a:1"));
    }
}
