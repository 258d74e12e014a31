//! Passwords from flags, from a file, from standard input and from a prompt.
//!
//! Echo is disabled during input and must be restored after Ctrl-C. SIGINT would prevent that, so Ctrl-C is temporarily
//! configured to end the line instead.

use std::io::{BufRead, IsTerminal, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use cmdline::fail::{Exit, Failure, Result};
use cmdline::text::utf8;
use cmdline::{misread, out};
use quorate_client::Credentials;

/// Names a file with the password of `--user`. Unlike a variable, a mounted Secret follows its changes.
pub const FILE_VARIABLE: &str = "ETCDCTL_PASSWORD_FILE";
/// The byte that Ctrl-C sends.
const INTERRUPT: u8 = 3;
/// etcdctl's exit code after Ctrl-C.
const INTERRUPTED: Exit = Exit::Program(255);
/// `stty` settings: no echo, and Ctrl-C ends the line instead of raising a signal.
const HIDDEN: [&str; 4] = ["-echo", "-isig", "eol", "^C"];
/// The most bytes that are read for one password. Servers accept only 72.
const INPUT_BYTES_MAX: u64 = 64 * 1024;

/// The credentials from the flags for `name[:password]` and for the password. Prompts if neither has a password. As in
/// etcd's client, there is no login with an empty name or password.
pub fn credentials(user: &str, password: String, prompt: &str) -> Result<Option<Credentials>> {
    let (name, password) = match user.split_once(':') {
        _ if user.is_empty() || !password.is_empty() => (user, password),
        Some((name, password)) => (name, password.to_owned()),
        None => (user, ask(prompt)?),
    };
    warn_about(&password);
    if !name.is_empty() && password.is_empty() {
        out::warning("the user is ignored, because the password is empty. Give a password to log in");
    }
    let is_complete = !name.is_empty() && !password.is_empty();
    Ok(is_complete.then(|| Credentials::user(name, password)))
}

/// The credentials of `user`, if [`FILE_VARIABLE`] is set. Each login reads the file again, so that an archiver outlasts a
/// change of the password.
pub fn from_file(user: &str) -> Result<Option<Credentials>> {
    let password = read_file()?;
    if password.as_ref().is_some_and(|it| it.trim() != it) {
        out::warning(&format!("the password in {FILE_VARIABLE} begins or ends with spaces, which are part of it"));
    }

    let mut credentials = password.map(|password| Credentials::user(user, password));
    if let Some(Credentials::User { reload, .. }) = &mut credentials {
        *reload = || file().filter(|path| path.is_file()).and_then(|_| read_file().ok()?);
    }
    Ok(credentials)
}

/// It may be a pipe, which can be read only once.
fn file() -> Option<PathBuf> {
    std::env::var_os(FILE_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from)
}

fn read_file() -> Result<Option<String>> {
    let Some(path) = file() else { return Ok(None) };
    let password = std::fs::read(&path).map_err(|error| error.to_string()).and_then(|it| config::password_in_file(&it));
    password.map(Some).map_err(|reason| Failure::arguments(format!("{FILE_VARIABLE}={}: {reason}", path.display())))
}

/// Warns about invisible characters in a password.
pub fn warn_about(password: &str) {
    misread::password(password).into_iter().for_each(out::warning);
}

/// Reads a line without a prompt, and returns its only word. etcd's etcdctl would drop further ones.
pub fn read_word() -> Result<String> {
    let line = line(&mut std::io::stdin().lock().take(INPUT_BYTES_MAX), Interrupt::IsData)?;
    let line = text(line.unwrap_or_default())?;

    match line.split_whitespace().collect::<Vec<_>>()[..] {
        [word] => Ok(word.to_owned()),
        [] => Err(Failure::arguments("the password is empty. With --interactive=false, standard input must have it")),
        _ => Err(Failure::arguments("the password has several words. For one with spaces, omit --interactive=false")),
    }
}

fn text(line: Vec<u8>) -> Result<String> {
    misread::encoding(&line).into_iter().for_each(out::warning);
    utf8(line)
}

/// Prints the prompt and reads a line, without its newline.
pub fn ask(prompt: &str) -> Result<String> {
    let stdin = std::io::stdin();
    let before = if stdin.is_terminal() { stty(&["-g"]) } else { None };
    let is_hidden = before.as_deref().is_some_and(|_| stty(&HIDDEN).is_some());
    let interrupt = if is_hidden { Interrupt::Cancels } else { Interrupt::IsData };
    // Prompt only after echo is off, because the user may type immediately.
    let prompted = out::write(prompt.as_bytes());
    let typed = prompted.and_then(|()| Ok(line(&mut stdin.lock().take(INPUT_BYTES_MAX), interrupt)?));
    if let Some(settings) = &before {
        // Reading the settings succeeded, so restoring them should too.
        drop(stty(&[settings]));
    }
    // The newline of the input was not echoed.
    out::line("")?;
    match typed? {
        Some(line) => Ok(text(line)?.trim_end_matches('\r').to_owned()),
        None => Err(Failure::silent(INTERRUPTED)),
    }
}

/// What the byte of Ctrl-C means in the input.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interrupt {
    Cancels,
    IsData,
}

/// Reads up to a newline or EOF. Returns `None` if Ctrl-C cancels it.
fn line(input: &mut impl BufRead, interrupt: Interrupt) -> std::io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    loop {
        let ready = input.fill_buf()?;
        let is_end = |byte: &u8| *byte == b'\n' || (interrupt == Interrupt::Cancels && *byte == INTERRUPT);
        let Some(at) = ready.iter().position(is_end) else {
            let length = ready.len();
            if length == 0 {
                return Ok(Some(line));
            }
            line.extend_from_slice(ready);
            input.consume(length);
            continue;
        };
        let interrupted = ready[at] == INTERRUPT;
        line.extend_from_slice(&ready[..at]);
        input.consume(at + 1);
        return Ok((!interrupted).then_some(line));
    }
}

/// Runs `stty`, and returns its output on success.
fn stty(arguments: &[&str]) -> Option<String> {
    let output = Command::new("stty").args(arguments).stdin(Stdio::inherit()).output().ok()?;
    let stdout = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    output.status.success().then_some(stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(mut text: &[u8], interrupt: Interrupt) -> Option<Vec<u8>> {
        line(&mut text, interrupt).unwrap()
    }

    #[test]
    fn a_line_ends_or_is_interrupted() {
        assert_eq!(typed(b"secret\nmore", Interrupt::Cancels).as_deref(), Some(&b"secret"[..]));
        assert_eq!(typed(b"secret", Interrupt::Cancels).as_deref(), Some(&b"secret"[..]));
        assert_eq!(typed(b"", Interrupt::Cancels).as_deref(), Some(&b""[..]));
        assert_eq!(typed(b"sec\x03ret\n", Interrupt::Cancels), None);
        assert_eq!(typed(b"sec\x03ret\n", Interrupt::IsData).as_deref(), Some(&b"sec\x03ret"[..]));
        // A terminal may deliver the input in several reads.
        let mut pieces = Read::chain(&b"sec"[..], &b"ret\n"[..]);
        assert_eq!(line(&mut pieces, Interrupt::Cancels).unwrap().as_deref(), Some(&b"secret"[..]));
    }
}
