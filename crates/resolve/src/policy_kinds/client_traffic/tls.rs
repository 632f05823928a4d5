//! Converts a ClientTrafficPolicy's `tls`: handshake options and the validation of client certificates.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use portcullis_api::backend::TlsFingerprint;
use portcullis_api::client_traffic_policy::tls::{
    ClientCertificateMode, ClientCertificateValidation, ClientTls, OtherNameMatch, RevocationLists,
    SubjectAltNames,
};
use portcullis_api::envoy_proxy::telemetry::metrics::StringMatch as ApiStringMatch;
use portcullis_api::references::SecretObjectRef;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    CaSet, CertificateChecks, ClientMode, ClientTlsOptions, ClientValidation, SanKind, SanMatch,
    SessionResumption,
};

use crate::base::engine::Capability;
use crate::base::origin::namespace_or;
use crate::base::tls_options::of_backend::{self, RawOptions};
use crate::base::validator::Validator;
use crate::references::ca_bundles::{self, CaBundleOf};
use crate::references::grants::{Referrer, permits};

/// The settings that change how a listener terminates TLS.
#[derive(Debug, PartialEq)]
pub(super) struct TlsSettings {
    /// Versions, ciphers, curves and signature schemes, as the equivalent `tls.options` of a listener.
    pub(super) raw_options: RawOptions,
    /// The ALPN protocols, possibly none.
    pub(super) alpn: Option<Vec<Arc<str>>>,
    pub(super) clients: Option<Arc<ClientValidation>>,
}

pub(super) fn options(_: &mut Validator<'_>, _: &FieldPath, source: &ClientTls) -> ClientTlsOptions {
    // The CRD's default is no resumption, and it applies once `tls` is present.
    let kinds = source.session.as_ref().and_then(|session| session.resumption.as_ref());
    ClientTlsOptions {
        resumption: Some(SessionResumption {
            stateful: kinds.is_some_and(|kinds| kinds.stateful.is_some()),
            stateless: kinds.is_some_and(|kinds| kinds.stateless.is_some()),
        }),
        ja3: source.fingerprints.contains(&TlsFingerprint::Ja3),
        ja4: source.fingerprints.contains(&TlsFingerprint::Ja4),
    }
}

pub(super) fn settings(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    policy: &ObjectKey,
    source: &ClientTls,
) -> TlsSettings {
    // `options` and `from_client_policy` read the skipped fields.
    let ClientTls {
        min_version: _,
        max_version: _,
        ciphers: _,
        ecdh_curves: _,
        signature_algorithms: _,
        alpn_protocols,
        fingerprints: _,
        client_validation,
        session: _,
    } = source;
    let validation = client_validation.as_ref();
    TlsSettings {
        raw_options: of_backend::from_client_policy(source),
        alpn: alpn_protocols.clone(),
        clients: validation.and_then(|source| {
            self::client_validation(validator, &path.field("clientValidation"), policy, source)
        }),
    }
}

fn client_validation(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    policy: &ObjectKey,
    source: &ClientCertificateValidation,
) -> Option<Arc<ClientValidation>> {
    if source.optional == Some(true) {
        validator.deprecated(&path.field("optional"), "mode");
    }
    let mode = match &source.mode {
        None if source.optional == Some(true) => ClientMode::VerifyIfGiven,
        None | Some(ClientCertificateMode::RequireAndVerify) => ClientMode::AllowValidOnly,
        Some(ClientCertificateMode::VerifyIfGiven) => ClientMode::VerifyIfGiven,
        Some(ClientCertificateMode::RequireAny) => ClientMode::RequireAny,
        Some(ClientCertificateMode::Request) => ClientMode::AllowInsecureFallback,
        Some(ClientCertificateMode::Other(other)) => return validator.unknown(&path.field("mode"), other),
    };
    let references = path.field("caCertificateRefs");
    let bundles = validator.each(&references, &source.ca_certificate_refs, |validator, path, reference| {
        let object = referent(validator, path, policy, reference)?;
        Result::clone(&validator.view.get(&CaBundleOf { object }))
            .map_or_else(|why| validator.invalid(path, why), Some)
    });
    let checks = checks(validator, path, policy, source);
    let verifies = matches!(mode, ClientMode::AllowValidOnly | ClientMode::VerifyIfGiven);
    if verifies && source.ca_certificate_refs.is_empty() {
        return validator.invalid(&references, "a CA is required to verify client certificates");
    }
    if !verifies && checks != CertificateChecks::default() {
        return validator.invalid(
            &path.field("mode"),
            "it accepts any certificate, so names, hashes and CRLs could not be enforced",
        );
    }
    let names_certificates = !(checks.subject_alt_names.is_empty()
        && checks.certificate_hashes.is_empty()
        && checks.spki_hashes.is_empty());
    if mode == ClientMode::VerifyIfGiven
        && names_certificates
        && !validator.view.engine().has(Capability::OptionalNamedCertificates)
    {
        validator.ignored(
            &path.field("mode"),
            "with names or hashes, Envoy also rejects clients without a certificate",
        );
    }
    let authorities = Arc::new(CaSet::new(bundles).unwrap_or_else(CaSet::empty));
    Some(Arc::new(ClientValidation { mode, authorities, checks: Arc::new(checks) }))
}

/// The object that a reference names. The grant is checked first, so that a reference without one reveals nothing.
fn referent(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    policy: &ObjectKey,
    reference: &SecretObjectRef,
) -> Option<ObjectKey> {
    let (group, kind, name) = (reference.group.as_str(), reference.kind.as_str(), reference.name.as_str());
    let namespace = namespace_or(reference.namespace.as_ref(), &policy.namespace);
    let known = ca_bundles::kind_of(validator.view, group, kind);
    if known.is_none_or(Kind::is_namespaced)
        && !permits(validator.view, &Referrer::from_key(policy), group, kind, &namespace, name)
    {
        return validator.not_permitted(path, format_args!("{kind} {namespace}/{name}"), &namespace);
    }
    let known = known.or_else(|| validator.invalid(path, format_args!("{kind} is not a supported kind")))?;
    Some(ObjectKey::new(known, namespace, reference.name.shared()))
}

fn checks(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    policy: &ObjectKey,
    source: &ClientCertificateValidation,
) -> CertificateChecks {
    // `client_validation` reads the skipped fields.
    let ClientCertificateValidation {
        mode: _,
        optional: _,
        ca_certificate_refs: _,
        allow_expired_certificate,
        spki_hashes,
        certificate_hashes,
        subject_alt_names,
        crl,
    } = source;
    let mut hashes = |field, texts: &[Arc<str>], encoding, decode: fn(&str) -> Option<Vec<u8>>| {
        validator.each(&path.field(field), texts, |validator, path, text| {
            let hash = decode(text).and_then(|bytes| bytes.try_into().ok());
            hash.or_else(|| validator.invalid(path, format_args!("it is not a SHA-256 hash in {encoding}")))
        })
    };
    let certificate_hashes = hashes("certificateHashes", certificate_hashes, "hexadecimal", from_hex);
    let spki_hashes = hashes("spkiHashes", spki_hashes, "base64", |text| BASE64.decode(text).ok());
    let crl_references =
        crl.as_ref().map_or(&[][..], |RevocationLists { refs, only_verify_leaf_certificate: _ }| refs);
    let crls = validator.each(&path.fields("crl.refs"), crl_references, |validator, path, reference| {
        let object = referent(validator, path, policy, reference)?;
        let lists = ca_bundles::revocation_lists(validator.view, &object);
        lists.map_or_else(|why| validator.invalid(path, why), Some)
    });
    let names = subject_alt_names.as_ref();
    CertificateChecks {
        subject_alt_names: names
            .map(|names| san_matches(validator, &path.field("subjectAltNames"), names))
            .unwrap_or_default(),
        certificate_hashes,
        spki_hashes,
        crls: crls.concat(),
        crl_leaf_only: crl.as_ref().is_some_and(|crl| crl.only_verify_leaf_certificate == Some(true)),
        allow_expired: *allow_expired_certificate == Some(true),
    }
}

/// Decodes hexadecimal digits, with or without the colons that `openssl x509 -fingerprint` prints.
fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits: Vec<u32> =
        text.chars().filter(|c| *c != ':').map(|c| c.to_digit(16)).collect::<Option<_>>()?;
    let (pairs, []) = digits.as_chunks::<2>() else { return None };
    pairs.iter().map(|[high, low]| u8::try_from(high * 16 + low).ok()).collect()
}

fn san_matches(validator: &mut Validator<'_>, path: &FieldPath, source: &SubjectAltNames) -> Vec<SanMatch> {
    let SubjectAltNames { dns_names, email_addresses, ip_addresses, uris, other_names } = source;
    let mut matches = Vec::new();
    for (field, kind, names) in [
        ("dnsNames", SanKind::Dns, dns_names),
        ("emailAddresses", SanKind::Email, email_addresses),
        ("ipAddresses", SanKind::IpAddress, ip_addresses),
        ("uris", SanKind::Uri, uris),
    ] {
        let values = validator.each(&path.field(field), names, Validator::string_match);
        matches.extend(values.into_iter().map(|value| SanMatch { kind: kind.clone(), value }));
    }
    matches.extend(validator.each(
        &path.field("otherNames"),
        other_names,
        |validator, path, OtherNameMatch { oid, match_type, value }| {
            if !oid.contains('.') || oid.split('.').any(|arc| arc.parse::<u64>().is_err()) {
                return validator.invalid(&path.field("oid"), "it is not an OID in dotted form");
            }
            let condition = ApiStringMatch { match_type: match_type.clone(), value: Arc::clone(value) };
            Some(SanMatch {
                kind: SanKind::Other(Arc::clone(oid)),
                value: validator.string_match(path, &condition)?,
            })
        },
    ));
    matches
}
