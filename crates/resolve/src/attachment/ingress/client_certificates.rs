//! The `auth-tls-` annotations, with which an Ingress requires client certificates (mTLS) for a whole host.

use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_api::ingress::Annotation;
use portcullis_model::{
    CaSet, CertificateChecks, ClientCertificateCheck, ClientMode, ClientValidation, Filter, Template,
    TemplatePart,
};

use super::paths::search;
use super::reader::{AnnotationReader, Setting};
use super::variables;
use crate::base::origin::origin;
use crate::references::ca_bundles::{CRL_KEY, CaBundleOf, entry, revocation_lists};

/// How a host checks client certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HostClientAuth {
    /// Makes the TLS handshake ask for a certificate and verify it. The handshake succeeds whatever the result, so that the
    /// client can be given an HTTP error or a redirect.
    pub(super) validation: Arc<ClientValidation>,
    /// Enforces the result of that check on each request.
    pub(super) filter: Filter,
}

/// Reads the `auth-tls-` annotations. `None` if they ask for no certificate, or after reporting an error.
pub(super) fn read(reader: &mut AnnotationReader<'_>) -> Option<HostClientAuth> {
    let verify = reader.get(Annotation::AuthTlsVerifyClient);
    let subject = reader.get(Annotation::AuthTlsMatchCn);
    let secret_name = reader.get(Annotation::AuthTlsSecret);
    let mode = match &verify {
        None => ClientMode::AllowValidOnly,
        Some(verify) => match verify.text {
            "on" => ClientMode::AllowValidOnly,
            "optional" => ClientMode::VerifyIfGiven,
            "optional_no_ca" => ClientMode::AllowInsecureFallback,
            "off" if subject.is_none() => return None,
            _ => {
                let problem = "it must be on, optional or optional_no_ca, or off without auth-tls-match-cn";
                return reader.invalid(verify, problem);
            }
        },
    };
    let Some(secret_name) = secret_name else {
        // If neither of the other two annotations is set, the Ingress asks for no certificate, and `?` returns `None`.
        // Otherwise the one that is set lacks its Secret.
        let setting_without_secret = verify.or(subject)?;
        return reader.invalid(&setting_without_secret, "it needs auth-tls-secret");
    };

    let error_page = error_page(reader);
    let passes_certificate = reader.is_on(Annotation::AuthTlsPassCertificateToUpstream, false);
    let secret = reader.object(&secret_name, Kind::Secret)?;
    let ignores_case = false;
    let filter = Filter::ClientCertificate(Arc::new(ClientCertificateCheck {
        secret: origin(&secret),
        mode,
        error_page,
        subject: subject.and_then(|value| reader.valid(&value, search(value.text, ignores_case))),
        passes_certificate,
    }));

    let view = reader.validator.view;
    let has_crls = entry(view, &secret, CRL_KEY).is_ok();
    let crls =
        if has_crls { reader.valid(&secret_name, revocation_lists(view, &secret))? } else { Vec::new() };
    let checks = Arc::new(CertificateChecks { crls, ..CertificateChecks::default() });
    let authorities = authorities(reader, &secret_name)?;

    // The handshake lets every client through. The mode that the user chose is enforced by `filter`.
    let validation =
        Arc::new(ClientValidation { mode: ClientMode::AllowInsecureFallback, authorities, checks });
    Some(HostClientAuth { validation, filter })
}

/// The URL of `auth-tls-error-page`, to which a client without a valid certificate is redirected.
fn error_page(reader: &mut AnnotationReader<'_>) -> Option<Template> {
    let value = reader.get(Annotation::AuthTlsErrorPage)?;
    let parsed = variables::parse_for_ingress(reader, value.text);
    let url = reader.valid(&value, parsed)?;
    // A `Variable` part gets its value from the directives of a snippet. The certificate is checked before those run, so
    // the value would be missing.
    if url.0.iter().any(|part| matches!(part, TemplatePart::Variable(_))) {
        return reader.ignored(&value, "one of its variables is supported only in a snippet");
    }
    Some(url)
}

/// The CAs in the Secret that `secret_name` names. `None` after reporting an error.
pub(super) fn authorities(
    reader: &mut AnnotationReader<'_>,
    secret_name: &Setting<'_>,
) -> Option<Arc<CaSet>> {
    let object = reader.object(secret_name, Kind::Secret)?;
    let loaded = Result::clone(&reader.validator.view.get(&CaBundleOf { object }));
    let bundle = reader.valid(secret_name, loaded)?;
    match CaSet::new(vec![bundle]) {
        Some(set) => Some(Arc::new(set)),
        None => reader.invalid(secret_name, "it has no CA"),
    }
}
