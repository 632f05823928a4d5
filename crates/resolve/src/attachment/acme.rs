//! Automatic certificates (ACME, RFC 8555).
//!
//! As with [`downloads`](crate::references::downloads), reading a certificate's report from the store is the request for it: the
//! controller obtains what [`Resolver::acme_requests`](crate::Resolver::acme_requests) lists. Its reports become ordinary
//! parts of the model: certificates here, and routes in [`http_challenges`].

pub(crate) mod http_challenges;

use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
use portcullis_model::{Certificate, HostPattern, Origin};
use portcullis_store::{AcmeChallenge, AcmeRequest, AcmeState, ExternalAccount, KeyedChain, ServerTrust};

use crate::attachment::gateways::{is_eligible, parent_of};
use crate::attachment::listener_acceptance::{Decision, Decisions};
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners};
use crate::base::causes::{
    ACME_FAILED, ACME_IN_CLUSTER, ACME_LACKS_HTTP_LISTENER, ACME_LISTENER_UNFIT, ACME_PENDING,
    ACME_RENEWAL_FAILED, ACME_SKIPPED, Cause,
};
use crate::base::engine::Source;
use crate::base::finding::Finding;
use crate::base::protocol::Protocol;
use crate::base::tls_options::AcmeOptions;
use crate::base::view::View;
use crate::references::ca_bundles::CaBundleOf;

/// What ACME contributes to a listener.
#[derive(Debug, Default)]
pub(crate) struct AcmeOutcome {
    pub(crate) certificate: Option<Arc<Certificate>>,
    /// The certificate of a pending TLS-ALPN-01 challenge.
    pub(crate) challenge: Option<Arc<Certificate>>,
    /// Why there is no certificate, or why it is not renewed.
    pub(crate) finding: Option<Finding>,
}

impl AcmeOutcome {
    fn without_certificate(finding: Finding) -> AcmeOutcome {
        AcmeOutcome { finding: Some(finding), ..AcmeOutcome::default() }
    }

    /// Whether the certificate counts as issued, because the command contacts no CA.
    pub(crate) fn is_skipped(&self) -> bool {
        self.finding.as_ref().is_some_and(|finding| finding.cause == &ACME_SKIPPED)
    }
}

/// Asks for the certificate of the listener with this index, if its options say so and it is accepted.
pub(crate) fn outcome(
    view: &View<'_>,
    owner: &ObjectKey,
    (index, listener): (usize, &DeclaredListener),
) -> AcmeOutcome {
    let Some(options) = listener.tls.as_ref().and_then(|tls| tls.acme.as_ref()) else {
        return AcmeOutcome::default();
    };
    let Some(gateway) = parent_of(view, owner) else { return AcmeOutcome::default() };
    let path = listener.path.fields("tls.options");
    let (request, reference_error) = match request(view, (owner, gateway), listener, options) {
        Ok((request, reference_error)) => (Arc::new(request), reference_error),
        Err((cause, message)) => return AcmeOutcome::without_certificate(Finding::new(cause, path, message)),
    };
    let reference_finding = reference_error.map(|why| Finding::new(&ACME_LISTENER_UNFIT, path.clone(), why));
    // An order for a listener that is not served would only use up the CA's rate limits.
    let decisions = view.get(&Decisions { owner: owner.clone() });
    if decisions.get(index) != Some(&Decision::Accepted) || !is_eligible(view, &request.gateway) {
        return AcmeOutcome { finding: reference_finding, ..AcmeOutcome::default() };
    }
    let mut outcome = match view.acme_state(&request) {
        Some(state) => from_state(&request, state, path.clone()),
        None if view.engine().assume_bound => {
            let message = format!("the certificate for {} was not ordered", request.hostname);
            AcmeOutcome::without_certificate(Finding::new(&ACME_SKIPPED, path.clone(), message))
        }
        None => from_state(&request, &AcmeState::default(), path.clone()),
    };
    if reference_finding.is_some() {
        outcome.finding = reference_finding;
    } else if request.challenge.is_none() {
        let message =
            format!("no HTTP listener can respond to the http-01 challenge for {}", request.hostname);
        outcome.finding = Some(Finding::new(&ACME_LACKS_HTTP_LISTENER, path, message));
    }
    outcome
}

/// What to order for a listener, and why its CA bundle or external account cannot be used; or why it can have no certificate at all.
///
/// Without those, the request has no challenge: a stored certificate stays in service, and no CA is contacted.
fn request(
    view: &View<'_>,
    (owner, gateway): (&ObjectKey, ObjectKey),
    listener: &DeclaredListener,
    options: &AcmeOptions,
) -> Result<(AcmeRequest, Option<String>), (&'static Cause, String)> {
    if view.engine().source != Source::Files {
        return Err((&ACME_IN_CLUSTER, "acmeDirectory has no effect in a cluster: use cert-manager".into()));
    }
    let hostname = orderable_hostname(listener, options).map_err(|why| (&ACME_LISTENER_UNFIT, why.into()))?;
    let trust = trust(view, owner, options).map_err(|why| format!("acmeCABundle: {why}"));
    let account =
        options.external_account.as_ref().map(|name| external_account(view, owner, name)).transpose();
    let account = account.map_err(|why| format!("acmeExternalAccount: {why}"));
    let reference_error = trust.as_ref().err().or(account.as_ref().err()).cloned();
    let can_respond = options.challenge == AcmeChallenge::TlsAlpn01
        || [owner, &gateway].into_iter().any(|owner| has_http_listener(view, owner, hostname));
    let request = AcmeRequest {
        gateway,
        hostname: hostname.into(),
        directory: Arc::clone(&options.directory),
        trust: trust.unwrap_or(ServerTrust::Given(Vec::new())),
        email: options.email.clone(),
        external_account: account.unwrap_or_default(),
        challenge: (can_respond && reference_error.is_none()).then_some(options.challenge),
    };
    Ok((request, reference_error))
}

/// The CAs that verify the directory's server, or why the bundle cannot be used.
fn trust(view: &View<'_>, owner: &ObjectKey, options: &AcmeOptions) -> Result<ServerTrust, String> {
    let Some(name) = &options.ca_bundle else { return Ok(ServerTrust::System) };
    let object = ObjectKey::new(Kind::ConfigMap, Arc::clone(&owner.namespace), Arc::clone(name));
    let bundle = (*view.get(&CaBundleOf { object })).clone()?;
    Ok(ServerTrust::Given(bundle.certificates().map(|der| der.to_vec()).collect()))
}

/// The credentials in a Secret. CAs give the key in base64url.
fn external_account(view: &View<'_>, owner: &ObjectKey, name: &Arc<str>) -> Result<ExternalAccount, String> {
    let key = ObjectKey::new(Kind::Secret, Arc::clone(&owner.namespace), Arc::clone(name));
    let Some(Object::Secret(secret)) = view.object(&key) else { return Err(format!("{key} does not exist")) };
    let text = |entry: &str| {
        let value = secret.data.iter().find(|(other, _)| ***other == *entry).map(|(_, value)| value.expose());
        let text =
            value.and_then(|value| str::from_utf8(value).ok()).map(str::trim).filter(|text| !text.is_empty());
        text.ok_or_else(|| format!("{key} has no value under the key {entry}"))
    };
    let hmac_key = BASE64_URL_SAFE_NO_PAD
        .decode(text("hmac-key")?.trim_end_matches('=').replace('+', "-").replace('/', "_"));
    let hmac_key = hmac_key.map_err(|_| format!("the hmac-key of {key} is not base64url"))?;
    Ok(ExternalAccount { key_id: text("key-id")?.into(), hmac_key: hmac_key.into() })
}

/// The name to order a certificate for, or what is wrong with the listener.
fn orderable_hostname<'l>(
    listener: &'l DeclaredListener,
    options: &AcmeOptions,
) -> Result<&'l str, &'static str> {
    if listener.tls.as_ref().is_some_and(|tls| !tls.certificates.is_empty()) {
        return Err("acmeDirectory and certificateRefs exclude each other: only certificateRefs is used");
    }
    if options.challenge == AcmeChallenge::TlsAlpn01 && listener.protocol == Some(Protocol::Tls) {
        return Err("tls-alpn-01 needs an HTTPS listener: use http-01");
    }
    match &listener.hostname {
        HostPattern::Exact(name) if name.as_str().parse::<std::net::IpAddr>().is_ok() => {
            Err("an ACME certificate needs a DNS name as the listener's hostname, not an IP address")
        }
        HostPattern::Exact(name) => Ok(name.as_str()),
        HostPattern::Suffix(_) => {
            Err("a wildcard hostname needs the dns-01 challenge, which is not supported")
        }
        HostPattern::Any => Err("an ACME certificate needs the listener's hostname"),
    }
}

fn has_http_listener(view: &View<'_>, owner: &ObjectKey, hostname: &str) -> bool {
    let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
    let decisions = view.get(&Decisions { owner: owner.clone() });
    listeners.iter().zip(decisions.iter()).any(|(listener, decision)| {
        *decision == Decision::Accepted
            && listener.protocol == Some(Protocol::Http)
            && listener.hostname.matches(hostname)
    })
}

fn from_state(request: &AcmeRequest, state: &AcmeState, path: FieldPath) -> AcmeOutcome {
    let AcmeRequest { hostname, directory, .. } = request;
    // The controller reports only certificates that it has parsed.
    let parse = |kind: &str, KeyedChain(pem): &KeyedChain| {
        let origin =
            Origin { kind: kind.into(), namespace: request.issuer().into(), name: Arc::clone(hostname) };
        Certificate::parse(origin, pem.as_bytes(), pem.as_bytes()).ok().map(Arc::new)
    };
    let certificate = state.certificate.as_ref().and_then(|pem| parse("ACMECertificate", pem));
    let challenge = state.challenge_certificate.as_ref().and_then(|pem| parse("ACMEChallenge", pem));
    let problem = match (&certificate, &state.error) {
        (Some(_), None) => None,
        (Some(_), Some(error)) => {
            Some((&ACME_RENEWAL_FAILED, format!("cannot renew the certificate for {hostname}: {error}")))
        }
        (None, Some(error)) => {
            Some((&ACME_FAILED, format!("cannot obtain a certificate for {hostname}: {error}")))
        }
        (None, None) => {
            Some((&ACME_PENDING, format!("ordering a certificate for {hostname} from {directory}")))
        }
    };
    let finding = problem.map(|(cause, message)| Finding::new(cause, path, message));
    AcmeOutcome { certificate, challenge, finding }
}
