//! The operator's end of the connection to a host.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use syntax::shell_word;

use crate::error::{Error, Result, failed};
use crate::payload::Payload;
use crate::situation::Unlinked;
use crate::wire::{self, GREETING, HEARTBEAT, Offer, Request};
use crate::{files, machine};

const SCRIPT: &str = include_str!("host.sh");
/// A host that hangs or is switched off counts as lost after half a minute.
const SSH_OPTIONS: [&str; 4] = ["-T", "-oConnectTimeout=10", "-oServerAliveInterval=5", "-oServerAliveCountMax=6"];
/// A user's settings for interactive logins would hide errors, replace the command, or open ports and share keys.
const NOT_INTERACTIVE: [&str; 7] = [
    "-oLogLevel=INFO",
    "-oRemoteCommand=none",
    "-oClearAllForwardings=yes",
    "-oPermitLocalCommand=no",
    "-oControlMaster=no",
    "-oForwardAgent=no",
    "-oForwardX11=no",
];
/// OpenSSH has one exit code for all its failures. These messages show that the host has answered.
const REJECTIONS: [&str; 4] =
    ["Permission denied (", "Too many authentication failures", "Unable to negotiate", "Host key verification failed"];
/// Another machine has answered, as when the address of a lost host is in use again.
const OTHER_MACHINE: &str = "REMOTE HOST IDENTIFICATION HAS CHANGED";
/// The lines that a login script or an older program may print before the expected one.
const NOISE_LINES_MAX: usize = 1000;
const ERROR_BYTES_MAX: u64 = 4096;

/// A connection on which a host answers requests. Dropping it ends the program there.
pub struct Link {
    /// For messages.
    host: String,
    input: Box<dyn BufRead + Send>,
    /// A request holds the lock until all its content is sent, so no heartbeat gets into that.
    output: Arc<Mutex<Box<dyn Write + Send>>>,
    /// The process of `ssh`, and the file with its errors.
    ssh: Option<(Child, File)>,
}

impl Link {
    /// Runs the first of the `programs` that works on the host.
    pub fn open(host: &str, destination: &str, programs: &[Payload]) -> std::result::Result<Link, Unlinked> {
        let mut reasons = Vec::new();
        for program in programs {
            let mut link = Link::spawn(host, destination).map_err(|error| {
                Unlinked::Unusable(format!("cannot run ssh: {}; install OpenSSH", syntax::go::system_error(&error)))
            })?;
            let Ok(processor) = link.log_in() else { return Err(link.failed_login(destination)) };

            let path = program.path.display();
            if let Some(own) = program.processor.filter(|own| *own != processor) {
                reasons.push(format!("the host has the processor {processor}, and {path} is for {own}"));
            } else if link.run(program).is_ok() {
                return Ok(link);
            } else {
                reasons.push(format!("{path} does not work there ({})", link.end().1));
            }
        }
        Err(Unlinked::Unusable(format!(
            "{}. Give --program the static program or the package that `cargo x dist` builds for the host",
            reasons.join("; ")
        )))
    }

    /// A link to this machine.
    pub fn local(host: &str) -> Result<Link> {
        let connect = || {
            let (own, other) = UnixStream::pair()?;
            let input = Box::new(BufReader::new(own.try_clone()?));
            std::thread::Builder::new().spawn(move || machine::serve(&mut BufReader::new(&other), &mut &other))?;

            let mut link =
                Link { host: host.to_owned(), input, output: Arc::new(Mutex::new(Box::new(own))), ssh: None };
            link.expect(&[GREETING]).map(|_| link)
        };
        connect().map_err(failed("start", Path::new("a thread")))
    }

    /// The remote command is a plain `sh`, so the login shell has nothing to interpret.
    fn spawn(host: &str, destination: &str) -> io::Result<Link> {
        let errors = tempfile::tempfile()?;
        let mut ssh = Command::new("ssh");
        ssh.args(SSH_OPTIONS).args(NOT_INTERACTIVE).args(["--", destination, "sh"]);
        let mut child = ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors.try_clone()?).spawn()?;

        let input = Box::new(BufReader::new(child.stdout.take().expect("it is a pipe")));
        let output: Arc<Mutex<Box<dyn Write + Send>>> =
            Arc::new(Mutex::new(Box::new(child.stdin.take().expect("it is a pipe"))));
        Ok(Link { host: host.to_owned(), input, output, ssh: Some((child, errors)) })
    }

    /// Returns the processor of the host.
    fn log_in(&mut self) -> io::Result<String> {
        let script = shell_word(SCRIPT);
        let line = format!(
            "s={script}; if [ \"$(id -u)\" = 0 ]; then exec sh -c \"$s\"; else exec sudo -n sh -c \"$s\"; fi\n"
        );
        self.output.lock().write_all(line.as_bytes())?;
        Ok(self.expect(&["quorate machine "])?.rsplit(' ').next().unwrap_or_default().to_owned())
    }

    fn failed_login(&mut self, destination: &str) -> Unlinked {
        // That is the exit code for the failures of `ssh` itself.
        match self.end() {
            (Some(255), _) if self.errors().contains(OTHER_MACHINE) => {
                Unlinked::Unreachable("a machine with another host key has its address".to_owned())
            }
            (Some(255), reason) => {
                match self.errors().lines().rfind(|line| REJECTIONS.iter().any(|it| line.contains(it))) {
                    Some(line) => Unlinked::Unusable(format!(
                        "it answers, and the login fails ({}). Make `ssh {destination}` work, or give --ssh another user",
                        line.trim().trim_end_matches('.')
                    )),
                    None => Unlinked::Unreachable(reason),
                }
            }
            (_, reason) => Unlinked::Unusable(format!(
                "{destination} gives no access as root ({reason}). Give --ssh a user who is root, or who may run sudo \
                 without a password"
            )),
        }
    }

    fn run(&mut self, program: &Payload) -> io::Result<()> {
        writeln!(self.output.lock(), "{} {}", program.digest, program.bytes)?;
        if self.expect(&["quorate send", GREETING])? != GREETING {
            wire::copy(&mut File::open(&program.path)?, &mut *self.output.lock(), program.bytes)?;
            self.expect(&[GREETING])?;
        }

        let output = Arc::downgrade(&self.output);
        let beat = move || {
            while output.upgrade().is_some_and(|output| writeln!(output.lock()).is_ok()) {
                std::thread::sleep(HEARTBEAT);
            }
        };
        std::thread::Builder::new().spawn(beat).map(drop)
    }

    /// Skips the output before one of these beginnings, and returns the line from there on.
    fn expect(&mut self, beginnings: &[&str]) -> io::Result<String> {
        for _ in 0..NOISE_LINES_MAX {
            let line = wire::read_line(&mut self.input)?;
            if let Some(at) = beginnings.iter().find_map(|beginning| line.find(beginning)) {
                return Ok(line[at..].to_owned());
            }
        }
        Err(io::ErrorKind::InvalidData.into())
    }

    /// Closes the connection. Returns the exit code of `ssh`, and its last error.
    fn end(&mut self) -> (Option<i32>, String) {
        *self.output.lock() = Box::new(io::sink());
        self.input = Box::new(io::empty());
        let Some((child, _)) = &mut self.ssh else { return (None, "it has ended".to_owned()) };
        let code = child.wait().ok().and_then(|status| status.code());

        let text = self.errors();
        let last = text.lines().map(str::trim).rfind(|line| !line.is_empty());
        (code, last.unwrap_or("it has exited without a message").trim_end_matches('.').to_owned())
    }

    /// The end of what `ssh` has printed on its standard error.
    fn errors(&self) -> String {
        let Some((_, errors)) = &self.ssh else { return String::new() };
        let bytes = errors.metadata().map_or(0, |found| found.len());

        let mut tail = vec![0; bytes.min(ERROR_BYTES_MAX) as usize];
        let _ = errors.read_exact_at(&mut tail, bytes.saturating_sub(ERROR_BYTES_MAX));
        String::from_utf8_lossy(&tail).into_owned()
    }

    /// Sends a request, and returns its answer.
    pub fn call<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T> {
        self.call_with(request, &mut io::empty(), 0)
    }

    /// The same for a request that is followed by `bytes` of `content`.
    pub fn call_with<T: DeserializeOwned>(
        &mut self,
        request: &Request,
        content: &mut dyn Read,
        bytes: u64,
    ) -> Result<T> {
        let mut output = self.output.lock();
        let sent = wire::send(&mut *output, request).and_then(|()| wire::copy(content, &mut *output, bytes));
        drop(output);

        match sent.and_then(|()| wire::receive::<std::result::Result<T, String>>(&mut self.input)) {
            Ok(answer) => answer.map_err(|reason| Error::Failed(format!("{}: {reason}", self.host))),
            Err(error) => Err(self.broken(&error)),
        }
    }

    /// Copies the content that follows an answer.
    pub fn download(&mut self, output: &mut dyn Write, bytes: u64) -> Result<()> {
        wire::copy(&mut self.input, output, bytes).map_err(|error| self.broken(&error))
    }

    /// Stages the data directory `root` for the member's folder at `location`.
    pub fn send_data(&mut self, root: &Path, location: &Path) -> Result<()> {
        for (path, is_directory) in [(PathBuf::new(), true)].into_iter().chain(files::walk(root, &|_| true)?) {
            let source = root.join(&path);
            let mut file = File::open(&source).map_err(failed("open", &source))?;
            let bytes = (!is_directory).then_some(file.metadata().map_err(failed("read", &source))?.len());

            let request = Request::PutData { location: location.to_owned(), path, bytes };
            self.call_with::<()>(&request, &mut file, bytes.unwrap_or(0))?;
        }
        Ok(())
    }

    /// Makes a program available for installation.
    pub fn offer(&mut self, payload: &Payload) -> Result<Offer> {
        if let Some(offer) = self.call(&Request::OfferSelf { digest: payload.digest.clone() })? {
            return Ok(offer);
        }
        let mut file = File::open(&payload.path).map_err(failed("open", &payload.path))?;
        self.call_with(&Request::Offer { bytes: payload.bytes }, &mut file, payload.bytes)
    }

    fn broken(&mut self, error: &io::Error) -> Error {
        let reason = match (error.kind(), self.end()) {
            (io::ErrorKind::UnexpectedEof | io::ErrorKind::BrokenPipe, (_, reason)) => reason,
            _ => error.to_string(),
        };
        Error::Failed(format!("the connection to {} has ended ({reason}). Repeat the command to continue", self.host))
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        // The host's lock must be free before the operator's next command.
        self.end();
    }
}
