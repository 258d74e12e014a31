//! The command lines of the playground's members. They are also written to a file for reference.

use super::keys::Keys;
use super::member::{Member, PARENT_PID_VARIABLE};
use super::workspace::Workspace;
use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use syntax::shell_word;
use tokio::process::Command;

/// The commands of all members.
pub(super) struct Commands {
    program: PathBuf,
    /// The value of `--initial-cluster`.
    cluster: String,
    file: PathBuf,
    /// `None` if TLS is disabled.
    keys: Option<Keys>,
}

impl Commands {
    /// Builds the commands and writes them to the playground's directory.
    pub fn of(members: &[Member], workspace: &Workspace, keys: Option<Keys>) -> Result<Commands, String> {
        let program = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
        let mut commands = Commands { program, cluster: String::new(), file: workspace.commands(), keys };
        let pair = |member: &Member| format!("{}={}", member.name, commands.url(member.peer_port));
        commands.cluster = members.iter().map(pair).collect::<Vec<_>>().join(",");
        let lines: String = members.iter().map(|member| commands.line(member) + "\n").collect();
        let text = format!("# The commands that start the playground's members, one process each.\n{lines}");
        let file = commands.file.display();
        std::fs::write(&commands.file, text).map_err(|error| format!("cannot write {file}: {error}"))?;
        Ok(commands)
    }

    /// The file that lists the commands.
    pub fn file(&self) -> &Path {
        &self.file
    }

    /// Starts a member's process, which appends to its existing log.
    pub fn start(&self, member: &mut Member) -> Result<(), String> {
        let unwritable = |error| format!("cannot write {}: {error}", member.log.display());
        let mut log = File::options().create(true).append(true).open(&member.log).map_err(unwritable)?;
        if telemetry::logging::ends_mid_line(&member.log) {
            // A member that was killed can leave half a line. It must start even if the disk is full.
            let _ = log.write_all(b"\n");
        }
        let log_start = log.metadata().map_err(unwritable)?.len();
        let mut command = Command::new(&self.program);
        command.args(self.arguments(member)).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        // Members must not inherit settings from the shell's environment.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ETCD_")) {
            command.env_remove(name);
        }
        command.env(PARENT_PID_VARIABLE, std::process::id().to_string());
        // `doctor` names the logs in it.
        command.env("QUORATE_PLAYGROUND_DIR", std::path::absolute(&member.log).map_err(unwritable)?.with_file_name(""));
        // Ctrl-C reaches only the playground, which then shuts the members down gracefully.
        command.process_group(0).kill_on_drop(true);
        let child = command.spawn().map_err(|error| format!("cannot start {}: {error}", self.program.display()))?;
        (member.log_start, member.child) = (log_start, Some(child));
        Ok(())
    }

    fn arguments(&self, member: &Member) -> Vec<OsString> {
        let (client, peer) = (self.url(member.client_port), self.url(member.peer_port));
        let mut arguments: Vec<OsString> = vec!["--name".into(), (&member.name).into()];
        arguments.extend(["--data-dir".into(), member.data.clone().into_os_string(), "--enable-v2".into()]);
        arguments.extend(["--enable-console".into(), "--auto-rejoin".into(), "--strict-first-start".into()]);
        for (flag, value) in [
            ("--listen-client-urls", &client),
            ("--advertise-client-urls", &client),
            ("--listen-peer-urls", &peer),
            ("--initial-advertise-peer-urls", &peer),
            ("--initial-cluster", &self.cluster),
            ("--initial-cluster-token", &"playground".to_owned()),
        ] {
            arguments.extend([flag.into(), value.into()]);
        }
        if let Some(keys) = &self.keys {
            for side in ["", "peer-"] {
                for (flag, file) in [
                    ("cert-file", &keys.member.certificate),
                    ("key-file", &keys.member.key),
                    ("trusted-ca-file", &keys.authority),
                ] {
                    arguments.extend([format!("--{side}{flag}").into(), file.into()]);
                }
                arguments.push(format!("--{side}client-cert-auth").into());
            }
            // A client certificate must not grant access to the peer port.
            arguments.extend(["--peer-cert-allowed-cn".into(), "member".into()]);
        }
        arguments
    }

    /// The URL of a local port.
    pub fn url(&self, port: u16) -> String {
        let scheme = if self.keys.is_some() { "https" } else { "http" };
        format!("{scheme}://127.0.0.1:{port}")
    }

    /// The certificates that clients need.
    pub fn keys(&self) -> Option<&Keys> {
        self.keys.as_ref()
    }

    /// A member's command line, quoted for a shell.
    fn line(&self, member: &Member) -> String {
        let arguments = self.arguments(member);
        let words = std::iter::once(self.program.as_os_str()).chain(arguments.iter().map(OsString::as_os_str));
        words.map(|word| shell_word(&word.to_string_lossy())).collect::<Vec<_>>().join(" ")
    }
}
