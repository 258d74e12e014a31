//! Issues and renews the member's own certificates (`--issuer-file`, `--peer-issuer-file`).
//!
//! This needs only local files, so it works without a quorum. The listeners reload the files like any others.

use crate::StartError;
use config::{Config, Side};
use prometheus::IntGaugeVec;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};
use syntax::Url;
use telemetry::logging::throttle::Throttle;
use telemetry::logging::timestamp::rfc3339;
use telemetry::metrics::REGISTRY;
use tls::{Issuer, Pair, SetupError, Subject};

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
    certificates: Vec<Managed>,
    errors: Throttle,
}

struct Managed {
    prefix: &'static str,
    issuer: PathBuf,
    /// The file of trusted authorities.
    trusted: Option<PathBuf>,
    pair: Pair,
    subject: Subject,
    /// Whether the last attempt has failed. A single failure may be an authority that is just being copied.
    has_failed: bool,
}

impl Renewals {
    /// Issues the certificates that are due.
    ///
    /// # Errors
    /// If that fails for one that is missing or has expired. A member must be able to start on a full disk.
    pub fn start(config: &Config) -> Result<Renewals, StartError> {
        let certificates = managed(config);
        for certificate in &certificates {
            let Err(source) = certificate.renew() else { continue };
            let now = unix_seconds(SystemTime::now());
            if !certificate.pair.read().is_ok_and(|(_, info)| info.not_after > now) {
                let prefix = certificate.prefix;
                let context = match source {
                    SetupError::Io { action: "write" | "create", .. } => {
                        format!("--{prefix}issuer-file needs a writable folder for --{prefix}cert-file")
                    }
                    _ => format!("--{prefix}issuer-file"),
                };
                return Err(StartError::Tls { context, source });
            }
        }
        Ok(Renewals { certificates, errors: Throttle::new(ERROR_INTERVAL) })
    }

    /// The files of the certificates.
    pub fn files(&self) -> Vec<PathBuf> {
        self.certificates.iter().map(|certificate| certificate.pair.certificate.clone()).collect()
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
        self
    }
}

impl Managed {
    fn renew(&self) -> Result<(), SetupError> {
        let (now, file) = (SystemTime::now(), self.pair.certificate.display().to_string());
        let renewed = Issuer::read(&self.issuer).and_then(|issuer| {
            ROTATING.with_label_values(&[self.issuer.display().to_string()]).set(issuer.has_predecessor().into());
            if let Some((file, Ok(trusted))) = self.trusted.as_ref().map(|file| (file, std::fs::read(file))) {
                let is_rotating = issuer.is_trusted_with_predecessor(&trusted);
                ROTATING.with_label_values(&[file.display().to_string()]).set(is_rotating.into());
            }
            issuer.renew(&self.pair, &self.subject, now)
        });
        let due = RENEWAL_DUE.with_label_values(&[&file]);
        match &renewed {
            Ok(issued) => due.set(unix_seconds(issued.renewal_due)),
            // It counts as overdue from the first failure on.
            Err(_) if due.get() == 0 || due.get() > unix_seconds(now) => due.set(unix_seconds(now)),
            Err(_) => {}
        }
        if let Some(issued) = renewed.as_ref().ok().filter(|issued| issued.is_new) {
            tracing::info!(file, "not-after" = rfc3339(issued.not_after, 0), "issued a certificate");
        }
        renewed.map(drop)
    }
}

/// The certificate with which the member's archiver is the user root, if the member can issue one.
pub fn archiver_pair(config: &Config) -> Option<Pair> {
    let side = &config.security.clients;
    let beside = side.certificate.as_ref().filter(|_| side.issuer.is_some() && config.archive_location.is_some())?;
    Some(Pair { certificate: beside.with_file_name("archive.pem"), key: beside.with_file_name("archive-key.pem") })
}

fn managed(config: &Config) -> Vec<Managed> {
    let (security, lifetime) = (&config.security, config.security.issued_lifetime);
    let of = |side: &Side, pair: Option<Pair>, name: String, hosts| {
        let (prefix, subject) = (side.prefix, Subject { name, hosts, lifetime });
        Some(Managed {
            prefix,
            issuer: side.issuer.clone()?,
            trusted: side.authorities.clone(),
            pair: pair?,
            subject,
            has_failed: false,
        })
    };
    // The common name is a user name too. With the prefix, a member's name does not select a user by accident.
    let name: String = "member ".chars().chain(config.name.chars()).take(NAME_LETTERS_MAX).collect();
    let server = |side: &Side, urls: &[&[Url]]| {
        let pair = side.certificate.clone().zip(side.key.clone()).map(|(certificate, key)| Pair { certificate, key });
        of(side, pair, name.clone(), hosts(&urls.concat()))
    };
    let client_urls = [
        &config.advertise_client_urls[..],
        &config.listen_client_urls,
        &config.listen_client_http_urls,
        &config.listen_metrics_urls,
    ];
    let all = [
        server(&security.peers, &[&config.initial_advertise_peer_urls, &config.listen_peer_urls]),
        server(&security.clients, &client_urls),
        of(&security.clients, archiver_pair(config), store::auth::ROOT.to_owned(), Vec::new()),
    ];
    all.into_iter().flatten().collect()
}

/// The hosts by which the URLs are reached. A wildcard address and a unix socket stand for the local machine.
fn hosts(urls: &[Url]) -> Vec<String> {
    let of = |url: &Url| match url.host() {
        host if host.is_empty() || host.parse().is_ok_and(|address: IpAddr| address.is_unspecified()) => {
            ["localhost", "127.0.0.1", "::1"].map(str::to_owned).to_vec()
        }
        host => vec![host.trim_end_matches('.').to_owned()],
    };
    let mut hosts: Vec<String> = urls.iter().flat_map(of).collect();
    hosts.sort();
    hosts.dedup();
    hosts
}

fn unix_seconds(time: SystemTime) -> i64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed()
}
