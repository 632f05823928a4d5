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
    /// The ALPN protocols. `None` keeps the listener's default, and an empty list turns ALPN off.
    pub(super) alpn: Option<Vec<Arc<str>>>,
    /// How client certificates are validated. `None` if the policy does not ask for them.
    pub(super) clients: Option<Arc<ClientValidation>>,
}

/// The TLS options that belong to a listener's client options: session resumption and fingerprints. Nothing here can be
/// invalid. The unused parameters give this function the same signature as the other converters of a policy's blocks.
pub(super) fn options(_: &mut Validator<'_>, _: &FieldPath, source: &ClientTls) -> ClientTlsOptions {
    // The CRD documents that resumption is off by default. We apply that default as soon as a policy has `tls`.
    let resumption = source.session.as_ref().and_then(|session| session.resumption.as_ref());

    ClientTlsOptions {
        resumption: Some(SessionResumption {
            stateful: resumption.is_some_and(|resumption| resumption.stateful.is_some()),
            stateless: resumption.is_some_and(|resumption| resumption.stateless.is_some()),
        }),
        ja3: source.fingerprints.contains(&TlsFingerprint::Ja3),
        ja4: source.fingerprints.contains(&TlsFingerprint::Ja4),
    }
}

/// Converts the `tls` at `path` of the ClientTrafficPolicy `policy`.
pub(super) fn settings(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    policy: &ObjectKey,
    source: &ClientTls,
) -> TlsSettings {
    // Every field is named, so that a new one cannot be forgotten. `options` and `from_client_policy` read those that are
    // skipped here.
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

    let raw_options = of_backend::from_client_policy(source);
    let clients = match client_validation {
        Some(validation) => {
            self::client_validation(validator, &path.field("clientValidation"), policy, validation)
        }
        None => None,
    };

    TlsSettings { raw_options, alpn: alpn_protocols.clone(), clients }
}

/// Converts `tls.clientValidation`. Returns `None` after reporting an error that leaves nothing to validate with.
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

    let references_path = path.field("caCertificateRefs");
    let bundles =
        validator.each(&references_path, &source.ca_certificate_refs, |validator, path, reference| {
            let object = referenced_object(validator, path, policy, reference)?;
            match Result::clone(&validator.view.get(&CaBundleOf { object })) {
                Ok(bundle) => Some(bundle),
                Err(why) => validator.invalid(path, why),
            }
        });
    let checks = certificate_checks(validator, path, policy, source);

    let verifies_certificates = matches!(mode, ClientMode::AllowValidOnly | ClientMode::VerifyIfGiven);
    if verifies_certificates && source.ca_certificate_refs.is_empty() {
        return validator.invalid(&references_path, "a CA is required to verify client certificates");
    }
    if !verifies_certificates && checks != CertificateChecks::default() {
        return validator.invalid(
            &path.field("mode"),
            "it accepts any certificate, so names, hashes and CRLs could not be enforced",
        );
    }

    let has_names_or_hashes = !checks.subject_alt_names.is_empty()
        || !checks.certificate_hashes.is_empty()
        || !checks.spki_hashes.is_empty();
    if mode == ClientMode::VerifyIfGiven
        && has_names_or_hashes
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

/// The object that a reference to a CA or a revocation list names. Returns `None` after reporting an error.
///
/// The ReferenceGrant is checked first, before the kind is reported or the object is read. Otherwise the error would tell
/// a user without a grant whether an object exists in another namespace.
fn referenced_object(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    policy: &ObjectKey,
    reference: &SecretObjectRef,
) -> Option<ObjectKey> {
    let group = reference.group.as_str();
    let kind = reference.kind.as_str();
    let name = reference.name.as_str();
    let namespace = namespace_or(reference.namespace.as_ref(), &policy.namespace);
    let supported_kind = ca_bundles::kind_of(validator.view, group, kind);

    // Only a supported kind without a namespace, such as a ClusterTrustBundle, needs no grant.
    let needs_grant = supported_kind.is_none_or(Kind::is_namespaced);
    if needs_grant && !permits(validator.view, &Referrer::from_key(policy), group, kind, &namespace, name) {
        return validator.not_permitted(path, format_args!("{kind} {namespace}/{name}"), &namespace);
    }

    let Some(supported_kind) = supported_kind else {
        return validator.invalid(path, format_args!("{kind} is not a supported kind"));
    };
    Some(ObjectKey::new(supported_kind, namespace, reference.name.shared()))
}

/// What a client's certificate is checked for besides its CA: names, hashes, revocation and expiry.
fn certificate_checks(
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

    let certificate_hashes = sha256_hashes(
        validator,
        &path.field("certificateHashes"),
        certificate_hashes,
        "hexadecimal",
        from_hex,
    );
    let spki_hashes = sha256_hashes(validator, &path.field("spkiHashes"), spki_hashes, "base64", from_base64);

    let crl_references = match crl {
        Some(RevocationLists { refs, only_verify_leaf_certificate: _ }) => refs.as_slice(),
        None => &[],
    };
    let crls = validator.each(&path.fields("crl.refs"), crl_references, |validator, path, reference| {
        let object = referenced_object(validator, path, policy, reference)?;
        match ca_bundles::revocation_lists(validator.view, &object) {
            Ok(lists) => Some(lists),
            Err(why) => validator.invalid(path, why),
        }
    });

    let subject_alt_names = match subject_alt_names {
        Some(names) => san_matches(validator, &path.field("subjectAltNames"), names),
        None => Vec::new(),
    };

    CertificateChecks {
        subject_alt_names,
        certificate_hashes,
        spki_hashes,
        crls: crls.concat(),
        crl_leaf_only: crl.as_ref().is_some_and(|crl| crl.only_verify_leaf_certificate == Some(true)),
        allow_expired: *allow_expired_certificate == Some(true),
    }
}

/// Decodes a list of SHA-256 hashes, and reports the malformed ones. `encoding` names what `decode` reads.
fn sha256_hashes(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    texts: &[Arc<str>],
    encoding: &str,
    decode: fn(&str) -> Option<Vec<u8>>,
) -> Vec<[u8; 32]> {
    validator.each(path, texts, |validator, path, text| {
        let hash = decode(text).and_then(|bytes| bytes.try_into().ok());
        if hash.is_none() {
            return validator.invalid(path, format_args!("it is not a SHA-256 hash in {encoding}"));
        }
        hash
    })
}

fn from_base64(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text).ok()
}

/// Decodes hexadecimal digits, with or without the colons that `openssl x509 -fingerprint` prints.
fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits: Vec<u32> =
        text.chars().filter(|c| *c != ':').map(|c| c.to_digit(16)).collect::<Option<_>>()?;
    let (pairs, unpaired) = digits.as_chunks::<2>();
    if !unpaired.is_empty() {
        return None;
    }
    pairs.iter().map(|[high, low]| u8::try_from(high * 16 + low).ok()).collect()
}

/// Converts `subjectAltNames` to one list of matches, without the invalid entries.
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

    matches.extend(validator.each(&path.field("otherNames"), other_names, other_name_match));
    matches
}

/// Converts a match for a subject alternative name of the type `otherName`, which an OID identifies.
fn other_name_match(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &OtherNameMatch,
) -> Option<SanMatch> {
    let OtherNameMatch { oid, match_type, value } = source;
    let is_dotted_oid = oid.contains('.') && oid.split('.').all(|arc| arc.parse::<u64>().is_ok());
    if !is_dotted_oid {
        return validator.invalid(&path.field("oid"), "it is not an OID in dotted form");
    }

    let condition = ApiStringMatch { match_type: match_type.clone(), value: Arc::clone(value) };
    let value = validator.string_match(path, &condition)?;
    Some(SanMatch { kind: SanKind::Other(Arc::clone(oid)), value })
}
