//! The program on a host. It runs as root, answers requests one after the other, and decides nothing.

mod account;
mod aside;
mod check;
mod data;
mod discover;
mod facts;
mod install;
mod program;
mod purge;
mod record;
mod relay;
mod sandbox;
mod survey;
mod systemd;
mod takeover;
mod unit_text;
mod work;

use std::fs::{File, TryLockError};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use base64::prelude::{BASE64_STANDARD, Engine};
use config::Config;
use serde::Serialize;
use serde_json::Value;

use self::systemd::Unit;
use self::work::in_time;
use crate::error::{Error, Result, failed};
use crate::files;
use crate::wire::{self, GREETING, ROLE_VARIABLE, Request, UnitState};

const LOCK_FILE: &str = "/run/quorate-apply.lock";

/// Runs the part of `etcdutl cluster` that belongs on a host, if this process was started for that.
pub fn host_main() -> Option<ExitCode> {
    let has_worked = match std::env::var(ROLE_VARIABLE).ok()?.as_str() {
        check::ARCHIVE_ROLE => check::archive_main(),
        _ => serve(&mut BufReader::new(work::TimedInput::new()), &mut io::stdout().lock()).is_ok(),
    };
    Some(if has_worked { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The state of one connection.
#[derive(Default)]
struct Machine {
    lock: Option<File>,
    /// The folder of the installed member.
    location: Option<PathBuf>,
    /// The settings of a member that `Discover` has found, or that has gone back to its former unit.
    discovered: Option<Config>,
    /// The unit of that member.
    other_unit: Option<String>,
    /// The user in the files of the last `Check`.
    user: String,
    offered: Option<program::Offered>,
    listeners: Vec<TcpListener>,
    /// The connection of [`Request::Relay`].
    relayed: Option<TcpStream>,
}

/// Answers requests until the input ends.
pub fn serve(input: &mut dyn BufRead, output: &mut dyn Write) -> io::Result<()> {
    writeln!(output, "{GREETING}")?;
    output.flush()?;

    let mut machine = Machine::default();
    while let Some(&first) = input.fill_buf()?.first() {
        if first == b'\n' {
            input.consume(1);
            continue;
        }

        let request: Request = wire::receive(input)?;
        if let Request::GetData(file) = &request {
            data::send(machine.member().and_then(|folder| data::open(folder, file)), file.bytes, output)?;
            continue;
        }

        let bytes = match request {
            Request::Offer { bytes } | Request::PutData { bytes: Some(bytes), .. } => bytes,
            _ => 0,
        };
        let mut content = input.take(bytes);
        let answer = machine.answer(request, &mut content).map_err(|error| error.to_string());
        // A failure may have left some of it.
        io::copy(&mut content, &mut io::sink())?;
        wire::send(output, &answer)?;
    }
    Ok(())
}

impl Machine {
    fn answer(&mut self, request: Request, content: &mut dyn Read) -> Result<Value> {
        match request {
            Request::Lock => json(self.lock()),
            Request::Facts { location, names } => {
                let facts = in_time("reading its files", move || facts::gather(&location, &names))?;
                self.location = facts.member.as_ref().map(|member| member.location.clone());
                json(Ok(facts))
            }
            Request::UnitStatus => json(match &self.other_unit {
                Some(name) => Unit::named(name).map(|unit| unit.status()),
                None => facts::unit_status(self.location.as_deref()),
            }),
            Request::Survey => json(survey::ask(self.member()?, &[])),
            Request::SurveyWithout(urls) => json(survey::ask(self.member()?, &urls)),
            Request::Relay { is_first, bytes } => json(self.relay(is_first, &bytes)),
            Request::Discover => {
                let (process, config) = in_time("reading its processes", discover::find)?.unzip();
                self.other_unit = process.as_ref().map(|process| process.former.unit.clone());
                self.discovered = config;
                json(Ok(process))
            }
            Request::HasData(directory) => json(Ok(directory.join("member").exists())),
            Request::OfferSelf { digest } => {
                self.offered = program::Offered::own(&digest)?;
                json(Ok(self.offered.as_ref().map(|offered| &offered.offer)))
            }
            Request::Offer { bytes } => {
                json(Ok(&self.offered.insert(program::Offered::receive(content, bytes)?).offer))
            }
            Request::Check { location, files, data_bytes } => {
                self.user = files::user(&files).to_owned();
                let is_stopped = Unit::named(self.unit())?.status().state == UnitState::Stopped;
                let current = if is_stopped { None } else { self.config() };

                let check = move || check::all(&location, &files, data_bytes, current.as_ref());
                let (checked, listeners) = in_time("checking its disks", check)?;
                self.listeners = listeners;
                json(Ok(checked))
            }
            Request::Reach { urls } => json(Ok(Vec::from_iter(urls.iter().filter_map(|url| facts::reach(url).err())))),
            Request::Release => {
                self.listeners.clear();
                json(Ok(()))
            }
            Request::LastError => json(systemd::last_error(self.unit())),
            Request::ListData => json(data::list(self.member()?)),
            Request::GetData(_) => unreachable!("its answer is not only JSON"),
            change if self.lock.is_some() => self.change(change, content),
            _ => Err(Error::Failed("a change needs the lock".to_owned())),
        }
    }

    fn change(&mut self, request: Request, content: &mut dyn Read) -> Result<Value> {
        match request {
            Request::Prepare { location, files } => {
                json(in_time("preparing the archive", move || check::prepare(&location, &files)))
            }
            Request::Accept { token, files } => json(record::accept(token, files)),
            Request::Stop => json(systemd::stop()),
            Request::Position => json(self.member().map(data::position)),
            Request::SetAside { location, retired } => {
                json(install::set_aside(self.location.take().into_iter().chain(location), retired))
            }
            Request::PutData { location, path, bytes } => {
                json(data::stage(&location, &self.user, &path, bytes, content))
            }
            Request::Install(installation) => {
                self.location = Some(installation.location.clone());
                json(install::install(installation, self.offered.as_ref()))
            }
            Request::Restart => {
                self.discovered = None;
                self.other_unit = None;
                json(takeover::restart())
            }
            Request::TakeOver(former) => json(takeover::take_over(former)),
            Request::ForgetFormer => json(record::forget_former()),
            Request::Pause => json(takeover::pause()),
            Request::HandBack { location } => {
                self.discovered = self.config();
                self.location = None;
                json(takeover::hand_back(&location))
            }
            Request::StartFormer => {
                let (status, unit) = takeover::start_former()?;
                self.other_unit = Some(unit);
                json(Ok(status))
            }
            Request::Commit => json(install::commit()),
            Request::Revert => json(install::revert(self.member()?)),
            _ => unreachable!("the other requests change nothing"),
        }
    }

    fn lock(&mut self) -> Result<()> {
        let path = Path::new(LOCK_FILE);
        let file = File::create(path).map_err(failed("create", path))?;
        match file.try_lock() {
            Ok(()) => self.lock = Some(file),
            Err(TryLockError::Error(error)) => return Err(failed("lock", path)(error)),
            Err(TryLockError::WouldBlock) => {
                let text = "another command is working on this host; nothing was changed. Wait until it ends, or for a \
                            minute if it has lost its connection";
                return Err(Error::Failed(text.to_owned()));
            }
        }
        Ok(())
    }

    fn relay(&mut self, is_first: bool, bytes: &str) -> Result<(String, bool)> {
        let bytes = BASE64_STANDARD.decode(bytes).map_err(|error| Error::Failed(error.to_string()))?;
        if is_first {
            let config = self.config().ok_or_else(|| Error::Failed("it has no valid settings".to_owned()))?;
            self.relayed = Some(relay::connect(&config)?);
        }

        let (answer, is_open) = self.relayed.as_mut().map(|stream| relay::exchange(stream, &bytes)).unwrap_or_default();
        Ok((BASE64_STANDARD.encode(answer), is_open))
    }

    fn config(&self) -> Option<Config> {
        self.discovered.clone().or_else(|| facts::installed_config(self.location.as_deref()?))
    }

    fn unit(&self) -> &str {
        self.other_unit.as_deref().unwrap_or(systemd::NAME)
    }

    fn member(&self) -> Result<&Path> {
        self.location.as_deref().ok_or_else(|| Error::Failed("no member is installed".to_owned()))
    }
}

fn json(result: Result<impl Serialize>) -> Result<Value> {
    serde_json::to_value(result?).map_err(|error| Error::Failed(error.to_string()))
}
