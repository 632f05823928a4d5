//! Automatic certificates (ACME, RFC 8555).
//!
//! As with [`downloads`](crate::references::downloads), reading a certificate's report from the store is the request for it: the
//! controller obtains what [`Resolver::acme_requests`](crate::Resolver::acme_requests) lists. Its reports become ordinary
//! parts of the model: certificates here, and routes in [`http_challenges`].

mod credentials;
pub(crate) mod http_challenges;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Certificate, HostPattern, Origin};
use portcullis_store::{
    AcmeChallenge, AcmeKey, AcmeRequest, AcmeState, DnsChallenge, DnsChallenges, KeyedChain, ServerTrust,
};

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
use crate::base::tls_options::{AcmeOptions, Validation};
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
    let Order { request, dns, reference_error } = match order(view, (owner, gateway), listener, options) {
        Ok(order) => order,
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
    } else if request.challenge.is_none() && dns.is_none() {
        let message =
            format!("no HTTP listener can respond to the http-01 challenge for {}", request.hostname);
        outcome.finding = Some(Finding::new(&ACME_LACKS_HTTP_LISTENER, path, message));
    }
    outcome
}

/// How those of `requests` are validated that use DNS-01. Of several listeners with one request, the first decides.
pub(crate) fn dns_challenges(view: &View<'_>, requests: &BTreeSet<AcmeKey>) -> DnsChallenges {
    let candidates = requests.iter().filter(|request| request.challenge.is_none());
    let gateways: BTreeSet<&ObjectKey> = candidates.map(|request| &request.gateway).collect();

    let mut challenges = DnsChallenges::new();
    for gateway in gateways {
        for owner in [gateway.clone()].into_iter().chain(view.attached(Kind::ListenerSet, gateway)) {
            let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
            let decisions = view.get(&Decisions { owner: owner.clone() });
            for (listener, decision) in listeners.iter().zip(decisions.iter()) {
                let Some(options) = listener.tls.as_ref().and_then(|tls| tls.acme.as_ref()) else { continue };
                if *decision == Decision::Accepted
                    && let Ok(Order { request, dns: Some(dns), .. }) =
                        order(view, (&owner, gateway.clone()), listener, options)
                {
                    challenges.entry(request).or_insert(dns);
                }
            }
        }
    }
    challenges
}

/// What to order for a listener.
struct Order {
    request: AcmeKey,
    dns: Option<DnsChallenge>,
    /// Why its CA bundle or a Secret cannot be used. It has no challenge then: a stored certificate stays in service, and no CA
    /// is contacted.
    reference_error: Option<String>,
}

/// Fails if the listener can have no certificate at all.
fn order(
    view: &View<'_>,
    (owner, gateway): (&ObjectKey, ObjectKey),
    listener: &DeclaredListener,
    options: &AcmeOptions,
) -> Result<Order, (&'static Cause, String)> {
    if view.engine().source != Source::Files {
        return Err((&ACME_IN_CLUSTER, "acmeDirectory has no effect in a cluster: use cert-manager".into()));
    }
    let hostname = orderable_hostname(listener, options).map_err(|why| (&ACME_LISTENER_UNFIT, why.into()))?;
    let trust = trust(view, owner, options).map_err(|why| format!("acmeCABundle: {why}"));
    let account = options
        .external_account
        .as_ref()
        .map(|name| credentials::external_account(view, owner, name))
        .transpose();
    let account = account.map_err(|why| format!("acmeExternalAccount: {why}"));
    let mut reference_error = trust.as_ref().err().or(account.as_ref().err()).cloned();

    let mut challenge = None;
    let mut dns = None;
    match &options.validation {
        _ if reference_error.is_some() => {}
        Validation::Listener(wanted) => {
            let can_respond = *wanted == AcmeChallenge::TlsAlpn01
                || [owner, &gateway].into_iter().any(|owner| has_http_listener(view, owner, &hostname));
            challenge = can_respond.then_some(*wanted);
        }
        Validation::Dns(options) => match credentials::dns_provider(view, owner, options) {
            Ok(provider) => dns = Some(DnsChallenge::new(provider, options.resolvers.clone())),
            Err(why) => reference_error = Some(format!("acmeDNSSecret: {why}")),
        },
    }

    let request = AcmeRequest {
        gateway,
        hostname: hostname.into(),
        directory: Arc::clone(&options.directory),
        trust: trust.unwrap_or(ServerTrust::Given(Vec::new())),
        email: options.email.clone(),
        external_account: account.unwrap_or_default(),
        challenge,
    };
    Ok(Order { request: Arc::new(request), dns, reference_error })
}

/// The CAs that verify the directory's server, or why the bundle cannot be used.
fn trust(view: &View<'_>, owner: &ObjectKey, options: &AcmeOptions) -> Result<ServerTrust, String> {
    let Some(name) = &options.ca_bundle else { return Ok(ServerTrust::System) };
    let object = ObjectKey::new(Kind::ConfigMap, Arc::clone(&owner.namespace), Arc::clone(name));
    let bundle = (*view.get(&CaBundleOf { object })).clone()?;
    Ok(ServerTrust::Given(bundle.certificates().map(|der| der.to_vec()).collect()))
}

/// The name to order a certificate for, or what is wrong with the listener.
fn orderable_hostname(listener: &DeclaredListener, options: &AcmeOptions) -> Result<String, &'static str> {
    if listener.tls.as_ref().is_some_and(|tls| !tls.certificates.is_empty()) {
        return Err("acmeDirectory and certificateRefs exclude each other: only certificateRefs is used");
    }
    if options.validation == Validation::Listener(AcmeChallenge::TlsAlpn01)
        && listener.protocol == Some(Protocol::Tls)
    {
        return Err("tls-alpn-01 needs an HTTPS listener: use http-01");
    }

    let own = listener.hostname.to_string();
    if own.parse::<std::net::IpAddr>().is_ok() {
        return Err("an ACME certificate needs a DNS name as the listener's hostname, not an IP address");
    }
    match (&listener.hostname, &options.validation) {
        (HostPattern::Any, _) => Err("an ACME certificate needs the listener's hostname"),
        (HostPattern::Suffix(_), Validation::Listener(_)) => {
            Err("a wildcard hostname needs the dns-01 challenge")
        }
        (HostPattern::Exact(_), Validation::Listener(_)) => Ok(own),
        (_, Validation::Dns(dns)) => {
            let Some(wildcard) = &dns.wildcard else { return Ok(own) };
            // A certificate's wildcard stands for one label (RFC 9525 §6.3).
            let covering = own.split_once('.').map(|(_, parent)| format!("*.{parent}"));
            covering
                .filter(|name| name.eq_ignore_ascii_case(wildcard))
                .ok_or("acmeWildcard must be the listener's hostname with * as its first label")
        }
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
