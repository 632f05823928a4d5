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

pub(super) fn reason(error: &io::Error) -> Reason {
    match tls_error(error) {
        Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented) => {
            Reason::ClientCertificate
        }
        _ => Reason::TlsHandshake,
    }
}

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
        // Scanners present no certificate.
        Some(rustls::Error::InvalidCertificate(_)) => Outcome::ClientCertificateInvalid,
        _ => reason(error).into(),
    }
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// `None` without an SNI or with a foreign one, as scanners send.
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
    let certified = listener.protocol.tls()?.certificates.iter().flat_map(|certificate| certificate.names());
    let mut patterns = [&listener.hostname].into_iter().chain(certified);
    patterns.find(|pattern| **pattern != HostPattern::Any && pattern.matches(name)).map(ToString::to_string)
}
