//! Members that run on the folders of `etcdutl cluster init`.

use anyhow::Result;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};
use testkit::certificates::client_tls;
use testkit::{Member, Ports, command};
use tls::{Issuer, Pair, Subject};

/// Writes the folders, and adds the `flags` to their settings. `etcdutl` must be beside `etcd`.
pub fn plan(etcd: &Path, directory: &Path, ports: &Ports, flags: &[&str]) -> Result<Vec<Member>> {
    let plan = |number: u16| {
        let port = ports.port(2 * number);
        Member::new(&format!("m{}", number + 1), etcd.to_owned(), directory, port, port + 1)
    };
    let mut members: Vec<Member> = (0..).take(super::MEMBERS).map(plan).collect();

    let folders = directory.join("cluster");
    let mut init = command::new(etcd.with_file_name("etcdutl"));
    init.args(["cluster", "init", "--output"]).arg(&folders);
    command::succeed(init.args(members.iter().map(|it| format!("{}={}", it.name, it.endpoint()))), b"");

    // The programs enable authentication themselves, and log in with passwords. Like that of `add-client --gateway`,
    // their certificate therefore names no user.
    let pair = Pair { certificate: directory.join("client.pem"), key: directory.join("client-key.pem") };
    let subject = Subject {
        holder: tls::Holder::parse("client/compat/0"),
        lifetime: Duration::from_secs(3600),
        ..Subject::default()
    };
    Issuer::read(&folders.join("admin/authority/client-issuer.pem"))?.issue(&pair, &subject, SystemTime::now())?;

    let settings: String = flags.iter().map(|flag| flag.trim_start_matches('-').replace('=', ": ") + "\n").collect();
    for member in &mut members {
        let file = folders.join(&member.name).join("etcd.yaml");
        fs::write(&file, fs::read_to_string(&file)?.replace("initial-auth: true", "") + &settings)?;
        member.flags(&[&format!("--config-file={}", file.display())]);
        member.tls = Some(client_tls(folders.join("admin/ca.pem"), &pair));
    }
    Ok(members)
}
