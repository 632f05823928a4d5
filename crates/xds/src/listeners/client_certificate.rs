//! The header `x-forwarded-client-cert` (XFCC), which tells backends about the client's certificate.
//!
//! Backends must get only a verified certificate. A listener may also accept clients with an invalid certificate, and
//! Envoy would forward that one too. Such a listener first writes a *verdict*, whether the certificate is valid, to a
//! request header. The connection manager then has a matcher that reads the verdict, and forwards only valid certificates.
//!
//! An XFCC header that the client itself sent is forwarded only if the listener says so.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    ForwardClientCertConfig, ForwardClientCertDetails, SetCurrentClientCertDetails,
};
use portcullis_model::{CertificateDetail, ClientMode, XfccMode, XfccOptions};

use super::header_mutations::{remove, set};
use crate::header_matcher::{action, when_header};
use crate::tls::accepts_untrusted;
use crate::values::{any, boolean};

const XFCC_HEADER: &str = "x-forwarded-client-cert";
/// The private header that holds the verdict in the modes that keep the client's own [`XFCC_HEADER`].
const VERIFIED_HEADER: &str = "x-portcullis-verified";
const DEFAULT_DETAILS: [CertificateDetail; 3] =
    [CertificateDetail::Subject, CertificateDetail::Dns, CertificateDetail::Uri];

/// A listener's handling of the header.
pub(super) struct CertificateForwarding<'o> {
    mode: XfccMode,
    details: &'o [CertificateDetail],
    /// Whether a connection may have a certificate that is not valid. Envoy would treat it as mTLS.
    accepts_untrusted: bool,
}

impl<'o> CertificateForwarding<'o> {
    /// `client_mode` says how client certificates are validated, and is `None` if clients are not asked for one.
    pub(super) fn new(client_mode: Option<ClientMode>, options: Option<&'o XfccOptions>) -> Self {
        let default_mode = if client_mode.is_some() { XfccMode::SanitizeSet } else { XfccMode::Sanitize };
        CertificateForwarding {
            mode: options.map_or(default_mode, |options| options.mode),
            details: options.map_or(&DEFAULT_DETAILS[..], |options| &options.details),
            accepts_untrusted: client_mode.is_some_and(accepts_untrusted),
        }
    }

    /// The header that tells the connection manager's matcher whether the certificate is valid. `None` if that does not
    /// matter: every accepted certificate is valid, or the mode treats all connections alike.
    fn verdict_header(&self) -> Option<&'static str> {
        if !self.accepts_untrusted {
            return None;
        }
        match self.mode {
            XfccMode::Sanitize | XfccMode::AlwaysForwardOnly => None,
            // This mode discards the client's XFCC header, so that header can carry the verdict until Envoy replaces it.
            XfccMode::SanitizeSet => Some(XFCC_HEADER),
            XfccMode::ForwardOnly | XfccMode::AppendForward => Some(VERIFIED_HEADER),
        }
    }

    /// The early header mutations that record the result of the verification.
    pub(super) fn early_mutations(&self) -> Vec<Action> {
        let Some(header) = self.verdict_header() else { return Vec::new() };
        vec![remove(header), set(header, "%CEL(connection.peer_certificate_valid)%")]
    }

    /// The verdict header, if a filter has to remove it before the request is forwarded. Envoy itself replaces or removes
    /// the XFCC header.
    pub(super) fn leftover_header(&self) -> Option<&'static str> {
        self.verdict_header().filter(|header| *header != XFCC_HEADER)
    }

    /// Sets what the connection manager forwards.
    pub(super) fn configure(&self, manager: &mut HttpConnectionManager) {
        let config = self.config();
        match self.verdict_header() {
            Some(header) => {
                // The header is removed, unless the matcher finds that the certificate is valid.
                manager.forward_client_cert_details = ForwardClientCertDetails::Sanitize.into();
                manager.forward_client_cert_matcher = Some(when_header(header, "true", action(any(&config))));
            }
            None => {
                manager.forward_client_cert_details = config.forward_client_cert_details;
                manager.set_current_client_cert_details = config.set_current_client_cert_details;
            }
        }
    }

    /// What is forwarded for a connection with a valid certificate.
    fn config(&self) -> ForwardClientCertConfig {
        let mode = match self.mode {
            XfccMode::Sanitize => ForwardClientCertDetails::Sanitize,
            XfccMode::ForwardOnly => ForwardClientCertDetails::ForwardOnly,
            XfccMode::AppendForward => ForwardClientCertDetails::AppendForward,
            XfccMode::SanitizeSet => ForwardClientCertDetails::SanitizeSet,
            XfccMode::AlwaysForwardOnly => ForwardClientCertDetails::AlwaysForwardOnly,
        };

        let has = |detail| self.details.contains(&detail);
        let details = SetCurrentClientCertDetails {
            subject: Some(boolean(has(CertificateDetail::Subject))),
            cert: has(CertificateDetail::Cert),
            chain: has(CertificateDetail::Chain),
            dns: has(CertificateDetail::Dns),
            uri: has(CertificateDetail::Uri),
            issuer: has(CertificateDetail::Issuer),
            ..SetCurrentClientCertDetails::default()
        };

        let adds_entry = matches!(self.mode, XfccMode::AppendForward | XfccMode::SanitizeSet);
        ForwardClientCertConfig {
            forward_client_cert_details: mode.into(),
            set_current_client_cert_details: adds_entry.then_some(details),
        }
    }
}
