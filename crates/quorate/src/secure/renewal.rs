//! Issues and renews the member's own certificates (`--issuer-file`, `--peer-issuer-file`).
//!
//! This needs only local files, so it works without a quorum. The listeners reload the files like any others.

use crate::StartError;
use config::{Config, Side};
use member::boot::dirs;
use parking_lot::Mutex;
use prometheus::IntGaugeVec;
use proto::quoratepb::Identities;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime};
use syntax::Url;
use telemetry::audit;
use telemetry::logging::throttle::Throttle;
use telemetry::logging::timestamp::rfc3339;
use telemetry::metrics::REGISTRY;
use tls::{Issued, Issuer, LOOPBACK, Pair, SetupError, Subject, host_name};

/// How often the files are checked, unless their lifetime is very short. A new authority takes effect in this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CHECKS_PER_LIFETIME_MIN: u32 = 8;
const ERROR_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The limit of a common name (RFC 5280, appendix A).
const NAME_LETTERS_MAX: usize = 64;

static RENEWAL_DUE: LazyLock<IntGaugeVec> = LazyLock::new(|| {
    let help = "When the member renews a certificate that it has issued, in seconds since unix epoch.";
    REGISTRY.gauges("quorate_tls_certificate_renewal_due_seconds", help, &["file"])
});

static ROTATING: LazyLock<IntGaugeVec> = LazyLock::new(|| {
    let help = "Whether a file of an issuer or of trusted authorities still refers to the previous authority.";
    REGISTRY.gauges("quorate_tls_rotation_in_progress", help, &["file"])
});

/// The certificates that a member keeps up to date.
pub struct Renewals {
    /// The files of those that it can renew without the operator.
    pub files: Arc<Mutex<Vec<PathBuf>>>,
    /// What its issuers say about it.
    pub identity: Arc<Mutex<Identities>>,
    certificates: Vec<Managed>,
    is_generated: bool,
    errors: Throttle,
}

struct Managed {
    side: Side,
    file: PathBuf,
    data_dir: PathBuf,
    /// The last valid content of that file.
    issuer: Option<Issuer>,
    /// The content of the file of trusted authorities.
    trusted: Vec<u8>,
    /// Whether the certificate and the trusted authorities are both from the first step of a rotation.
    is_rotating: bool,
    pair: Pair,
    subject: Subject,
    /// The hosts in the advertised URLs.
    advertised: Vec<String>,
    audit: Option<audit::Log>,
    /// Whether the last attempt has failed. A single failure may be an authority that is just being copied.
    has_failed: bool,
}

impl Renewals {
    /// Issues the certificates that are due.
    ///
    /// # Errors
    /// If that fails for one that is missing or has expired. A member must be able to start on a full disk. Also if a
    /// certificate cannot have an advertised name.
    pub fn start(config: &Config, audit: Option<audit::Log>) -> Result<Renewals, StartError> {
        let mut certificates = managed(config, audit);
        for certificate in &mut certificates {
            let (renewed, missing, prefix) = (certificate.renew(), certificate.missing(), certificate.side.prefix);
            if missing.iter().any(|name| certificate.advertised.contains(name)) {
                return Err(StartError::Config(lacks_names(&missing)));
            }
            let Err(source) = renewed else { continue };
            let now = unix_seconds(SystemTime::now());
            if !certificate.pair.read().is_ok_and(|(_, info)| info.not_after > now) {
                let context = match source {
                    SetupError::Io { action: "write" | "create", .. } => {
                        format!("--{prefix}issuer-file needs a writable folder for --{prefix}cert-file")
                    }
                    _ => format!("--{prefix}issuer-file"),
                };
                return Err(StartError::Tls { context, source });
            }
        }

        let (files, identity) = Default::default();
        let mut renewals = Renewals {
            files,
            identity,
            certificates,
            is_generated: config.initial_auth,
            errors: Throttle::new(ERROR_INTERVAL),
        };
        renewals.publish();
        Ok(renewals)
    }

    /// Runs until shutdown.
    pub async fn repeat(mut self) {
        while let Some(first) = self.certificates.first() {
            tokio::time::sleep(CHECK_INTERVAL.min(first.subject.lifetime / CHECKS_PER_LIFETIME_MIN)).await;
            // Files may be on a disk that hangs.
            let Ok(checked) = tokio::task::spawn_blocking(move || self.check()).await else { return };
            self = checked;
        }
    }

    fn check(mut self) -> Renewals {
        for certificate in &mut self.certificates {
            let (renewed, file) = (certificate.renew(), certificate.pair.certificate.display().to_string());
            if let Err(error) = &renewed
                && certificate.has_failed
                && self.errors.due(&file, Instant::now()).is_some()
            {
                tracing::error!(file, %error, "cannot renew a certificate");
            }
            certificate.has_failed = renewed.is_err();
        }
        self.publish();
        self
    }

    fn publish(&mut self) {
        let all = || self.certificates.iter();
        let issuers = || all().filter_map(|it| it.issuer.as_ref());
        let distinct = |of: fn(&Managed) -> Vec<String>| Vec::from_iter(all().flat_map(of).collect::<BTreeSet<_>>());
        let for_clients = all().filter(|it| it.side.prefix.is_empty());
        let identity = Identities {
            host: issuers().find_map(Issuer::host).map(|host| host.to_string()).unwrap_or_default(),
            has_shared_keys: issuers()
                .any(|it| it.is_shared() || ((self.is_generated || it.is_generated()) && it.host().is_none())),
            names: distinct(|it| it.subject.hosts.clone()),
            missing_names: distinct(Managed::missing),
            client_authorities: for_clients.flat_map(|it| tls::authority_ids(&it.trusted)).collect(),
            is_peer_port_rotating: Some(all().filter(|it| !it.side.prefix.is_empty()).all(|it| it.is_rotating)),
            ..Identities::default()
        };
        if !identity.missing_names.is_empty() && self.errors.due("", Instant::now()).is_some() {
            tracing::error!(error = lacks_names(&identity.missing_names), "the certificates lack a name");
        }
        *self.identity.lock() = identity;
        let renewed = all().filter(|it| !it.issuer.as_ref().is_some_and(Issuer::is_finished));
        *self.files.lock() = renewed.map(|it| it.pair.certificate.clone()).collect();
    }
}

impl Managed {
    fn renew(&mut self) -> Result<(), SetupError> {
        let (now, file) = (SystemTime::now(), self.pair.certificate.display().to_string());
        let (renewed, due) = (self.issue_if_due(now), || RENEWAL_DUE.with_label_values(&[&file]));
        match renewed.as_ref().map(|issued| issued.renewal_due) {
            Ok(Some(time)) => due().set(unix_seconds(time)),
            Ok(None) => drop(RENEWAL_DUE.remove_label_values(&[&file])),
            // It counts as overdue from the first failure on.
            Err(_) if due().get() == 0 || due().get() > unix_seconds(now) => due().set(unix_seconds(now)),
            Err(_) => {}
        }
        if let Some(issued) = renewed.as_ref().ok().filter(|issued| issued.is_new) {
            let not_after = rfc3339(issued.not_after, 0);
            tracing::info!(file, "not-after" = not_after, "issued a certificate");
            if let (Some(log), Ok((_, info))) = (&self.audit, self.pair.read()) {
                log.own_action(
                    "Certificate.Renew",
                    &[("file", &file), ("serial", &info.serial), ("not_after", &not_after)],
                );
                // A start may still fail.
                log.flush();
            }
        }
        renewed.map(drop)
    }

    fn issue_if_due(&mut self, now: SystemTime) -> Result<Issued, SetupError> {
        let mut issuer = Issuer::read(&self.file)?;
        // A restored cluster that has not begun must not stop the old one, or neither would serve.
        let has = |path: &str| self.data_dir.join(path).exists();
        if !has(dirs::LOG) || has(dirs::RESTORED) || has(dirs::FIRST_START) {
            issuer.drop_notices();
        }

        let mut subject = self.subject.clone();
        if issuer.host().is_some() {
            subject.hosts = Vec::from_iter(issuer.names());
        } else if issuer.is_generated() {
            subject.hosts.extend(LOOPBACK.map(str::to_owned).into_iter().filter(|it| !self.subject.hosts.contains(it)));
        }
        let issuer = &*self.issuer.insert(issuer);
        // The folder of another host must not replace a certificate that fits.
        let missing: Vec<_> = self.advertised.iter().filter(|it| !subject.hosts.contains(it)).cloned().collect();
        if !missing.is_empty() {
            return Err(SetupError::Generate(lacks_names(&missing)));
        }
        let issued = issuer.renew(&self.pair, &subject, now)?;

        self.is_rotating = issuer.has_predecessor();
        ROTATING.with_label_values(&[self.file.display().to_string()]).set(self.is_rotating.into());
        if let Some((file, Ok(trusted))) = self.side.authorities.as_ref().map(|file| (file, fs::read(file))) {
            let is_rotating = issuer.is_trusted_with_predecessor(&trusted);
            ROTATING.with_label_values(&[file.display().to_string()]).set(is_rotating.into());
            self.is_rotating &= is_rotating;
            self.trusted = trusted;
        }
        Ok(issued)
    }

    /// The hosts in its URLs for which its issuer may not sign.
    fn missing(&self) -> Vec<String> {
        let Some(names) = self.issuer.as_ref().filter(|it| it.host().is_some()).map(Issuer::names) else {
            return vec![];
        };
        let is_needed = |name: &&String| self.advertised.contains(name) || !LOOPBACK.contains(&name.as_str());
        self.subject.hosts.iter().filter(is_needed).filter(|name| !names.contains(*name)).cloned().collect()
    }
}

fn lacks_names(names: &[String]) -> String {
    let names = names.join(",");
    format!(
        "this host may not issue certificates for {names}. Check that it has its own folder. For a new name, the \
         operator runs `etcdutl cluster renew FOLDER --add-name {names}`, and copies FOLDER/authority here"
    )
}

fn managed(config: &Config, audit: Option<audit::Log>) -> Vec<Managed> {
    // The common name is a user name too. With the prefix, a member's name does not select a user by accident.
    let name: String = "member ".chars().chain(config.name.chars()).take(NAME_LETTERS_MAX).collect();
    let of = |side: &Side, advertised: &[Url], listened: &[&[Url]]| {
        // A certificate needs no name for a port without TLS.
        let urls = advertised.iter().chain(listened.iter().copied().flatten().filter(|url| url.is_secure()));
        let lifetime = config.security.issued_lifetime;
        Some(Managed {
            side: side.clone(),
            file: side.issuer.clone()?,
            data_dir: config.data_dir.clone(),
            issuer: None,
            trusted: Vec::new(),
            is_rotating: false,
            pair: Pair { certificate: side.certificate.clone()?, key: side.key.clone()? },
            subject: Subject { holder: None, name: name.clone(), hosts: hosts(urls), lifetime },
            advertised: advertised.iter().filter(|it| it.is_secure()).filter_map(|it| host_name(it.host())).collect(),
            audit: audit.clone(),
            has_failed: false,
        })
    };
    let client_urls = [&config.listen_client_urls[..], &config.listen_client_http_urls, &config.listen_metrics_urls];
    let all = [
        of(&config.security.peers, &config.initial_advertise_peer_urls, &[&config.listen_peer_urls]),
        of(&config.security.clients, &config.advertise_client_urls, &client_urls),
    ];
    all.into_iter().flatten().collect()
}

/// The hosts by which the URLs are reached. A wildcard address and a unix socket stand for the local machine.
fn hosts<'a>(urls: impl Iterator<Item = &'a Url>) -> Vec<String> {
    let of = |url: &Url| host_name(url.host()).map_or_else(|| LOOPBACK.map(str::to_owned).to_vec(), |name| vec![name]);
    Vec::from_iter(urls.flat_map(of).collect::<BTreeSet<_>>())
}

fn unix_seconds(time: SystemTime) -> i64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed()
}
