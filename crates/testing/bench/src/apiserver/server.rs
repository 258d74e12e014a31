//! The process of kube-apiserver, on loopback and without any other part of Kubernetes.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use testkit::{Log, Ports};
use tls::{ClientSettings, Trust};

use super::connection::{Connection, TOKEN};
use crate::cluster::Cluster;
use crate::load::on_this_thread;
use crate::security::Security;
use crate::started;

const START_TIMEOUT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(50);
const LOG_LINES_SHOWN: usize = 10;

/// Only the cache answers this list, so it fails until that has all objects.
const CACHED_LIST: &str = "/api/v1/configmaps?resourceVersion=0&labelSelector=absent";

/// Dropping it kills the process.
pub struct ApiServer {
    program: PathBuf,
    tokens: PathBuf,
    security: Security,
    tls: tls::Client,
    ports: Ports,
    log: Log,
    pid: Option<u32>,
}

impl ApiServer {
    /// Writes its files into `directory`.
    pub fn new(program: &Path, directory: &Path) -> Result<ApiServer> {
        let tokens = directory.join("tokens.csv");
        std::fs::write(&tokens, format!("{TOKEN},bench,bench,system:masters\n"))?;

        let security = Security::new(directory)?;
        let servers = Some(Trust { authorities: Some(security.authority.clone()), ..Trust::default() });
        let tls =
            tls::Client::new(ClientSettings { servers, ..ClientSettings::default() }).map_err(|it| anyhow!(it))?;

        let log = Log::new(directory.join("apiserver.log"));
        Ok(ApiServer { program: program.to_owned(), tokens, security, tls, ports: Ports::reserve(), log, pid: None })
    }

    /// Starts or restarts it with the first members as its endpoints. Returns the time until it serves from its cache.
    pub fn start(&mut self, cluster: &Cluster, endpoints: usize) -> Result<Duration> {
        self.stop();
        let began = Instant::now();
        let pid = started::spawn(&mut self.command(cluster, endpoints), &self.log)?;
        self.pid = Some(pid);

        while let Err(error) = on_this_thread(self.probe()) {
            if started::ended(pid).is_some() || began.elapsed() > START_TIMEOUT {
                bail!("the API server does not serve: {error:#}\n{}", self.log.tail(LOG_LINES_SHOWN));
            }
            std::thread::sleep(POLL);
        }
        Ok(began.elapsed())
    }

    fn command(&self, cluster: &Cluster, endpoints: usize) -> Command {
        let urls: Vec<String> = (0..endpoints).map(|index| cluster.endpoint(index).to_string()).collect();
        let pair = &self.security.pair;

        let mut command = Command::new(&self.program);
        command.args(["--etcd-servers", &urls.join(","), "--secure-port", &self.ports.port(0).to_string()]);
        command.args(["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"]);
        command.args(["--service-cluster-ip-range=10.96.0.0/24", "--service-account-issuer=bench"]);
        command.arg("--token-auth-file").arg(&self.tokens);
        command.arg("--tls-cert-file").arg(&pair.certificate).arg("--tls-private-key-file").arg(&pair.key);
        command.arg("--service-account-key-file").arg(&pair.certificate);
        command.arg("--service-account-signing-key-file").arg(&pair.key);
        command
    }

    async fn probe(&self) -> Result<()> {
        let mut connection = self.connect().await?;
        for path in ["/readyz", "/api/v1/namespaces/default", CACHED_LIST] {
            connection.get(path).await?;
        }
        Ok(())
    }

    pub async fn connect(&self) -> Result<Connection> {
        Connection::open(&self.tls, self.ports.port(0)).await
    }

    /// The kubectl beside the program, as an administrator. It reads and writes none of the user's files.
    pub fn kubectl(&self) -> Command {
        let mut command = Command::new(self.program.with_file_name("kubectl"));
        command.env_clear().env("HOME", self.tokens.with_file_name("home"));
        command.args(["--token", TOKEN, "--server", &format!("https://127.0.0.1:{}", self.ports.port(0))]);
        command.arg("--certificate-authority").arg(&self.security.authority);
        command
    }

    pub fn pid(&self) -> Option<u32> {
        self.pid
    }

    pub fn stop(&mut self) {
        self.pid.take().into_iter().for_each(started::end);
    }
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        self.stop();
    }
}
