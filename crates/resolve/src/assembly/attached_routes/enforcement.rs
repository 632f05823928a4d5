//! Blocks the rules of a route that violate a *restriction*. Owners set restrictions in annotations. There are two kinds:
//!
//! - A route, Gateway or ListenerSet can *require* protections, such as authentication. A rule that lacks one is blocked.
//! - A Gateway can limit which namespaces may *name addresses*, that is, send traffic to an IP address or DNS name of
//!   their own choice rather than to a Service's pods. A rule that uses an address from any other namespace is blocked.
//!
//! The check runs after all policies have been applied, so it sees what would really be served. A blocked rule is turned
//! into an ordinary rule that responds 500. Proxies thus need not know about restrictions, and old ones enforce them too.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::gateway::REQUIRE_ANNOTATION;
use portcullis_api::{FieldPath, Kind};
use portcullis_model::{
    Action, Cluster, ClusterKey, Encryption, Failure, FailureReason, Filter, HostPattern, L4Route,
    ListenerGuards, Origin, PathMatch, PathSource, ProtectionCategory, Requirement, Requirements, RewriteUrl,
    Route, Rule, Target, WeightedBackend,
};

use crate::attachment::ingress::is_challenge_path;
use crate::attachment::listeners::{FiltersOf, required_validation};
use crate::attachment::restrictions::{ParentRequirements, Restrictions};
use crate::attachment::routes::ServedRoute;
use crate::base::causes::{ADDRESS_NOT_PERMITTED, PROTECTION_MISSING};
use crate::base::finding::Finding;
use crate::policy_kinds::client_traffic::client_policy;
use crate::policy_kinds::route_place::RoutePlace;
use crate::references::backends::{ClusterOf, is_url_host};

/// Enforces the restrictions on a route on one listener.
pub(super) struct Enforcer<'a> {
    place: &'a RoutePlace<'a>,
    /// What the route's own annotation requires, or why it is invalid. `None` without the annotation.
    route_requirements: Option<&'a Result<Requirements, Finding>>,
    parent_restrictions: &'a Restrictions,
    /// The clusters whose settings a policy or an annotation has changed for this route. All other clusters are looked up
    /// in the view.
    cluster_variants: &'a BTreeMap<ClusterKey, Arc<Cluster>>,
    listener: ListenerFacts,
}

/// What the checks need to know about the listener.
struct ListenerFacts {
    hostname: HostPattern,
    is_passthrough: bool,
    /// The protections that the listener itself gives to all its routes.
    guards: ListenerGuards,
}

/// What is checked against requirements: the requests of a rule, or the connections of an L4 route.
struct Traffic<'t> {
    route: &'t Origin,
    hostnames: &'t [HostPattern],
    rule_name: Option<&'t str>,
    /// What messages call the rule, such as `rule 0`.
    description: String,
    /// The field that findings point to.
    path: &'t FieldPath,
    /// The categories of protection that the traffic is guaranteed to pass.
    categories: BTreeSet<ProtectionCategory>,
}

impl ListenerFacts {
    fn new(place: &RoutePlace<'_>) -> ListenerFacts {
        let RoutePlace { view, parent, .. } = place;
        let listeners = parent.listeners(view);
        let declared_listener =
            listeners.iter().enumerate().find(|(_, listener)| listener.name.as_str() == &**place.listener);
        let Some((index, listener)) = declared_listener else {
            // The parent is a Service, which declares no listeners.
            return ListenerFacts {
                hostname: HostPattern::Any,
                is_passthrough: false,
                guards: ListenerGuards::default(),
            };
        };

        // Client validation that the Gateway itself configures takes precedence over that of a ClientTrafficPolicy.
        let configured_validation = match required_validation(view, parent.key(), listener) {
            Some(required) => required.validation,
            None => client_policy(view, parent.key(), index).and_then(|policy| policy.clients.clone()),
        };
        // Client certificates protect nothing on a listener without TLS.
        let validation = if listener.tls.is_some() { configured_validation.as_deref() } else { None };

        let filters = view.get(&FiltersOf { owner: parent.key().clone(), index });
        ListenerFacts {
            hostname: listener.hostname.clone(),
            is_passthrough: listener.is_passthrough(),
            guards: ListenerGuards::new(&filters.filters, validation),
        }
    }
}

impl<'a> Enforcer<'a> {
    /// The enforcer for a route on one listener. `None` if there is nothing to enforce.
    pub(super) fn new(
        place: &'a RoutePlace<'a>,
        route_requirements: Option<&'a Result<Requirements, Finding>>,
        parent_restrictions: &'a Restrictions,
        cluster_variants: &'a BTreeMap<ClusterKey, Arc<Cluster>>,
    ) -> Option<Enforcer<'a>> {
        if route_requirements.is_none() && parent_restrictions.is_empty() {
            return None;
        }
        let listener = ListenerFacts::new(place);
        Some(Enforcer { place, route_requirements, parent_restrictions, cluster_variants, listener })
    }

    /// Blocks the rules that violate a restriction. Returns a finding for each of them.
    pub(super) fn enforce(&self, served: &mut ServedRoute) -> Vec<Finding> {
        let mut findings = Vec::new();
        match served {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => self.enforce_on_http(route, &mut findings),
            // A TLSRoute is resolved in two forms. Only the form that this listener uses is checked.
            ServedRoute::Tls { passthrough, .. } if self.listener.is_passthrough => {
                findings.extend(self.enforce_on_l4(passthrough));
            }
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => {
                findings.extend(self.enforce_on_l4(route));
            }
            ServedRoute::Ingress(ingress) => {
                let ingress = Arc::make_mut(ingress);
                for host in &mut ingress.hosts {
                    self.enforce_on_http(&mut host.route, &mut findings);
                }
                if let Some(route) = &mut ingress.passthrough {
                    findings.extend(self.enforce_on_l4(route));
                }
            }
        }
        findings
    }

    /// Makes each rule that violates a restriction fail, and adds its finding.
    fn enforce_on_http(&self, route: &mut Arc<Route>, findings: &mut Vec<Finding>) {
        // `Arc::make_mut` may copy the route. So all rules are checked first, and a route without violations is not touched.
        let violations: Vec<Option<Finding>> =
            route.rules.iter().map(|rule| self.check_rule(route, rule)).collect();
        if violations.iter().all(Option::is_none) {
            return;
        }

        for (rule, violation) in Arc::make_mut(route).rules.iter_mut().zip(violations) {
            let Some(violation) = violation else { continue };
            let rule = Arc::make_mut(rule);
            rule.filters = Vec::new();
            rule.action = Action::Fail(failure(&violation));
            findings.push(violation);
        }
    }

    /// Why a rule must be blocked. `None` if it violates nothing.
    fn check_rule(&self, route: &Route, rule: &Rule) -> Option<Finding> {
        let (description, path) =
            self.describe_rule(rule.id.index, rule.id.name.as_deref(), &route.hostnames);
        if let Some(error) = self.check_addresses(rule.clusters(), destinations(rule), &path) {
            return Some(error);
        }

        // A rule without backends needs no protection. Its filters may still use addresses, which were checked above.
        if rule.backends().is_empty() {
            return None;
        }
        // A rule for ACME challenges must stay open to the CA, which has no credentials.
        if is_for_acme_challenges(rule) {
            return None;
        }
        let guaranteed = rule.guaranteed_categories(&self.listener.guards);
        self.check_protections(&Traffic {
            route: &route.origin,
            hostnames: &route.hostnames,
            rule_name: rule.id.name.as_deref(),
            description,
            path: &path,
            categories: self.with_backend_tls(guaranteed, rule.backends()),
        })
    }

    /// Makes all backends of an L4 route fail if it violates a restriction, and returns the finding.
    fn enforce_on_l4(&self, route: &mut Arc<L4Route>) -> Option<Finding> {
        // A route without a usable backend reaches nothing, and another finding already says why.
        let has_usable_backend = route.clusters().next().is_some();
        if !has_usable_backend {
            return None;
        }

        // Only the first rule of an L4 route is served.
        let rule_name = self.place.first_rule_name();
        let rule_index = 0;
        let (description, path) = self.describe_rule(rule_index, rule_name.as_deref(), &route.hostnames);
        let guaranteed = route.guaranteed_categories(&self.listener.guards);
        let traffic = Traffic {
            route: &route.origin,
            hostnames: &route.hostnames,
            rule_name: rule_name.as_deref(),
            description,
            path: &path,
            categories: self.with_backend_tls(guaranteed, &route.backends),
        };

        // An L4 route has no filters, so every cluster that it uses is a destination of its clients' traffic.
        let destinations = route.clusters();
        let address_error = self.check_addresses(route.clusters(), destinations, &path);
        let error = address_error.or_else(|| self.check_protections(&traffic))?;
        for backend in &mut Arc::make_mut(route).backends {
            backend.target = Target::Fail(failure(&error));
        }
        Some(error)
    }

    /// What a message calls a rule, and the field that it points to.
    fn describe_rule(
        &self,
        index: usize,
        name: Option<&str>,
        hostnames: &[HostPattern],
    ) -> (String, FieldPath) {
        let rules = FieldPath::of("spec").field("rules");
        match (self.place.route.kind, name) {
            // The rules that we generate for an Ingress do not match those that its author wrote, so an index would mislead.
            (Kind::Ingress, _) => {
                (format!("a path of the host {}", hostnames.first().unwrap_or(&HostPattern::Any)), rules)
            }
            (_, Some(name)) => (format!("rule {name}"), rules.index(index)),
            (_, None) => (format!("rule {index}"), rules.index(index)),
        }
    }

    /// Checks that a rule uses no address from a namespace that may not name addresses. Returns the first violation.
    ///
    /// `clusters` are all clusters that the rule uses. `destinations` are those among them that exchange traffic with
    /// clients, as opposed to services that only a filter calls. There are two checks:
    ///
    /// 1. A destination may be just the host of a URL, such as one in an annotation, or of an ExternalName. No object
    ///    holds that address, so the route's own namespace must be allowed to name addresses. This check leaves out URLs
    ///    that are not destinations, such as that of an identity provider.
    /// 2. Any cluster may get its addresses from an object, such as a Backend or a hand-written EndpointSlice. That
    ///    object's namespace must be allowed to name addresses.
    fn check_addresses<'k>(
        &self,
        mut clusters: impl Iterator<Item = &'k ClusterKey>,
        mut destinations: impl Iterator<Item = &'k ClusterKey>,
        path: &FieldPath,
    ) -> Option<Finding> {
        let namespace = &self.place.route.namespace;
        if !self.parent_restrictions.allows_addresses(namespace)
            && let Some(url_cluster) = destinations.find(|cluster| is_url_host(cluster))
        {
            let host = &url_cluster.endpoints.origin.name;

            // "It" in the message is the rule that `path` points to.
            let message = format!(
                "it names the address {host}, which the Gateway does not allow namespace {namespace}"
            );
            return Some(Finding::new(&ADDRESS_NOT_PERMITTED, path.clone(), message));
        }
        clusters.find_map(|cluster| self.parent_restrictions.check_addresses(self.place.view, cluster, path))
    }

    /// Finds the first requirement that the traffic does not meet: the route's own, and then those of its parents.
    fn check_protections(&self, traffic: &Traffic<'_>) -> Option<Finding> {
        let route_error = match self.route_requirements {
            Some(Ok(required)) => {
                traffic.check(required.of_section(traffic.rule_name), self.place.route.kind)
            }
            // We cannot tell what an invalid annotation was meant to require, so we fail closed and block the traffic.
            Some(Err(invalid)) => Some(invalid.clone()),
            None => None,
        };
        if route_error.is_some() {
            return route_error;
        }
        self.parent_restrictions.requirements.iter().find_map(|parent| self.check_for_parent(traffic, parent))
    }

    /// Checks the traffic against the requirements of one parent, unless that parent exempts the route or all the hosts
    /// that the route serves on this listener.
    fn check_for_parent(&self, traffic: &Traffic<'_>, parent: &ParentRequirements) -> Option<Finding> {
        let ParentRequirements { kind, required, exemptions } = parent;
        let served_hosts =
            traffic.hostnames.iter().filter_map(|hostname| hostname.meet(&self.listener.hostname));
        let (exempt_hosts, other_hosts): (Vec<_>, Vec<_>) =
            served_hosts.partition(|hosts| exemptions.has_hosts(hosts));
        let are_all_hosts_exempt = !exempt_hosts.is_empty() && other_hosts.is_empty();
        if exemptions.has_route(traffic.route) || are_all_hosts_exempt {
            return None;
        }

        let is_annotation_invalid = required.is_none();
        if is_annotation_invalid {
            let message = format!(
                "{} is blocked, because the {kind}'s {REQUIRE_ANNOTATION} is invalid",
                traffic.description
            );
            let hint = format!("the {kind}'s owner must correct the annotation");
            return Some(Finding {
                hint: Some(hint.into()),
                ..Finding::new(&PROTECTION_MISSING, traffic.path.clone(), message)
            });
        }

        let requirements = parent.on_listener(self.place.parent.key().kind, self.place.listener);
        let mut error = traffic.check(requirements, *kind)?;

        // If only some of the route's hosts are exempt, the route's owner may wonder why it is blocked, so say why.
        if let (Some(exempt), Some(other)) = (exempt_hosts.first(), other_hosts.first()) {
            error.message = format!("{} ({exempt} is exempt, but {other} is not)", error.message).into();
            error.hint = Some("exempt all its hosts, or give the public ones a route of their own".into());
        }
        Some(error)
    }

    /// Adds backend TLS to `categories` if the certificate of every backend is verified. TLS passthrough counts too,
    /// because the client then verifies the backend's certificate itself.
    fn with_backend_tls(
        &self,
        mut categories: BTreeSet<ProtectionCategory>,
        backends: &[WeightedBackend],
    ) -> BTreeSet<ProtectionCategory> {
        let mut clusters = backends.iter().filter_map(WeightedBackend::cluster);
        if self.listener.is_passthrough || clusters.all(|key| self.verifies_certificate(key)) {
            categories.insert(ProtectionCategory::BackendTls);
        }
        categories
    }

    fn verifies_certificate(&self, key: &ClusterKey) -> bool {
        let cluster = match self.cluster_variants.get(key) {
            Some(variant) => Arc::clone(variant),
            None => Arc::clone(&*self.place.view.get(&ClusterOf { key: key.clone() })),
        };
        Encryption::of(cluster.tls.as_deref()) == Encryption::Verified
    }
}

impl Traffic<'_> {
    /// A finding that lists the requirements which the traffic does not meet. `owner` is the kind of the object that
    /// has these requirements. `None` if all are met.
    fn check<'r>(&self, required: impl Iterator<Item = &'r Requirement>, owner: Kind) -> Option<Finding> {
        let unmet = required.filter(|requirement| !requirement.is_met_by(&self.categories));
        let names: Vec<String> = unmet.map(ToString::to_string).collect();
        if names.is_empty() {
            return None;
        }
        let message = format!(
            "{} is blocked, because it lacks what the {owner} requires: {}",
            self.description,
            names.join(", ")
        );
        Some(Finding::new(&PROTECTION_MISSING, self.path.clone(), message))
    }
}

/// The clusters that exchange traffic with a rule's clients: its backends, its mirrors, which get copies of requests,
/// and the services whose error pages are sent to clients.
fn destinations(rule: &Rule) -> impl Iterator<Item = &ClusterKey> {
    let relaying_filters =
        rule.filters.iter().filter(|filter| matches!(filter, Filter::Mirror(_) | Filter::ErrorPages(_)));
    let backend_clusters = rule.backends().iter().filter_map(WeightedBackend::cluster);
    backend_clusters.chain(relaying_filters.flat_map(Filter::clusters))
}

/// Whether a rule matches only the paths of ACME HTTP-01 challenges, below `/.well-known/acme-challenge`. cert-manager
/// creates such rules. They are exempt from required protections, because the CA could not fetch the challenge otherwise.
fn is_for_acme_challenges(rule: &Rule) -> bool {
    // A rule that rewrites the path is not exempt. It could send its requests to any path of the backend, and so open
    // all of the backend to clients without credentials.
    let backend_filters = rule.backends().iter().flat_map(|backend| &backend.filters);
    if rule.filters.iter().chain(backend_filters).any(may_rewrite_path) {
        return false;
    }

    // Only the rules of an Ingress have a path rank. Their `matches` are generated, and may be regular expressions, so
    // we check the path that the Ingress's author wrote. The rank holds that path.
    if let Some(rank) = rule.path_rank() {
        return matches!(&rank.source, PathSource::Path(Reverse(path)) if is_challenge_path(path));
    }
    rule.matches.iter().all(|condition| match &condition.path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) => is_challenge_path(path),
        PathMatch::Regex(_) | PathMatch::Call(_) => false,
    })
}

fn may_rewrite_path(filter: &Filter) -> bool {
    matches!(filter, Filter::Rewrite(RewriteUrl { path: Some(_), .. }) | Filter::DynamicRewrite(_))
}

/// The response of a rule that is blocked for this reason.
fn failure(error: &Finding) -> Failure {
    Failure { status: 500, reason: FailureReason::FilterUnresolved, message: Arc::clone(&error.message) }
}
