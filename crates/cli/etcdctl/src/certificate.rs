//! Warns about the client's own certificate. It never fails a command, because a member may not ask for a certificate.

use std::path::Path;
use std::sync::Once;

use cmdline::fail::Failure;
use cmdline::log;
use jiff::Timestamp;
use quorate_client::Trouble;
use syntax::shell_path;
use tls::CertificateProblem;

use crate::folder;

/// Warns if the certificate has expired or is not valid yet.
pub fn check_dates(file: &str, key: &str) {
    // Version 2 reads its settings several times.
    static WARNING: Once = Once::new();
    if let Some(problem) = wrong_date(&tls::Pair { certificate: file.into(), key: key.into() }) {
        WARNING.call_once(|| log::line("warn", &format!("the certificate {file} {problem}"), &[]));
    }
}

fn wrong_date(pair: &tls::Pair) -> Option<String> {
    let (_, info) = pair.read().ok()?;
    let now = inspect::seconds(std::time::SystemTime::now()) as i64;
    if now < info.not_before {
        let start = Timestamp::from_second(info.not_before).ok()?;
        return Some(format!("is not valid before {start}. Check the clock of this machine"));
    }
    let end = Timestamp::from_second(info.not_after).ok()?;
    (now > info.not_after).then(|| format!("expired at {end}. {}", renewal(&pair.certificate)))
}

fn renewal(file: &Path) -> String {
    match folder::of(file) {
        Some(path) if folder::is_admin(&path) => {
            let path = shell_path(&path);
            format!("Renew it with `etcdutl cluster renew --admin {path} {path}`")
        }
        Some(_) => "Ask the operator to run `etcdutl cluster renew FOLDER`, and to give you the new files".to_owned(),
        None => "Get a new one from its authority".to_owned(),
    }
}

/// Adds the cause to the last line if one of the `endpoints`, to which the certificate was presented, has refused it.
pub fn explain_refusal(failure: &mut Failure, file: &str, endpoints: &[String], troubles: &[Trouble]) {
    let presented = troubles.iter().filter(|it| endpoints.contains(&it.endpoint));
    let problems: Vec<_> = presented.filter_map(|it| CertificateProblem::of_message(&it.reason)).collect();
    let is_revoked = problems.contains(&CertificateProblem::LocalRevoked);
    let problem = match folder::of(Path::new(file)) {
        Some(path) if is_revoked && !folder::is_admin(&path) => {
            "is revoked. Removing or replacing a client, or deleting its user, does that. Ask the operator for a new \
             folder from `etcdutl cluster add-client`"
        }
        _ if is_revoked => "is revoked. Ask the operator of the cluster for another one",
        // With other certificates, scripts may rely on etcd's last line.
        Some(_) if problems.contains(&CertificateProblem::LocalExpired) => "has expired, or is not valid yet",
        _ => return,
    };

    let cause = format!("the certificate {file} {problem}");
    match &mut failure.text {
        Some(text) => *text = format!("{text}: {cause}"),
        None => log::line("warn", &cause, &[]),
    }
}
