//! `cluster`: sets up a secure cluster as folders of ordinary files, and maintains them. etcd has no such commands.
//!
//! ```text
//!   admin ── authority/, common.yaml ──▶ a folder for each member
//!         ── a certificate ────────────▶ a folder for each application
//! ```
//!
//! Only `renew` and `rotate` replace keys. They and `add-member` also update the lists of members. No command prints
//! a key.

mod add;
mod admin;
mod files;
mod flags;
mod host;
mod init;
mod rotate;
mod texts;
mod update;

use clap::ArgMatches;

use self::flags::{ADMIN, ARCHIVE, FINISH, FORCE, LIFETIME, OUTPUT, PREFIX, READ_ONLY, ROOT};
use crate::dispatch::block_on;
use crate::fail::Result;
use crate::flag::Flag;
use crate::spec::CommandSpec;

const INIT: CommandSpec = CommandSpec {
    long: "\
Writes a folder for each member, and the folder `admin` for the operator. The cluster has mutual TLS, authentication,
compaction and automatic rejoin. Members issue and renew their own certificates. No host is contacted.

A host is a name or an IP address. Its port is the client port, 2379 by default, and the peer port is the next one.

Examples:
  etcdutl cluster init --output prod m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 --archive /mnt/backup/etcd
  etcdutl cluster init --output trial m1=localhost:2379 m2=localhost:2389 m3=localhost:2399
",
    ..CommandSpec::new("init --output <dir> <name>=<host>[:port]... [options]", "Writes the files of a new cluster")
        .flags(&[
            Flag { help: "Required. The directory for the folders. It must be new or empty.", ..OUTPUT },
            ARCHIVE,
            Flag { help: "The lifetime of the members' certificates (default: 365d)", ..LIFETIME },
        ])
};
const ADD_MEMBER: CommandSpec = CommandSpec {
    long: "Adds a learner to the running cluster, and writes its folder. The leader promotes it when it has \
           caught up.\n",
    ..CommandSpec::new("add-member <name>=<host>[:port] [options]", "Adds a host to the cluster")
        .flags(&[ADMIN, OUTPUT])
};
const ADD_CLIENT: CommandSpec = CommandSpec {
    long: "\
Creates a user and a role with this name in the running cluster, and writes a folder with the user's certificate.

Examples:
  etcdutl cluster add-client app --prefix /app/
  etcdutl cluster add-client kube-apiserver --root
",
    ..CommandSpec::new("add-client <name> --prefix <prefix> [options]", "Gives an application a user and a certificate")
        .flags(&[ADMIN, OUTPUT, PREFIX, READ_ONLY, ROOT, LIFETIME])
};
const RENEW: CommandSpec = CommandSpec {
    long: "Gives a client's folder a new certificate, and a member's folder the current authorities. If the cluster \
           runs, they also get its current members. Without arguments, it renews the admin folder and all folders of \
           the cluster beside it.\n",
    ..CommandSpec::new("renew [folder]... [options]", "Brings folders up to date, with new certificates for clients")
        .flags(&[ADMIN, Flag { help: "The lifetime of the certificates (default: as before)", ..LIFETIME }])
};
const ROTATE: CommandSpec = CommandSpec {
    long: "Replaces both authorities in two steps, without downtime. The first adds new ones. The second, --finish, \
           retires the old ones. Each step prints what to copy, and can be repeated.\n",
    ..CommandSpec::new("rotate [options]", "Replaces the certificate authorities").flags(&[ADMIN, FINISH, FORCE])
};

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec::new("cluster <subcommand>", "Sets up a secure cluster, and maintains it")
    .subcommands(&[INIT, ADD_MEMBER, ADD_CLIENT, RENEW, ROTATE]);

/// Runs one of the commands.
pub fn run(command: &str, matches: &ArgMatches) -> Result<()> {
    match command {
        "init" => init::run(matches),
        "add-member" => block_on(add::member(matches)),
        "add-client" => block_on(add::client(matches)),
        "renew" => block_on(update::run(matches)),
        _ => block_on(rotate::run(matches)),
    }
}
