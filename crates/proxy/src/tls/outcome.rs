//! Classifies how a TLS handshake has ended, and finds the hostname under which it is counted.
//!
//! Handshakes are counted per host, so that a host with a bad certificate shows up although it gets no requests. Only
//! configured hostnames are used, because clients can send any number of other names.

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
        // The client has rejected our certificate. `DecryptError` belongs here too: a client that trusts another CA with
        // the same name as ours finds a bad signature, and reports it with that alert.
        Some(rustls::Error::AlertReceived(
            BadCertificate
            | CertificateExpired
            | CertificateRevoked
            | CertificateUnknown
            | DecryptError
            | UnknownCA
            | UnsupportedCertificate,
        )) => Outcome::CertificateRejected,
        // We have rejected the client's certificate. A missing certificate does not get this outcome, because scanners
        // present none, and that says nothing about real clients.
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

/// The configured hostname that covers a server name. That is the name itself if a route or the listener names it exactly.
/// Otherwise it is the first matching pattern, such as `*.example.com`, of the listener or of its certificates. A listener
/// that accepts any host does not make a name configured.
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
