//! What this member tells about the holders of certificates.

use node::Handle;
use proto::quoratepb::{ClientCertificate, Identities};
use std::time::SystemTime;
use tls::{HolderKind, Presented};

const DAY_SECONDS: i64 = 24 * 60 * 60;
/// Another authority's certificates with a shorter life are evidently renewed by a program.
const LIFETIME_SECONDS_MIN: i64 = 2 * DAY_SECONDS;
/// An alert uses the value of the last scrape.
const MARGIN_SECONDS: f64 = 3600.0;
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
    used.into_iter().filter(|it| !is_early(it, now)).collect()
}

/// Whether a month's notice would come before a program renews another authority's certificate. Those do it after two
/// thirds of its life at the latest.
fn is_early(it: &ClientCertificate, now: i64) -> bool {
    let left = it.not_after - now;
    !it.is_generated
        && left > (it.not_after - it.not_before) / 4
        && (left as f64) < inspect::CERTIFICATE_WARNING_SECONDS + MARGIN_SECONDS
}

fn message((presented, is_open): (Presented, bool)) -> ClientCertificate {
    let Presented { holder, user, serial, not_before, not_after, issuer, anchor, connected_at } = presented;
    let is_generated = holder.is_some();
    ClientCertificate { user, serial, not_before, not_after, issuer, anchor, connected_at, is_open, is_generated }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_certificate_of_another_authority_counts_only_in_its_last_quarter() {
        let early = |(lifetime, left, is_generated)| {
            let it = ClientCertificate { not_after: lifetime * DAY_SECONDS, is_generated, ..Default::default() };
            is_early(&it, (lifetime - left) * DAY_SECONDS)
        };
        assert_eq!([(8, 7, false), (90, 29, false)].map(early), [true; 2]);
        assert_eq!([(8, 1, false), (8, 7, true), (365, 29, false), (365, 300, false)].map(early), [false; 4]);
    }
}
