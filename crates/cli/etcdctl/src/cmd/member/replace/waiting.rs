//! Reports why a change of the members is waiting.

use std::fmt;
use std::mem::discriminant;
use std::time::{Duration, Instant};

use cmdline::fail::Result;
use cmdline::out;
use proto::quoratepb::MemberSurvey;
use quorate_client::{Code, Error, ErrorKind};
use syntax::go::size::si;

use super::link::Link;
use crate::advice;

/// A reason to wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// The new member has not published its name, and is not connected.
    NotStarted,
    /// The connections of the new member fail with this TLS error.
    Tls(String),
    /// Another reason, and a rejected connection that may come from the new member.
    Rejected(Box<Waiting>, String),
    /// The new member has not published its name. Whether it is connected is unknown.
    Unpublished,
    /// The leader has sent this many bytes of a snapshot of about this size.
    Snapshot(u64, u64),
    /// The new member is connected. How far it is behind is unknown.
    CatchingUp,
    /// The new member is a voter that has not published its name.
    Promoted,
    /// The new member is this many entries behind.
    Behind(u64),
    /// The new member is an unreachable learner, with the reason.
    Silent(String),
    /// The new member is an unreachable voter, with the reason and the id of the old member.
    Unreachable(String, u64),
    /// Too many voters were added and have not started.
    TooFewVoters,
    /// The cluster has as many learners as it allows.
    Learners,
    /// Too few voters are connected.
    Unhealthy,
    /// A request failed with this temporary error.
    Cluster(String, ErrorKind),
}

/// Fewer bytes may be heartbeats, and do not show the progress of a snapshot.
const PROGRESS_BYTES_MIN: u64 = 1_000_000;

impl Waiting {
    /// The reason to wait for a learner that does not serve clients.
    pub fn on(link: Link) -> Waiting {
        match link {
            Link::Unknown => Waiting::Unpublished,
            Link::Down => Waiting::NotStarted,
            Link::Up => Waiting::CatchingUp,
            Link::Snapshot { sent_bytes, size_bytes } if sent_bytes < PROGRESS_BYTES_MIN => {
                Waiting::Snapshot(0, size_bytes)
            }
            Link::Snapshot { sent_bytes, size_bytes } => Waiting::Snapshot(sent_bytes, size_bytes),
        }
    }

    /// Adds what a survey says about TLS between the member `new` and the others.
    pub fn with_tls_errors(self, members: &[MemberSurvey], new: u64) -> Waiting {
        let Some(new) = members.iter().find(|member| member.id == new) else { return self };
        match (inspect::tls_error(members, new), inspect::rejection(members, new)) {
            (Some(error), _) => Waiting::Tls(error),
            (None, Some(rejection)) => Waiting::Rejected(Box::new(self), rejection),
            (None, None) => self,
        }
    }

    /// The reason to wait after an error that is known to be temporary.
    pub fn after(error: &Error) -> Waiting {
        Waiting::Cluster(error.to_string(), error.kind())
    }

    /// The kind of the error, if a failed request is the reason.
    pub fn error_kind(&self) -> Option<ErrorKind> {
        match self {
            Waiting::Cluster(_, kind) => Some(*kind),
            Waiting::Rejected(reason, _) => reason.error_kind(),
            _ => None,
        }
    }

    /// The reason to wait after an error, or `None` if the error is permanent.
    pub fn of(error: &Error) -> Option<Waiting> {
        const TOO_FEW: &str = "etcdserver: re-configuration failed due to not enough started members";
        // Another command has changed the members since they were listed.
        const OUTDATED: [&str; 4] = [
            "etcdserver: member ID already exist",
            "etcdserver: member not found",
            "etcdserver: can only promote a learner member",
            "etcdserver: Peer URLs already exists",
        ];
        match error {
            error if error.has_message(TOO_FEW) => Some(Waiting::TooFewVoters),
            error if error.has_message("etcdserver: unhealthy cluster") => Some(Waiting::Unhealthy),
            error if OUTDATED.iter().any(|text| error.has_message(text)) => Some(Waiting::after(error)),
            error => match error.code() {
                Some(Code::Unavailable | Code::DeadlineExceeded) => Some(Waiting::after(error)),
                _ => None,
            },
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Waiting::NotStarted => out.write_str("the new member has not started"),
            Waiting::Tls(error) => write!(out, "the new member cannot join because of a TLS error ({error})"),
            Waiting::Rejected(reason, rejection) => write!(out, "{reason}; {rejection}"),
            Waiting::Unpublished => out.write_str("the new member has not started, or is still catching up"),
            Waiting::Snapshot(0, size) => write!(out, "the new member is receiving a snapshot of about {}", si(*size)),
            Waiting::Snapshot(sent, size) => {
                write!(out, "the new member is receiving a snapshot of about {}, {} sent", si(*size), si(*sent))
            }
            Waiting::CatchingUp => out.write_str("the new member is connected and catching up"),
            Waiting::Promoted => out.write_str("the new member is promoted, but does not serve clients yet"),
            Waiting::Behind(0) => out.write_str("the leader has yet to see that the new member has all entries"),
            Waiting::Behind(1) => out.write_str("the new member lacks 1 entry"),
            Waiting::Behind(count) => write!(out, "the new member lacks {count} entries"),
            Waiting::Silent(why) => write!(out, "the new member does not answer: {why}"),
            Waiting::Unreachable(why, old) => write!(
                out,
                "the new member does not answer: {why}; if it runs, and only this machine cannot reach it, use `etcdctl member \
                 remove {old:x}`"
            ),
            Waiting::Learners => {
                out.write_str("--max-learners is reached until a learner runs and --auto-promote-learners promotes it")
            }
            Waiting::TooFewVoters => out.write_str("too few voters have started"),
            Waiting::Unhealthy => out.write_str("too few voters have been connected to each other for 5 seconds"),
            Waiting::Cluster(why, _) => write!(out, "the cluster cannot do it now: {why}"),
        }
    }
}

/// The minimum interval between two lines with the same kind of reason.
const SAME_KIND_PAUSE: Duration = Duration::from_secs(3);

/// Prints reasons without repeating them.
#[derive(Debug, Default)]
pub struct WaitReporter(Option<(Waiting, Instant)>);

impl WaitReporter {
    /// Prints the reason if it has changed.
    pub fn report(&mut self, waiting: Waiting) -> Result<()> {
        let has_changed = self.0.as_ref().is_none_or(|(last, at)| {
            discriminant(last) != discriminant(&waiting) || (*last != waiting && at.elapsed() >= SAME_KIND_PAUSE)
        });
        if has_changed {
            let advice = match waiting {
                Waiting::NotStarted => " If it is running, it is not connected to the cluster: see its log.",
                Waiting::Rejected(..) => " If you have started it, see its log.",
                Waiting::Tls(_) => " Correct its peer certificate, CA or URLs, and start it again.",
                _ => "",
            };
            out::line(&advice::text(&format!("Waiting: {waiting}.{advice}")))?;
            self.0 = Some((waiting, Instant::now()));
        }
        Ok(())
    }

    /// Called after progress, so that the next reason is printed.
    pub fn reset(&mut self) {
        self.0 = None;
    }

    /// The last reason printed.
    pub fn last(&self) -> Option<&Waiting> {
        self.0.as_ref().map(|(waiting, _)| waiting)
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::Status;

    use super::*;

    #[test]
    fn transient_errors_are_retried() {
        let status = |code, text: &str| Error::Status(Status::new(code, text));
        let few = "etcdserver: re-configuration failed due to not enough started members";
        assert_eq!(Waiting::of(&status(Code::FailedPrecondition, few)), Some(Waiting::TooFewVoters));
        assert_eq!(Waiting::of(&Error::timed_out(Vec::new())).unwrap().to_string(), {
            "the cluster cannot do it now: context deadline exceeded"
        });
        assert_eq!(Waiting::of(&status(Code::PermissionDenied, "etcdserver: permission denied")), None);
    }

    #[test]
    fn a_connected_member_is_reported_with_its_progress() {
        let snapshot = |sent_bytes| Link::Snapshot { sent_bytes, size_bytes: 200_000_000 };
        for (link, text) in [
            (Link::Down, "has not started"),
            (Link::Unknown, "has not started, or is still catching up"),
            (Link::Up, "is connected and catching up"),
            (snapshot(900), "is receiving a snapshot of about 200 MB"),
            (snapshot(80_000_000), "is receiving a snapshot of about 200 MB, 80 MB sent"),
        ] {
            assert_eq!(Waiting::on(link).to_string(), format!("the new member {text}"));
        }
    }
}
