//! Downstream and upstream TLS contexts.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::certificate_validation_context::TrustChainVerification;
use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::common_tls_context::ValidationContextType;
use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::downstream_tls_context::SessionTicketKeysType;
use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::subject_alt_name_matcher::SanType;
use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::tls_parameters::TlsProtocol;
use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::{
    CertificateValidationContext, CommonTlsContext, DownstreamTlsContext, SdsSecretConfig,
    SubjectAltNameMatcher, TlsParameters, UpstreamTlsContext,
};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{
    CaSet, Certificate, CertificateChecks, ClientMode, ClientValidation, HostPattern, NamedTlsValue, SanKind,
    SanMatch, SessionResumption, SubjectName, TlsOptions, TlsServer, TlsVersion, Trust, UpstreamName,
    UpstreamTls,
};

use crate::routes::UpstreamRecorder;
use crate::secrets;
use crate::values::{ads_config_source, boolean, exact, file, hex, matcher, number, string_match, text};

/// A listener's TLS context, offering these ALPN protocols.
///
/// The context shares no session cache or ticket keys with any other context. A resumed session is not verified again, so
/// sharing could let a client resume under stricter rules than those that it was verified by.
pub(crate) fn downstream(
    server: &TlsServer,
    resumption: Option<SessionResumption>,
    alpn: Vec<String>,
    upstreams: &UpstreamRecorder<'_>,
) -> DownstreamTlsContext {
    let clients = server.clients.as_ref();
    let validation = clients.map(|clients| {
        let name = upstreams.validation_secret(clients, || secrets::validation(client_validation(clients)));
        ValidationContextType::ValidationContextSdsSecretConfig(SdsSecretConfig {
            name,
            sds_config: Some(ads_config_source()),
        })
    });
    let common = CommonTlsContext {
        tls_params: Some(parameters(&server.options)),
        tls_certificate_sds_secret_configs: server
            .certificates
            .iter()
            .map(|certificate| secrets::reference(certificate))
            .collect(),
        alpn_protocols: alpn,
        validation_context_type: validation,
        ..CommonTlsContext::default()
    };

    // Envoy allows both kinds of resumption by default.
    let disables_stateful = resumption.is_some_and(|allowed| !allowed.stateful);
    let disables_stateless = resumption.is_some_and(|allowed| !allowed.stateless);
    DownstreamTlsContext {
        common_tls_context: Some(common),
        require_client_certificate: clients.map(|clients| {
            boolean(matches!(clients.mode, ClientMode::AllowValidOnly | ClientMode::RequireAny))
        }),
        disable_stateful_session_resumption: disables_stateful,
        session_ticket_keys_type: disables_stateless
            .then_some(SessionTicketKeysType::DisableStatelessSessionResumption(true)),
        ..DownstreamTlsContext::default()
    }
}

/// Whether clients with an invalid certificate are served.
pub(crate) fn accepts_untrusted(mode: ClientMode) -> bool {
    matches!(mode, ClientMode::AllowInsecureFallback | ClientMode::RequireAny)
}

/// How Envoy validates the certificates of clients.
fn client_validation(clients: &ClientValidation) -> CertificateValidationContext {
    let verification = if accepts_untrusted(clients.mode) {
        TrustChainVerification::AcceptUntrusted
    } else {
        TrustChainVerification::VerifyTrustChain
    };

    let has_authorities = clients.authorities.all().next().is_some();
    let context = if has_authorities {
        CertificateValidationContext {
            trusted_ca: Some(text(ca_bundle_pem(&clients.authorities))),
            ..certificate_checks(&clients.checks)
        }
    } else {
        trusting_nobody()
    };
    CertificateValidationContext { trust_chain_verification: verification.into(), ..context }
}

/// A validation that no certificate passes, for a listener whose CAs are missing.
///
/// Leaving the CA out would not work, because Envoy would then neither require nor verify a certificate. So Envoy gets a
/// placeholder CA, which has signed nothing and is not named to clients. It also requires a hash that no certificate has.
fn trusting_nobody() -> CertificateValidationContext {
    CertificateValidationContext {
        trusted_ca: Some(text(include_str!("tls/placeholder_ca.pem").to_owned())),
        suppress_client_ca_list: true,
        verify_certificate_hash: vec![hex(&[0; 32])],
        ..CertificateValidationContext::default()
    }
}

/// What a client's certificate must satisfy besides being signed by a trusted CA.
fn certificate_checks(checks: &CertificateChecks) -> CertificateValidationContext {
    CertificateValidationContext {
        match_typed_subject_alt_names: checks.subject_alt_names.iter().map(client_san_matcher).collect(),
        verify_certificate_hash: checks.certificate_hashes.iter().map(|hash| hex(hash)).collect(),
        verify_certificate_spki: checks.spki_hashes.iter().map(|hash| STANDARD.encode(hash)).collect(),
        crl: (!checks.crls.is_empty()).then(|| text(checks.crls.join("\n"))),
        only_verify_leaf_cert_crl: checks.crl_leaf_only,
        allow_expired_certificate: checks.allow_expired,
        ..CertificateValidationContext::default()
    }
}

/// The matcher for a subject alternative name that a client's certificate may have.
fn client_san_matcher(name: &SanMatch) -> SubjectAltNameMatcher {
    let (kind, oid) = match &name.kind {
        SanKind::Dns => (SanType::Dns, ""),
        SanKind::Email => (SanType::Email, ""),
        SanKind::IpAddress => (SanType::IpAddress, ""),
        SanKind::Uri => (SanType::Uri, ""),
        SanKind::Other(oid) => (SanType::OtherName, &**oid),
    };
    SubjectAltNameMatcher { oid: oid.to_owned(), ..san_matcher(kind, string_match(&name.value)) }
}

fn ca_bundle_pem(set: &CaSet) -> String {
    set.all().map(|der| secrets::pem("CERTIFICATE", der)).collect()
}

/// The TLS context for a backend. `default_alpn` applies if its TLS settings have no ALPN list.
pub(crate) fn upstream(
    tls: &UpstreamTls,
    client_certificate: Option<&Certificate>,
    default_alpn: Vec<String>,
    system_ca_bundle: &Path,
) -> UpstreamTlsContext {
    // Envoy cannot use a separate server name for each endpoint (see `Capabilities::endpoint_names`). Such a backend gets
    // the empty name, which matches no certificate, so its connections fail.
    let sni = match &tls.server_name {
        UpstreamName::Given(name) => name.as_str(),
        UpstreamName::OfEndpoints(_) | UpstreamName::OfRequest => "",
    };
    // With a name for each request, the cluster's HTTP options set the SNI and the expected name.
    let is_per_request = tls.server_name == UpstreamName::OfRequest;
    let expected_names = if tls.names.is_empty() && !is_per_request {
        vec![san_matcher(SanType::Dns, exact(sni))]
    } else {
        tls.names.iter().map(backend_san_matcher).collect()
    };

    let trusted_ca = match &tls.trust {
        // Envoy rejects `system_root_certs`, so it needs the path.
        Trust::System => Some(file(system_ca_bundle)),
        Trust::Given(set) => Some(text(ca_bundle_pem(set))),
        Trust::Unchecked => None,
    };
    let validation = trusted_ca.map(|trusted_ca| CertificateValidationContext {
        trusted_ca: Some(trusted_ca),
        match_typed_subject_alt_names: expected_names,
        ..Default::default()
    });
    let common = CommonTlsContext {
        tls_params: Some(parameters(&tls.options)),
        tls_certificate_sds_secret_configs: client_certificate.map(secrets::reference).into_iter().collect(),
        alpn_protocols: tls.alpn.as_deref().map_or(default_alpn, names),
        validation_context_type: validation.map(ValidationContextType::ValidationContext),
        ..CommonTlsContext::default()
    };
    UpstreamTlsContext {
        common_tls_context: Some(common),
        sni: sni.to_owned(),
        // If each request names its own host, resumption is off. A resumed session is not verified again, and may have been
        // verified for another host.
        max_session_keys: is_per_request.then(|| number(0)),
        ..UpstreamTlsContext::default()
    }
}

/// The matcher for a subject alternative name that a backend's certificate may have.
fn backend_san_matcher(name: &SubjectName) -> SubjectAltNameMatcher {
    match name {
        SubjectName::Uri(uri) => san_matcher(SanType::Uri, exact(uri)),
        SubjectName::Dns(HostPattern::Exact(name)) => san_matcher(SanType::Dns, exact(name.as_str())),
        SubjectName::Dns(HostPattern::Suffix(name)) => {
            san_matcher(SanType::Dns, matcher(MatchPattern::Suffix(format!(".{}", name.as_str()))))
        }
        // Matches no certificate.
        SubjectName::Dns(HostPattern::Any) => san_matcher(SanType::Dns, exact("")),
    }
}

fn san_matcher(
    san: SanType,
    matcher: envoy_types::pb::envoy::r#type::matcher::v3::StringMatcher,
) -> SubjectAltNameMatcher {
    SubjectAltNameMatcher { san_type: san.into(), matcher: Some(matcher), oid: String::new() }
}

fn parameters(options: &TlsOptions) -> TlsParameters {
    TlsParameters {
        tls_minimum_protocol_version: version(options.min_version).into(),
        tls_maximum_protocol_version: version(options.max_version).into(),
        cipher_suites: names(&options.cipher_suites),
        ecdh_curves: names(&options.curves),
        signature_algorithms: names(&options.signature_schemes),
        ..TlsParameters::default()
    }
}

fn names<T: NamedTlsValue>(values: &[T]) -> Vec<String> {
    values.iter().map(|value| value.as_str().to_owned()).collect()
}

fn version(version: TlsVersion) -> TlsProtocol {
    match version {
        TlsVersion::V1_0 => TlsProtocol::TlSv10,
        TlsVersion::V1_1 => TlsProtocol::TlSv11,
        TlsVersion::V1_2 => TlsProtocol::TlSv12,
        TlsVersion::V1_3 => TlsProtocol::TlSv13,
    }
}
