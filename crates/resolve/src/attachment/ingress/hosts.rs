//! What the Ingresses of one host share.
//!
//! Paths of all namespaces merge. Canaries and the settings for a whole host count only from the namespace of its oldest
//! Ingress, so that no other can change its certificate, divert its requests or close it.

use std::sync::Arc;

use portcullis_api::ingress::{Ingress, MAX_ALIASES, is_host};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Certificate, HostPattern};

use super::canary::Canary;
use super::class::ingress_class;
use super::client_certificates::{self, HostClientAuth};
use super::passthrough;
use super::reader::{AnnotationReader, nginx_field, stray_protections};
use super::snippets::{self, Snippet};
use crate::base::age::CreationOrder;
use crate::base::causes::{INGRESS_CERTIFICATE_UNUSABLE, INGRESS_HOST_NOT_OWNED, INGRESS_HOST_UNATTACHED};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::certificates::SecretCertificate;

pub(super) const HOST_PROTECTIONS: [&str; 3] = ["auth-tls-secret", "server-snippet", "ssl-passthrough"];
/// The most paths of an Ingress, and the most hosts.
pub(super) const MAX_PATHS: usize = 512;

/// A host of an Ingress that a listener accepts.
pub(super) struct Host {
    pub(super) name: Arc<str>,
    pub(super) pattern: HostPattern,
    pub(super) shared: Arc<HostSettings>,
    /// Whether this Ingress may set what applies to the whole host.
    pub(super) is_owned: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HostSettings {
    /// The only namespace whose settings count. `None` if all do.
    owner: Option<Arc<str>>,
    pub(super) is_regex: bool,
    pub(super) has_tls: bool,
    pub(super) certificate: Option<Arc<Certificate>>,
    pub(super) aliases: Vec<HostPattern>,
    /// The name with or without `www.` that redirects to it.
    pub(super) www_alias: Option<HostPattern>,
    pub(super) protections: HostProtections,
    /// The oldest first.
    pub(super) canaries: Vec<(ObjectKey, Canary)>,
    /// An Ingress with a protection for the whole host that cannot be enforced.
    pub(super) closed_by: Option<ObjectKey>,
}

/// What an Ingress contributes to its hosts. Most edits leave it as it is, and so touch no other Ingress.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HostClaim {
    order: CreationOrder,
    pub(super) gateway: ObjectKey,
    /// The hostnames of the listeners that accept it.
    listeners: Vec<HostPattern>,
    shares_hosts: bool,
    pub(super) canary: Option<Canary>,
    pub(super) is_regex: bool,
    has_tls: bool,
    aliases: Vec<Arc<str>>,
    redirects_www: bool,
    closes_hosts: bool,
    protections: HostProtections,
}

/// What the annotations of [`HOST_PROTECTIONS`] set for all Ingresses of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HostProtections {
    /// A server snippet that has more than locations, without those.
    pub(super) server: Option<Arc<Snippet>>,
    pub(super) client_auth: Option<HostClientAuth>,
    pub(super) is_passthrough: bool,
}

impl HostProtections {
    /// Also returns the whole server snippet, which includes the ConfigMap's.
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> (HostProtections, Snippet) {
        let whole = snippets::server(reader);
        let shared = Snippet { locations: Vec::new(), ..whole.clone() };
        let is_set = reader.ingress.annotation("server-snippet").is_some() && shared != Snippet::default();
        let (client_auth, is_passthrough) = (client_certificates::read(reader), passthrough::is_on(reader));
        (HostProtections { server: is_set.then(|| Arc::new(shared)), client_auth, is_passthrough }, whole)
    }

    /// Each setting from this, or else from `newer`.
    pub(super) fn or(self, newer: &HostProtections) -> HostProtections {
        HostProtections {
            server: self.server.or_else(|| newer.server.clone()),
            client_auth: self.client_auth.or_else(|| newer.client_auth.clone()),
            is_passthrough: self.is_passthrough || newer.is_passthrough,
        }
    }
}

impl HostClaim {
    fn is_accepted_for(&self, host: &HostPattern) -> bool {
        self.listeners.iter().any(|listener| listener.intersects(host))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ClaimOf(ObjectKey);

impl Query for ClaimOf {
    type Value = Option<Arc<HostClaim>>;

    /// Its findings are dropped here, and found again when the Ingress is lowered.
    fn compute(&self, view: &View<'_>) -> Self::Value {
        let ingress = view.ingress(&self.0)?;
        let class = ingress_class(view, &ingress)?;
        let reader = &mut AnnotationReader::new(view, &self.0, &ingress, &class);
        let protections = HostProtections::read(reader).0;
        let is_invalid = reader.validator.has_errors();
        let mut listeners = passthrough::listener_hostnames(reader, false);
        if protections.is_passthrough {
            listeners.extend(passthrough::listener_hostnames(reader, true));
        }
        Some(Arc::new(HostClaim {
            order: CreationOrder::new(&self.0, &ingress.metadata),
            gateway: class.gateway.clone(),
            listeners,
            shares_hosts: class.shares_hosts,
            canary: reader.is_on("canary", false).then(|| Canary::read(reader)),
            is_regex: is_regex(reader),
            has_tls: !ingress.tls.is_empty(),
            aliases: aliases(reader),
            redirects_www: reader.is_on("from-to-www-redirect", false),
            closes_hosts: is_invalid || closes_hosts(reader),
            protections,
        }))
    }
}

pub(super) fn claim_of(view: &View<'_>, key: &ObjectKey) -> Option<Arc<HostClaim>> {
    Option::clone(&view.get(&ClaimOf(key.clone())))
}

/// Whether it has a protection that cannot be enforced, and that may cover more than the paths that it is known to have.
fn closes_hosts(reader: &mut AnnotationReader<'_>) -> bool {
    let ingress = reader.ingress;
    reader.report_problems();
    let has_lost_paths =
        reader.validator.has_errors() && ingress.rules.iter().any(|rule| rule.paths.is_empty());
    has_lost_paths
        || is_too_large(ingress)
        || stray_protections(ingress).iter().any(|(_, name)| HOST_PROTECTIONS.contains(name))
}

pub(super) fn is_too_large(ingress: &Ingress) -> bool {
    ingress.rules.iter().map(|rule| rule.paths.len().max(1)).sum::<usize>() > MAX_PATHS
}

pub(super) fn is_regex(reader: &mut AnnotationReader<'_>) -> bool {
    let mut paths = reader.ingress.rules.iter().flat_map(|rule| &rule.paths);
    let rewrites =
        reader.get("rewrite-target").is_some_and(|target| paths.any(|one| *one.path != *target.text));
    reader.is_on("use-regex", false) || rewrites
}

pub(super) fn aliases(reader: &mut AnnotationReader<'_>) -> Vec<Arc<str>> {
    let Some(value) = reader.get("server-alias") else { return Vec::new() };
    let names: Vec<Arc<str>> = reader.ingress.aliases().collect();
    if names.len() > MAX_ALIASES || names.iter().any(|name| name.starts_with('*') || !is_host(name)) {
        return reader
            .ignored(&value, format_args!("it must be at most {MAX_ALIASES} DNS names without wildcards"))
            .unwrap_or_default();
    }
    names
}

/// Query: the settings of a host on a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SettingsOf {
    gateway: ObjectKey,
    host: Arc<str>,
}

impl SettingsOf {
    /// The claims on a host, the oldest first.
    fn claims(&self, view: &View<'_>, host: &Arc<str>) -> Vec<Arc<HostClaim>> {
        self.accepted(view, host, &view.ingresses_of(host))
    }

    /// The namespace of the oldest Ingress that has a name as a host or an alias. `None` if its class shares hosts.
    fn owner(&self, view: &View<'_>, name: &Arc<str>) -> Option<Arc<str>> {
        let claims =
            self.accepted(view, name, &[view.ingresses_of(name), view.ingresses_with_alias(name)].concat());
        let oldest =
            claims.iter().find(|claim| claim.canary.is_none()).filter(|oldest| !oldest.shares_hosts)?;
        Some(Arc::clone(&oldest.order.key.namespace))
    }

    /// Whether a name belongs to this namespace, and is not a host of its own there.
    fn is_free_alias(&self, view: &View<'_>, name: &Arc<str>, owner: Option<&Arc<str>>) -> bool {
        let is_foreign =
            |claim: &Arc<HostClaim>| owner.is_some_and(|owner| *owner != claim.order.key.namespace);
        self.owner(view, name).as_ref() == owner && self.claims(view, name).iter().all(is_foreign)
    }

    fn accepted(&self, view: &View<'_>, host: &str, ingresses: &[ObjectKey]) -> Vec<Arc<HostClaim>> {
        let pattern = HostPattern::parse(host);
        let mut claims: Vec<_> = ingresses.iter().filter_map(|key| claim_of(view, key)).collect();
        claims.retain(|claim| claim.gateway == self.gateway && claim.is_accepted_for(&pattern));
        claims.sort_by(|one, other| one.order.cmp(&other.order));
        claims
    }
}

impl Query for SettingsOf {
    type Value = HostSettings;

    fn compute(&self, view: &View<'_>) -> HostSettings {
        let mut claims = self.claims(view, &self.host);
        if claims.iter().all(|claim| claim.canary.is_some()) {
            return HostSettings::default();
        }
        let owner = self.owner(view, &self.host);
        claims.retain(|claim| owner.as_ref().is_none_or(|owner| *owner == claim.order.key.namespace));
        let mains = || claims.iter().filter(|claim| claim.canary.is_none());
        let with_tls = || mains().filter(|claim| claim.has_tls);
        let is_exact = matches!(HostPattern::parse(&self.host), HostPattern::Exact(_));
        let aliases = mains().map(|claim| &claim.aliases).find(|aliases| is_exact && !aliases.is_empty());
        let free_aliases =
            aliases.into_iter().flatten().filter(|alias| self.is_free_alias(view, alias, owner.as_ref()));
        let www_alias = (is_exact && mains().any(|claim| claim.redirects_www)).then(|| {
            self.host.strip_prefix("www.").map_or_else(|| format!("www.{}", self.host).into(), Arc::from)
        });
        HostSettings {
            www_alias: www_alias
                .filter(|alias| {
                    self.claims(view, alias).is_empty() && view.ingresses_with_alias(alias).is_empty()
                })
                .map(|alias| HostPattern::parse(&alias)),
            protections: mains()
                .fold(HostProtections::default(), |older, claim| older.or(&claim.protections)),
            is_regex: mains().any(|claim| claim.is_regex),
            has_tls: with_tls().next().is_some(),
            certificate: with_tls()
                .find_map(|claim| certificate(view, &*view.ingress(&claim.order.key)?, &self.host)?.ok()),
            aliases: free_aliases.map(|alias| HostPattern::parse(alias)).collect(),
            canaries: claims
                .iter()
                .filter_map(|claim| Some((claim.order.key.clone(), claim.canary.clone()?)))
                .collect(),
            closed_by: mains().find(|claim| claim.closes_hosts).map(|claim| claim.order.key.clone()),
            owner,
        }
    }
}

/// The certificate of the entry of `spec.tls` that lists a host, or else the first that is valid for it.
fn certificate(
    view: &View<'_>,
    ingress: &Ingress,
    host: &Arc<str>,
) -> Option<Result<Arc<Certificate>, Finding>> {
    let pattern = HostPattern::parse(host);
    let load = |index: usize| {
        let name = ingress.tls.get(index)?.secret_name.as_ref()?;
        let key = ingress.local_object(Kind::Secret, name);
        let loaded = match key.clone().map(|key| view.get(&SecretCertificate { key })).as_deref() {
            Some(Ok(certificate)) if !is_valid_for(certificate, &pattern) => {
                Err(format!("is not valid for {host}"))
            }
            Some(loaded) => loaded.clone(),
            None => Err("is not in the namespace of the Ingress".to_owned()),
        };
        Some(loaded.map_err(|problem| {
            let path = FieldPath::of("spec").field("tls").index(index).field("secretName");
            let secret = key.map_or_else(|| format!("{name:?}"), |key| key.to_string());
            Finding::new(&INGRESS_CERTIFICATE_UNUSABLE, path, format!("{secret} {problem}"))
        }))
    };
    match ingress.tls.iter().position(|entry| entry.hosts.contains(host)) {
        Some(index) => load(index),
        None => (0..ingress.tls.len().min(MAX_PATHS)).filter_map(load).min_by_key(Result::is_err),
    }
}

/// A wildcard in a certificate stands for one label.
pub(crate) fn is_valid_for(certificate: &Certificate, host: &HostPattern) -> bool {
    let names = match host {
        HostPattern::Exact(_) => 2,
        HostPattern::Suffix(_) => 1,
        HostPattern::Any => 0,
    };
    host.covering().take(names).any(|name| certificate.names().contains(&name))
}

/// The hosts of an Ingress that a listener accepts.
pub(super) fn attached(reader: &mut AnnotationReader<'_>) -> Vec<Host> {
    let view = reader.validator.view;
    let Some(claim) = claim_of(view, reader.key) else { return Vec::new() };
    let mut hosts = Vec::new();
    for name in
        reader.ingress.hosts().into_iter().take(MAX_PATHS).filter(|name| name.is_empty() || is_host(name))
    {
        let pattern = HostPattern::parse(&name);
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
        let shared = view.get(&SettingsOf { gateway: claim.gateway.clone(), host: Arc::clone(&name) });
        match shared.owner.as_ref().filter(|owner| **owner != reader.key.namespace) {
            Some(owner) => {
                report_not_owned(reader, &claim, &format!("{pattern} belongs to namespace {owner}"));
            }
            None if name.is_empty() => {}
            None => reader.validator.add(certificate(view, reader.ingress, &name).and_then(Result::err)),
        }
        let is_owned = shared.owner.as_ref().is_none_or(|owner| *owner == reader.key.namespace);
        for alias in claim.aliases.iter().filter(|alias| {
            is_owned && **alias != name && !shared.aliases.contains(&HostPattern::parse(alias))
        }) {
            let problem = format_args!(
                "{alias} is not served: no listener accepts it, or another rule or Ingress takes precedence"
            );
            reader.validator.partly_ignored(&nginx_field("server-alias"), problem);
        }
        hosts.push(Host { name, pattern, shared, is_owned });
    }
    hosts
}

fn report_not_owned(reader: &mut AnnotationReader<'_>, claim: &HostClaim, reason: &str) {
    let has = |name| reader.ingress.annotation(name).is_some();
    let has_certificate = reader.ingress.tls.iter().any(|entry| entry.secret_name.is_some());
    let regex = if has("use-regex") { "use-regex" } else { "rewrite-target" };
    for (is_set, path, effect) in [
        (claim.canary.is_some(), nginx_field("canary"), "it has no effect"),
        (has_certificate, FieldPath::of("spec").field("tls"), "the certificate is not used"),
        (has("server-alias"), nginx_field("server-alias"), "it has no effect"),
        (claim.redirects_www, nginx_field("from-to-www-redirect"), "it has no effect"),
        (has("app-root"), nginx_field("app-root"), "it has no effect"),
        (claim.is_regex, nginx_field(regex), "only this Ingress's paths become regular expressions"),
    ] {
        if is_set {
            reader.validator.report(
                &INGRESS_HOST_NOT_OWNED,
                &path,
                format_args!("{effect}, because {reason}"),
            );
        }
    }
}
