//! What this member tells about the holders of certificates.

use node::Handle;
use proto::quoratepb::{ClientCertificate, Identities};
use std::time::SystemTime;
use tls::{HolderKind, Presented};

const DAY_SECONDS: i64 = 24 * 60 * 60;
/// Another authority's certificates with a shorter life are evidently renewed by a program.
const LIFETIME_SECONDS_MIN: i64 = 2 * DAY_SECONDS;
/// An unused certificate is reported for this long after its end.
const EXPIRED_SECONDS_MAX: i64 = 7 * DAY_SECONDS;

pub(crate) fn observe(handle: &Handle) -> Identities {
    let hosts = handle.settings().certificates.ledger().valid(HolderKind::Host).map(|it| it.to_string()).collect();
    Identities { hosts, clients: clients(handle, &[]), ..handle.settings().own_identity.lock().clone() }
}

/// The certificates that clients still use. All others are forgotten. `elsewhere` are those at other members.
pub(crate) fn clients(handle: &Handle, elsewhere: &[&ClientCertificate]) -> Vec<ClientCertificate> {
    let (register, now) = (&handle.settings().certificates, inspect::seconds(SystemTime::now()) as i64);
    let all: Vec<_> = register.clients().into_iter().map(message).collect();
    let is_relevant = |it: &ClientCertificate| match it.is_generated {
        true => it.is_open || now - it.not_after < EXPIRED_SECONDS_MAX,
        // Nothing tells a member that such a client is gone.
        false => {
            it.not_after - it.not_before > LIFETIME_SECONDS_MIN
                && (it.is_open || now - it.connected_at / 1000 < DAY_SECONDS)
        }
    };
    let is_used = |it: &ClientCertificate| {
        is_relevant(it) && !all.iter().chain(elsewhere.iter().copied()).any(|new| inspect::replaces(new, it))
    };
    let (used, unused): (Vec<_>, Vec<_>) = all.iter().cloned().partition(is_used);
    unused.iter().for_each(|it| register.forget(it.not_after, &it.serial, it.connected_at));
    used
}

fn message((presented, is_open): (Presented, bool)) -> ClientCertificate {
    let Presented { holder, user, serial, not_before, not_after, issuer, anchor, connected_at } = presented;
    let is_generated = holder.is_some();
    ClientCertificate { user, serial, not_before, not_after, issuer, anchor, connected_at, is_open, is_generated }
}
