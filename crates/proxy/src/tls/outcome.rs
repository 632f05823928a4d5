//! How a handshake has ended, and for which host that counts.

use std::io;

use portcullis_model::HostPattern;
use portcullis_routing::{ListenerTable, PortTable};
use portcullis_telemetry::Outcome;
use rustls::AlertDescription::{
    BadCertificate, CertificateExpired, CertificateRevoked, CertificateUnknown, DecryptError, UnknownCA,
    UnsupportedCertificate,
};
use rustls::server::ClientHello;

use crate::reason::Reason;

/// The reason under which a failed handshake is counted as a refused connection.
pub(super) fn reason(error: &io::Error) -> Reason {
    match tls_error(error) {
        Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented) => {
            Reason::ClientCertificate
        }
        _ => Reason::TlsHandshake,
    }
}

/// The outcome under which a failed handshake is counted for its host. It tells which side's certificate was at fault.
pub(super) fn outcome(error: &io::Error) -> Outcome {
    match tls_error(error) {
        // A client that trusts another CA of the same name finds a bad signature, which is `DecryptError`.
        Some(rustls::Error::AlertReceived(
            BadCertificate
            | CertificateExpired
            | CertificateRevoked
            | CertificateUnknown
            | DecryptError
            | UnknownCA
            | UnsupportedCertificate,
        )) => Outcome::CertificateRejected,
        // A missing certificate does not count as an invalid one, because scanners present none.
        Some(rustls::Error::InvalidCertificate(_)) => Outcome::ClientCertificateInvalid,
        _ => reason(error).into(),
    }
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// The configured hostname under which a handshake is counted. `None` without an SNI, or with one that is not
/// configured, as scanners send.
pub(super) fn counted_name<R>(table: &PortTable<R>, hello: &ClientHello<'_>) -> Option<String> {
    let name = hello.server_name()?.trim_end_matches('.').to_ascii_lowercase();
    configured_name(table.listener_for_sni(Some(&name))?, &name)
}

/// The hostname of a route, of the listener or of its certificates that covers a server name.
pub(crate) fn configured_name<R>(table: &ListenerTable<R>, name: &str) -> Option<String> {
    if table.names_host(name) {
        return Some(name.to_owned());
    }

    let listener = table.listener();
    let certificates = &listener.protocol.tls()?.certificates;
    let certificate_names = certificates.iter().flat_map(|certificate| certificate.names());
    let mut patterns = std::iter::once(&listener.hostname).chain(certificate_names);
    let covering = patterns.find(|pattern| **pattern != HostPattern::Any && pattern.matches(name))?;
    Some(covering.to_string())
}
