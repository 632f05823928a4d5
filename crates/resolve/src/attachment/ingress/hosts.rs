//! What the Ingresses of one namespace share on a host.
//!
//! Paths of all namespaces merge. Settings for a whole host cover the paths of their own namespace, whatever another one
//! does. Only those of the Gateway's namespace cover the paths of others too.

use std::sync::Arc;

use portcullis_api::ingress::{Annotation, is_host};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{Certificate, HostPattern};

use super::affinity::StickyPath;
use super::backend_tls::HostBackendTls;
use super::canary::Canary;
use super::host_certificates::certificate;
use super::host_claims::{
    ClaimsOn, HostClaim, HostClaims, HostProtections, MAX_PATHS, accepted_claims, claim_of, is_shared,
};
use super::reader::{AnnotationReader, nginx_field};
use crate::base::causes::{HOSTS_EXCLUDED, INGRESS_HOST_NOT_OWNED, INGRESS_HOST_UNATTACHED};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;

/// A host of an Ingress that a listener accepts.
pub(super) struct Host {
    pub(super) name: Arc<str>,
    pub(super) pattern: HostPattern,
    pub(super) shared: Arc<HostSettings>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HostSettings {
    pub(super) is_regex: bool,
    /// Whether ingress-nginx, which knows no namespaces on a host, would be in regex mode.
    pub(super) is_regex_in_any_namespace: bool,
    /// Whether it has `spec.tls`, or the wildcard that covers it has.
    pub(super) has_tls: bool,
    /// The oldest Ingress, which alone decides what happens to the requests that no path matches.
    pub(super) oldest: Option<ObjectKey>,
    pub(super) certificate: Option<Arc<Certificate>>,
    pub(super) aliases: Vec<Alias>,
    /// The name with or without `www.` that redirects to it.
    pub(super) www_alias: Option<Arc<str>>,
    pub(super) protections: HostProtections,
    pub(super) backend_tls: Option<Arc<HostBackendTls>>,
    /// The oldest first.
    pub(super) canaries: Vec<(ObjectKey, Canary)>,
    /// The oldest first.
    pub(super) sticky_paths: Vec<StickyPath>,
    /// An Ingress with a protection for the whole host that cannot be enforced.
    pub(super) closed_by: Option<ObjectKey>,
    /// Another namespace that has paths on the host.
    pub(super) neighbour: Option<Arc<str>>,
    /// Another namespace whose restrictions for the whole host do not cover this one.
    restricted_neighbour: Option<Arc<str>>,
}

/// A name in `server-alias`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Alias {
    pub(super) name: Arc<str>,
    /// That of the Ingress with the annotation.
    pub(super) namespace: Arc<str>,
}

/// Query: the settings of a host on a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SettingsOf {
    gateway: ObjectKey,
    host: Arc<str>,
    /// Whose paths they are for. `None` for a class that shares hosts, where those of all namespaces count.
    namespace: Option<Arc<str>>,
}

impl SettingsOf {
    fn claims_on(&self, view: &View<'_>, host: &Arc<str>) -> Arc<HostClaims> {
        view.get(&ClaimsOn { gateway: self.gateway.clone(), host: Arc::clone(host) })
    }

    /// The namespace's own claims, the oldest first.
    fn own<'c>(&self, claims: &'c HostClaims) -> &'c [Arc<HostClaim>] {
        self.namespace.as_ref().map_or(&claims.all, |namespace| claims.of(namespace))
    }

    /// Those of the Gateway's namespace, if they are not its own.
    fn inherited<'c>(&self, claims: &'c HostClaims) -> &'c [Arc<HostClaim>] {
        let is_guest = self.namespace.as_ref().is_some_and(|namespace| *namespace != self.gateway.namespace);
        if is_guest { claims.of(&self.gateway.namespace) } else { &[] }
    }

    /// The first list of aliases, without the names that are hosts of their own.
    fn aliases<'c>(
        &self,
        view: &View<'_>,
        mut mains: impl Iterator<Item = &'c Arc<HostClaim>>,
    ) -> Vec<Alias> {
        let Some(claim) = mains.find(|claim| !claim.aliases.is_empty()) else { return Vec::new() };
        let is_free = |name: &&Arc<str>| {
            let claims = self.claims_on(view, name);
            let is_host = self.own(&claims).iter().chain(self.inherited(&claims)).any(|one| one.uses_hosts());
            let pattern = HostPattern::parse(name);
            !is_host && claim.is_accepted_for(&pattern) && !claim.access(view, &pattern).is_denied()
        };
        let alias = |name| Alias { name: Arc::clone(name), namespace: Arc::clone(claim.namespace()) };
        claim.aliases.iter().filter(is_free).map(alias).collect()
    }

    /// Whether the wildcard for the host's first label has `spec.tls`, and so a certificate for the host.
    fn has_wildcard_tls(&self, view: &View<'_>) -> bool {
        let Some((_, parent)) = self.host.split_once('.') else { return false };
        let claims = self.claims_on(view, &format!("*.{parent}").into());
        let mut of_wildcard = self.own(&claims).iter().chain(self.inherited(&claims));
        of_wildcard.any(|claim| claim.has_tls && claim.canary.is_none())
    }

    /// The name for `from-to-www-redirect`, unless an Ingress has it.
    fn www_alias(&self, view: &View<'_>) -> Option<Arc<str>> {
        let name = www_counterpart(&self.host);
        let is_host = self.claims_on(view, &name).namespaces.first().is_some();
        let is_alias =
            !accepted_claims(view, &self.gateway, &name, &view.ingresses_with_alias(&name)).is_empty();
        (!is_host && !is_alias).then_some(name)
    }
}

impl Query for SettingsOf {
    type Value = HostSettings;

    fn compute(&self, view: &View<'_>) -> HostSettings {
        let claims = self.claims_on(view, &self.host);
        let is_main = |claim: &&Arc<HostClaim>| claim.canary.is_none();
        let own = self.own(&claims).iter().filter(is_main);
        let inherited = self.inherited(&claims).iter().filter(is_main);
        let mains = own.clone().chain(inherited.clone());
        let protections =
            mains.clone().fold(HostProtections::default(), |older, claim| older.or(&claim.protections));
        let of_gateway =
            inherited.clone().fold(HostProtections::default(), |older, claim| older.or(&claim.protections));
        // Neither namespace may lose its protection to that of the other.
        let overridden = inherited.clone().find(|claim| {
            claim.protections.is_part_of(&of_gateway) && !claim.protections.is_part_of(&protections)
        });
        let closing = mains.clone().find(|claim| claim.closes_hosts).or(overridden);
        let is_exact = matches!(HostPattern::parse(&self.host), HostPattern::Exact(_));
        let redirects_www = is_exact && mains.clone().any(|claim| claim.redirects_www);
        let canary = |claim: &Arc<HostClaim>| Some((claim.order.key.clone(), claim.canary.clone()?));
        let load =
            |claim: &Arc<HostClaim>| certificate(view, &*view.ingress(&claim.order.key)?, &self.host)?.ok();
        let namespace = self.namespace.as_deref();
        let sticky_paths = own.clone().flat_map(|claim| &claim.sticky_paths);
        HostSettings {
            sticky_paths: sticky_paths.filter(|path| path.host == self.host).cloned().collect(),
            is_regex: mains.clone().any(|claim| claim.is_regex),
            is_regex_in_any_namespace: claims.has_regex,
            has_tls: mains.clone().any(|claim| claim.has_tls) || self.has_wildcard_tls(view),
            oldest: own.clone().find(|claim| claim.uses_hosts()).map(|claim| claim.order.key.clone()),
            backend_tls: mains.clone().find_map(|claim| claim.backend_tls.clone()),
            certificate: own.filter(|claim| claim.has_tls).find_map(load),
            aliases: if self.host.is_empty() { Vec::new() } else { self.aliases(view, mains) },
            www_alias: if redirects_www { self.www_alias(view) } else { None },
            protections,
            canaries: self
                .own(&claims)
                .iter()
                .filter(|claim| !claim.is_forbidden)
                .filter_map(canary)
                .collect(),
            closed_by: closing.map(|claim| claim.order.key.clone()),
            neighbour: namespace.and_then(|own| claims.namespaces.other_than(own)).cloned(),
            restricted_neighbour: namespace.and_then(|own| claims.restricting.other_than(own)).cloned(),
        }
    }
}

/// A host with `www.` if it has none, and otherwise without.
fn www_counterpart(host: &str) -> Arc<str> {
    host.strip_prefix("www.").map_or_else(|| format!("www.{host}").into(), Arc::from)
}

/// The hosts of an Ingress that a listener accepts.
pub(super) fn attached(reader: &mut AnnotationReader<'_>) -> Vec<Host> {
    let view = reader.validator.view;
    let Some(claim) = claim_of(view, reader.key) else { return Vec::new() };
    // Clients do send names with an underscore. Such a host is an error, and its requests must not reach a broader one.
    let is_name = |name: &Arc<str>| name.is_empty() || is_host(&name.replace('_', "x"));
    let mut hosts = Vec::new();
    for name in reader.ingress.hosts().into_iter().take(MAX_PATHS).filter(is_name) {
        let pattern = HostPattern::parse(&name);
        // The Ingress's attachment reports it.
        if claim.access(view, &pattern).is_denied() {
            continue;
        }
        if !claim.is_accepted_for(&pattern) {
            let rule = reader.ingress.rules.iter().position(|rule| rule.host == name);
            let path = rule.map_or_else(
                || FieldPath::of("spec"),
                |index| FieldPath::of("spec").field("rules").index(index),
            );
            let message = format!("no listener of {} accepts {pattern} from this namespace", claim.gateway);
            reader.validator.add([Finding::new(&INGRESS_HOST_UNATTACHED, path, message)]);
            continue;
        }
        let namespace = if is_shared(reader, &pattern) { None } else { Some(Arc::clone(claim.namespace())) };
        let settings = SettingsOf { gateway: claim.gateway.clone(), host: Arc::clone(&name), namespace };
        let host = Host { name, pattern, shared: view.get(&settings) };
        if !host.name.is_empty() {
            reader.validator.add(certificate(view, reader.ingress, &host.name).and_then(Result::err));
        }
        report_unserved_aliases(reader, &claim, &host);
        if claim.redirects_www && matches!(host.pattern, HostPattern::Exact(_)) {
            report_excluded(reader, &claim, Annotation::FromToWwwRedirect, &www_counterpart(&host.name));
        }
        if claim.uses_hosts() {
            report_neighbours(reader, &claim, &host);
        }
        hosts.push(host);
    }
    hosts
}

fn report_unserved_aliases(reader: &mut AnnotationReader<'_>, claim: &HostClaim, host: &Host) {
    let is_served =
        |name: &Arc<str>| *name == host.name || host.shared.aliases.iter().any(|alias| alias.name == *name);
    for alias in claim.aliases.iter().filter(|name| !is_served(name)) {
        if report_excluded(reader, claim, Annotation::ServerAlias, alias) {
            continue;
        }
        let problem = format_args!(
            "{alias} is not served: no listener accepts it, or another rule or Ingress takes precedence"
        );
        reader.validator.partly_ignored(&nginx_field(Annotation::ServerAlias), problem);
    }
}

/// Warns if the name that an annotation adds is listed for other namespaces. Returns whether it is.
fn report_excluded(
    reader: &mut AnnotationReader<'_>,
    claim: &HostClaim,
    annotation: Annotation,
    name: &str,
) -> bool {
    let Some(exclusion) = claim.access(reader.validator.view, &HostPattern::parse(name)).exclusion else {
        return false;
    };
    reader.validator.report(&HOSTS_EXCLUDED, &nginx_field(annotation), exclusion);
    true
}

/// Warns of the settings that would cover all paths of the host in ingress-nginx, and here do not.
fn report_neighbours(
    reader: &mut AnnotationReader<'_>,
    claim: &HostClaim,
    Host { pattern, shared, .. }: &Host,
) {
    if let Some(other) = &shared.restricted_neighbour {
        let problem = format_args!(
            "the server-snippet or auth-tls-secret that namespace {other} has for {pattern} does not cover these paths"
        );
        reader.validator.report(&INGRESS_HOST_NOT_OWNED, &FieldPath::of("spec").field("rules"), problem);
    }
    let is_guest = *claim.namespace() != claim.gateway.namespace;
    let Some(other) = shared.neighbour.as_ref().filter(|_| is_guest) else { return };
    let has = |name| reader.ingress.has(name);
    let regex = if has(Annotation::UseRegex) { Annotation::UseRegex } else { Annotation::RewriteTarget };
    for (name, is_set) in [
        (Annotation::ServerSnippet, has(Annotation::ServerSnippet)),
        (Annotation::AuthTlsSecret, claim.protections.client_auth.is_some()),
        (Annotation::ProxySslVerify, claim.backend_tls.as_ref().is_some_and(|tls| tls.verifies())),
        (Annotation::ServerAlias, has(Annotation::ServerAlias)),
        (Annotation::AppRoot, has(Annotation::AppRoot)),
        (regex, claim.is_regex),
    ] {
        if is_set {
            let problem =
                format_args!("it does not apply to the paths that namespace {other} has on {pattern}");
            reader.validator.report(&INGRESS_HOST_NOT_OWNED, &nginx_field(name), problem);
        }
    }
}
