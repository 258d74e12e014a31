//! Handshake errors. The messages name the cause and the side that must fix it. They begin with the words of Go and
//! etcd, because runbooks search for those.

use crate::notice::Notice;
use crate::verify::Refusal;
use rustls::{AlertDescription, PeerMisbehaved};
use std::error::Error;
use std::io;
use std::time::Duration;

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The remote certificate was rejected.
    #[error("{words}{0}", words = etcd_log_text(.0))]
    Refused(Refusal),
    /// The remote side does not use TLS, or rejected the handshake.
    #[error("{0}")]
    Failed(io::Error),
    /// The handshake timed out.
    #[error("TLS handshake timed out after {} s", .0.as_secs())]
    TimedOut(Duration),
}

/// A failed handshake of an incoming connection.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub struct Rejected {
    /// The requested server name (SNI). `None` if the client sent none, as when it dials an IP address.
    pub server_name: Option<String>,
    /// Why the handshake failed.
    pub cause: HandshakeError,
}

impl From<HandshakeError> for Rejected {
    fn from(cause: HandshakeError) -> Rejected {
        Rejected { server_name: None, cause }
    }
}

/// An error of rustls that [`explain`] has described.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Mismatch(String);

/// Whether a connection failed because the certificates or the TLS settings of its two sides do not fit together. A
/// connection that is lost or slow during its handshake does not count, because it needs another remedy.
pub fn is_mismatch(error: &(dyn Error + 'static)) -> bool {
    // The `source` of an I/O error skips the error that it wraps.
    if let Some(inner) = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        return is_mismatch(inner);
    }
    match error.downcast_ref() {
        Some(HandshakeError::Refused(_)) => true,
        Some(HandshakeError::Failed(cause)) => is_mismatch(cause),
        Some(HandshakeError::TimedOut(_)) => false,
        None => error.is::<Mismatch>() || error.source().is_some_and(is_mismatch),
    }
}

/// The notices of a handshake that has failed with [`Refusal::Restored`].
pub fn notices(error: &io::Error) -> Vec<Notice> {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(HandshakeError::Refused(Refusal::Restored { notices })) => notices.clone(),
        _ => Vec::new(),
    }
}

/// Which certificate has made a connection fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateProblem {
    /// This side cannot verify the remote certificate.
    RemoteUnverified,
    /// By the clock of the other side, the local certificate has expired or is not valid yet.
    LocalExpired,
    /// The other side reports that the local certificate is revoked.
    LocalRevoked,
    /// The other side has rejected the local certificate for another reason, or requires one.
    LocalRejected,
}

impl CertificateProblem {
    /// Classifies a text that contains a message of this module. The survey of a member keeps only the text of an
    /// error, also when it is sent to another process. No other code may search these messages.
    pub fn of_message(message: &str) -> Option<CertificateProblem> {
        if message.contains("tls: failed to verify certificate") {
            Some(CertificateProblem::RemoteUnverified)
        } else if message.contains("remote error: tls: expired certificate") {
            Some(CertificateProblem::LocalExpired)
        } else if message.contains("remote error: tls: revoked certificate") {
            Some(CertificateProblem::LocalRevoked)
        } else if message.contains("remote error: tls:") && message.contains("certificate") {
            Some(CertificateProblem::LocalRejected)
        } else {
            None
        }
    }
}

/// Replaces common rustls errors with actionable messages. Other errors are unchanged.
pub(crate) fn explain(error: io::Error) -> io::Error {
    let message = match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::AlertReceived(alert)) => match describe_alert(*alert) {
            Some((words, message)) => {
                format!("remote error: tls: {words}: the other side rejected the connection: {message}")
            }
            None => format!("remote error: tls: the other side rejected the connection with TLS alert {alert:?}"),
        },
        Some(rustls::Error::NoCertificatesPresented) => {
            "tls: client didn't provide a certificate: the other side sent no certificate, which is required".to_owned()
        }
        Some(rustls::Error::PeerMisbehaved(PeerMisbehaved::ServerNameMustContainOneHostName)) => {
            "the client's server name (SNI) is not a valid host name, probably because it has a port; configure the \
             client to send only a DNS name, or no name (lua-resty-etcd: sni, APISIX: etcd.tls.sni, nginx: proxy_ssl_name)"
                .to_owned()
        }
        Some(rustls::Error::NoApplicationProtocol) => "no application protocol in common".to_owned(),
        Some(rustls::Error::InvalidMessage(_)) => "the other side does not speak TLS".to_owned(),
        Some(rustls::Error::PeerIncompatible(reason)) => format!("no version or cipher suite in common ({reason:?})"),
        _ => return error,
    };
    io::Error::new(error.kind(), Mismatch(message))
}

/// What etcd logs for a refusal, with a separator.
fn etcd_log_text(refusal: &Refusal) -> String {
    let words = match refusal {
        Refusal::CommonName { .. } | Refusal::Hostname { .. } => {
            return "client certificate authentication failed: ".to_owned();
        }
        Refusal::Revoked { serial, .. } => return format!("transport: certificate serial {serial} revoked: "),
        Refusal::Expired { .. } | Refusal::NotYetValid { .. } => "certificate has expired or is not yet valid",
        Refusal::UnknownAuthority { .. } | Refusal::SelfSigned { .. } | Refusal::OtherKey { .. } => {
            "certificate signed by unknown authority"
        }
        Refusal::Purpose { .. } => "certificate specifies an incompatible key usage",
        Refusal::Host { .. } => "certificate is valid for other hosts",
        _ => return "tls: failed to verify certificate: ".to_owned(),
    };
    format!("tls: failed to verify certificate: x509: {words}: ")
}

/// Go's name of an alert from the remote side, and its meaning.
fn describe_alert(alert: AlertDescription) -> Option<(&'static str, &'static str)> {
    const NO_CIPHER: &str = "no cipher suite or signature scheme in common";
    Some(match alert {
        AlertDescription::CertificateRequired => {
            ("certificate required", "it requires a certificate, and none was sent")
        }
        AlertDescription::BadCertificate => (
            "bad certificate",
            "it does not accept the local certificate (no certificate, one that it cannot use, or a name that it does \
             not allow)",
        ),
        // For these two causes etcd sends the less specific alert.
        AlertDescription::AccessDenied => ("bad certificate", "the local certificate is valid but not allowed here"),
        AlertDescription::UnsupportedCertificate => {
            ("bad certificate", "the local certificate is not authorized for this key usage")
        }
        AlertDescription::CertificateRevoked => ("revoked certificate", "the local certificate is revoked"),
        AlertDescription::CertificateExpired => {
            ("expired certificate", "the local certificate has expired or is not valid yet")
        }
        AlertDescription::CertificateUnknown => ("unknown certificate", "it does not accept the local certificate"),
        AlertDescription::UnknownCA => {
            ("unknown certificate authority", "it does not trust the authority that signed the local certificate")
        }
        AlertDescription::ProtocolVersion => {
            ("protocol version not supported", "it does not support any locally enabled TLS version")
        }
        AlertDescription::HandshakeFailure => ("handshake failure", NO_CIPHER),
        AlertDescription::InsufficientSecurity => ("insufficient security level", NO_CIPHER),
        AlertDescription::NoApplicationProtocol => ("no application protocol", "no application protocol in common"),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_an_alert_tells_the_certificate_problem() {
        for (alert, problem) in [
            (AlertDescription::CertificateExpired, Some(CertificateProblem::LocalExpired)),
            (AlertDescription::CertificateRevoked, Some(CertificateProblem::LocalRevoked)),
            (AlertDescription::CertificateRequired, Some(CertificateProblem::LocalRejected)),
            (AlertDescription::CertificateUnknown, Some(CertificateProblem::LocalRejected)),
            (AlertDescription::BadCertificate, Some(CertificateProblem::LocalRejected)),
            (AlertDescription::UnsupportedCertificate, Some(CertificateProblem::LocalRejected)),
            (AlertDescription::AccessDenied, Some(CertificateProblem::LocalRejected)),
            (AlertDescription::UnknownCA, Some(CertificateProblem::LocalRejected)),
            (AlertDescription::ProtocolVersion, None),
            (AlertDescription::HandshakeFailure, None),
            (AlertDescription::InternalError, None),
        ] {
            let message = explain(io::Error::other(rustls::Error::AlertReceived(alert))).to_string();
            assert_eq!(CertificateProblem::of_message(&message), problem, "{message}");
        }
    }

    #[test]
    fn the_message_of_a_refusal_tells_the_certificate_problem() {
        for refusal in
            [Refusal::SelfSigned { certificate: "a".to_owned() }, Refusal::Policy { certificate: "a".to_owned() }]
        {
            let message = HandshakeError::Refused(refusal).to_string();
            assert_eq!(CertificateProblem::of_message(&message), Some(CertificateProblem::RemoteUnverified));
        }
    }

    #[test]
    fn a_mismatch_is_found_by_its_type_within_other_errors() {
        let alert = || explain(io::Error::other(rustls::Error::AlertReceived(AlertDescription::UnknownCA)));
        assert!(is_mismatch(&alert()));
        assert!(is_mismatch(&io::Error::other(HandshakeError::Failed(alert()))));
        assert!(!is_mismatch(&io::Error::other(alert().to_string())));
        assert!(!is_mismatch(&HandshakeError::Failed(explain(io::ErrorKind::ConnectionReset.into()))));
        assert!(!is_mismatch(&HandshakeError::TimedOut(Duration::from_secs(10))));
    }
}
