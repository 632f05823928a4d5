//! Combines the settings that several Ingresses make for the same host.
//!
//! Some annotations, such as `server-snippet`, apply to a whole host. Ingresses of several namespaces may have paths on
//! one host, and all those paths are served. But a setting for the whole host covers only the paths of its own
//! namespace, so that tenants cannot affect each other. There are two exceptions: the other namespaces *inherit* the
//! settings of the Gateway's namespace, and an IngressClass can ask that all namespaces share their settings.
//!
//! A *claim* is what one Ingress contributes to its hosts. A *main* Ingress is one that is not a canary. A *protection* is
//! a setting that restricts access. If one cannot be enforced, the host is *closed*: its paths respond with an error.

use std::sync::Arc;

use portcullis_api::ingress::{Annotation, is_host};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{Certificate, HostPattern};

use super::affinity::StickyPath;
use super::backend_tls::HostBackendTls;
use super::canary::Canary;
use super::host_aliases::{self, HostAliases};
use super::host_certificates::certificate;
use super::host_claims::{ClaimsOn, HostClaim, HostClaims, HostProtections, MAX_PATHS, claim_of, is_shared};
use super::reader::{AnnotationReader, nginx_field};
use crate::base::causes::{INGRESS_HOST_NOT_OWNED, INGRESS_HOST_UNATTACHED};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;

/// A host of an Ingress that a listener accepts.
pub(super) struct Host {
    pub(super) name: Arc<str>,
    pub(super) pattern: HostPattern,
    pub(super) shared: Arc<HostSettings>,
}

/// The settings of a host, as they apply to the paths of one namespace.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HostSettings {
    /// Whether the host is in regex mode, where every path is a regular expression.
    pub(super) is_regex: bool,
    /// Whether an Ingress of any namespace asks for regex mode. In ingress-nginx, that would put the whole host in that mode.
    pub(super) is_regex_in_any_namespace: bool,
    /// Whether an Ingress of the host has `spec.tls`, or an Ingress of the wildcard that covers the host.
    pub(super) has_tls: bool,
    /// The namespace's oldest Ingress, which alone decides what happens to the requests that no path matches.
    pub(super) oldest: Option<ObjectKey>,
    pub(super) certificate: Option<Arc<Certificate>>,
    pub(super) aliases: HostAliases,
    pub(super) protections: HostProtections,
    pub(super) backend_tls: Option<Arc<HostBackendTls>>,
    /// The canary Ingresses of the host, the oldest first.
    pub(super) canaries: Vec<(ObjectKey, Canary)>,
    /// The paths with session affinity or a consistent hash, the oldest first.
    pub(super) sticky_paths: Vec<StickyPath>,
    /// The Ingress that causes the host to be closed. Either its claim has `closes_hosts`, or it is in the Gateway's
    /// namespace, and the protections of this namespace would displace those of that Ingress.
    pub(super) closed_by: Option<ObjectKey>,
    /// Another namespace that has paths on the host.
    pub(super) neighbour: Option<Arc<str>>,
    /// Another namespace that restricts access to the whole host. Its restrictions do not cover this namespace's paths.
    restricting_neighbour: Option<Arc<str>>,
}

/// Query: the settings of a host on a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SettingsOf {
    pub(super) gateway: ObjectKey,
    pub(super) host: Arc<str>,
    /// The namespace whose paths the settings are for. `None` for a class that shares hosts, where the settings of all
    /// namespaces count.
    pub(super) namespace: Option<Arc<str>>,
}

impl SettingsOf {
    pub(super) fn claims_on(&self, view: &View<'_>, host: &Arc<str>) -> Arc<HostClaims> {
        view.get(&ClaimsOn { gateway: self.gateway.clone(), host: Arc::clone(host) })
    }

    /// The namespace's own claims, the oldest first.
    pub(super) fn own_claims<'c>(&self, claims: &'c HostClaims) -> &'c [Arc<HostClaim>] {
        self.namespace.as_ref().map_or(&claims.all, |namespace| claims.in_namespace(namespace))
    }

    /// The claims that the namespace inherits from the Gateway's namespace. Empty if `own_claims` already includes them.
    pub(super) fn inherited_claims<'c>(&self, claims: &'c HostClaims) -> &'c [Arc<HostClaim>] {
        let is_tenant = self.namespace.as_ref().is_some_and(|namespace| *namespace != self.gateway.namespace);
        if is_tenant { claims.in_namespace(&self.gateway.namespace) } else { &[] }
    }

    /// The canaries that may get requests, the oldest first.
    fn canaries(&self, claims: &HostClaims) -> Vec<(ObjectKey, Canary)> {
        let mut canaries = Vec::new();
        for claim in self.own_claims(claims) {
            if !claim.is_forbidden
                && let Some(canary) = &claim.canary
            {
                canaries.push((claim.order.key.clone(), canary.clone()));
            }
        }
        canaries
    }

    /// The first usable certificate for the host that the main Ingresses among `claims` have.
    pub(super) fn certificate<'c>(
        &self,
        view: &View<'_>,
        claims: impl Iterator<Item = &'c Arc<HostClaim>>,
    ) -> Option<Arc<Certificate>> {
        claims.filter(|claim| claim.canary.is_none() && claim.has_tls).find_map(|claim| {
            let ingress = view.ingress(&claim.order.key)?;
            certificate(view, &ingress, &self.host)?.ok()
        })
    }

    /// Whether an Ingress with `spec.tls` has the wildcard that covers this host, such as `*.example` for `a.example`. Its
    /// certificate then serves this host too.
    fn has_wildcard_tls(&self, view: &View<'_>) -> bool {
        let Some((_, parent)) = self.host.split_once('.') else { return false };
        let claims = self.claims_on(view, &format!("*.{parent}").into());
        let mut wildcard_claims = self.own_claims(&claims).iter().chain(self.inherited_claims(&claims));
        wildcard_claims.any(|claim| claim.has_tls && claim.canary.is_none())
    }
}

impl Query for SettingsOf {
    type Value = HostSettings;

    fn compute(&self, view: &View<'_>) -> HostSettings {
        let claims = self.claims_on(view, &self.host);
        let own_mains = self.own_claims(&claims).iter().filter(|claim| claim.canary.is_none());
        let inherited_mains = self.inherited_claims(&claims).iter().filter(|claim| claim.canary.is_none());
        let mains = own_mains.clone().chain(inherited_mains.clone());

        // A host has only one server snippet and one mTLS setting, and the namespace's own come first. If they would displace
        // those of the Gateway's namespace, one of the two namespaces would lose its protection. So close the host instead.
        // `overridden` is an inherited claim whose protections would be in effect, were it not for the namespace's own.
        let protections = combined_protections(mains.clone());
        let inherited_protections = combined_protections(inherited_mains.clone());
        let overridden = inherited_mains.clone().find(|claim| {
            claim.protections.is_part_of(&inherited_protections)
                && !claim.protections.is_part_of(&protections)
        });
        let closing_claim = mains.clone().find(|claim| claim.closes_hosts).or(overridden);

        let namespace = self.namespace.as_deref();
        let sticky_paths = own_mains.clone().flat_map(|claim| &claim.sticky_paths);
        HostSettings {
            sticky_paths: sticky_paths.filter(|path| path.host == self.host).cloned().collect(),
            is_regex: mains.clone().any(|claim| claim.is_regex),
            is_regex_in_any_namespace: claims.has_regex,
            has_tls: mains.clone().any(|claim| claim.has_tls) || self.has_wildcard_tls(view),
            oldest: own_mains.clone().find(|claim| claim.uses_hosts()).map(|claim| claim.order.key.clone()),
            backend_tls: mains.clone().find_map(|claim| claim.backend_tls.clone()),
            certificate: self.certificate(view, own_mains),
            aliases: HostAliases::new(view, self, &claims, mains),
            protections,
            canaries: self.canaries(&claims),
            closed_by: closing_claim.map(|claim| claim.order.key.clone()),
            neighbour: namespace.and_then(|namespace| claims.namespaces.other_than(namespace)).cloned(),
            restricting_neighbour: namespace
                .and_then(|namespace| claims.restricting_namespaces.other_than(namespace))
                .cloned(),
        }
    }
}

/// The protections of several Ingresses together. Each setting comes from the first claim that has it.
fn combined_protections<'c>(claims: impl Iterator<Item = &'c Arc<HostClaim>>) -> HostProtections {
    let mut protections = HostProtections::default();
    for claim in claims {
        protections = protections.or(&claim.protections);
    }
    protections
}

/// The hosts of the reader's Ingress that a listener accepts, with their shared settings. Reports the other hosts, and
/// the settings that do not have their full effect.
pub(super) fn attached(reader: &mut AnnotationReader<'_>) -> Vec<Host> {
    let view = reader.validator.view;
    let Some(claim) = claim_of(view, reader.key) else { return Vec::new() };

    let mut hosts = Vec::new();
    for name in reader.ingress.hosts().into_iter().take(MAX_PATHS) {
        if !can_be_requested(&name) {
            continue;
        }
        let pattern = HostPattern::parse(&name);
        // Skip a host that the Gateway reserves for other namespaces. The code that attaches the Ingress reports that.
        if claim.access(view, &pattern).is_denied() {
            continue;
        }
        if !claim.is_accepted_for(&pattern) {
            report_unattached(reader, &claim, &name, &pattern);
            continue;
        }

        let namespace = if is_shared(reader, &pattern) { None } else { Some(Arc::clone(claim.namespace())) };
        let settings = SettingsOf { gateway: claim.gateway.clone(), host: Arc::clone(&name), namespace };
        let host = Host { name, pattern, shared: view.get(&settings) };

        if !host.name.is_empty()
            && let Some(Err(finding)) = certificate(view, reader.ingress, &host.name)
        {
            reader.validator.add([finding]);
        }
        host_aliases::report_unserved(reader, &claim, &host);
        if claim.uses_hosts() {
            report_neighbours(reader, &claim, &host);
        }
        hosts.push(host);
    }
    hosts
}

/// Whether clients may request a rule's host. The empty name stands for all hosts.
///
/// A name with an underscore is an error in the Ingress, but clients do send such names. The host is kept anyway, so that
/// its requests get that error and do not reach a wildcard host. Replacing `_` by a letter lets the name pass `is_host`.
fn can_be_requested(name: &str) -> bool {
    name.is_empty() || is_host(&name.replace('_', "x"))
}

/// Reports a host that no listener accepts, at the first rule that has it.
fn report_unattached(
    reader: &mut AnnotationReader<'_>,
    claim: &HostClaim,
    name: &Arc<str>,
    pattern: &HostPattern,
) {
    let path = match reader.ingress.rules.iter().position(|rule| rule.host == *name) {
        Some(index) => FieldPath::of("spec").field("rules").index(index),
        None => FieldPath::of("spec"),
    };
    let message = format!("no listener of {} accepts {pattern} from this namespace", claim.gateway);
    reader.validator.add([Finding::new(&INGRESS_HOST_UNATTACHED, path, message)]);
}

/// Warns of the settings that would cover all paths of the host in ingress-nginx, but here cover only those of their own
/// namespace. First come another namespace's settings that do not cover this Ingress, and then this Ingress's settings
/// that do not cover another namespace.
fn report_neighbours(
    reader: &mut AnnotationReader<'_>,
    claim: &HostClaim,
    Host { pattern, shared, .. }: &Host,
) {
    if let Some(other) = &shared.restricting_neighbour {
        let problem = format_args!(
            "the server-snippet or auth-tls-secret that namespace {other} has for {pattern} does not cover these paths"
        );
        reader.validator.report(&INGRESS_HOST_NOT_OWNED, &FieldPath::of("spec").field("rules"), problem);
    }

    // The settings of the Gateway's namespace do cover the paths of all others.
    if *claim.namespace() == claim.gateway.namespace {
        return;
    }
    let Some(other) = &shared.neighbour else { return };
    let has = |name| reader.ingress.has(name);
    let regex_annotation =
        if has(Annotation::UseRegex) { Annotation::UseRegex } else { Annotation::RewriteTarget };
    for (name, is_set) in [
        (Annotation::ServerSnippet, has(Annotation::ServerSnippet)),
        (Annotation::AuthTlsSecret, claim.protections.client_auth.is_some()),
        (Annotation::ProxySslVerify, claim.backend_tls.as_ref().is_some_and(|tls| tls.verifies())),
        (Annotation::ServerAlias, has(Annotation::ServerAlias)),
        (Annotation::AppRoot, has(Annotation::AppRoot)),
        (regex_annotation, claim.is_regex),
    ] {
        if is_set {
            let problem =
                format_args!("it does not apply to the paths that namespace {other} has on {pattern}");
            reader.validator.report(&INGRESS_HOST_NOT_OWNED, &nginx_field(name), problem);
        }
    }
}
