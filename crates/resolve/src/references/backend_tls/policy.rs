//! Resolves the TLS settings of a BackendTLSPolicy.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::backend_tls_policy::{
    BackendTlsPolicySpec, BackendTlsValidation, SubjectAltName, SubjectAltNameType, WellKnownCaCertificates,
};
use portcullis_api::references::LocalObjectRef;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{
    CaBundle, CaSet, HostPattern, Hostname, SubjectName, Trust, UpstreamName, UpstreamTls,
};

use crate::base::causes::{
    Cause, INVALID_BACKEND_CA_REF, POLICY_INVALID, POLICY_NO_CA, TLS_OPTION_IGNORED,
    TLS_OPTION_OF_OTHER_CONTROLLER, UNSUPPORTED_BACKEND_CA_KIND,
};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::origin::origin;
use crate::base::tls_options;
use crate::base::view::View;
use crate::references::ca_bundles::{self, CaBundleOf};

/// Query: the TLS settings of a BackendTLSPolicy, independent of its targets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PolicyTlsOf {
    pub(crate) policy: ObjectKey,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PolicyTls {
    /// `None` if the policy cannot be enforced.
    pub(super) tls: Option<Arc<UpstreamTls>>,
    /// Why the policy cannot be enforced.
    pub(crate) errors: Vec<Finding>,
    /// References that do not resolve.
    pub(crate) unresolved: Vec<Finding>,
    /// Warnings and informational findings.
    pub(crate) notes: Vec<Finding>,
}

impl Query for PolicyTlsOf {
    type Value = PolicyTls;

    fn compute(&self, view: &View<'_>) -> PolicyTls {
        let Some(policy) = view.backend_tls_policy(&self.policy) else { return PolicyTls::default() };
        let BackendTlsPolicySpec { target_refs: _, validation, options } = &policy.spec;
        let path = FieldPath::of("spec").field("validation");
        PolicyReader::resolve(view, &self.policy, validation, options, &path)
    }
}

/// Resolves the `validation` block of an XBackend, which has the same form as a BackendTLSPolicy's. `path` is its field path.
pub(super) fn read_validation(
    view: &View<'_>,
    owner: &ObjectKey,
    validation: &BackendTlsValidation,
    path: &FieldPath,
) -> PolicyTls {
    PolicyReader::resolve(view, owner, validation, &Options::new(), path)
}

type Options = BTreeMap<Arc<str>, Arc<str>>;

/// Reads the `validation` and `options` of a policy, and collects the findings about them.
struct PolicyReader<'a> {
    view: &'a View<'a>,
    policy: &'a ObjectKey,
    resolved: PolicyTls,
}

impl PolicyReader<'_> {
    fn resolve(
        view: &View<'_>,
        policy: &ObjectKey,
        validation: &BackendTlsValidation,
        options: &Options,
        path: &FieldPath,
    ) -> PolicyTls {
        let mut reader = PolicyReader { view, policy, resolved: PolicyTls::default() };
        let tls = reader.read(validation, options, path);
        let mut resolved = reader.resolved;
        if resolved.errors.is_empty() {
            resolved.tls = tls.map(Arc::new);
        }
        resolved
    }

    /// The settings at `path`. All fields are read even after an error, so that every error is reported.
    fn read(
        &mut self,
        validation: &BackendTlsValidation,
        raw_options: &Options,
        path: &FieldPath,
    ) -> Option<UpstreamTls> {
        // The CAs are read by `self.trust`. All fields are named, so that a new one cannot be overlooked.
        let BackendTlsValidation {
            ca_certificate_refs: _,
            well_known_ca_certificates: _,
            hostname,
            subject_alt_names,
        } = validation;

        let trust = self.trust(validation, path);
        let names = self.subject_names(subject_alt_names, &path.field("subjectAltNames"));
        let options = self.options(raw_options);
        let hostname = Hostname::new(hostname.as_str());
        let origin = origin(self.policy);

        Some(UpstreamTls {
            origin,
            server_name: UpstreamName::Given(hostname?),
            names,
            trust: trust?,
            options: options?,
            inherits: tls_options::of_backend::inherited(raw_options),
            alpn: None,
            identity: None,
        })
    }

    /// Reports an error that keeps the policy from being enforced.
    fn reject(&mut self, path: FieldPath, message: String) {
        self.resolved.errors.push(Finding::new(&POLICY_INVALID, path, message));
    }

    /// The CAs that the backend's certificate must chain to. `None` after reporting that there are none.
    fn trust(&mut self, validation: &BackendTlsValidation, path: &FieldPath) -> Option<Trust> {
        match &validation.well_known_ca_certificates {
            Some(WellKnownCaCertificates::System) => return Some(Trust::System),
            Some(other) => {
                let path = path.field("wellKnownCACertificates");
                self.reject(path, format!("wellKnownCACertificates {other} is not supported"));
                return None;
            }
            None => {}
        }

        let path = path.field("caCertificateRefs");
        let (trust, unresolved) =
            load_ca_refs(self.view, self.policy, &validation.ca_certificate_refs, &path);
        self.resolved.unresolved.extend(unresolved);
        if trust.is_none() {
            self.resolved.errors.push(Finding::from_cause(&POLICY_NO_CA, path));
        }
        trust
    }

    /// The `subjectAltNames`. One of an unsupported type is reported as an error.
    fn subject_names(&mut self, names: &[SubjectAltName], path: &FieldPath) -> Vec<SubjectName> {
        let mut subject_names = Vec::with_capacity(names.len());
        for (index, SubjectAltName { name_type, hostname, uri }) in names.iter().enumerate() {
            match (name_type, hostname, uri) {
                (SubjectAltNameType::Hostname, Some(hostname), _) => {
                    subject_names.push(SubjectName::Dns(HostPattern::parse(hostname.as_str())));
                }
                (SubjectAltNameType::Uri, _, Some(uri)) => subject_names.push(SubjectName::Uri(uri.shared())),
                (name_type, ..) => {
                    let message = format!("subjectAltName type {name_type} is not supported");
                    self.reject(path.index(index), message);
                }
            }
        }
        subject_names
    }

    /// Parses the policy's TLS options. `None` after reporting that one is invalid.
    fn options(&mut self, raw_options: &Options) -> Option<portcullis_model::TlsOptions> {
        let path = FieldPath::of("spec").field("options");
        let notes = &mut self.resolved.notes;
        match tls_options::parse_for_backends(raw_options, &self.view.engine().capabilities) {
            Ok(options) => {
                for key in &options.other_vendor_keys {
                    let message =
                        format!("the option {key} belongs to another implementation and is ignored");
                    notes.push(Finding::new(&TLS_OPTION_OF_OTHER_CONTROLLER, path.key(key), message));
                }
                for dropped in &options.dropped {
                    let message = format!("ignored, because the engine does not support it: {dropped}");
                    notes.push(Finding::new(&TLS_OPTION_IGNORED, path.clone(), message));
                }
                Some(options.options)
            }
            Err(errors) => {
                for error in errors {
                    self.reject(path.key(&error.key), format!("option {error}"));
                }
                None
            }
        }
    }
}

/// Loads the referenced CA certificates. Returns them, if any could be loaded, and the references that do not
/// resolve.
pub(super) fn load_ca_refs(
    view: &View<'_>,
    owner: &ObjectKey,
    references: &[LocalObjectRef],
    path: &FieldPath,
) -> (Option<Trust>, Vec<Finding>) {
    let mut bundles = Vec::new();
    let mut unresolved = Vec::new();
    for (index, reference) in references.iter().enumerate() {
        match ca_bundle(view, owner, reference) {
            Ok(ca_bundle) => bundles.push(ca_bundle),
            Err((cause, message)) => unresolved.push(Finding::new(cause, path.index(index), message)),
        }
    }
    (CaSet::new(bundles).map(|set| Trust::Given(Arc::new(set))), unresolved)
}

/// Loads the CA certificates of a reference in the namespace of `owner`. The error has a finding's cause and message.
fn ca_bundle(
    view: &View<'_>,
    owner: &ObjectKey,
    reference: &LocalObjectRef,
) -> Result<Arc<CaBundle>, (&'static Cause, String)> {
    let kind_name = reference.kind.as_str();
    let name = reference.name.shared();
    let Some(kind) = ca_bundles::kind_of(view, reference.group.as_str(), kind_name) else {
        let message = format!("{kind_name} {name} is not a kind that can hold CA certificates");
        return Err((&UNSUPPORTED_BACKEND_CA_KIND, message));
    };

    let object = ObjectKey::new(kind, &owner.namespace, name);
    (*view.get(&CaBundleOf { object })).clone().map_err(|why| (&INVALID_BACKEND_CA_REF, why))
}
