//! Runs a program on a pseudo-terminal.

use crate::{Process, poll};
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::process::Command;

const ROWS: u16 = 40;

/// A terminal with its program. Dropping it kills the program.
pub struct Terminal {
    /// The program.
    pub process: Process,
    master: File,
    /// Keeps the terminal open after the program has exited.
    _slave: File,
    output: Vec<u8>,
    screen: vt100::Parser,
}

impl Terminal {
    /// Starts the program with the terminal as its three standard streams.
    pub fn run(command: &mut Command, columns: u16) -> Terminal {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let master = File::from(openpt(flags).expect("a pseudo-terminal"));
        unlockpt(&master).expect("the terminal can be unlocked");
        rustix::io::ioctl_fionbio(&master, true).expect("reads can be non-blocking");
        let size = Winsize { ws_row: ROWS, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&master, size).expect("the size can be set");
        let slave = || File::from(ioctl_tiocgptpeer(&master, flags).expect("the terminal can be opened"));
        command.stdin(slave()).stdout(slave()).stderr(slave());
        let (process, _slave) = (Process::spawn(command).expect("the program starts"), slave());
        let [rows, columns] = [ROWS, columns].map(|size| size.try_into().expect("a terminal has a size"));
        Terminal { process, master, _slave, output: Vec::new(), screen: vt100::Parser::new(rows, columns, 0) }
    }

    /// All that was written to the terminal so far, with the escape sequences.
    pub fn output(&mut self) -> String {
        let before = self.output.len();
        let error = self.master.read_to_end(&mut self.output).expect_err("the terminal stays open");
        assert_eq!(error.kind(), ErrorKind::WouldBlock);
        self.screen.process(&self.output[before..]);
        String::from_utf8_lossy(&self.output).into_owned()
    }

    /// Waits until the screen shows all these texts, and returns its lines.
    #[track_caller]
    pub fn wait_for(&mut self, texts: &[&str]) -> String {
        let contents = || {
            self.output();
            self.screen.screen().contents().lines().map(|line| format!("{}\n", line.trim_end())).collect::<String>()
        };
        poll(contents, |screen| texts.iter().all(|text| screen.contains(text)))
    }

    /// Types these keys.
    pub fn type_keys(&mut self, keys: &[u8]) {
        self.master.write_all(keys).expect("the write succeeds");
    }
}
