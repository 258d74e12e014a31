//! Keeps the register of a member in files beside its issued certificate.
//!
//! The replicated state has the revocations too, but a member talks to peers before it has loaded that, and may have
//! lost it. Nothing else knows the removed hosts, or the certificates of clients that are not connected.

use config::Config;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use telemetry::logging::throttle::Throttle;
use tls::{HolderKind, LEDGER_FILE, Ledger, Presented, Register, SetupError};

/// Nothing reports that an operator has replaced a file. Handshakes are also gathered for this time.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
const ERROR_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// The paths of the files.
#[derive(Clone)]
pub struct Records {
    /// The operator's ledger, as it was when the folder was written.
    given: PathBuf,
    ledger: PathBuf,
    clients: PathBuf,
    is_generated: bool,
}

impl Records {
    /// `None` unless the member issues its own certificate.
    pub fn of(config: &Config) -> Option<Records> {
        let side = &config.security.clients;
        let (issuer, own) = (side.issuer.as_ref()?, side.certificate.as_ref()?);
        let [ledger, clients] = [LEDGER_FILE, "clients"].map(|name| own.with_file_name(name));
        Some(Records { given: issuer.with_file_name(LEDGER_FILE), ledger, clients, is_generated: config.initial_auth })
    }

    pub fn load(&self) -> Register {
        let register = Register::new(self.is_generated);
        for file in [&self.given, &self.ledger] {
            match Ledger::read(file) {
                Ok(ledger) => register.merge(&ledger),
                Err(error) => {
                    tracing::error!(%error, "a ledger is ignored; the revocations in the cluster still apply")
                }
            }
        }
        text(&self.clients).lines().filter_map(Presented::parse).for_each(|client| register.remember(client));
        register
    }

    /// Runs until shutdown.
    pub async fn keep(self, register: Arc<Register>) {
        let mut errors = Throttle::new(ERROR_INTERVAL);
        let mut changes = register.changes();
        loop {
            // A revocation is saved at once.
            let _ = tokio::time::timeout(SAVE_INTERVAL, changes.changed()).await;
            let (records, register) = (self.clone(), register.clone());
            // Files may be on a disk that hangs.
            let Ok(saved) = tokio::task::spawn_blocking(move || records.save(&register)).await else { return };
            if let Err(error) = saved
                && errors.due("", Instant::now()).is_some()
            {
                tracing::warn!(%error, "cannot save the revocations and the clients' certificates");
            }
        }
    }

    fn save(&self, register: &Register) -> Result<(), SetupError> {
        // Only the operator knows of a host that has never connected.
        let mut hosts = Ledger::default();
        Ledger::read(&self.given).unwrap_or_default().valid(HolderKind::Host).for_each(|host| hosts.issue(host));
        register.merge(&hosts);
        let ledger = register.ledger().to_string();
        if !ledger.is_empty() && ledger != text(&self.ledger) {
            tls::replace_files(&[(&self.ledger, &ledger, 0o644)])?;
        }
        // Another handshake of a known certificate is not worth a sync.
        let clients: String = register.clients().iter().filter_map(|(client, _)| client.to_line()).collect();
        let serials = |text: &str| text.lines().filter_map(Presented::parse).map(|it| it.serial).collect::<Vec<_>>();
        if serials(&clients) != serials(&text(&self.clients)) {
            tls::replace_files(&[(&self.clients, &clients, 0o644)])?;
        }
        Ok(())
    }
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}
