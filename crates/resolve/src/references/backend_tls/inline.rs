//! The inline TLS settings (`spec.tls`) of an Envoy Gateway `Backend`.
//!
//! Source: `Backend.spec.tls` field documentation. A BackendTLSPolicy that targets the Backend decides how its
//! certificate is verified, and its options take precedence. The Backend supplies whatever the policy does not set.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::backend::{Backend, BackendTls, BackendType};
use portcullis_api::backend_tls_policy::WellKnownCaCertificates;
use portcullis_api::hostname::PreciseHostname;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Alpn, Certificate, Hostname, InheritedTls, Trust, UpstreamName, UpstreamTls};

use super::policy::{PolicyTlsOf, load_ca_refs};
use crate::base::causes::{
    ALPN_CANNOT_BE_DISABLED, BACKEND_TLS_INVALID, BACKEND_TLS_NO_EFFECT, BACKEND_TLS_UNCHECKED,
    TLS_OPTION_IGNORED,
};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::origin::origin;
use crate::base::tls_options::{self, of_backend};
use crate::base::view::View;
use crate::references::backend_addresses::address;
use crate::references::certificates::certificate;
use crate::references::grants::Referrer;
use crate::references::policy_targets::{Target, effective_policy};

/// Query: a Backend's inline TLS settings merged with its policy. `None` if it has no `spec.tls`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct InlineTlsOf {
    pub(crate) backend: ObjectKey,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct InlineTls {
    /// `None` if the settings cannot be used.
    pub(super) tls: Option<Arc<UpstreamTls>>,
    /// Errors and warnings.
    pub(crate) findings: Vec<Finding>,
}

impl Query for InlineTlsOf {
    type Value = Option<InlineTls>;

    fn compute(&self, view: &View<'_>) -> Option<InlineTls> {
        let backend = view.backend(&self.backend)?;
        let tls = backend.spec.tls.as_ref()?;
        let path = FieldPath::of("spec").field("tls");
        let mut reader =
            InlineTlsReader { view, key: &self.backend, path, failed: false, findings: Vec::new() };
        let tls = reader.read(&backend, tls);
        Some(InlineTls { tls: if reader.failed { None } else { tls }, findings: reader.findings })
    }
}

/// Reads the `spec.tls` of the Backend `key`, and collects the findings about it.
struct InlineTlsReader<'a> {
    view: &'a View<'a>,
    key: &'a ObjectKey,
    path: FieldPath,
    /// Whether a required setting cannot be applied.
    failed: bool,
    findings: Vec<Finding>,
}

impl InlineTlsReader<'_> {
    /// The Backend's settings, merged with those of its policy. All fields are read even after an error, so that every error
    /// is reported.
    fn read(&mut self, backend: &Backend, tls: &BackendTls) -> Option<Arc<UpstreamTls>> {
        let policy = effective_policy(self.view, Kind::BackendTlsPolicy, Target::new(self.key.clone(), None));
        let alpn = self.alpn(tls);
        let identity = self.identity(tls);
        if !tls.fingerprints.is_empty() {
            self.note_no_effect("fingerprints", "TLS fingerprints are not supported".to_owned());
        }

        let verification = match &policy {
            Some(policy) => {
                if tls.insecure_skip_verify {
                    let message = format!("certificates are verified, because {policy} requires it");
                    self.note_no_effect("insecureSkipVerify", message);
                }
                let resolved = self.view.get(&PolicyTlsOf { policy: policy.clone() });
                resolved.tls.as_deref().cloned()
            }
            None => self.verification(backend, tls),
        };

        let policy_object = policy.and_then(|policy| self.view.backend_tls_policy(&policy));
        let merged_options =
            of_backend::merged(tls, policy_object.as_ref().map(|policy| &policy.spec.options));
        let options = self.options(&merged_options);
        // Options that are not set here are inherited from the EnvoyProxy's `backendTLS`.
        let inherits = of_backend::inherited(&merged_options);
        Some(Arc::new(UpstreamTls { options: options?, inherits, alpn, identity, ..verification? }))
    }

    /// Reports an error in a field of `spec.tls`, which makes all of the settings unusable.
    fn report_error(&mut self, field: &str, message: impl Into<String>) {
        self.failed = true;
        let path = self.path.field(field);
        self.findings.push(Finding::new(&BACKEND_TLS_INVALID, path, message.into()));
    }

    fn note_no_effect(&mut self, field: &str, message: String) {
        self.findings.push(Finding::new(&BACKEND_TLS_NO_EFFECT, self.path.field(field), message));
    }

    /// The settings that say how the backend's certificate is verified, for a Backend without a policy. The other fields
    /// are placeholders, which the caller replaces.
    fn verification(&mut self, backend: &Backend, tls: &BackendTls) -> Option<UpstreamTls> {
        let trust = self.trust(tls);
        let server_name = self.server_name(backend, tls);
        Some(UpstreamTls {
            origin: origin(self.key),
            server_name: server_name?,
            names: Vec::new(),
            trust: trust?,
            options: portcullis_model::TlsOptions::default(),
            inherits: InheritedTls::default(),
            alpn: None,
            identity: None,
        })
    }

    /// The CAs that the backend's certificate must chain to. `None` after reporting that there are none.
    fn trust(&mut self, tls: &BackendTls) -> Option<Trust> {
        if tls.insecure_skip_verify {
            let path = self.path.field("insecureSkipVerify");
            self.findings.push(Finding::from_cause(&BACKEND_TLS_UNCHECKED, path));
            return Some(Trust::Unchecked);
        }
        match &tls.well_known_ca_certificates {
            Some(WellKnownCaCertificates::System) => return Some(Trust::System),
            Some(other) => {
                let message = format!("wellKnownCACertificates {other} is not supported");
                self.report_error("wellKnownCACertificates", message);
                return None;
            }
            None => {}
        }

        let (trust, unresolved) = load_ca_refs(
            self.view,
            self.key,
            &tls.ca_certificate_refs,
            &self.path.field("caCertificateRefs"),
        );
        self.findings.extend(unresolved);
        if trust.is_none() {
            self.report_error("caCertificateRefs", "no CA certificate can be used");
        }
        trust
    }

    /// The name to send as SNI. The first of these that applies decides:
    ///
    /// 1. `sni`, if it is set.
    /// 2. The request's host, if the Backend is a dynamic resolver, or has neither `autoSNIFromEndpointHostname` nor
    ///    `insecureSkipVerify`.
    /// 3. Each endpoint's hostname.
    fn server_name(&mut self, backend: &Backend, tls: &BackendTls) -> Option<UpstreamName> {
        if let Some(sni) = &tls.sni {
            return Hostname::new(sni.as_str()).map(UpstreamName::Given);
        }
        let auto_sni = tls.auto_sni_from_endpoint_hostname == Some(true);
        let has_neither_flag = !auto_sni && !tls.insecure_skip_verify;
        if has_neither_flag || backend.spec.backend_type == BackendType::DynamicResolver {
            return Some(UpstreamName::OfRequest);
        }

        let mut names = BTreeMap::new();
        for endpoint in &backend.spec.endpoints {
            let Some(address) = address(endpoint) else { continue };
            let explicit_hostname = endpoint.hostname.as_ref().map(PreciseHostname::as_str);
            let fqdn_hostname = endpoint.fqdn.as_ref().map(|fqdn| fqdn.hostname.as_str());
            match explicit_hostname.or(fqdn_hostname).and_then(Hostname::new) {
                Some(name) => {
                    names.insert(address, name);
                }
                None if auto_sni => {
                    self.report_error(
                        "autoSNIFromEndpointHostname",
                        format!("the endpoint {address} has no hostname"),
                    );
                }
                None => {} // no SNI is sent to this endpoint
            }
        }
        let has_sni_per_endpoint = self.view.engine().capabilities.endpoint_names;
        if has_sni_per_endpoint {
            return Some(UpstreamName::OfEndpoints(names));
        }

        // This engine sends the same SNI to all endpoints, or none at all. For none, the result is an empty map of names.
        if auto_sni {
            if names.values().collect::<BTreeSet<_>>().len() > 1 {
                let message =
                    "the engine sends the same SNI to all endpoints, but they have different hostnames";
                self.report_error("autoSNIFromEndpointHostname", message);
            }
            if let Some(shared_name) = names.into_values().next() {
                return Some(UpstreamName::Given(shared_name));
            }
        }
        Some(UpstreamName::OfEndpoints(BTreeMap::new()))
    }

    /// The supported protocols in `alpnProtocols`. `None` if the field is absent. An empty list turns ALPN off.
    fn alpn(&mut self, tls: &BackendTls) -> Option<Vec<Alpn>> {
        let listed = tls.alpn_protocols.as_ref()?;
        let (supported, unsupported) = of_backend::protocols(listed);
        if !unsupported.is_empty() && supported.is_empty() {
            self.report_error(
                "alpnProtocols",
                format!("none of these protocols is supported: {}", unsupported.join(", ")),
            );
        } else if !unsupported.is_empty() {
            let message =
                format!("ignored, because the engine does not support it: {}", unsupported.join(", "));
            let path = self.path.field("alpnProtocols");
            self.findings.push(Finding::new(&TLS_OPTION_IGNORED, path, message));
        } else if supported.is_empty() && !self.view.engine().capabilities.omits_alpn {
            self.findings
                .push(Finding::from_cause(&ALPN_CANNOT_BE_DISABLED, self.path.field("alpnProtocols")));
        }
        Some(supported)
    }

    /// The client certificate. If it cannot be loaded the backend gets no traffic, because it might treat an
    /// anonymous client differently.
    fn identity(&mut self, tls: &BackendTls) -> Option<Arc<Certificate>> {
        let reference = tls.client_certificate_ref.as_ref()?;
        match certificate(self.view, &Referrer::from_key(self.key), reference) {
            Ok(certificate) => Some(certificate),
            Err((_, message)) => {
                self.report_error("clientCertificateRef", message);
                None
            }
        }
    }

    /// Parses the merged TLS options, and reports their problems at the Backend's fields. `None` if one is invalid.
    fn options(
        &mut self,
        raw_options: &BTreeMap<Arc<str>, Arc<str>>,
    ) -> Option<portcullis_model::TlsOptions> {
        match tls_options::parse_for_backends(raw_options, &self.view.engine().capabilities) {
            Ok(options) => {
                for dropped in &options.dropped {
                    let Some(field) = of_backend::field_of(&dropped.key) else { continue };
                    let message =
                        format!("ignored, because the engine does not support it: {}", dropped.value);
                    self.findings.push(Finding::new(&TLS_OPTION_IGNORED, self.path.field(field), message));
                }
                Some(options.options)
            }
            Err(errors) => {
                for error in errors {
                    self.report_error(of_backend::field_of(&error.key).unwrap_or_default(), error.why);
                }
                None
            }
        }
    }
}
