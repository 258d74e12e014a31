//! `cluster adopt`: writes the folders of a cluster that runs already.

use std::path::PathBuf;

use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use provision::Login;
use syntax::shell_path;

use super::apply::failure;
use super::flags::{self, OUTPUT, PROGRAM};
use super::report;

const CACERT: Flag =
    Flag::text("cacert", "", "The authorities of the members (default: $ETCDCTL_CACERT, or those that they trust)");
const CERT: Flag = Flag::text("cert", "", "Your certificate, if the cluster needs one (default: $ETCDCTL_CERT)");
const KEY: Flag = Flag::text("key", "", "Its key (default: $ETCDCTL_KEY)");
const USER: Flag = Flag::text("user", "", "NAME:PASSWORD of a user with the role root (default: $ETCDCTL_USER)");

pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
For a cluster of etcd 3.5 to 3.7, or of Quorate, whose members run under systemd. It reads their settings over ssh, and
changes nothing. apply then switches the members, with their data, certificates and URLs where they are.

Give all hosts, as ssh takes them. Your credentials for the cluster are copied into the admin folder.

Examples:
  etcdutl cluster adopt --output prod 10.0.0.1 10.0.0.2 10.0.0.3
  etcdutl cluster adopt --output prod deploy@db1 deploy@db2 deploy@db3 --cert admin.pem --key admin-key.pem
",
    ..CommandSpec::new("adopt --output <dir> <host>... [options]", "Writes the files of a cluster that runs already")
        .flags(&[
            Flag { help: "Required. The directory for the folders. It must be new or empty.", ..OUTPUT },
            CACERT,
            CERT,
            KEY,
            USER,
            Flag { help: "A static program that runs on the hosts, if this one does not", ..PROGRAM },
        ])
};

pub fn run(matches: &ArgMatches) -> Result<()> {
    let output = flags::new_directory(matches)?;
    let hosts = flags::words(matches)?;
    if hosts.is_empty() {
        return Err(Failure::arguments("give the hosts of all members, such as 10.0.0.1 10.0.0.2 10.0.0.3"));
    }
    let login = login(matches)?;
    let program = flags::non_empty(&PROGRAM, matches)?.map(PathBuf::from);

    let progress = Progress::paused();
    let show = |text: &str| progress.set(text.to_owned());
    let adopted = rollout::adopt(&hosts, login, program.as_deref(), &output, &show).map_err(failure)?;
    progress.pause();

    for host in &adopted {
        host.notes.iter().for_each(|note| out::warning(&format!("{}: {note}", host.name)));
    }
    let found = Vec::from_iter(adopted.iter().map(|host| format!("{}: {}", host.name, host.description)));
    out::prose(&format!(
        "Found:\n{}\n\nWrote {}, and changed nothing on the hosts. Keep the folders private.\n\
         The settings are now in admin/common.yaml. Stop any installer or job that manages etcd on these hosts, and \
         then switch the members:\n\n     etcdutl cluster apply {}",
        report::items(&found),
        output.display(),
        shell_path(&output),
    ))
}

/// The flags of etcdctl, or else its variables.
fn login(matches: &ArgMatches) -> Result<Login> {
    let variable =
        |name: &str| std::env::var(format!("ETCDCTL_{}", name.to_uppercase())).ok().filter(|it| !it.is_empty());
    let value = |flag: &Flag| flags::non_empty(flag, matches).map(|given| given.or_else(|| variable(flag.name)));

    let pair = match (value(&CERT)?, value(&KEY)?) {
        (Some(certificate), Some(key)) => Some(tls::Pair { certificate: certificate.into(), key: key.into() }),
        (None, None) => None,
        _ => return Err(Failure::arguments("give both --cert and --key, or neither")),
    };
    let user = match (value(&USER)?, variable("password")) {
        (Some(name), Some(password)) if !name.contains(':') => Some(format!("{name}:{password}")),
        (Some(name), None) if !name.contains(':') => {
            return Err(Failure::arguments("the user has no password; give NAME:PASSWORD, or set ETCDCTL_PASSWORD"));
        }
        (user, _) => user,
    };
    Ok(Login { authorities: value(&CACERT)?.map(PathBuf::from), pair, user })
}
