//! The TLS that a `Backend` of gateway.envoyproxy.io demands itself, in `spec.tls`.
//!
//! Source: `Backend.spec.tls` field documentation. A BackendTLSPolicy for the Backend decides how it proves who it is,
//! and goes before its options; what the policy does not speak of is the Backend's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::backend::{Backend, BackendTls, BackendType};
use portcullis_api::backend_tls_policy::WellKnownCaCertificates;
use portcullis_api::hostname::PreciseHostname;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{Alpn, Certificate, Hostname, InheritedTls, Trust, UpstreamName, UpstreamTls};

use super::meaning::{Meaning, given};
use super::targets::governing;
use crate::backends::address;
use crate::causes::{
    BACKEND_ALPN_ALWAYS, BACKEND_TLS_INVALID, BACKEND_TLS_NO_EFFECT, BACKEND_TLS_UNCHECKED,
    LISTENER_OPTION_DROPPED,
};
use crate::certificates::certificate;
use crate::finding::Finding;
use crate::grants::Referrer;
use crate::memo::Query;
use crate::origin::origin;
use crate::tls_options::{self, of_backend};
use crate::view::View;

/// What a Backend demands by itself and by its policy; nothing if it has no `spec.tls`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct OwnTls {
    pub(crate) backend: ObjectKey,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OwnMeaning {
    /// Nothing if it cannot be spoken.
    pub(super) tls: Option<Arc<UpstreamTls>>,
    /// Why it cannot, and what is worth knowing.
    pub(crate) findings: Vec<Finding>,
}

impl Query for OwnTls {
    type Value = Option<OwnMeaning>;

    fn compute(&self, view: &View<'_>) -> Option<OwnMeaning> {
        let backend = view.backend(&self.backend)?;
        let tls =
            backend.spec.tls.as_ref().filter(|_| backend.spec.backend_type == BackendType::Endpoints)?;
        let path = FieldPath::of("spec").field("tls");
        let mut reader = Reader { view, key: &self.backend, path, failed: false, findings: Vec::new() };
        let tls = reader.read(&backend, tls);
        Some(OwnMeaning { tls: tls.filter(|_| !reader.failed), findings: reader.findings })
    }
}

struct Reader<'a> {
    view: &'a View<'a>,
    key: &'a ObjectKey,
    path: FieldPath,
    /// Something is demanded that cannot be done.
    failed: bool,
    findings: Vec<Finding>,
}

impl Reader<'_> {
    fn read(&mut self, backend: &Backend, tls: &BackendTls) -> Option<Arc<UpstreamTls>> {
        let policy = governing(self.view, self.key, None);
        let alpn = self.alpn(tls);
        let identity = self.identity(tls);
        if !tls.fingerprints.is_empty() {
            self.note("fingerprints", "fingerprints of handshakes are not computed".to_owned());
        }
        let proof = match &policy {
            Some(policy) => {
                if tls.insecure_skip_verify {
                    let message = format!("certificates are checked, for {policy} demands it");
                    self.note("insecureSkipVerify", message);
                }
                let meaning = self.view.get(&Meaning { policy: policy.clone() });
                meaning.tls.as_deref().cloned()
            }
            None => self.proof(backend, tls),
        };
        let policy = policy.and_then(|policy| self.view.backend_tls_policy(&policy));
        let said = of_backend::merged(tls, policy.as_ref().map(|policy| &policy.spec.options));
        let options = self.options(&said);
        let inherits = of_backend::inherited(&said);
        Some(Arc::new(UpstreamTls { options: options?, inherits, alpn, identity, ..proof? }))
    }

    fn fail(&mut self, field: &str, message: impl Into<String>) {
        self.failed = true;
        let path = self.path.field(field);
        self.findings.push(Finding::new(&BACKEND_TLS_INVALID, path, message.into()));
    }

    fn note(&mut self, field: &str, message: String) {
        self.findings.push(Finding::new(&BACKEND_TLS_NO_EFFECT, self.path.field(field), message));
    }

    /// How the Backend proves who it is.
    fn proof(&mut self, backend: &Backend, tls: &BackendTls) -> Option<UpstreamTls> {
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

    fn trust(&mut self, tls: &BackendTls) -> Option<Trust> {
        if tls.insecure_skip_verify {
            let path = self.path.field("insecureSkipVerify");
            self.findings.push(Finding::plain(&BACKEND_TLS_UNCHECKED, path));
            return Some(Trust::Unchecked);
        }
        match &tls.well_known_ca_certificates {
            Some(WellKnownCaCertificates::System) => return Some(Trust::System),
            Some(other) => {
                let message = format!("there are no well-known CA certificates called {other}");
                self.fail("wellKnownCACertificates", message);
                return None;
            }
            None => {}
        }
        let (trust, unresolved) =
            given(self.view, self.key, &tls.ca_certificate_refs, &self.path.field("caCertificateRefs"));
        self.findings.extend(unresolved);
        if trust.is_none() {
            self.fail("caCertificateRefs", "no CA certificate can be used");
        }
        trust
    }

    fn server_name(&mut self, backend: &Backend, tls: &BackendTls) -> Option<UpstreamName> {
        if let Some(sni) = &tls.sni {
            return Hostname::new(sni.as_str()).map(UpstreamName::Given);
        }
        let automatic = tls.auto_sni_from_endpoint_hostname == Some(true);
        if !automatic && !tls.insecure_skip_verify {
            self.fail("sni", "there is no name to check: the host of requests is not taken for one");
            return None;
        }
        let mut names = BTreeMap::new();
        for endpoint in &backend.spec.endpoints {
            let own = endpoint.hostname.as_ref().map(PreciseHostname::as_str);
            let own = own.or(endpoint.fqdn.as_ref().map(|fqdn| fqdn.hostname.as_str()));
            let Some(address) = address(endpoint) else { continue };
            match own.and_then(Hostname::new) {
                Some(name) => drop(names.insert(address, name)),
                None if automatic => {
                    self.fail(
                        "autoSNIFromEndpointHostname",
                        format!("the endpoint {address} has no hostname"),
                    );
                }
                None => {} // is sent none
            }
        }
        if self.view.engine().capabilities.endpoint_names {
            return Some(UpstreamName::OfEndpoints(names));
        }
        if automatic && names.values().collect::<BTreeSet<_>>().len() > 1 {
            let message = "the engine sends the same name to all endpoints, and these have several";
            self.fail("autoSNIFromEndpointHostname", message);
        }
        let same = names.into_values().next().filter(|_| automatic);
        Some(same.map_or_else(|| UpstreamName::OfEndpoints(BTreeMap::new()), UpstreamName::Given))
    }

    fn alpn(&mut self, tls: &BackendTls) -> Option<Vec<Alpn>> {
        let listed = tls.alpn_protocols.as_ref()?;
        let (spoken, others) = of_backend::protocols(listed);
        if !others.is_empty() && spoken.is_empty() {
            self.fail("alpnProtocols", format!("nothing of {} is spoken", others.join(", ")));
        } else if !others.is_empty() {
            let message = format!("left out, since the engine lacks it: {}", others.join(", "));
            let path = self.path.field("alpnProtocols");
            self.findings.push(Finding::new(&LISTENER_OPTION_DROPPED, path, message));
        } else if spoken.is_empty() && !self.view.engine().capabilities.omits_alpn {
            self.findings.push(Finding::plain(&BACKEND_ALPN_ALWAYS, self.path.field("alpnProtocols")));
        }
        Some(spoken)
    }

    /// The certificate to show. Without it the Backend may let in what it would not have let in with it, so that nothing
    /// is sent there.
    fn identity(&mut self, tls: &BackendTls) -> Option<Arc<Certificate>> {
        let reference = tls.client_certificate_ref.as_ref()?;
        match certificate(self.view, &Referrer::of(self.key), reference) {
            Ok(certificate) => Some(certificate),
            Err((_, message)) => {
                self.fail("clientCertificateRef", message);
                None
            }
        }
    }

    fn options(&mut self, written: &BTreeMap<Arc<str>, Arc<str>>) -> Option<portcullis_model::TlsOptions> {
        match tls_options::parse_for_backends(written, &self.view.engine().capabilities) {
            Ok(options) => {
                for dropped in &options.dropped {
                    let Some(field) = of_backend::field_of(&dropped.key) else { continue };
                    let message = format!("left out, since the engine lacks it: {}", dropped.value);
                    self.findings.push(Finding::new(
                        &LISTENER_OPTION_DROPPED,
                        self.path.field(field),
                        message,
                    ));
                }
                Some(options.options)
            }
            Err(faults) => {
                for fault in faults {
                    self.fail(of_backend::field_of(&fault.key).unwrap_or_default(), fault.why);
                }
                None
            }
        }
    }
}
