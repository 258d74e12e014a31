//! The commands and flags of API version 2. The help text of a flag is its documentation.

use cmdline::flag::{Flag, Kind};
use cmdline::spec::CommandSpec;

pub const DEBUG: Flag = Flag::switch("debug", "print each request as a cURL command");
pub const NO_SYNC: Flag = Flag::switch("no-sync", "use the given endpoints, not the client URLs of the members");
pub const OUTPUT: Flag = Flag::text("output", "simple", "the output format: simple, extended or json").short('o');
pub const DISCOVERY_SRV: Flag =
    Flag::text("discovery-srv", "", "domain whose SRV records name the endpoints").short('D');
pub const INSECURE_DISCOVERY: Flag = Flag::switch("insecure-discovery", "accept SRV records of endpoints without TLS");
pub const PEERS: Flag = Flag::text("peers", "", "deprecated name of --endpoints").short('C');
pub const ENDPOINT: Flag = Flag::text("endpoint", "", "deprecated name of --endpoints");
pub const ENDPOINTS: Flag =
    Flag::text("endpoints", "http://127.0.0.1:2379,http://127.0.0.1:4001", "comma-separated client URLs");
pub const CERT_FILE: Flag = Flag::text("cert-file", "", "the client's TLS certificate");
pub const KEY_FILE: Flag = Flag::text("key-file", "", "the key of the client's TLS certificate");
pub const CA_FILE: Flag = Flag::text("ca-file", "", "the CA bundle that verifies the certificates of servers");
pub const USERNAME: Flag = Flag::text("username", "", "username[:password]; prompts for a missing password").short('u');
pub const TIMEOUT: Flag = Flag::new("timeout", Kind::Duration, "2s", "how long one endpoint may take to respond");
pub const TOTAL_TIMEOUT: Flag =
    Flag::new("total-timeout", Kind::Duration, "5s", "how long a request may take on all endpoints, except a watch");
pub const VERSION: Flag = Flag::switch("version", "print the version").short('v');
pub const HELP: Flag = Flag::switch("help", "show help").short('h');

/// The flags that precede the command.
pub const GLOBAL: &[Flag] = &[
    DEBUG,
    NO_SYNC,
    OUTPUT,
    DISCOVERY_SRV,
    INSECURE_DISCOVERY,
    PEERS,
    ENDPOINT,
    ENDPOINTS,
    CERT_FILE,
    KEY_FILE,
    CA_FILE,
    USERNAME,
    TIMEOUT,
    TOTAL_TIMEOUT,
    VERSION,
];

pub const SORT: Flag = Flag::switch("sort", "sort the result");
pub const QUORUM: Flag = Flag::switch("quorum", "read through a quorum of the members").short('q');
pub const RECURSIVE: Flag = Flag::switch("recursive", "include everything below the directory").short('r');
pub const SLASH: Flag = Flag::switch("p", "end the names of directories with a slash").short('p');
pub const TTL: Flag = Flag::int("ttl", "the time to live in seconds");
pub const IN_ORDER: Flag = Flag::switch("in-order", "create a key with an increasing name in the directory <key>");
pub const SWAP_WITH_VALUE: Flag = Flag::text("swap-with-value", "", "the value that the key must have");
pub const SWAP_WITH_INDEX: Flag = Flag::int("swap-with-index", "the modified index that the key must have");
pub const WITH_VALUE: Flag = Flag { name: "with-value", ..SWAP_WITH_VALUE };
pub const WITH_INDEX: Flag = Flag { name: "with-index", ..SWAP_WITH_INDEX };
pub const DIR: Flag = Flag::switch("dir", "also remove an empty directory");
pub const FOREVER: Flag = Flag::switch("forever", "continue until Ctrl-C").short('f');
pub const AFTER_INDEX: Flag = Flag::int("after-index", "begin with the first change after this index");

/// All commands.
pub const ALL: &[CommandSpec] = &[
    CommandSpec::new("get <key>", "print the value of a key").flags(&[SORT, QUORUM]),
    CommandSpec {
        long: "Without <value>, the value is standard input. Write `--` before a key that begins with `-`.",
        ..CommandSpec::new("set <key> <value>", "write a key").flags(&[TTL, SWAP_WITH_VALUE, SWAP_WITH_INDEX])
    },
    CommandSpec::new("mk <key> <value>", "create a key that does not exist").flags(&[IN_ORDER, TTL]),
    CommandSpec::new("update <key> <value>", "write a key that exists").flags(&[TTL]),
    CommandSpec::new("rm <key>", "remove a key or a directory").flags(&[DIR, RECURSIVE, WITH_VALUE, WITH_INDEX]),
    CommandSpec::new("ls [key]", "list a directory").flags(&[SORT, RECURSIVE, SLASH, QUORUM]),
    CommandSpec::new("mkdir <key>", "create a directory that does not exist").flags(&[TTL]),
    CommandSpec::new("setdir <key>", "create a directory, or replace a key with one").flags(&[TTL]),
    CommandSpec::new("updatedir <key>", "change the time to live of a directory").flags(&[TTL]),
    CommandSpec::new("rmdir <key>", "remove an empty directory or a key"),
    CommandSpec::new("watch <key>", "wait for a change of a key").flags(&[FOREVER, AFTER_INDEX, RECURSIVE]),
    CommandSpec {
        long: "The command receives ETCD_WATCH_ACTION, ETCD_WATCH_MODIFIED_INDEX, ETCD_WATCH_KEY and ETCD_WATCH_VALUE.",
        ..CommandSpec::new("exec-watch <key> -- <command> [args...]", "run a command for each change of a key")
            .flags(&[AFTER_INDEX, RECURSIVE])
    },
    CommandSpec::new("member <subcommand>", "list and change the members").subcommands(&[
        CommandSpec::new("list", "list the members"),
        CommandSpec::new("add <name> <peerURL>", "add a member"),
        CommandSpec::new("remove <memberID>", "remove a member"),
        CommandSpec::new("update <memberID> <peerURLs>", "change the peer URLs of a member"),
    ]),
    CommandSpec::new("cluster-health", "check the health of every member").flags(&[FOREVER]),
    CommandSpec::new("backup", "not supported; use `snapshot save`"),
];
