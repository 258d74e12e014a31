//! The certificates of one cluster, generated with `openssl`: a CA, a member certificate and a client certificate.

use anyhow::{Context, Result, bail};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The program that generates the certificates.
pub const TOOL: &str = "openssl";

/// The extensions of each certificate. With the system's defaults every one would be a CA.
const EXTENSIONS: &str = "\
[req]
distinguished_name = name
[name]
[authority]
basicConstraints = critical, CA:true
[member]
subjectAltName = IP:127.0.0.1, DNS:localhost
extendedKeyUsage = serverAuth, clientAuth
[client]
extendedKeyUsage = clientAuth
";

pub struct Certificates {
    folder: PathBuf,
}

impl Certificates {
    /// Generates the certificates in a new directory. They are valid for one day.
    pub fn make(folder: PathBuf) -> Result<Certificates> {
        fs::create_dir(&folder)?;
        fs::write(folder.join("openssl.cnf"), EXTENSIONS)?;
        let signed = ["-CA", "authority.pem", "-CAkey", "authority-key.pem"];
        for (name, signer) in [("authority", &[][..]), ("member", &signed), ("client", &signed)] {
            issue(&folder, name, signer)?;
        }
        Ok(Certificates { folder })
    }

    /// The members' flags: TLS with client certificates on both ports.
    pub fn flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        for side in ["", "peer-"] {
            for (flag, file) in
                [("cert-file", "member.pem"), ("key-file", "member-key.pem"), ("trusted-ca-file", "authority.pem")]
            {
                flags.push(format!("--{side}{flag}={}", self.folder.join(file).display()));
            }
            flags.push(format!("--{side}client-cert-auth"));
        }
        flags
    }

    /// The environment of the test programs.
    pub fn environment(&self) -> [(&'static str, PathBuf); 3] {
        [("COMPAT_CACERT", "authority.pem"), ("COMPAT_CERT", "client.pem"), ("COMPAT_KEY", "client-key.pem")]
            .map(|(name, file)| (name, self.folder.join(file)))
    }
}

/// Writes `NAME.pem` and `NAME-key.pem`. Without a signer, the certificate is self-signed.
fn issue(folder: &Path, name: &str, signer: &[&str]) -> Result<()> {
    let mut command = Command::new(TOOL);
    command.current_dir(folder).args(["req", "-x509", "-config", "openssl.cnf", "-extensions", name]);
    command.args(["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", "1"]);
    // While authentication is enabled, the gateway refuses a client certificate with a common name.
    let attribute = if name == "client" { "O" } else { "CN" };
    command.args(["-subj", &format!("/{attribute}={name}"), "-keyout", &format!("{name}-key.pem")]);
    command.args(["-out", &format!("{name}.pem")]).args(signer);
    let output = command.output().with_context(|| format!("cannot start {TOOL}"))?;
    if !output.status.success() {
        bail!("{command:?} exited with {}: {}", output.status, String::from_utf8_lossy(&output.stderr));
    }
    Ok(())
}
