//! Automatic certificates (ACME, RFC 8555): which certificate each listener needs, and what it has got so far.
//!
//! Resolution does no I/O, so it only requests certificates. The controller obtains them, and writes a *report*
//! (`AcmeState`) on each request to the store. There is no separate call to make a request: when this module looks up a
//! report, even a missing one, the lookup is recorded, and [`Resolver::acme_requests`](crate::Resolver::acme_requests)
//! lists it for the controller. The [`downloads`](crate::references::downloads) module requests its files the same way.
//!
//! This module turns the reports into certificates. [`http_challenges`] turns them into routes.
//!
//! The *owner* of a listener is the Gateway or ListenerSet that declares it.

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

    /// Whether no certificate was ordered because the running command only shows statuses, and so contacts no CA. The
    /// listener is then treated as if it had its certificate.
    pub(crate) fn is_skipped(&self) -> bool {
        self.finding.as_ref().is_some_and(|finding| finding.cause == &ACME_SKIPPED)
    }
}

/// The ACME certificate of the listener that `owner` declares at `index`, or why there is none.
///
/// If the listener has ACME options and is accepted, this call is also what requests the certificate.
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
    let Order { request, dns, reference_error } = match order(view, owner, gateway, listener, options) {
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
        Some(state) => outcome_from_state(&request, state, path.clone()),
        // `assume_bound` is set by commands that show statuses without serving. They will never get a report.
        None if view.engine().assume_bound => {
            let message = format!("the certificate for {} was not ordered", request.hostname);
            AcmeOutcome::without_certificate(Finding::new(&ACME_SKIPPED, path.clone(), message))
        }

        // The controller has not reported yet. The default state says that the order is pending.
        None => outcome_from_state(&request, &AcmeState::default(), path.clone()),
    };

    // Two problems keep us from contacting the CA at all: an unusable CA bundle or Secret, and having no way to respond to
    // a challenge. Either tells the user more than "the order is pending" does, so it replaces that finding.
    if reference_finding.is_some() {
        outcome.finding = reference_finding;
    } else if request.challenge.is_none() && dns.is_none() {
        let message =
            format!("no HTTP listener can respond to the http-01 challenge for {}", request.hostname);
        outcome.finding = Some(Finding::new(&ACME_LACKS_HTTP_LISTENER, path, message));
    }
    outcome
}

/// The DNS-01 settings of those `requests` that use DNS-01. If several listeners make the same request, the first
/// listener's settings apply.
pub(crate) fn dns_challenges(view: &View<'_>, requests: &BTreeSet<AcmeKey>) -> DnsChallenges {
    // `challenge` names only the challenges that a listener responds to, so a DNS-01 request has none. A request does
    // not hold its DNS settings. To find them, build the `Order` of each of its Gateway's listeners again.
    let candidates = requests.iter().filter(|request| request.challenge.is_none());
    let gateways: BTreeSet<&ObjectKey> = candidates.map(|request| &request.gateway).collect();

    let mut challenges = DnsChallenges::new();
    for gateway in gateways {
        let listener_sets = view.attached(Kind::ListenerSet, gateway);
        for owner in std::iter::once(gateway.clone()).chain(listener_sets) {
            let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
            let decisions = view.get(&Decisions { owner: owner.clone() });
            for (listener, decision) in listeners.iter().zip(decisions.iter()) {
                let Some(options) = listener.tls.as_ref().and_then(|tls| tls.acme.as_ref()) else { continue };
                if *decision != Decision::Accepted {
                    continue;
                }
                let order = order(view, &owner, gateway.clone(), listener, options);
                if let Ok(Order { request, dns: Some(dns), .. }) = order {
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
    /// The settings of the DNS-01 challenge, if the listener uses it.
    dns: Option<DnsChallenge>,
    /// Why the CA bundle or a Secret cannot be used. Both `request.challenge` and `dns` are then `None`: a stored
    /// certificate stays in service, and no CA is contacted.
    reference_error: Option<String>,
}

/// Builds the order for a listener from its ACME options. Fails if the listener can have no ACME certificate at all:
/// the objects come from a cluster, or `orderable_hostname` rejects the listener.
fn order(
    view: &View<'_>,
    owner: &ObjectKey,
    gateway: ObjectKey,
    listener: &DeclaredListener,
    options: &AcmeOptions,
) -> Result<Order, (&'static Cause, String)> {
    if view.engine().source != Source::Files {
        return Err((&ACME_IN_CLUSTER, "acmeDirectory has no effect in a cluster: use cert-manager".into()));
    }
    let hostname = orderable_hostname(listener, options).map_err(|why| (&ACME_LISTENER_UNFIT, why.into()))?;

    let trust = trust(view, owner, options).map_err(|why| format!("acmeCABundle: {why}"));
    let account = match &options.external_account {
        Some(name) => credentials::external_account(view, owner, name)
            .map(Some)
            .map_err(|why| format!("acmeExternalAccount: {why}")),
        None => Ok(None),
    };
    let mut reference_error = trust.as_ref().err().or(account.as_ref().err()).cloned();

    let mut challenge = None;
    let mut dns = None;
    if reference_error.is_none() {
        match &options.validation {
            Validation::Listener(wanted) => {
                // The listener itself responds to TLS-ALPN-01. HTTP-01 needs an HTTP listener for the same hostname, declared
                // by the same owner or by the Gateway.
                let can_respond = *wanted == AcmeChallenge::TlsAlpn01
                    || has_http_listener(view, owner, &hostname)
                    || has_http_listener(view, &gateway, &hostname);
                if can_respond {
                    challenge = Some(*wanted);
                }
            }
            Validation::Dns(dns_options) => match credentials::dns_provider(view, owner, dns_options) {
                Ok(provider) => dns = Some(DnsChallenge::new(provider, dns_options.resolvers.clone())),
                Err(why) => reference_error = Some(format!("acmeDNSSecret: {why}")),
            },
        }
    }

    let request = AcmeRequest {
        gateway,
        hostname: hostname.into(),
        directory: Arc::clone(&options.directory),
        // If the CA bundle is unusable, trust no CA at all. `reference_error` reports the problem.
        trust: trust.unwrap_or(ServerTrust::Given(Vec::new())),
        email: options.email.clone(),
        external_account: account.unwrap_or_default(),
        challenge,
    };
    Ok(Order { request: Arc::new(request), dns, reference_error })
}

/// The CAs to trust when connecting to the ACME server, or why the configured CA bundle cannot be used.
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

    let hostname = listener.hostname.to_string();
    if hostname.parse::<std::net::IpAddr>().is_ok() {
        return Err("an ACME certificate needs a DNS name as the listener's hostname, not an IP address");
    }
    match (&listener.hostname, &options.validation) {
        (HostPattern::Any, _) => Err("an ACME certificate needs the listener's hostname"),
        (HostPattern::Suffix(_), Validation::Listener(_)) => {
            Err("a wildcard hostname needs the dns-01 challenge")
        }
        (HostPattern::Exact(_), Validation::Listener(_)) => Ok(hostname),
        (_, Validation::Dns(dns)) => {
            // With `acmeWildcard`, order that wildcard instead of the hostname, provided that it covers the hostname.
            let Some(wildcard) = &dns.wildcard else { return Ok(hostname) };
            // A certificate's wildcard stands for one label (RFC 9525 §6.3).
            let covering_name = hostname.split_once('.').map(|(_, parent)| format!("*.{parent}"));
            match covering_name {
                Some(name) if name.eq_ignore_ascii_case(wildcard) => Ok(name),
                _ => Err("acmeWildcard must be the listener's hostname with * as its first label"),
            }
        }
    }
}

/// Whether `owner` has an accepted HTTP listener for `hostname`, which could respond to an HTTP-01 challenge.
fn has_http_listener(view: &View<'_>, owner: &ObjectKey, hostname: &str) -> bool {
    let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
    let decisions = view.get(&Decisions { owner: owner.clone() });
    listeners.iter().zip(decisions.iter()).any(|(listener, decision)| {
        *decision == Decision::Accepted
            && listener.protocol == Some(Protocol::Http)
            && listener.hostname.matches(hostname)
    })
}

/// Turns the controller's report on a request into certificates, and a finding at `path` unless all is well.
fn outcome_from_state(request: &AcmeRequest, state: &AcmeState, path: FieldPath) -> AcmeOutcome {
    let AcmeRequest { hostname, directory, .. } = request;

    // The controller reports only certificates that it has parsed, so a parse error needs no handling. One PEM text holds
    // both the chain and the private key, which is why it is passed twice.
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
