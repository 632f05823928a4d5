//! The `auth-tls-` annotations: mTLS for a whole host.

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

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HostClientAuth {
    /// For the handshake, which any client passes.
    pub(super) validation: Arc<ClientValidation>,
    pub(super) filter: Filter,
}

pub(super) fn read(reader: &mut AnnotationReader<'_>) -> Option<HostClientAuth> {
    let verify = reader.get(Annotation::AuthTlsVerifyClient);
    let subject = reader.get(Annotation::AuthTlsMatchCn);
    let named = reader.get(Annotation::AuthTlsSecret);
    let mode = match verify.as_ref().map_or("on", |value| value.text) {
        "on" => ClientMode::AllowValidOnly,
        "optional" => ClientMode::VerifyIfGiven,
        "optional_no_ca" => ClientMode::AllowInsecureFallback,
        "off" if subject.is_none() => return None,
        _ => {
            return reader.invalid(
                &verify?,
                "it must be on, optional or optional_no_ca, or off without auth-tls-match-cn",
            );
        }
    };
    let Some(named) = named else { return reader.invalid(&verify.or(subject)?, "it needs auth-tls-secret") };
    let error_page = error_page(reader);
    let passes_certificate = reader.is_on(Annotation::AuthTlsPassCertificateToUpstream, false);
    let secret = reader.object(&named, Kind::Secret)?;
    let view = reader.validator.view;
    let filter = Filter::ClientCertificate(Arc::new(ClientCertificateCheck {
        secret: origin(&secret),
        mode,
        error_page,
        subject: subject.and_then(|value| reader.valid(&value, search(value.text, false))),
        passes_certificate,
    }));
    let crls = entry(view, &secret, CRL_KEY).map_or(Ok(Vec::new()), |_| revocation_lists(view, &secret));
    let checks =
        Arc::new(CertificateChecks { crls: reader.valid(&named, crls)?, ..CertificateChecks::default() });
    let authorities = authorities(reader, &named)?;
    let validation =
        Arc::new(ClientValidation { mode: ClientMode::AllowInsecureFallback, authorities, checks });
    Some(HostClientAuth { validation, filter })
}

fn error_page(reader: &mut AnnotationReader<'_>) -> Option<Template> {
    let value = reader.get(Annotation::AuthTlsErrorPage)?;
    let parsed = variables::of_ingress(reader, value.text);
    let url = reader.valid(&value, parsed)?;
    // The certificate is checked before any directive runs.
    if url.0.iter().any(|part| matches!(part, TemplatePart::Variable(_))) {
        return reader.ignored(&value, "one of its variables is supported only in a snippet");
    }
    Some(url)
}

/// The CAs of the Secret that a value names.
pub(super) fn authorities(reader: &mut AnnotationReader<'_>, named: &Setting<'_>) -> Option<Arc<CaSet>> {
    let object = reader.object(named, Kind::Secret)?;
    let bundle = Result::clone(&reader.validator.view.get(&CaBundleOf { object }));
    let set = CaSet::new(vec![reader.valid(named, bundle)?]);
    set.map(Arc::new).or_else(|| reader.invalid(named, "it has no CA"))
}
