//! [`BackendTlsPolicy`].

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    cel::{policies, references},
    hostname::{Hostname, PreciseHostname},
    patterns::{URI, WELL_KNOWN_CA},
    references::{LocalObjectRef, PolicyTargetRef},
    resource::resource,
    schema::{RequiredField, object, open_enum},
    status::PolicyStatus,
    text::{TextLimits, text},
};

resource! {
    /// Configures TLS to backends. Source: GEP-1897.
    pub struct BackendTlsPolicy: BackendTlsPolicy {
        spec: BackendTlsPolicySpec,
        status: PolicyStatus,
    }
}

object! {
    /// The backends, and how their certificates are validated.
    #[derive(Eq)]
    pub struct BackendTlsPolicySpec {
        /// The backends.
        pub target_refs as "targetRefs": Vec<PolicyTargetRef> [
            .items(1, 16).rules(references::TARGETS)
        ] = RequiredField,
        /// How their certificates are validated.
        pub validation: BackendTlsValidation,
        /// Implementation-specific options.
        pub options: BTreeMap<Arc<str>, Arc<str>> [.max_properties(16).max_length(4096)],
    }
}

object! {
    /// How backend certificates are validated.
    #[derive(Eq)]
    pub struct BackendTlsValidation {
        /// The CA certificates to verify them with.
        pub ca_certificate_refs as "caCertificateRefs": Vec<LocalObjectRef> [.items(1, 8)],
        /// A well-known set of CA certificates to use instead.
        pub well_known_ca_certificates as "wellKnownCACertificates":
            Option<WellKnownCaCertificates>,
        /// The server name (SNI). The certificate must match it, unless `subject_alt_names` is set.
        pub hostname: PreciseHostname,
        /// The names that the certificate must match instead.
        pub subject_alt_names as "subjectAltNames": Vec<SubjectAltName> [.max_items(5)],
    }
    rules &[&policies::ONE_CA_SOURCE]
}

open_enum! {
    /// Well-known sets of CA certificates.
    pub enum WellKnownCaCertificates limits TextLimits::NONE.min_length(1).max_length(253).pattern(&WELL_KNOWN_CA); {
        /// The operating system's trust store.
        System = "System",
    }
}

text! {
    /// A URI with scheme and authority.
    pub struct Uri { min_length: 1, max_length: 253, pattern: &URI }
}

object! {
    /// A subject alternative name.
    #[derive(Eq)]
    pub struct SubjectAltName {
        /// Which of the fields applies.
        pub name_type as "type": SubjectAltNameType,
        /// A DNS name, optionally with a wildcard.
        pub hostname: Option<Hostname>,
        /// A URI, such as a SPIFFE ID.
        pub uri: Option<Uri>,
    }
    rules policies::SUBJECT_ALT_NAME
}

open_enum! {
    /// The types of subject alternative names.
    pub enum SubjectAltNameType {
        /// `hostname` applies.
        Hostname = "Hostname",
        /// `uri` applies.
        Uri = "URI",
    }
}
