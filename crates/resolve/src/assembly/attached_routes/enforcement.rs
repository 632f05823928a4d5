//! Blocks the rules that lack a required protection, or reach addresses that their namespace may not name.
//!
//! It runs after all policies, on what would be served. A blocked rule is an ordinary one that fails, which proxies of every release serve.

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
use crate::references::policy_targets::sections;

/// Checks a route on one listener.
pub(super) struct Enforcer<'a> {
    place: &'a RoutePlace<'a>,
    of_route: Option<&'a Result<Requirements, Finding>>,
    of_parent: &'a Restrictions,
    /// The clusters that have settings from a policy or an annotation.
    variants: &'a BTreeMap<ClusterKey, Arc<Cluster>>,
    listener: ListenerFacts,
}

struct ListenerFacts {
    hostname: HostPattern,
    is_passthrough: bool,
    guards: ListenerGuards,
}

/// The requests of a rule, or the connections of an L4 route.
struct Traffic<'t> {
    route: &'t Origin,
    hostnames: &'t [HostPattern],
    rule_name: Option<&'t str>,
    /// What messages call it.
    description: String,
    path: &'t FieldPath,
    categories: BTreeSet<ProtectionCategory>,
}

impl ListenerFacts {
    fn of(place: &RoutePlace<'_>) -> ListenerFacts {
        let RoutePlace { view, parent, .. } = place;
        let listeners = parent.listeners(view);
        let found =
            listeners.iter().enumerate().find(|(_, listener)| listener.name.as_str() == &**place.listener);
        // A Service declares none.
        let Some((index, listener)) = found else {
            return ListenerFacts {
                hostname: HostPattern::Any,
                is_passthrough: false,
                guards: ListenerGuards::default(),
            };
        };

        let clients = match required_validation(view, parent.key(), listener) {
            Some(required) => required.validation,
            None => client_policy(view, parent.key(), index).and_then(|policy| policy.clients.clone()),
        };
        let filters = view.get(&FiltersOf { owner: parent.key().clone(), index });
        ListenerFacts {
            hostname: listener.hostname.clone(),
            is_passthrough: listener.is_passthrough(),
            guards: ListenerGuards::new(
                &filters.filters,
                clients.as_deref().filter(|_| listener.tls.is_some()),
            ),
        }
    }
}

impl<'a> Enforcer<'a> {
    /// `None` if there is nothing to enforce.
    pub(super) fn new(
        place: &'a RoutePlace<'a>,
        of_route: Option<&'a Result<Requirements, Finding>>,
        of_parent: &'a Restrictions,
        variants: &'a BTreeMap<ClusterKey, Arc<Cluster>>,
    ) -> Option<Enforcer<'a>> {
        if of_route.is_none() && of_parent.is_empty() {
            return None;
        }
        Some(Enforcer { place, of_route, of_parent, variants, listener: ListenerFacts::of(place) })
    }

    /// Returns why each rule that it has blocked is so.
    pub(super) fn enforce(&self, served: &mut ServedRoute) -> Vec<Finding> {
        let mut findings = Vec::new();
        match served {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => self.http_route(route, &mut findings),
            ServedRoute::Tls { passthrough, .. } if self.listener.is_passthrough => {
                findings.extend(self.l4_route(passthrough));
            }
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => {
                findings.extend(self.l4_route(route));
            }
            ServedRoute::Ingress(ingress) => {
                let ingress = Arc::make_mut(ingress);
                for host in &mut ingress.hosts {
                    self.http_route(&mut host.route, &mut findings);
                }
                findings.extend(ingress.passthrough.as_mut().and_then(|route| self.l4_route(route)));
            }
        }
        findings
    }

    fn http_route(&self, route: &mut Arc<Route>, findings: &mut Vec<Finding>) {
        let errors: Vec<Option<Finding>> =
            route.rules.iter().map(|rule| self.check_rule(route, rule)).collect();
        if errors.iter().all(Option::is_none) {
            return;
        }
        for (rule, error) in Arc::make_mut(route).rules.iter_mut().zip(errors) {
            let Some(error) = error else { continue };
            let rule = Arc::make_mut(rule);
            rule.filters = Vec::new();
            rule.action = Action::Fail(failure(&error));
            findings.push(error);
        }
    }

    fn check_rule(&self, route: &Route, rule: &Rule) -> Option<Finding> {
        let (description, path) = self.locate(rule.id.index, rule.id.name.as_deref(), &route.hostnames);
        if let Some(error) = self.check_addresses(rule.clusters(), destinations(rule), &path) {
            return Some(error);
        }
        if rule.backends().is_empty() || is_for_challenges(rule) {
            return None;
        }
        self.check_protections(&Traffic {
            route: &route.origin,
            hostnames: &route.hostnames,
            rule_name: rule.id.name.as_deref(),
            description,
            path: &path,
            categories: self
                .with_backend_tls(rule.guaranteed_categories(&self.listener.guards), rule.backends()),
        })
    }

    /// Only the first rule of an L4 route is served.
    fn l4_route(&self, route: &mut Arc<L4Route>) -> Option<Finding> {
        // Otherwise it reaches nothing, and something else says why.
        route.clusters().next()?;

        let object = self.place.view.object(self.place.route);
        let rule_name = object.and_then(|object| sections(object).into_iter().next().flatten());
        let (description, path) = self.locate(0, rule_name.as_deref(), &route.hostnames);
        let traffic = Traffic {
            route: &route.origin,
            hostnames: &route.hostnames,
            rule_name: rule_name.as_deref(),
            description,
            path: &path,
            categories: self
                .with_backend_tls(route.guaranteed_categories(&self.listener.guards), &route.backends),
        };
        let error = self
            .check_addresses(route.clusters(), route.clusters(), &path)
            .or_else(|| self.check_protections(&traffic))?;
        for backend in &mut Arc::make_mut(route).backends {
            backend.target = Target::Fail(failure(&error));
        }
        Some(error)
    }

    /// What a message calls a rule, and its field. The rules of an Ingress are not those that its author wrote.
    fn locate(&self, index: usize, name: Option<&str>, hostnames: &[HostPattern]) -> (String, FieldPath) {
        let rules = FieldPath::of("spec").field("rules");
        match (self.place.route.kind, name) {
            (Kind::Ingress, _) => {
                (format!("a path of the host {}", hostnames.first().unwrap_or(&HostPattern::Any)), rules)
            }
            (_, Some(name)) => (format!("rule {name}"), rules.index(index)),
            (_, None) => (format!("rule {index}"), rules.index(index)),
        }
    }

    /// A URL counts only among the `destinations`, which get requests. Others, such as those of identity providers, stay usable.
    fn check_addresses<'k>(
        &self,
        mut clusters: impl Iterator<Item = &'k ClusterKey>,
        mut destinations: impl Iterator<Item = &'k ClusterKey>,
        path: &FieldPath,
    ) -> Option<Finding> {
        let namespace = &self.place.route.namespace;
        if !self.of_parent.allows_addresses(namespace)
            && let Some(url) = destinations.find(|cluster| is_url_host(cluster))
        {
            let host = &url.endpoints.origin.name;
            let message = format!(
                "it names the address {host}, which the Gateway does not allow namespace {namespace}"
            );
            return Some(Finding::new(&ADDRESS_NOT_PERMITTED, path.clone(), message));
        }
        clusters.find_map(|cluster| self.of_parent.check_addresses(self.place.view, cluster, path))
    }

    fn check_protections(&self, traffic: &Traffic<'_>) -> Option<Finding> {
        let own_error = self.of_route.and_then(|read| match read {
            Ok(required) => traffic.check(required.of_section(traffic.rule_name), self.place.route.kind),
            Err(invalid) => Some(invalid.clone()),
        });
        own_error.or_else(|| {
            self.of_parent.requirements.iter().find_map(|parent| self.check_for_parent(traffic, parent))
        })
    }

    fn check_for_parent(&self, traffic: &Traffic<'_>, parent: &ParentRequirements) -> Option<Finding> {
        let ParentRequirements { kind, required, exemptions } = parent;
        let served = traffic.hostnames.iter().filter_map(|own| own.meet(&self.listener.hostname));
        let (exempt, others): (Vec<_>, Vec<_>) = served.partition(|hosts| exemptions.has_hosts(hosts));
        if exemptions.has_route(traffic.route) || (!exempt.is_empty() && others.is_empty()) {
            return None;
        }

        if required.is_none() {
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
        let mut error =
            traffic.check(parent.on_listener(self.place.parent.key().kind, self.place.listener), *kind)?;
        if let Some((exempt, other)) = exempt.first().zip(others.first()) {
            error.message = format!("{} ({exempt} is exempt, but {other} is not)", error.message).into();
            error.hint = Some("exempt all its hosts, or give the public ones a route of their own".into());
        }
        Some(error)
    }

    /// Adds backend TLS if every backend's certificate is verified. With passthrough, the client does that.
    fn with_backend_tls(
        &self,
        mut categories: BTreeSet<ProtectionCategory>,
        backends: &[WeightedBackend],
    ) -> BTreeSet<ProtectionCategory> {
        let is_verified = |key: &ClusterKey| {
            let plain = || Arc::clone(&*self.place.view.get(&ClusterOf { key: key.clone() }));
            let cluster = self.variants.get(key).cloned().unwrap_or_else(plain);
            Encryption::of(cluster.tls.as_deref()) == Encryption::Verified
        };
        if self.listener.is_passthrough
            || backends.iter().filter_map(WeightedBackend::cluster).all(is_verified)
        {
            categories.insert(ProtectionCategory::BackendTls);
        }
        categories
    }
}

impl Traffic<'_> {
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

/// The clusters that get a rule's requests, or whose responses its clients get.
fn destinations(rule: &Rule) -> impl Iterator<Item = &ClusterKey> {
    let forwarding =
        rule.filters.iter().filter(|filter| matches!(filter, Filter::Mirror(_) | Filter::ErrorPages(_)));
    rule.backends().iter().filter_map(WeightedBackend::cluster).chain(forwarding.flat_map(Filter::clusters))
}

/// Whether it takes only HTTP-01 challenges, as the routes of cert-manager do. A CA has no credentials.
fn is_for_challenges(rule: &Rule) -> bool {
    // A rewrite could lead to any path of the backend.
    let mut filters = rule.filters.iter().chain(rule.backends().iter().flat_map(|backend| &backend.filters));
    if filters.any(|filter| {
        matches!(filter, Filter::Rewrite(RewriteUrl { path: Some(_), .. }) | Filter::DynamicRewrite(_))
    }) {
        return false;
    }
    if let Some(rank) = rule.path_rank() {
        return matches!(&rank.source, PathSource::Path(Reverse(path)) if is_challenge_path(path));
    }
    let mut paths = rule.matches.iter().map(|one| &one.path);
    paths.all(
        |path| matches!(path, PathMatch::Exact(path) | PathMatch::Prefix(path) if is_challenge_path(path)),
    )
}

fn failure(error: &Finding) -> Failure {
    Failure { status: 500, reason: FailureReason::FilterUnresolved, message: Arc::clone(&error.message) }
}
