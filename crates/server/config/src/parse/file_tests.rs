use super::{Action, parse_with};
use crate::flags::table::{FLAGS, Flag, keys, variable_of};
use crate::flags::value::Kind;
use crate::{Config, Retention};
use std::time::Duration;
use telemetry::logging::Record;

const SAMPLES: [&str; 4] = [
    include_str!("../../../../testing/e2e/tests/server/start/files/every-key.yml"),
    include_str!("../../../../testing/e2e/tests/server/start/files/k3s.yml"),
    include_str!("../../../../testing/e2e/tests/server/start/files/role.yml"),
    include_str!("../../../../testing/e2e/tests/server/start/files/operator.json"),
];

fn read(content: impl AsRef<[u8]>) -> Result<(Config, Vec<Record>), String> {
    let arguments = ["--config-file", "etcd.yml"].map(str::to_owned);
    match parse_with(&arguments, &[], &|_| Ok(content.as_ref().to_vec())) {
        Ok(Action::Run(config, records)) => Ok((*config, records)),
        Ok(other) => panic!("expected Action::Run, got {other:?}"),
        Err(exit) => {
            assert_eq!(exit.code, 1);
            Err(exit.message)
        }
    }
}

fn config(text: &str) -> Config {
    read(text).unwrap_or_else(|reason| panic!("{text}: {reason}")).0
}

/// The log records as `message: fields`, without the first two, which every start with a file logs.
fn warnings(text: &str) -> Vec<String> {
    let (_, records) =
        read(format!("name: m1\ndata-dir: d\n{text}")).unwrap_or_else(|reason| panic!("{text}: {reason}"));
    let messages = records[2..].iter().map(|record| {
        let fields = record.fields.iter().map(|(_, value)| format!(" {}", value.as_str().unwrap_or_default()));
        format!("{}:{}", record.message, fields.collect::<String>())
    });
    messages.collect()
}

fn with_ports(text: &str) -> String {
    text.replace("PEER", "1").replace("CLIENT", "2").replace("METRICS", "3").replace("HTTP", "4")
}

#[test]
fn sample_files_are_parsed() {
    let [every_key, k3s, role, operator] = SAMPLES.map(|text| config(&with_ports(text)));
    assert_eq!((every_key.name.as_str(), every_key.initial_cluster_token.as_str()), ("m1", "etcd-cluster-1"));
    assert_eq!(every_key.retention, Some(Retention::Period(Duration::from_secs(3600))));
    assert_eq!(every_key.security.cipher_suites.len(), 2);
    assert!(every_key.cors.is_empty() && every_key.enable_pprof);

    assert_eq!((k3s.heartbeat_interval, k3s.election_timeout), (Duration::from_millis(500), Duration::from_secs(5)));
    assert_eq!(k3s.watch_progress_notify_interval, Duration::from_secs(5));
    assert!(k3s.socket_reuse_port && k3s.security.peers.needs_certificate);
    assert_eq!(k3s.listen_client_http_urls[0].to_string(), "https://127.0.0.1:4");

    assert_eq!(role.retention, Some(Retention::Revisions(1000)));
    assert!(role.security.clients.needs_certificate && role.security.peers.needs_certificate);
    assert_eq!(role.security.clients.key, role.security.peers.key);
    assert_eq!((role.quota_bytes, role.keepalive.0), (Some(8 << 30), Duration::from_secs(600)));

    assert_eq!((operator.initial_cluster_token.as_str(), operator.max_txn_ops), ("0123", 1024));
    assert_eq!(operator.warning_apply_duration, Duration::from_millis(200));
}

#[test]
fn encoding_and_whitespace_do_not_matter() {
    for sample in SAMPLES.map(with_ports) {
        let expected = config(&sample);
        let utf16 = |unit: fn(u16) -> [u8; 2]| sample.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        let marked = |mark: &[u8], text: &[u8]| [mark, text].concat();
        let forms = [
            ("a byte-order mark", marked(b"\xEF\xBB\xBF", sample.as_bytes())),
            ("Windows line endings", sample.replace('\n', "\r\n").into_bytes()),
            ("UTF-16", marked(b"\xFF\xFE", &utf16(u16::to_le_bytes))),
            ("UTF-16, big-endian", marked(b"\xFE\xFF", &utf16(u16::to_be_bytes))),
            ("spaces at the ends of lines", sample.replace('\n', "  \n").into_bytes()),
            ("trailing tabs", sample.replace('\n', "\t\n").into_bytes()),
            ("no final newline", sample.trim_end().as_bytes().to_vec()),
        ];
        for (form, content) in forms {
            assert_eq!(read(content).map(|(config, _)| config), Ok(expected.clone()), "{form}: {sample}");
        }
    }
}

#[test]
fn a_nul_does_not_end_the_settings() {
    let message =
        read("# UTF-16 without a mark\nname: a".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    assert!(message.unwrap_err().contains(":1: it is not text in UTF-8"));
}

#[test]
fn json_may_escape_every_character() {
    assert_eq!(config(r#"{"name": "\u00e9\ud83d\ude00 \\ud83d\\ude00"}"#).name, r"é😀 \ud83d\ude00");
}

#[test]
fn a_damaged_file_is_read_or_refused_with_its_name() {
    const LETTERS: &[u8] = b"\t:{}[]\"'#&*!|>-?,%@`\n\0\xFF";
    let mut refused = 0;
    for sample in SAMPLES.map(with_ports) {
        // Testing every offset would take half a minute.
        for at in (0..sample.len()).step_by(13) {
            let mut damaged = sample.clone().into_bytes();
            damaged[at] = LETTERS[at % LETTERS.len()];
            for content in [&sample.as_bytes()[..at], &damaged] {
                if let Err(message) = read(content) {
                    assert!(message.starts_with("etcd.yml:"), "{message}");
                    refused += 1;
                }
            }
        }
    }
    assert!(refused > 100, "{refused} files are refused");
}

#[test]
fn values_have_several_spellings() {
    let same = |texts: &[&str], is_right: &dyn Fn(&Config) -> bool| {
        for text in texts {
            assert!(is_right(&config(text)), "{text}");
        }
    };
    same(
        &["election-timeout: 5000", "election-timeout: '5000'", "Election-Timeout: 5_000", "ELECTION-TIMEOUT: 5e3"],
        &|config| config.election_timeout == Duration::from_secs(5),
    );
    same(
        &["grpc-keepalive-interval: 10000000000", "grpc-keepalive-interval: '10s'", "grpc-keepalive-interval: 10s"],
        &|config| config.keepalive.0 == Duration::from_secs(10),
    );
    same(&["auto-compaction-mode: REVISION", "auto-compaction-mode: ' revision '"], &|config| {
        *config == self::config("auto-compaction-mode: revision")
    });
    same(
        &[
            "warning-apply-duration: 1s\nexperimental-warning-apply-duration: 2s",
            "experimental-warning-apply-duration: 2s\nwarning-apply-duration: 1s",
        ],
        &|config| config.warning_apply_duration == Duration::from_secs(1),
    );
    same(&["pre-vote: no", "pre-vote: 'false'", "pre-vote: False", "pre-vote: off", "pre-vote: 0"], &|config| {
        !config.pre_vote
    });
    same(
        &[
            "listen-metrics-urls: 'http://127.0.0.1:1,http://127.0.0.1:2'",
            "listen-metrics-urls: http://127.0.0.1:2, http://127.0.0.1:1",
            "listen-metrics-urls: [http://127.0.0.1:1, 'http://127.0.0.1:2']",
            "listen-metrics-urls:\n- http://127.0.0.1:1\n- http://127.0.0.1:2",
            "listen-metrics-urls: >-\n  http://127.0.0.1:1,\n  http://127.0.0.1:2",
        ],
        &|config| config.listen_metrics_urls.len() == 2,
    );
    same(&["host-whitelist: a.example,b.example", "host-whitelist: [a.example, b.example]"], &|config| {
        config.host_whitelist == ["a.example", "b.example"]
    });
    same(&["name:", "name: ~", "name: null", "initial-cluster-state: ''", "log-outputs: []"], &|given| {
        given.name == "default" && *given == config("max-txn-ops:")
    });
    same(
        &["initial-cluster-token: 0123", "initial-cluster-token: '0123'", "initial-cluster-token: !!str 0123"],
        &|config| config.initial_cluster_token == "0123",
    );
    same(
        &[
            "max-txn-ops: 2
Max-Txn-Ops: 3",
            "Max-Txn-Ops: 3
max-txn-ops: 2",
            "max-txn-ops: 3
max-txn-ops: 2",
        ],
        &|config| config.max_txn_ops == 2,
    );
}

#[test]
fn sections_can_be_merged_and_overridden() {
    let text = "client-transport-security: &tls {cert-file: a, key-file: b}\n\
                peer-transport-security:\n  <<: *tls\n  key-file: c";
    let security = config(text).security;
    let files = [security.clients.certificate, security.clients.key, security.peers.certificate, security.peers.key];
    assert_eq!(files.map(|file| file.unwrap().display().to_string()), ["a", "b", "a", "c"]);

    let text = "client-transport-security: &one {cert-file: a, key-file: b}\n\
                x: &two {cert-file: c, trusted-ca-file: d}\n\
                peer-transport-security: {<<: [*one, *two]}";
    let peers = config(text).security.peers;
    let files = [peers.certificate, peers.key, peers.authorities];
    assert_eq!(files.map(|file| file.unwrap().display().to_string()), ["a", "b", "d"], "the first value wins");
}

#[test]
fn etcds_file_only_settings_are_supported() {
    let checks = "client-transport-security: {allowed-cn: [a], skip-client-san-verification: true}";
    let clients = config(&format!("listen-client-urls: unix://a:1\nadvertise-client-urls: unix://a:1\n{checks}"))
        .security
        .clients;
    assert_eq!((clients.allowed_names, clients.checks_address), (vec!["a".to_owned()], false));
}

#[test]
fn likely_mistakes_cause_warnings() {
    for (text, expected) in [
        ("", ""),
        ("discovery:\ngrpc-additional-server-options: []\ndiscovery-fallback: proxy", ""),
        (
            "data_dirs: x",
            "unknown key in the configuration file is ignored: data_dirs etcd.yml:3 did you mean data-dir?",
        ),
        ("warning-apply-duration: 500us", ""),
        ("surprise: x", "unknown key in the configuration file is ignored: surprise etcd.yml:3"),
        (
            "cert-file: a.pem",
            "unknown key in the configuration file is ignored: cert-file etcd.yml:3 did you mean \
             client-transport-security.cert-file?",
        ),
        (
            "peer-transport-security:\n  peer-client-cert-auth: true",
            "unknown key in the configuration file is ignored: peer-transport-security.peer-client-cert-auth etcd.yml:4 \
             did you mean peer-transport-security.client-cert-auth?",
        ),
        (
            "debug: true",
            "unknown key in the configuration file is ignored: debug etcd.yml:3 this setting was removed from \
             etcd; omit it",
        ),
        (
            "max-txn-ops: 5\nmax-txn-ops: 6",
            "duplicate key in the configuration file: max-txn-ops etcd.yml:3 the value in line 4 is used",
        ),
        (
            "grpc-keepalive-interval: 10",
            "a duration without a unit is in nanoseconds: grpc-keepalive-interval etcd.yml:3 it is 10ns; write the unit, \
             such as 10s or 10ms",
        ),
        ("---\nname: m2", "only the part of the configuration file before the second --- is read: --- etcd.yml:3"),
        ("max-snapshots: 5", "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.:"),
        ("v2-deprecation: not-yet", "--v2-deprecation is deprecated and scheduled for removal in v3.8."),
        (
            "listen-client-urls: http://127.0.0.1:1",
            "advertise-client-urls is missing in the configuration file; advertising the default:",
        ),
    ] {
        let messages = warnings(text);
        assert_eq!(messages.is_empty(), expected.is_empty(), "{text}: {messages:?}");
        assert!(
            messages.first().is_none_or(|messages| messages.trim_end().starts_with(expected)),
            "{text}: {messages:?}"
        );
    }
    for text in ["", "\n# Nothing yet.\n", "---", "null"] {
        let (_, records) = read(text).unwrap();
        assert!(records[2].message.starts_with("the configuration file is empty"), "{text:?}: {records:?}");
    }
}

#[test]
fn a_file_overrides_flags_and_variables() {
    let words = |line: &str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let variables = [("ETCD_MAX_WALS", "x"), ("ETCD_CONFIG_FILE", "etcd.yml"), ("ETCD_NAME", ""), ("ETCD_ODD", "1")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let run = |line: &str| match parse_with(&words(line), &variables, &|path| Ok(format!("name: {path}").into_bytes()))
    {
        Ok(Action::Run(config, records)) => (*config, records),
        other => panic!("{line}: {other:?}"),
    };
    let (config, records) = run("--raft-read-timeout=9s --name m2 --pre-vote=false");
    assert_eq!((config.name.as_str(), config.pre_vote), ("etcd.yml", true));
    assert_eq!(config.raft_timeouts.0, Duration::from_secs(9), "as with etcd");
    assert_eq!(records[1].fields, [("ignored", serde_json::json!(["--name", "--pre-vote", "ETCD_MAX_WALS"]))]);
    assert_eq!(run("--config-file=other.yml").0.name, "other.yml", "the flag overrides the variable");
}

/// Invalid file contents, each with the error message that follows the path.
const INVALID: [(&str, &str); 38] = [
    // Not YAML.
    ("name: m1\n\tdata-dir: d", ":2: the line is indented with a tab; YAML takes only spaces"),
    ("peer-transport-security:\n\tcert-file: a", ":2: the line is indented with a tab; YAML takes only spaces"),
    (
        "name:\u{A0}m1\nmax-txn-ops: 1",
        ":1: the line has a no-break space (U+00A0); type an ordinary space in its place",
    ),
    ("// Mine.\n{\n\t\"name\": \"m1\"\n}", ":1: a comment begins with #, not with //"),
    ("name: m1\n  data-dir: d", ":2: this is not YAML: "),
    ("name: m1\nlog-level=debug\ndata-dir: d", ":2: this is not YAML: "),
    ("name: m1\nlog-level:debug\n\n# Data.\ndata-dir: d", ":2: this is not YAML: "),
    ("name: 'm1\ndata-dir: d", ":1: this is not YAML: "),
    ("{\"name\": \"m1\",,}", ":1: this is not YAML: "),
    ("log-outputs: [stderr\nname: m1", ":2: this is not YAML: "),
    ("{{ .Values.etcd }}", ":1: "),
    // Other files.
    (
        "ETCD_NAME=m1\nETCD_DATA_DIR=d",
        ":1: this file sets environment variables, not keys; load it with EnvironmentFile=",
    ),
    ("name:m1", ":1: no keys found; write each setting as \"key: value\""),
    ("- name: m1", ":1: no keys found; write each setting as \"key: value\""),
    // The wrong kind of value.
    ("name: [m1]", ":1: name: it takes one value, not a list. Human-readable name for this member."),
    ("name: {first: m1}", ":1: name: it takes one value, not keys with values. Human-readable name"),
    ("initial-cluster: [a=http://a:1]", ":1: initial-cluster: it takes one value, not a list. "),
    (
        "\n\nelection-timeout: 5s",
        ":3: election-timeout: invalid value \"5s\"; it takes a whole number without a sign or unit. Time (in \
         milliseconds) for an election to time out.",
    ),
    ("max-txn-ops: -1", ":1: max-txn-ops: invalid value \"-1\"; it takes a whole number without a sign or unit. "),
    ("max-txn-ops: 1.5", ":1: max-txn-ops: invalid value \"1.5\"; it takes a whole number without a sign or unit. "),
    (
        "max-concurrent-streams: 5000000000",
        ":1: max-concurrent-streams: invalid value \"5000000000\": value out of range; ",
    ),
    ("quota-backend-bytes: 8GB", ":1: quota-backend-bytes: invalid value \"8GB\"; it takes a whole number. "),
    ("pre-vote: maybe", ":1: pre-vote: invalid value \"maybe\"; it takes true or false. "),
    (
        "warning-apply-duration: 5 seconds",
        ":1: warning-apply-duration: invalid value \"5 seconds\"; it takes a time with its unit, such as 500ms, 10s or 1h30m. ",
    ),
    (
        "listen-peer-urls: 10.0.0.1:2380",
        ":1: listen-peer-urls: invalid value \"10.0.0.1:2380\": parse \"10.0.0.1:2380\": first path segment in URL cannot \
         contain colon; it takes URLs such as http://10.0.0.1:2379, with commas between them. ",
    ),
    (
        "initial-cluster-state: old",
        ":1: initial-cluster-state: invalid value \"old\" (expected one of: new, existing). ",
    ),
    (
        "log-level: loud",
        ":1: log-level: invalid value \"loud\": unrecognized level: \"loud\" (expected one of: debug, ",
    ),
    (
        "feature-gates: Foo=true",
        ":1: feature-gates: invalid value \"Foo=true\": unrecognized feature gate: Foo; it takes ",
    ),
    ("log-outputs: [[a]]", ":1: log-outputs: line 1 is not a single value. "),
    (
        "client-transport-security: a.pem",
        ":1: client-transport-security: it is a section; write its keys below it, indented: cert-file, key-file, ",
    ),
    (
        "peer-transport-security:\n  client-cert-auth: a",
        ":2: peer-transport-security.client-cert-auth: invalid value \"a\"; ",
    ),
    ("a: &a [*a]", ":1: "),
    // Values that contradict each other.
    (
        "heartbeat-interval: 500\nelection-timeout: 1000",
        ": --election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[500ms] (election-timeout in \
         line 2, heartbeat-interval in line 1)",
    ),
    (
        "heartbeat-interval: 500",
        ": --election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[500ms] (heartbeat-interval in \
         line 1)",
    ),
    (
        "tls-min-version: TLS1.3\ncipher-suites: [TLS_AES_128_GCM_SHA256]",
        ": cipher suites cannot be configured when only TLS1.3 is enabled (--cipher-suites, --tls-min-version) \
         (cipher-suites in line 2, tls-min-version in line 1)",
    ),
    (
        "listen-client-urls: http://m1.example:2379",
        ": expected IP in URL for binding (http://m1.example:2379) (--listen-client-urls) (listen-client-urls in line 1)",
    ),
    (
        "discovery-config:\n  token: x\n",
        ": both --discovery-token and --discovery-endpoints must be set (discovery-config.token in line 2)",
    ),
    // Secrets stay out of messages.
    (
        "discovery-config: {client: {auth: {password: [hunter2]}}}",
        ":1: discovery-config.client.auth.password: it takes one ",
    ),
];

#[test]
fn errors_name_the_file_line_key_and_fix() {
    for (text, expected) in INVALID {
        let Err(message) = read(text) else { panic!("{text} should be refused") };
        assert!(message.starts_with(&format!("etcd.yml{expected}")), "{text}: {message}");
        assert!(!message.contains("hunter2"), "{message}");
    }
    let arguments = ["--config-file=etcd.yml".to_owned()];
    let exit = parse_with(&arguments, &[], &|_| Err("there is no such file".to_owned())).unwrap_err();
    assert_eq!(exit.message, "cannot read the configuration file etcd.yml: there is no such file");
}

fn joined(count: usize, part: impl Fn(usize) -> String) -> String {
    (0..count).map(part).collect()
}

#[test]
fn deep_nesting_is_refused_with_the_line_and_the_limit() {
    let chain = joined(20_000, |number| format!("- &a{} [*a{number}]\n", number + 1));
    // The values of this chain are deep, and small enough for the limit on repetition.
    let (open, close) = ("[".repeat(200), "]".repeat(200));
    let steps = joined(50, |number| format!("- &a{} {open}*a{number}{close}\n", number + 1));
    for (text, line) in [
        (format!("name: m1\nx:\n{}a", "- ".repeat(20_000)), 3),
        (format!("x:\n{}a", "- ".repeat(255)), 2),
        ("? ".repeat(20_000), 1),
        (joined(300, |number| format!("{}a:\n", " ".repeat(number))), 256),
        (format!("x:\n- &a0 a\n{chain}"), 256),
        (format!("x:\n- &a0 a\n{steps}"), 4),
        (format!("name: m1\nx: {}", "[".repeat(20_000)), 2),
        ("{\"a\":".repeat(20_000), 1),
    ] {
        let expected = format!("etcd.yml:{line}: lists and mappings are nested more than 255 levels deep; ");
        let message = read(text).unwrap_err();
        assert!(message.starts_with(&expected), "{expected}: {message}");
    }
    assert_eq!(config(&format!("name: m1\nx:\n{}a", "- ".repeat(254))).name, "m1");
}

#[test]
fn excessive_repetition_is_refused_with_the_line_and_the_limit() {
    let long = format!("x: &a {}\n", "a".repeat(400_000));
    let doubled = joined(64, |number| format!("a{0}: &a{0} [*a{number}, *a{number}]\n", number + 1));
    let keys = joined(10_000, |number| format!("k{number}: 1, "));
    for (text, line) in [
        (format!("{long}log-outputs: [{}]", "*a, ".repeat(5_000)), 2),
        (format!("{long}{}", "*a : 1\n".repeat(5_000)), 43),
        (format!("a0: &a0 a\n{doubled}"), 19),
        (format!("x: &a {{{keys}}}\ny: [{}]", "{<<: *a}, ".repeat(5_000)), 2),
        (format!("{}{{{keys}}}{}", "{<<: ".repeat(200), "}".repeat(200)), 1),
    ] {
        let expected = format!("etcd.yml:{line}: aliases (*) and merge keys (<<) repeat more than 16777216 bytes; ");
        let message = read(text).unwrap_err();
        assert!(message.starts_with(&expected), "{expected}: {message}");
    }
    assert_eq!(config(&format!("{long}y: [*a, *a]\nname: *a")).name.len(), 400_000);
}

#[test]
fn the_number_of_warnings_is_limited() {
    let logged = warnings(&joined(20_000, |number| format!("k{}: 1\n", number / 2)));
    assert_eq!(logged.len(), 1_001);
    assert_eq!(logged[1_000], "further warnings about the configuration file are omitted: etcd.yml:1003");
}

#[test]
fn a_wildcard_listener_advertises_the_default_address() {
    let text = "name: m1\nlisten-peer-urls: http://0.0.0.0:1\nlisten-client-urls: http://0.0.0.0:2";
    let run = |knows_host: bool| {
        let files = |path: &str| match path {
            "etcd.yml" => Ok(text.into()),
            "/proc/net/route" if knows_host => Ok("\neth0 00000000 0100000A 3 0 0 0 00000000".into()),
            "/proc/net/fib_trie" => Ok("|-- 10.0.0.7\n/32 host LOCAL".into()),
            _ => Err("there is no such file".to_owned()),
        };
        match parse_with(&["--config-file=etcd.yml".to_owned()], &[], &files) {
            Ok(Action::Run(config, _)) => (config.initial_cluster.clone(), config.advertise_client_urls[0].to_string()),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(run(true), ("m1=http://10.0.0.7:1".to_owned(), "http://10.0.0.7:2".to_owned()));
    assert_eq!(run(false), ("m1=http://localhost:2380".to_owned(), "http://localhost:2379".to_owned()), "as etcd");
}

#[test]
fn the_documented_example_is_valid() {
    let manual = include_str!("../../../../../docs/reference/configuration.md");
    let text = manual.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    let (config, records) = read(text).unwrap();
    assert_eq!((config.name.as_str(), config.keepalive.0), ("m1", Duration::from_secs(600)));
    assert_eq!(records.len(), 2, "unexpected warnings: {records:?}");
}

/// A value that differs from the default, if one is valid without other flags.
fn sample(flag: &Flag) -> &'static str {
    match (flag.name, flag.kind) {
        ("experimental-enable-lease-checkpoint-persist" | "enable-log-rotation", _) => "false",
        ("log-outputs", _) => "stdout",
        ("cert-file" | "peer-cert-file", _) => "certificate",
        ("key-file" | "peer-key-file", _) => "key",
        ("memory-limit-bytes", _) => "536870912",
        ("election-timeout", _) => "700",
        ("cipher-suites", _) => "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        ("auto-compaction-retention", _) => "7",
        ("initial-cluster", _) => "m1=http://localhost:2380",
        ("auth-token" | "initial-root-password-file" | "logger" | "log-rotation-config-json", _) => flag.default,
        (_, Kind::Text) => "x",
        (_, Kind::Bool) if flag.default == "true" => "false",
        (_, Kind::Bool) => "true",
        (_, Kind::Int | Kind::Uint | Kind::Uint32) => "7",
        (_, Kind::Duration | Kind::Period | Kind::Timeout) => "7s",
        (_, Kind::Urls | Kind::Origins) => "http://127.0.0.1:7",
        (_, Kind::List | Kind::Arguments) => "a,b",
        (_, Kind::Level) => "warn",
        (_, Kind::Gates) => "LeaseCheckpoint=true",
        (_, Kind::OneOf(words) | Kind::SomeOf(words)) => words.iter().rfind(|word| !word.is_empty()).unwrap(),
    }
}

/// The flags without which this one is refused or has no effect.
fn companions(flag: &Flag) -> &'static [&'static str] {
    match flag.name {
        "discovery-srv" | "discovery-srv-name" => &["discovery-srv"],
        "issuer-file" => &["cert-file", "key-file"],
        "peer-issuer-file" => &["peer-cert-file", "peer-key-file"],
        "initial-auth" => &["client-cert-auth"],
        "audit-read-prefixes" => &["audit-log"],
        "archive-args" | "archive-exclusive" | "archive-recipient" | "archive-retain" => &["archive-location"],
        name if name.starts_with("initial-restore-") => {
            &["initial-restore-from", "archive-location", "strict-first-start", "auto-rejoin", "auto-promote-learners"]
        }
        name if name.starts_with("discovery-") => {
            &["discovery-token", "discovery-endpoints", "discovery-cert", "discovery-key"]
        }
        _ => &[],
    }
}

#[test]
fn each_flag_means_the_same_on_the_command_line_in_the_environment_and_in_the_file() {
    let base = [
        ("name", "m1"),
        ("data-dir", "d"),
        ("advertise-client-urls", "http://localhost:2379"),
        // A port without TLS would be refused beside the flags for certificates.
        ("listen-client-urls", "unix://client:1"),
        ("listen-peer-urls", "unix://peer:1"),
    ];
    let run = |arguments: &[String], variables: &[(String, String)], text: &str| match parse_with(
        arguments,
        variables,
        &|_| Ok(text.into()),
    ) {
        Ok(Action::Run(config, _)) => *config,
        other => panic!("{arguments:?} {variables:?} {text}: {other:?}"),
    };
    let mut count = 0;
    for flag in FLAGS {
        if keys(flag).next().is_none() {
            continue;
        }
        let needed = FLAGS.iter().filter(|other| companions(flag).contains(&other.name));
        let flags: Vec<&Flag> = needed.chain([flag]).collect();
        let settings = || base.into_iter().chain(flags.iter().map(|flag| (flag.name, sample(flag))));
        let arguments: Vec<String> = settings().map(|(name, value)| format!("--{name}={value}")).collect();
        let variables: Vec<(String, String)> =
            settings().map(|(name, value)| (variable_of(name), value.to_owned())).collect();
        let mut file: serde_json::Value = base.into_iter().collect();
        for flag in &flags {
            let key = keys(flag).next().unwrap();
            *key.split('.').fold(&mut file, |map, part| &mut map[part]) = sample(flag).into();
        }
        let expected = run(&arguments, &[], "");
        assert_eq!(run(&[], &variables, ""), expected, "--{}", flag.name);
        assert_eq!(run(&["--config-file=etcd.yml".to_owned()], &[], &file.to_string()), expected, "--{}", flag.name);
        count += 1;
    }
    assert!(count > 100, "{count} flags");
}

#[test]
fn spaces_that_gos_parser_does_not_need_may_be_missing() {
    let list = "log-outputs: [stderr, a.log]";
    for (text, same) in [
        ("log-outputs: [\nstderr,\n\"a.log\"\n]", list),
        ("log-outputs: [\r\n\tstderr,# ]\r\n\t'a.log'\r\n]# x", list),
        ("log-outputs: &outputs [\nstderr, a.log]", list),
        ("name: it's [\nlog-outputs: [\nstderr, a.log]", "name: it's [\nlog-outputs: [stderr, a.log]"),
        ("name: |-\n  [\n  a\nlog-outputs: [\nstderr, a.log]", "name: \"[\\na\"\nlog-outputs: [stderr, a.log]"),
        ("peer-transport-security: {\nauto-tls: true\n}", "peer-transport-security: {auto-tls: true}"),
        (
            "listen-peer-urls: unix://a:1\npeer-transport-security:\n  allowed-cn: [\n  a,\nb#c]",
            "listen-peer-urls: unix://a:1\npeer-transport-security:\n  allowed-cn: [a, b#c]",
        ),
        ("name: \"a\\\"\nb\\\nc\"# x", "name: a\" bc"),
        ("name: 'a''\nb'", "name: a' b"),
    ] {
        assert_eq!(config(text), config(same), "{text}");
    }
}
