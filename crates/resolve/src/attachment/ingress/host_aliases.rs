//! The further names that annotations give a host: those in `server-alias`, and the one of `from-to-www-redirect`.
//!
//! An alias is served with the settings of its host. If the class shares hosts, those settings come from all namespaces.
//! But the Gateway may reserve the alias for only some namespaces. The others are *excluded* from the alias, and must
//! neither get its requests nor supply its certificate.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::Annotation;
use portcullis_model::{Certificate, HostPattern};

use super::host_claims::{HostClaim, HostClaims, accepted_claims};
use super::hosts::{Host, SettingsOf};
use super::reader::{AnnotationReader, CAUSES, nginx_field};
use crate::base::causes::HOSTS_EXCLUDED;
use crate::base::finding::Finding;
use crate::base::view::View;

/// The further names of a host.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HostAliases {
    /// The Ingress whose `server-alias` counts. As in ingress-nginx, that is the first one with the annotation.
    source: Option<ObjectKey>,
    /// The names in `server-alias` that are served.
    pub(super) served: Vec<Alias>,
    /// The names in `server-alias` that are not served, because an excluded namespace would control them.
    blocked: Vec<BlockedAlias>,
    /// The name with or without `www.` that redirects to the host.
    pub(super) www: Option<Alias>,
}

/// A further name of a host.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Alias {
    pub(super) name: Arc<str>,
    /// The namespace of the Ingress with the annotation.
    pub(super) namespace: Arc<str>,
    /// The host's certificate, chosen among the namespaces that are not excluded from the name.
    pub(super) certificate: Option<Arc<Certificate>>,
}

#[derive(Debug, PartialEq, Eq)]
struct BlockedAlias {
    name: Arc<str>,
    obstacle: Obstacle,
}

/// How an excluded namespace would control an alias.
#[derive(Debug, PartialEq, Eq)]
enum Obstacle {
    /// The alias is that namespace's own wildcard. It would lead reserved hosts to the Ingresses of their owners.
    CoversReservedHost,
    /// That namespace has a canary or a protection for the whole host. Serving the alias without that protection would
    /// bypass the protection, so the alias is not served at all.
    ControlsRequests { namespace: Arc<str> },
}

impl HostAliases {
    /// The further names that `mains` give the host of `settings`. `claims` are all claims on that host.
    pub(super) fn new<'c>(
        view: &View<'_>,
        settings: &SettingsOf,
        claims: &HostClaims,
        mut mains: impl Iterator<Item = &'c Arc<HostClaim>> + Clone,
    ) -> HostAliases {
        let mut aliases = HostAliases::default();
        // The empty name stands for all hosts.
        if settings.host.is_empty() {
            return aliases;
        }

        let finder = AliasFinder { view, settings, claims };
        aliases.www = finder.www_alias(mains.clone());

        let Some(claim) = mains.find(|claim| !claim.aliases.is_empty()) else { return aliases };
        aliases.source = Some(claim.order.key.clone());
        for name in claim.aliases.iter().filter(|name| finder.may_add(claim, name)) {
            match finder.obstacle(claim, name) {
                Some(obstacle) => aliases.blocked.push(BlockedAlias { name: Arc::clone(name), obstacle }),
                None => aliases.served.push(finder.alias(claim, name)),
            }
        }
        aliases
    }

    /// Why the alias `name` of `claim` is not served for `host`, if the reason is the other Ingresses of that host.
    fn conflict(&self, claim: &HostClaim, name: &str, host: &str) -> Option<String> {
        if let Some(source) = &self.source
            && *source != claim.order.key
        {
            return Some(format!("only the server-alias of {source} counts for {host}"));
        }

        let blocked = self.blocked.iter().find(|alias| *alias.name == *name)?;
        Some(match &blocked.obstacle {
            Obstacle::CoversReservedHost => {
                format!("it covers a host that is reserved for other namespaces, and {host} is shared")
            }
            Obstacle::ControlsRequests { namespace } => format!(
                "namespace {namespace} may not serve it, but has a canary, server-snippet or auth-tls-secret for {host}"
            ),
        })
    }
}

/// Decides which further names one host gets.
struct AliasFinder<'a, 'v> {
    view: &'a View<'v>,
    settings: &'a SettingsOf,
    /// All claims on the host.
    claims: &'a HostClaims,
}

impl AliasFinder<'_, '_> {
    /// Whether the settings of `claim` would reach another namespace's paths under `name`, although the claim's own
    /// namespace may not serve all of that name.
    fn is_excluded(&self, claim: &HostClaim, name: &HostPattern) -> bool {
        let is_shared = self.settings.namespace.is_none() && self.claims.has_several_namespaces();
        is_shared && claim.access(self.view, name).exclusion.is_some()
    }

    /// Whether `claim` may make `name` an alias. It may not if the name is a host of its own, or if the Ingress may not
    /// serve the name.
    fn may_add(&self, claim: &HostClaim, name: &Arc<str>) -> bool {
        let claims_on_name = self.settings.claims_on(self.view, name);
        let own_claims = self.settings.own_claims(&claims_on_name);
        let inherited_claims = self.settings.inherited_claims(&claims_on_name);
        let is_used_as_host = own_claims.iter().chain(inherited_claims).any(|other| other.uses_hosts());

        let pattern = HostPattern::parse(name);
        !is_used_as_host && claim.is_accepted_for(&pattern) && !claim.access(self.view, &pattern).is_denied()
    }

    /// What prevents `claim`'s alias `name` from being served, if anything.
    fn obstacle(&self, claim: &HostClaim, name: &str) -> Option<Obstacle> {
        let pattern = HostPattern::parse(name);
        if self.is_excluded(claim, &pattern) {
            return Some(Obstacle::CoversReservedHost);
        }

        let controlling_claim = self.claims.all.iter().find(|other| {
            let controls_requests = other.canary.is_some() || other.protections.checks_requests();
            controls_requests && self.is_excluded(other, &pattern)
        })?;
        Some(Obstacle::ControlsRequests { namespace: Arc::clone(controlling_claim.namespace()) })
    }

    /// The name that `from-to-www-redirect` redirects from, if one of `mains` asks for the redirect and may serve that name.
    /// `None` if an Ingress has the name as a host or an alias.
    fn www_alias<'c>(&self, mains: impl Iterator<Item = &'c Arc<HostClaim>>) -> Option<Alias> {
        let name = www_counterpart(&HostPattern::parse(&self.settings.host))?;
        let pattern = HostPattern::parse(&name);
        let mut redirecting = mains.filter(|claim| claim.redirects_www);
        let claim = redirecting.find(|claim| !claim.access(self.view, &pattern).is_denied())?;

        let is_used_as_host = self.settings.claims_on(self.view, &name).namespaces.first().is_some();
        let with_alias = self.view.ingresses_with_alias(&name);
        let is_used_as_alias =
            !accepted_claims(self.view, &self.settings.gateway, &name, &with_alias).is_empty();
        if is_used_as_host || is_used_as_alias {
            return None;
        }
        Some(self.alias(claim, &name))
    }

    /// The alias that `claim` adds under `name`.
    fn alias(&self, claim: &HostClaim, name: &Arc<str>) -> Alias {
        let pattern = HostPattern::parse(name);
        let own_claims = self.settings.own_claims(self.claims).iter();
        let permitted_claims = own_claims.filter(|other| !self.is_excluded(other, &pattern));
        Alias {
            name: Arc::clone(name),
            namespace: Arc::clone(claim.namespace()),
            certificate: self.settings.certificate(self.view, permitted_claims),
        }
    }
}

/// An exact host with `www.` if it has none, and otherwise without. `None` for a wildcard.
fn www_counterpart(host: &HostPattern) -> Option<Arc<str>> {
    let HostPattern::Exact(name) = host else { return None };
    match name.as_str().strip_prefix("www.") {
        Some(without_www) => Some(without_www.into()),
        None => Some(format!("www.{}", name.as_str()).into()),
    }
}

/// Warns of the further names that the reader's Ingress asks for, but that are not served for `host`.
pub(super) fn report_unserved(reader: &mut AnnotationReader<'_>, claim: &HostClaim, host: &Host) {
    let aliases = &host.shared.aliases;
    let field = || nginx_field(Annotation::ServerAlias);
    for name in &claim.aliases {
        let is_served = *name == host.name || aliases.served.iter().any(|alias| alias.name == *name);
        if is_served {
            continue;
        }

        let is_denied = claim.access(reader.validator.view, &HostPattern::parse(name)).is_denied();
        if !is_denied && let Some(conflict) = aliases.conflict(claim, name, &host.name) {
            let message = format!("{}: {name} is not served: {conflict}", field());
            let finding = Finding::new(CAUSES.ignored, field(), message);
            let hint = "give the name a rule of its own, instead of the alias";
            reader.validator.add([Finding { hint: Some(hint.into()), ..finding }]);
        } else if !report_excluded(reader, claim, Annotation::ServerAlias, name) {
            let problem = format_args!(
                "{name} is not served: no listener accepts it, or another rule or Ingress takes precedence"
            );
            reader.validator.partly_ignored(&field(), problem);
        }
    }

    if claim.redirects_www
        && let Some(name) = www_counterpart(&host.pattern)
    {
        report_excluded(reader, claim, Annotation::FromToWwwRedirect, &name);
    }
}

/// Warns if the Gateway reserves the hostname `name`, which `annotation` adds, for other namespaces. Returns whether it
/// warned.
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
