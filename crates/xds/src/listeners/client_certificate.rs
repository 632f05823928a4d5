//! `x-forwarded-client-cert`: backends get a verified client certificate, and never an unverified one or a client's own header.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    ForwardClientCertConfig, ForwardClientCertDetails, SetCurrentClientCertDetails,
};
use portcullis_model::ClientMode;

use crate::header_matcher::{action, when_header};
use crate::routes::header_with_operators;
use crate::values::{any, boolean};

const HEADER: &str = "x-forwarded-client-cert";

/// Where unverified clients are accepted, the early header mutations that put the result of the verification into the header,
/// for the matcher of [`forward`]. Envoy then replaces or removes the header.
pub(super) fn early_mutations(mode: Option<ClientMode>) -> Vec<Action> {
    if mode != Some(ClientMode::AllowInsecureFallback) {
        return Vec::new();
    }
    let is_verified = header_with_operators(HEADER, "%CEL(connection.peer_certificate_valid)%");
    vec![Action::Remove(HEADER.to_owned()), Action::Append(is_verified)]
}

/// Sets what the connection manager forwards. `mode` is `None` if clients are not asked for a certificate.
pub(super) fn forward(manager: &mut HttpConnectionManager, mode: Option<ClientMode>) {
    let details = SetCurrentClientCertDetails {
        subject: Some(boolean(true)),
        dns: true,
        uri: true,
        ..SetCurrentClientCertDetails::default()
    };
    manager.forward_client_cert_details = ForwardClientCertDetails::Sanitize.into();
    match mode {
        None => {}
        Some(
            ClientMode::AllowValidOnly | ClientMode::VerifyIfGiven | ClientMode::RequireAny, /* TODO(17) */
        ) => {
            manager.forward_client_cert_details = ForwardClientCertDetails::SanitizeSet.into();
            manager.set_current_client_cert_details = Some(details);
        }
        Some(ClientMode::AllowInsecureFallback) => {
            let set = ForwardClientCertConfig {
                forward_client_cert_details: ForwardClientCertDetails::SanitizeSet.into(),
                set_current_client_cert_details: Some(details),
            };
            manager.forward_client_cert_matcher = Some(when_header(HEADER, "true", action(any(&set))));
        }
    }
}
