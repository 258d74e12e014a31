//! The folders of a cluster that runs already.

use std::fmt::Write;
use std::path::Path;

use proto::etcdserverpb::Member;
use serde_json::Value;
use tls::Issuer;

use crate::admin::{Admin, set_endpoints};
use crate::adoption::{Adoption, Secured, Values};
use crate::error::{Error, Result};
use crate::files::{self, PUBLIC, SECRET};
use crate::host::{certificate_name, check_name};
use crate::login::Login;
use crate::port::Port;
use crate::settings::Settings;
use crate::shared::Shared;
use crate::{issue, overrides, texts, update};

/// The settings with these beginnings describe a host and not a choice, so they are only in the member's folder.
const OF_HOST: [&str; 8] = [
    "name",
    "data-dir",
    "wal-dir",
    "listen-",
    "advertise-",
    "initial-advertise-",
    "client-transport-security",
    "peer-transport-security",
];

/// A member as it was found on its host.
pub struct Adopted {
    /// Its entry in the list of the cluster.
    pub member: Member,
    /// Those with which it runs.
    pub settings: Values,
    /// The text of its new unit.
    pub unit: String,
    /// The lines of the variables that its archiver needs.
    pub variables: String,
    /// The names in its certificates.
    pub names: Vec<String>,
    /// The certificates that its ports trust, in the order of [`Port::BOTH`].
    pub trusted: [String; 2],
}

/// Writes the folder `admin` and one for each member into `output`, which must be new or empty.
pub fn adopt(output: &Path, cluster_id: u64, members: &[Adopted], login: &Login) -> Result<()> {
    check_names(members)?;
    let list: Vec<Member> = members.iter().map(|it| it.member.clone()).collect();
    let mut adoption = Adoption {
        cluster_id: syntax::hex(cluster_id),
        peer: secured(members, Port::Peer, "")?,
        client: secured(members, Port::Client, &login.authorities_text()?)?,
        ..Adoption::default()
    };

    let mut shared = members[0].settings.clone();
    shared.retain(|name, value| {
        !is_of_host(name, value) && members.iter().all(|it| it.settings.get(name) == Some(value))
    });
    let common = common(&adoption, &shared, members);

    files::create_folder(output, || {
        let mut admin = Admin::create(output.join("admin"), &common, None)?;
        admin.adoption = Some(adoption.clone());
        set_endpoints(&admin.path, &update::all_client_urls(&admin, &list))?;
        login.copy_to(&admin.path)?;
        admin.record(|ledger| ledger.issue(issue::operator()))?;
        issue::write_operator_env(&admin)?;

        for member in members {
            let holder = write_member(&admin, member, &shared, &texts::initial_cluster(&list))?;
            adoption.hosts.insert(holder, member.settings.clone());
        }
        adoption.write(&admin.path)
    })
}

/// The other settings go into files for Git, which must have no password.
fn is_of_host(name: &str, value: &Value) -> bool {
    let has_login = name == "archive-args" && ["--user", "--password"].iter().any(|it| value.to_string().contains(it));
    has_login || OF_HOST.iter().any(|start| name.starts_with(start))
}

fn check_names(members: &[Adopted]) -> Result<()> {
    for (number, Adopted { member, .. }) in members.iter().enumerate() {
        let earlier = members[..number].iter().map(|it| it.member.name.as_str());
        if check_name(&member.name).is_err() || earlier.chain(["admin"]).any(|it| it.eq_ignore_ascii_case(&member.name))
        {
            return Err(Error::Argument(format!(
                "the member {:x} has the name {:?}, which cannot be that of its folder. Restart it with a --name of \
                 its own, of letters, digits and -_.",
                member.id, member.name
            )));
        }
    }
    Ok(())
}

/// `None` if the port has no TLS. Without a file of authorities on the hosts, the `known` ones count.
fn secured(members: &[Adopted], port: Port, known: &str) -> Result<Option<Secured>> {
    let has_tls = |it: &&Adopted| {
        let urls = if port == Port::Peer { &it.member.peer_urls } else { &it.member.client_urls };
        urls.iter().any(|url| url.starts_with("https:"))
    };
    let Some(first) = members.iter().find(has_tls) else { return Ok(None) };
    if let Some(other) = members.iter().find(|it| !has_tls(it)) {
        return Err(Error::Argument(format!(
            "{} has TLS at its {port} port, and {} has not. Finish that change first",
            first.member.name, other.member.name
        )));
    }

    let section = first.settings.get(&format!("{port}-transport-security")).and_then(Value::as_object);
    let trusted = &first.trusted[usize::from(port == Port::Client)];
    Ok(Some(Secured {
        section: section.cloned().unwrap_or_default(),
        trusted: if trusted.is_empty() { known } else { trusted }.to_owned(),
        authority: None,
    }))
}

/// `common.yaml`. It adds only what the other commands rely on.
fn common(adoption: &Adoption, shared: &Values, members: &[Adopted]) -> String {
    let mut text = format!(
        "# The settings of all members. Change them in admin/common.yaml, and run: etcdutl cluster apply\n\
         # The commands tell this cluster from others by the token. Members that have data ignore it.\n\
         initial-cluster-token: adopted-{}\n{}\n\
         # A new member has its data in its folder. The adopted ones have their paths in NAME/etcd.yaml.\n\
         paths-relative-to-file: true\ndata-dir: data\n",
        adoption.cluster_id,
        texts::yaml(shared),
    );

    // A learner that exists may be meant to stay one.
    let promotes = if members.iter().any(|it| it.member.is_learner) { "#" } else { "" };
    for (prefix, name, value, comment) in [
        (promotes, "auto-promote-learners", "true", "A new member gets its vote when it has caught up."),
        ("", "issued-cert-lifetime", "87600h", "For the certificates of `etcdutl cluster renew --ca-key`."),
        ("#", "auto-rejoin", "true", "A member that has lost its data joins again."),
        ("#", "archive-location", "/mnt/backup/etcd", "Continuous backup, by one member at a time."),
        ("#", "archive-recipient", "age1...", "The public key for which it is encrypted."),
    ] {
        if members.iter().all(|it| !it.settings.contains_key(name)) {
            writeln!(text, "# {comment}\n{prefix}{name}: {value}").expect("a string grows");
        }
    }
    text
}

/// Returns the holder of the folder.
fn write_member(admin: &Admin, adopted: &Adopted, shared: &Values, initial_cluster: &str) -> Result<String> {
    let Adopted { member, unit, variables, names, .. } = adopted;
    let folder = admin.path.with_file_name(&member.name);
    let (mut of_host, mut own): (Values, Values) = adopted.settings.clone().into_iter().partition(|(name, value)| {
        is_of_host(name, value) || (overrides::RESTORED.contains(&name.as_str()) && !shared.contains_key(name))
    });

    own.retain(|name, _| !shared.contains_key(name));
    if !own.is_empty() {
        let directory = admin.path.join(overrides::DIRECTORY);
        files::create_directory(&directory)?;
        files::write(&directory.join(format!("{}.yaml", member.name)), &texts::yaml(&own), PUBLIC)?;
    }

    // After its first start, a member ignores the peer URLs in its settings.
    of_host.insert("name".to_owned(), member.name.as_str().into());
    of_host.insert("initial-advertise-peer-urls".to_owned(), member.peer_urls.join(",").into());
    of_host.insert("advertise-client-urls".to_owned(), member.client_urls.join(",").into());
    let data = of_host.remove("data-dir");
    let text = format!("{}\n{}", texts::yaml(&of_host), admin.common()?.text());
    let settings = Settings::parse(&folder.join("etcd.yaml"), text)?;
    let settings = texts::joining(settings.set("data-dir", data.as_ref().and_then(Value::as_str))?, initial_cluster)?;

    let names = names.iter().flat_map(|name| certificate_name(name)).collect();
    issue::write_member(admin, &folder, &member.name, &settings, &names, &drop)?;
    files::write(&folder.join("etcd.service"), unit, PUBLIC)?;
    let defaults = folder.join("etcd.default");
    files::write(&defaults, &(files::read(&defaults)? + variables), SECRET)?;
    Shared::read(admin)?.begin(&folder)?;

    let issuer = Issuer::read(&crate::admin::issuer_file(&folder, Port::Peer))?;
    Ok(issuer.host().expect("it was issued for a host").to_string())
}
