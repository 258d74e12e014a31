//! The errors and warnings of this crate.

use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, io};

use inspect::BORING_CLIENTS;
use inspect::words::{duration, list};
use quorate_client::Trouble;
use syntax::go::system_error;

use crate::port::Port;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why an operation has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A name, a host or a location is invalid.
    #[error("{0}")]
    Argument(String),
    /// This folder was given as the admin folder, but is none.
    #[error("{} is not the folder `admin` from `etcdutl cluster init`", .0.display())]
    NotAdmin(PathBuf),
    /// This folder was given for renewal, but must get no new keys.
    #[error("{} {}", .0.display(), .1)]
    Skipped(PathBuf, Skip),
    /// A file of settings is invalid, or cannot be edited.
    #[error("{}: {reason}", path.display())]
    Yaml {
        /// The file.
        path: PathBuf,
        /// The problem and its remedy.
        reason: String,
    },
    /// A file or a directory cannot be accessed.
    #[error("cannot {action} {}: {}", path.display(), system_error(source))]
    File {
        /// The operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// This folder was to be created, but has entries.
    #[error(
        "{} exists and is not empty; nothing is overwritten. Give another --output, or delete it if an interrupted \
         command or a removal has left it, or if you are replacing its key",
        .0.display()
    )]
    NotEmpty(PathBuf),
    /// Another process has locked this folder.
    #[error("another command is using {}; wait until it exits", .0.display())]
    Locked(PathBuf),
    /// This admin folder has no URL of the cluster.
    #[error("{}/endpoints is empty; write the members' client URLs into it", .0.display())]
    NoEndpoints(PathBuf),
    /// This `common.yaml` would give a member without TLS.
    #[error("{} has no TLS settings; copy the shared part of a member's etcd.yaml into it", .0.display())]
    NoTls(PathBuf),
    /// An adopted cluster lacks the keys for this purpose.
    #[error(
        "{0} needs the key of the cluster's authority, which these folders lack; nothing was changed. Give it once \
         with `etcdutl cluster renew --ca-key FILE`"
    )]
    NoAuthority(&'static str),
    /// The member that was asked cannot add a replica.
    #[error(
        "a member runs etcd, or a build of Quorate without replicas; nothing was changed. First run `etcdutl cluster \
         apply --upgrade`"
    )]
    NoReplicas,
    /// This admin folder is from before a rotation.
    #[error(
        "the members have an authority that {} lacks, so it is probably an outdated copy; nothing was changed. Use \
         the current admin folder. If the hosts are outdated instead, give each its own `authority`",
        .0.display()
    )]
    Outdated(PathBuf),
    /// A certificate or a key cannot be read, issued or written.
    #[error(transparent)]
    Tls(#[from] tls::SetupError),
    /// A data directory cannot be written from the backup.
    #[error(transparent)]
    Restore(#[from] offline::Error),
    /// The clock is evidently wrong.
    #[error("the clock of this machine is before 2026; set it, because the new revision follows from the time")]
    Clock,
    /// No client can be created from the files of the admin folder.
    #[error(transparent)]
    Connection(quorate_client::Error),
    /// A request has failed.
    #[error(transparent)]
    Request(#[from] quorate_client::Error),
    /// The cluster does not list its members.
    #[error(
        "the cluster must run at the URLs in {} ({source}). If it has lost its majority, run `etcdutl cluster recover`",
        endpoints.display()
    )]
    Unreachable {
        /// The file with the URLs.
        endpoints: PathBuf,
        /// The error of the request.
        source: quorate_client::Error,
    },
    /// The cluster accepts no further learner.
    #[error(
        "the learner at {urls} is not promoted yet; start it and try again when it votes, or run `etcdctl member remove {id:x}` ({source})"
    )]
    PendingLearner {
        /// The id of the existing learner.
        id: u64,
        /// Its peer URLs, separated by commas.
        urls: String,
        /// The refusal.
        source: quorate_client::Error,
    },
    /// The cluster has not added the member, for any other reason.
    #[error(
        "cannot add the member; `etcdctl doctor` shows the state of the cluster ({0}). Remove any lost member first"
    )]
    NotAdded(#[source] quorate_client::Error),
    /// A user or a role with this name may do something else than was requested.
    #[error(
        "a user or role {0} exists with other permissions; nothing was changed. Give another name. If the user \
         exists, --keep-roles shows its roles and issues a certificate for them"
    )]
    OtherPermissions(String),
    /// Only one of the two authorities has a successor.
    #[error("the first step was interrupted; run `etcdutl cluster rotate` again")]
    RotationInterrupted,
    /// The end of the rotation would cut these members off. Each name has its reason in parentheses.
    #[error(
        "the new authority is missing on {}; nothing was changed. First run `etcdutl cluster apply`, or give each \
         host the `authority` of its own folder. --force goes on without a member, which is then cut off until it has \
         the files",
        list(.0)
    )]
    AuthorityMissing(Vec<String>),
    /// The same for clients.
    #[error(
        "these clients still use an old certificate: {}; nothing was changed. Give them their new files, and let them \
         connect again. --skip-clients goes on, and they then need the files for their next connection",
        list(.0)
    )]
    OldClients(Vec<String>),
    /// A rotation could not be completed, for this reason.
    #[error("nothing was changed: {0}")]
    NotRotated(String),
    /// These members could not use the files of a rotation.
    #[error("etcd runs on {}, and cannot use the new files; nothing was changed. Switch it to Quorate first", list(.0))]
    MembersOfEtcd(Vec<String>),
    /// No host can be revoked.
    #[error(
        "all hosts have the keys of the authorities, so none can be revoked; nothing was changed. Run `etcdctl member \
         remove`, and then `etcdutl cluster rotate` through to its last step"
    )]
    SharedKeys,
    /// The name of a member is not that of its host.
    #[error(
        "the member {member} has the files of the host {host}; nothing was changed. To remove both, run `etcdctl \
         member remove {id:x}`, and then `etcdutl cluster remove-member {host}`"
    )]
    OtherName {
        /// The id of the member.
        id: u64,
        /// Its name.
        member: String,
        /// The name in its certificates.
        host: String,
    },
    /// The cluster has not confirmed the removal of the member.
    #[error(
        "cannot remove the member, so its host is not revoked; `etcdctl doctor` shows the state of the cluster ({0})"
    )]
    NotRemoved(#[source] quorate_client::Error),
    /// A folder for the gateway needs the password of this user.
    #[error(
        "the user {0} exists, and only a new one gets a password. Copy its folder, or give another name. --replace \
         sets a new password, and ends the old one and the old certificates"
    )]
    PasswordUnknown(String),
}

/// Why a folder gets no new keys. The text continues a sentence about the folder.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Skip {
    /// Its keys are not from the admin folder.
    #[error(
        "has no certificate and key from the authorities of the admin folder. It belongs to another cluster, the admin \
         folder is an outdated copy, or a file is missing or a link. `add-client --output` writes a new folder for a \
         client"
    )]
    Foreign,
    /// Its holder is revoked.
    #[error("is that of the removed {} {}, whose certificates are revoked", .0.kind, .0.name)]
    Revoked(tls::Holder),
    /// The cluster has no such user.
    #[error("is that of the user {0}, who does not exist")]
    NoUser(String),
    /// The cluster has no member on this host.
    #[error("is that of a host {0} that has no member. `etcdctl doctor --production` says if it still has access")]
    NoMember(String),
}

/// The failed endpoints of a deadline error.
pub(crate) fn troubles(error: &quorate_client::Error) -> &[Trouble] {
    match error {
        quorate_client::Error::Deadline { troubles, .. } => troubles,
        _ => &[],
    }
}

/// What the operator should know, although the operation continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// This folder is beside the admin folder, but gets no new keys.
    Skipped(PathBuf, Skip),
    /// Without the cluster, only the removals in the admin folder are known.
    RemovalsUnknown,
    /// This file has none of these URLs of the members.
    EndpointsKept(PathBuf, Vec<String>),
    /// These members know no revocations.
    NotEnforced(Vec<String>),
    /// This member has not answered, and may lack the revocation.
    NotReached(String),
    /// The application to remove has no user.
    NoUser(String),
    /// This user had a folder already.
    EarlierCertificates(String),
    /// The restored cluster lacks the user of a copied folder.
    UserNotRestored(String),
    /// The authority for clients has only this time left.
    AuthorityEnds(Duration),
    /// Old files of this port do not accept the new authority.
    NotTrusted(Port),
    /// This file has more than the current authority after a rotation.
    OtherAuthorities(PathBuf),
    /// The hosts can still issue any certificate.
    SharedKeys,
    /// The name of a new host is a subdomain of this name of another.
    BelowOtherHost(String),
    /// This user has the role of the removed application.
    RoleKept(String),
    /// The earlier host with the name of a new one was revoked.
    HostRevoked(String),
    /// This host cannot renew its certificate for the client port.
    OperatorRenews {
        /// Its name.
        host: String,
        /// Whether plain certificates were chosen. Otherwise the authority allows no others.
        is_chosen: bool,
    },
    /// A lifetime was given, but the operator issues no certificate with it for some hosts.
    LifetimeNotForHosts {
        /// Whether they have plain certificates.
        is_plain: bool,
    },
    /// Some hosts issue their own certificates for the client port.
    NameConstraints,
    /// These clients still use a certificate of a retired authority.
    ClientsCutOff(Vec<String>),
    /// The member with this peer URL has not started, so its authorities cannot be checked.
    NotStarted(String),
    /// The member of this old folder had its data or its log elsewhere.
    DataMoved(PathBuf),
    /// This is in a member's old folder, and is not a regular file.
    NotCopied(PathBuf),
    /// The old folders have no recipient, and an archive reveals only that of the given key.
    OnlyIdentity,
    /// The archive and the old folders have different retentions.
    OtherRetention {
        /// That of the archive.
        recorded: archive::Retain,
        /// That of the folders.
        given: String,
    },
    /// The old folders have this location, which is not the one that is restored.
    OtherArchive(String),
    /// The user loses these roles for a moment.
    RolesGrantedAgain(Vec<String>),
    /// The user keeps its roles, which may allow more than the given prefix.
    PrefixOnlyChecked,
    /// The archive is to keep only this period, which is less than a day.
    ShortRetention(Duration),
    /// This admin folder has not issued the keys of the member on this host.
    UnknownHost(PathBuf, String),
    /// A common setting has changed, and this folder has a value of its own for it.
    OwnValue(PathBuf, String),
    /// This file of own settings is that of no member.
    UnusedSettings(PathBuf),
    /// An adopted cluster cannot revoke the certificates that it had before.
    FirstCertificates,
}

impl fmt::Display for Warning {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::Skipped(path, reason) => write!(out, "{} is skipped, because it {reason}", path.display()),
            Warning::RemovalsUnknown => out.write_str(
                "no quorum answers, so removals with etcdctl are unknown. Do not hand out the folder of a removed \
                 member or a deleted user",
            ),
            Warning::EndpointsKept(path, urls) => write!(
                out,
                "{} names no member, and is unchanged. Unless it names a tunnel or a load balancer, write {} into it",
                path.display(),
                urls.join(",")
            ),
            Warning::NotEnforced(names) => {
                write!(out, "etcd runs on {}, and accepts revoked certificates", list(names))
            }
            Warning::NotReached(name) => {
                write!(out, "{name} does not answer. It accepts the revoked certificates until it has caught up")
            }
            Warning::NoUser(user) => write!(out, "there was no user {user}; check the name with `etcdctl user list`"),
            Warning::EarlierCertificates(user) => write!(
                out,
                "the earlier certificates of {user} stay valid. To end them, run `add-client` with --replace"
            ),
            Warning::UserNotRestored(user) => write!(
                out,
                "the restored cluster lacks the user {user}. Delete its new folder, and run `add-client` again"
            ),
            Warning::AuthorityEnds(left) => write!(
                out,
                "the authority expires in {}, and no certificate lasts longer. Replace it with `etcdutl cluster rotate`",
                duration(left.as_secs_f64())
            ),
            Warning::NotTrusted(port) => {
                write!(out, "{port}s that trust only the old authority cannot connect to a host with the new files")
            }
            Warning::OtherAuthorities(file) => write!(
                out,
                "{} has other authorities, which stay trusted. Unless you want that, keep only its last certificate, and \
                 repeat this command",
                file.display()
            ),
            Warning::SharedKeys => out.write_str(
                "hosts can issue any certificate until `etcdutl cluster rotate` is finished and they have its files",
            ),
            Warning::BelowOtherHost(name) => {
                write!(out, "the hosts with the name {name} can also sign for the new one, until the next rotation")
            }
            Warning::RoleKept(user) => write!(out, "the role is kept, because the user {user} has it too"),
            Warning::HostRevoked(name) => {
                write!(out, "the earlier host {name} is now revoked; use only the new folder")
            }
            Warning::OperatorRenews { host, is_chosen } => write!(
                out,
                "{}, so {host} cannot renew its certificate. Run `etcdutl cluster renew` and `apply` in \
                 time",
                if *is_chosen { "the cluster has plain certificates" } else { "the authority allows no intermediate" }
            ),
            Warning::LifetimeNotForHosts { is_plain: true } => out.write_str(
                "--cert-lifetime does not apply to the hosts, whose plain certificates last as long as the authority",
            ),
            Warning::LifetimeNotForHosts { is_plain: false } => out.write_str(
                "--cert-lifetime does not apply to the hosts, which renew their own certificates. To change that \
                 lifetime, set issued-cert-lifetime in admin/common.yaml",
            ),
            Warning::NameConstraints => write!(
                out,
                "{BORING_CLIENTS}, cannot connect to members that renew their own certificates. If you have such \
                 clients, run `etcdutl cluster renew --plain-certs`"
            ),
            Warning::ClientsCutOff(names) => {
                write!(
                    out,
                    "these clients still use an old certificate, and cannot connect again with it: {}",
                    list(names)
                )
            }
            Warning::NotStarted(url) => {
                write!(out, "the member at {url} has not started; copy its folder again before it does")
            }
            Warning::DataMoved(path) => write!(
                out,
                "data-dir and wal-dir in {}/etcd.yaml are not kept; the restored member has all data in its folder",
                path.display()
            ),
            Warning::NotCopied(path) => write!(out, "{} is not copied; add it if the member needs it", path.display()),
            Warning::OnlyIdentity => {
                out.write_str("new backups are encrypted only for --identity. Add any other key to archive-recipient")
            }
            Warning::OtherRetention { recorded, given } => {
                write!(out, "the archive has the retention {recorded}, but the {given} of the old folders will apply")
            }
            Warning::OtherArchive(former) => {
                write!(out, "the old folders name another archive, {former}. Check that they are those of this cluster")
            }
            Warning::RolesGrantedAgain(roles) => write!(
                out,
                "to end its watches, the user loses its roles for a moment. If this command fails, grant {} again",
                list(roles)
            ),
            Warning::PrefixOnlyChecked => out.write_str("the user keeps its roles, so it is not limited to --prefix"),
            Warning::ShortRetention(period) => write!(out, "the archive keeps only {}", duration(period.as_secs_f64())),
            Warning::OwnValue(path, name) => write!(
                out,
                "{}/etcd.yaml keeps its own value of {name}. Change it there too, unless this member is meant to \
                 differ",
                path.display()
            ),
            Warning::UnusedSettings(file) => {
                write!(out, "{} has no effect, because it is not NAME.yaml for a member", file.display())
            }
            Warning::FirstCertificates => out.write_str(
                "certificates from before the adoption stay valid until `etcdutl cluster rotate` is finished",
            ),
            Warning::UnknownHost(admin, name) => write!(
                out,
                "{} has not issued the keys of {name}, so it is probably an outdated copy, or from before a restore. \
                 Use the current admin folder",
                admin.display()
            ),
        }
    }
}

/// Receives each warning when it arises.
pub type Warn<'a> = &'a dyn Fn(Warning);
