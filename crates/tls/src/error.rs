//! Handshake errors. The messages name the cause and the side that must fix it.

use crate::verify::Refusal;
use rustls::AlertDescription;
use std::io;
use std::time::Duration;

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The remote certificate was rejected.
    #[error("{0}")]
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

/// Replaces common rustls errors with actionable messages. Other errors are unchanged.
pub(crate) fn explain(error: io::Error) -> io::Error {
    let message = match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::AlertReceived(alert)) => match describe_alert(*alert) {
            Some(message) => format!("the other side rejected the connection: {message}"),
            None => format!("the other side rejected the connection with TLS alert {alert:?}"),
        },
        Some(rustls::Error::NoCertificatesPresented) => {
            "the other side sent no certificate, which is required".to_owned()
        }
        Some(rustls::Error::NoApplicationProtocol) => "no application protocol in common".to_owned(),
        Some(rustls::Error::InvalidMessage(_)) => "the other side does not speak TLS".to_owned(),
        Some(rustls::Error::PeerIncompatible(reason)) => format!("no version or cipher suite in common ({reason:?})"),
        _ => return error,
    };
    io::Error::new(error.kind(), message)
}

/// Describes an alert received from the remote side.
fn describe_alert(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::CertificateRequired => "it requires a certificate, and none was sent",
        AlertDescription::BadCertificate => {
            "it does not accept the local certificate (no certificate, or one that it cannot use)"
        }
        AlertDescription::UnsupportedCertificate => "the local certificate is not authorized for this key usage",
        AlertDescription::CertificateRevoked => "the local certificate is revoked",
        AlertDescription::CertificateExpired => "the local certificate has expired or is not valid yet",
        AlertDescription::CertificateUnknown => "it does not accept the local certificate",
        AlertDescription::UnknownCA => "it does not trust the authority that signed the local certificate",
        AlertDescription::AccessDenied => "the local certificate is valid but not allowed here",
        AlertDescription::ProtocolVersion => "it does not support any locally enabled TLS version",
        AlertDescription::HandshakeFailure | AlertDescription::InsufficientSecurity => {
            "no cipher suite or signature scheme in common"
        }
        AlertDescription::NoApplicationProtocol => "no application protocol in common",
        _ => return None,
    })
}
