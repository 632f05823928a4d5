//! What each Ingress contributes to its hosts: its *claim*.
//!
//! In ingress-nginx, some annotations of one Ingress affect all Ingresses of the same host. The claim collects those
//! settings. The other Ingresses read the claim and not the whole Ingress, so they are resolved again only when the claim
//! changes.
//!
//! To *close* a host is to make its paths respond with an error, rather than serve them without a protection. A *canary*
//! is an Ingress that only takes a share of another Ingress's requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::{Annotation, Ingress, IngressRule, MAX_ALIASES, is_host};
use portcullis_model::HostPattern;

use super::affinity::StickyPath;
use super::backend_tls::HostBackendTls;
use super::canary::Canary;
use super::class::ingress_class;
use super::client_certificates::{self, HostClientAuth};
use super::passthrough;
use super::paths::is_challenge_path;
use super::reader::{AnnotationReader, stray_protections};
use super::snippets::{self, Snippet};
use crate::attachment::host_owners::{HostAccess, host_access};
use crate::base::age::CreationOrder;
use crate::base::memo::Query;
use crate::base::view::View;

/// The most paths that an Ingress may have. The same limit applies to its hosts, and to its entries in `spec.tls`.
pub(super) const MAX_PATHS: usize = 512;

/// What an Ingress contributes to its hosts. Most edits leave the claim unchanged, and so affect no other Ingress.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HostClaim {
    pub(super) order: CreationOrder,
    pub(super) gateway: ObjectKey,
    /// The hostnames of the listeners that accept the Ingress.
    listener_hostnames: Vec<HostPattern>,
    pub(super) canary: Option<Canary>,
    pub(super) sticky_paths: Vec<StickyPath>,
    /// Whether the Ingress puts its hosts in regex mode, where every path is a regular expression.
    pub(super) is_regex: bool,
    pub(super) has_tls: bool,
    pub(super) aliases: Vec<Arc<str>>,
    pub(super) redirects_www: bool,
    /// Whether all paths of the Ingress's hosts are closed: it has a protection for whole hosts that cannot be enforced,
    /// or we may not know all of its paths.
    pub(super) closes_hosts: bool,
    pub(super) protections: HostProtections,
    pub(super) backend_tls: Option<Arc<HostBackendTls>>,
    /// Whether the Ingress has an annotation that its class does not allow. If it is a canary, it then gets no requests.
    pub(super) is_forbidden: bool,
    /// Whether the Ingress only responds to ACME challenges, like the temporary Ingresses that cert-manager creates.
    pub(super) is_solver: bool,
}

/// What the annotations that [protect a host](Annotation::protects_host) set for all Ingresses of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HostProtections {
    /// The server snippet without its locations. `None` if the Ingress has no `server-snippet` annotation, or if the
    /// snippet has nothing but locations.
    pub(super) server: Option<Arc<Snippet>>,
    pub(super) client_auth: Option<HostClientAuth>,
    /// Whether `auth-tls-secret` is set, even with `auth-tls-verify-client: "off"`.
    pub(super) has_client_ca: bool,
    pub(super) is_passthrough: bool,
}

impl HostProtections {
    /// Reads the protections of the reader's Ingress. Also returns its whole server snippet, which includes the
    /// ConfigMap's.
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> (HostProtections, Snippet) {
        let whole_snippet = snippets::server(reader);
        let without_locations = Snippet { locations: Vec::new(), ..whole_snippet.clone() };
        let has_server_directives =
            reader.ingress.has(Annotation::ServerSnippet) && without_locations != Snippet::default();

        let protections = HostProtections {
            server: has_server_directives.then(|| Arc::new(without_locations)),
            client_auth: client_certificates::read(reader),
            has_client_ca: reader.ingress.has(Annotation::AuthTlsSecret),
            is_passthrough: passthrough::is_on(reader),
        };
        (protections, whole_snippet)
    }

    /// Whether these protections may restrict requests.
    pub(super) fn checks_requests(&self) -> bool {
        self.server.is_some() || self.client_auth.is_some()
    }

    /// Whether `in_effect` has every one of these protections unchanged.
    pub(super) fn is_part_of(&self, in_effect: &HostProtections) -> bool {
        let with_these_first = self.clone().or(in_effect);
        with_these_first == *in_effect
    }

    /// Combines two sets of protections. Each setting comes from `self` if that has it, and else from `fallback`.
    pub(super) fn or(self, fallback: &HostProtections) -> HostProtections {
        HostProtections {
            server: self.server.or_else(|| fallback.server.clone()),
            client_auth: self.client_auth.or_else(|| fallback.client_auth.clone()),
            has_client_ca: self.has_client_ca || fallback.has_client_ca,
            is_passthrough: self.is_passthrough || fallback.is_passthrough,
        }
    }
}

impl HostClaim {
    pub(super) fn namespace(&self) -> &Arc<str> {
        &self.order.key.namespace
    }

    /// Whether the Ingress counts as a user of its hosts. A canary does not, because it has no rules of its own. Nor does an
    /// ACME solver, because its rules are temporary.
    pub(super) fn uses_hosts(&self) -> bool {
        self.canary.is_none() && !self.is_solver
    }

    /// How much of `host` the Ingress's namespace may serve, given the hostnames that the Gateway reserves for namespaces.
    pub(super) fn access(&self, view: &View<'_>, host: &HostPattern) -> HostAccess {
        host_access(view, &self.gateway, self.namespace(), host)
    }

    pub(super) fn is_accepted_for(&self, host: &HostPattern) -> bool {
        self.listener_hostnames.iter().any(|listener| listener.intersects(host))
    }
}

/// Query: the claim of an Ingress. `None` if it does not exist or is not ours.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ClaimOf(ObjectKey);

impl Query for ClaimOf {
    type Value = Option<Arc<HostClaim>>;

    /// The problems that the reader finds here are discarded. They are found again, and reported, when the Ingress is
    /// translated to routes.
    fn compute(&self, view: &View<'_>) -> Self::Value {
        let ingress = view.ingress(&self.0)?;
        let class = ingress_class(view, &ingress)?;
        let reader = &mut AnnotationReader::new(view, &self.0, &ingress, &class);

        // The protections are read first, so that any error at this point is an error in one of them.
        let (protections, server) = HostProtections::read(reader);
        let has_unusable_protection =
            reader.validator.has_errors() || reader.is_forbidden(Annotation::ServerSnippet);

        let mut listener_hostnames = passthrough::terminating_hostnames(reader);
        if protections.is_passthrough {
            listener_hostnames.extend(passthrough::passthrough_hostnames(reader));
        }

        Some(Arc::new(HostClaim {
            order: CreationOrder::new(&self.0, &ingress.metadata),
            gateway: class.gateway.clone(),
            listener_hostnames,
            canary: reader.is_on(Annotation::Canary, false).then(|| Canary::read(reader)),
            sticky_paths: StickyPath::read(reader),
            is_regex: is_regex(reader),
            has_tls: !ingress.tls.is_empty(),
            aliases: if reader.is_forbidden(Annotation::ServerAlias) { Vec::new() } else { aliases(reader) },
            redirects_www: reader.is_on(Annotation::FromToWwwRedirect, false),
            closes_hosts: has_unusable_protection || closes_hosts(reader),
            is_solver: ingress.tls.is_empty()
                && protections == HostProtections::default()
                && has_only_challenges(&ingress, ingress.rules.iter()),
            protections,
            backend_tls: HostBackendTls::read(reader, &server).map(Arc::new),
            is_forbidden: reader.has_forbidden(),
        }))
    }
}

pub(super) fn claim_of(view: &View<'_>, key: &ObjectKey) -> Option<Arc<HostClaim>> {
    Option::clone(&view.get(&ClaimOf(key.clone())))
}

/// Whether the Ingresses of all namespaces share their settings on `host`. An IngressClass can ask for that.
///
/// A wildcard is never shared if it covers a hostname that the Gateway reserves for some namespaces. Otherwise a canary
/// from another namespace could take requests for the reserved hostname.
pub(super) fn is_shared(reader: &AnnotationReader<'_>, host: &HostPattern) -> bool {
    let gateway = &reader.class.gateway;
    reader.class.shares_hosts
        && !host_access(reader.validator.view, gateway, &gateway.namespace, host).covers_listed_name
}

/// Whether all paths of the Ingress's hosts must be closed, and not only the paths of this Ingress. That is so if we may
/// not know all of its paths, or if it has a misplaced or misspelt protection for whole hosts. Either way, requests
/// that it was meant to protect could reach the paths of other Ingresses.
fn closes_hosts(reader: &mut AnnotationReader<'_>) -> bool {
    let ingress = reader.ingress;
    reader.report_problems();

    // In a malformed Ingress, a rule without paths may have had some that could not be parsed.
    let has_lost_paths =
        reader.validator.has_errors() && ingress.rules.iter().any(|rule| rule.paths.is_empty());
    has_lost_paths
        || is_too_large(ingress)
        || stray_protections(ingress).iter().any(|(_, annotation)| annotation.protects_host())
}

/// Whether an Ingress has more than `MAX_PATHS` paths. A rule without paths counts as one.
pub(super) fn is_too_large(ingress: &Ingress) -> bool {
    ingress.rules.iter().map(|rule| rule.paths.len().max(1)).sum::<usize>() > MAX_PATHS
}

/// Whether the Ingress asks for regex mode: by `use-regex`, or by a `rewrite-target` that differs from one of its paths.
pub(super) fn is_regex(reader: &mut AnnotationReader<'_>) -> bool {
    let mut paths = reader.ingress.rules.iter().flat_map(|rule| &rule.paths);
    let rewrites = match reader.get(Annotation::RewriteTarget) {
        Some(target) => paths.any(|path| *path.path != *target.text),
        None => false,
    };
    reader.is_on(Annotation::UseRegex, false) || rewrites
}

/// The names in `server-alias`. There are none if the list is invalid, which is reported.
pub(super) fn aliases(reader: &mut AnnotationReader<'_>) -> Vec<Arc<str>> {
    let Some(value) = reader.get(Annotation::ServerAlias) else { return Vec::new() };
    let names: Vec<Arc<str>> = reader.ingress.aliases().collect();
    if names.len() > MAX_ALIASES || names.iter().any(|name| !is_host(name)) {
        reader.ignored::<()>(&value, format_args!("it must be at most {MAX_ALIASES} DNS names"));
        return Vec::new();
    }
    names
}

/// Whether each of these rules of an Ingress has paths, and all of them are paths of ACME challenges. Never true of an
/// Ingress with a default backend or a server snippet, since those can serve other paths too.
pub(super) fn has_only_challenges<'r>(
    ingress: &Ingress,
    mut rules: impl Iterator<Item = &'r IngressRule>,
) -> bool {
    if ingress.default_backend.is_some() || ingress.has(Annotation::ServerSnippet) {
        return false;
    }
    rules.all(|rule| !rule.paths.is_empty() && rule.paths.iter().all(|path| is_challenge_path(&path.path)))
}

/// The claims of those Ingresses that a Gateway accepts for a name, the oldest first.
pub(super) fn accepted_claims(
    view: &View<'_>,
    gateway: &ObjectKey,
    name: &str,
    ingresses: &[ObjectKey],
) -> Vec<Arc<HostClaim>> {
    let pattern = HostPattern::parse(name);
    let mut claims: Vec<_> = ingresses.iter().filter_map(|key| claim_of(view, key)).collect();
    claims.retain(|claim| claim.gateway == *gateway && claim.is_accepted_for(&pattern));
    claims.retain(|claim| !claim.access(view, &pattern).is_denied());
    claims.sort_by(|one, other| one.order.cmp(&other.order));
    claims
}

/// Query: the claims of the Ingresses that have a host on a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ClaimsOn {
    pub(super) gateway: ObjectKey,
    pub(super) host: Arc<str>,
}

/// The claims of all Ingresses of one host.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HostClaims {
    /// All claims, the oldest first.
    pub(super) all: Vec<Arc<HostClaim>>,
    by_namespace: BTreeMap<Arc<str>, Vec<Arc<HostClaim>>>,
    /// The namespaces of the Ingresses that use the host.
    pub(super) namespaces: TwoNamespaces,
    /// The namespaces, other than the Gateway's, whose settings for the whole host restrict requests.
    pub(super) restricting_namespaces: TwoNamespaces,
    /// Whether an Ingress that uses the host asks for regex mode.
    pub(super) has_regex: bool,
}

impl HostClaims {
    /// The claims of one namespace, the oldest first.
    pub(super) fn in_namespace(&self, namespace: &str) -> &[Arc<HostClaim>] {
        self.by_namespace.get(namespace).map_or(&[], Vec::as_slice)
    }

    /// Whether the claims are from more than one namespace. Canaries and ACME solvers count too.
    pub(super) fn has_several_namespaces(&self) -> bool {
        self.by_namespace.len() > 1
    }
}

impl Query for ClaimsOn {
    type Value = HostClaims;

    fn compute(&self, view: &View<'_>) -> HostClaims {
        let all = accepted_claims(view, &self.gateway, &self.host, &view.ingresses_of(&self.host));
        let mut claims = HostClaims::default();
        for claim in &all {
            let namespace = claim.namespace();
            claims.by_namespace.entry(Arc::clone(namespace)).or_default().push(Arc::clone(claim));
            if !claim.uses_hosts() {
                continue;
            }
            claims.namespaces.add(namespace);
            claims.has_regex |= claim.is_regex;
            if claim.protections.checks_requests() && *namespace != self.gateway.namespace {
                claims.restricting_namespaces.add(namespace);
            }
        }
        HostClaims { all, ..claims }
    }
}

/// The first two distinct namespaces that were added.
///
/// A warning to one namespace needs to name just one *other* namespace on the host, and at least one of two distinct
/// namespaces is not the one being warned. Keeping only two also means that further namespaces do not change the value,
/// so no status is written again.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TwoNamespaces(Vec<Arc<str>>);

impl TwoNamespaces {
    pub(super) fn add(&mut self, namespace: &Arc<str>) {
        if self.0.len() < 2 && !self.0.contains(namespace) {
            self.0.push(Arc::clone(namespace));
        }
    }

    pub(super) fn first(&self) -> Option<&Arc<str>> {
        self.0.first()
    }

    pub(super) fn other_than(&self, namespace: &str) -> Option<&Arc<str>> {
        self.0.iter().find(|other| ***other != *namespace)
    }
}
