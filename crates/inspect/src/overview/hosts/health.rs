//! Works out the health of each host from the problems of the objects that serve it.
//!
//! One object, such as a Gateway, may serve many hosts, and its problem often affects only some. So a problem counts
//! only for the hosts of the listener, certificate, backend or Ingress rule that it is about. If a problem in the
//! traffic does not show which of several hosts it affects, all of them are marked as degraded, but none as failing.
//!
//! A *group* is the rules for one hostname on one listener. A `health_cap` is the worst health that a problem can give
//! a host.

use std::collections::{BTreeSet, HashMap};

use portcullis_api::{Kind, Object};
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Origin};

use super::rules::RuleGroup;
use super::{GroupRole, Host, HostCertificate, HostIndex, HostListener, HostName, LocalResponse};
use crate::lint::{
    BACKEND_DEGRADED, BACKEND_DOWN, BACKEND_UNKNOWN, CERTIFICATE_EXPIRED, CERTIFICATE_EXPIRES_SOON,
    CERTIFICATE_HOSTNAME_MISMATCH, CONNECTIONS_FAIL, HOST_WITHOUT_CERTIFICATE, TRAFFIC_REJECTED,
    TRAFFIC_UNMATCHED,
};
use crate::overview::problems::action_health;
use crate::overview::{BackendId, Health, Overview, Problem, RuleAction, TrafficProblem, services};

const LISTENERS_FIELD: &str = "spec.listeners";
const RULES_FIELD: &str = "spec.rules";
const INGRESS_TLS_FIELD: &str = "spec.tls";

/// Something that is wrong with a host.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostFault<'o> {
    /// The health that the fault gives the host. The problem itself may be worse,
    /// if it concerns only a part of the host.
    pub health: Health,
    /// The fault in a few words.
    pub summary: &'o str,
    /// The problem that has the details, if one does.
    pub problem: Option<&'o Problem>,
}

/// Keeps the worst of the faults that are added. Among equally bad faults, it prefers the first that has a `Problem`
/// with details.
#[derive(Default)]
struct WorstFault<'o>(Option<HostFault<'o>>);

impl<'o> WorstFault<'o> {
    fn add(&mut self, fault: HostFault<'o>) {
        if fault.health == Health::Healthy {
            return;
        }
        let rank = |fault: &HostFault<'_>| (fault.health, fault.problem.is_some());
        if self.0.as_ref().is_none_or(|worst| rank(&fault) > rank(worst)) {
            self.0 = Some(fault);
        }
    }

    /// Adds a problem, which makes the host's health no worse than `health_cap`.
    fn add_problem(&mut self, problem: &'o Problem, health_cap: Health) {
        self.add(HostFault {
            health: problem.health.min(health_cap),
            summary: problem.summary,
            problem: Some(problem),
        });
    }

    /// Adds a fault that no problem describes.
    fn add_without_problem(&mut self, health: Health, summary: &'o str) {
        self.add(HostFault { health, summary, problem: None });
    }
}

/// The problems of an overview, indexed so that the time to judge a host does not grow with their number.
pub(super) struct FaultFinder<'o> {
    overview: &'o Overview,
    index: &'o HostIndex,
    /// The problems that do not come from traffic and are about no single listener, by their objects.
    by_object: HashMap<&'o Origin, Vec<&'o Problem>>,
    /// The problems of single listeners, by the listener's owner and its index there.
    by_listener: HashMap<(&'o Origin, usize), Vec<&'o Problem>>,
    /// The problems found in traffic statistics, by their objects. The key is `None` for a port that several Gateways
    /// share.
    traffic_by_object: HashMap<Option<&'o Origin>, Vec<&'o TrafficProblem>>,
    /// For each route and backend, the policies in effect on it that have problems.
    policies_by_target: HashMap<&'o Origin, Vec<&'o Origin>>,
    /// The worst fault of each group of rules, in the order of [`HostIndex::groups`].
    group_faults: Vec<Option<HostFault<'o>>>,
    hosts_per_gateway: HashMap<&'o Origin, usize>,
}

impl<'o> FaultFinder<'o> {
    pub(super) fn new(overview: &'o Overview, index: &'o HostIndex) -> FaultFinder<'o> {
        let mut finder = FaultFinder {
            overview,
            index,
            by_object: HashMap::new(),
            by_listener: HashMap::new(),
            traffic_by_object: HashMap::new(),
            policies_by_target: HashMap::new(),
            group_faults: Vec::new(),
            hosts_per_gateway: HashMap::new(),
        };

        for traffic_problem in overview.traffic_problems() {
            finder
                .traffic_by_object
                .entry(traffic_problem.problem.object.as_ref())
                .or_default()
                .push(traffic_problem);
        }
        for problem in &overview.problems {
            let Some(object) = &problem.object else { continue };
            let comes_from_traffic = finder
                .traffic_problems(Some(object))
                .any(|traffic_problem| traffic_problem.problem == *problem);
            if comes_from_traffic {
                continue;
            }
            match field_index(problem, LISTENERS_FIELD) {
                Some(listener_index) => {
                    finder.by_listener.entry((object, listener_index)).or_default().push(problem);
                }
                None => finder.by_object.entry(object).or_default().push(problem),
            }
        }

        for policy in
            overview.policies().iter().filter(|policy| finder.by_object.contains_key(&policy.object))
        {
            for target in &policy.applies_to {
                finder.policies_by_target.entry(target).or_default().push(&policy.object);
            }
        }

        for gateway in index.hosts.values().flat_map(gateways) {
            *finder.hosts_per_gateway.entry(gateway).or_default() += 1;
        }
        finder.group_faults = index.groups.iter().map(|group| finder.worst_of_group(group)).collect();
        finder
    }

    /// The worst fault of a host. `None` if it is healthy.
    pub(super) fn worst(&self, name: &HostName, host: &'o Host) -> Option<HostFault<'o>> {
        let mut worst = WorstFault::default();
        self.add_certificate(host, &mut worst);
        for listener in &host.listeners {
            self.add_listener(listener, &mut worst);
            self.add_connections(name, listener, &mut worst);
        }

        for (position, role) in &host.groups {
            let Some(Some(fault)) = self.group_faults.get(*position) else { continue };
            // A fallback group gets only a part of the host's requests.
            let health_cap = if *role == GroupRole::First { Health::Failing } else { Health::Degraded };
            worst.add(HostFault { health: fault.health.min(health_cap), ..fault.clone() });
        }

        for gateway in gateways(host) {
            self.add_unrouted_requests(name, Some(gateway), &mut worst);
        }
        self.add_unrouted_requests(name, None, &mut worst);

        // A route that names this host but is not served only makes the host fail if the host has no other rules.
        // Anyone can write such a route, and it does no harm to the routes that do serve the host.
        let health = if host.groups.is_empty() { Health::Failing } else { Health::Degraded };
        for problem in host.unserved_routes.iter().flat_map(|route| self.problems(route)) {
            worst.add(HostFault { health, summary: problem.summary, problem: Some(problem) });
        }
        worst.0
    }

    fn problems(&self, object: &'o Origin) -> impl Iterator<Item = &'o Problem> {
        self.by_object.get(object).into_iter().flatten().copied()
    }

    fn traffic_problems(&self, object: Option<&'o Origin>) -> impl Iterator<Item = &'o TrafficProblem> {
        self.traffic_by_object.get(&object).into_iter().flatten().copied()
    }

    fn policy_problems(&self, target: &'o Origin) -> impl Iterator<Item = &'o Problem> {
        self.policies_by_target.get(target).into_iter().flatten().flat_map(|policy| self.problems(policy))
    }

    /// Adds the faults of the certificate that the host's clients get.
    fn add_certificate(&self, host: &'o Host, worst: &mut WorstFault<'o>) {
        match &host.certificate {
            HostCertificate::Plaintext | HostCertificate::Passthrough => {}
            HostCertificate::Served { object, health, .. } => {
                // The certificate has this host's name, so a mismatch concerns another host.
                for problem in self.problems(object).filter(|problem| !is_name_mismatch(problem)) {
                    worst.add_problem(problem, Health::Failing);
                }
                // An automatic (ACME) certificate has no Secret, so no problem refers to it. Add its expiry directly.
                let rule =
                    if *health == Health::Failing { &CERTIFICATE_EXPIRED } else { &CERTIFICATE_EXPIRES_SOON };
                worst.add_without_problem(*health, rule.summary);
            }
            HostCertificate::OtherName(object) => {
                for problem in self.problems(object).filter(|problem| is_name_mismatch(problem)) {
                    worst.add_problem(problem, Health::Failing);
                }
                self.add_certificate_problems_of_routes(host, worst);
            }
            HostCertificate::Missing => {
                worst.add_without_problem(Health::Degraded, "no usable certificate");
                self.add_certificate_problems_of_routes(host, worst);
            }
        }
    }

    /// Adds the problems on the host's routes that are about a missing or unusable certificate.
    fn add_certificate_problems_of_routes(&self, host: &'o Host, worst: &mut WorstFault<'o>) {
        let groups = host.groups.keys().filter_map(|position| self.index.groups.get(*position));
        let problems = groups.flat_map(|group| &group.routes).flat_map(|route| self.problems(route));
        for problem in problems.filter(|problem| is_about_host_certificate(problem)) {
            worst.add_problem(problem, Health::Failing);
        }
    }

    /// Adds the problems of one of the host's listeners, of its owner and of its Gateway.
    fn add_listener(&self, listener: &'o HostListener, worst: &mut WorstFault<'o>) {
        let health_cap = listener.health.max(Health::Degraded);
        for problem in self.by_listener.get(&(&listener.id.owner, listener.index)).into_iter().flatten() {
            worst.add_problem(problem, health_cap);
        }

        for problem in self.problems(&listener.id.owner).chain(self.problems(&listener.id.gateway)) {
            // Skip a problem on `spec.listeners` as a whole, such as the expiry of an automatic certificate. It
            // concerns one listener, but does not say which.
            if problem.field.as_deref() != Some(LISTENERS_FIELD) {
                worst.add_problem(problem, Health::Failing);
            }
        }

        if !listener.is_served || listener.health == Health::Failing {
            worst.add_without_problem(health_cap, "a listener is not served");
        }
    }

    /// Adds the problems with requests that never got a route, such as those that match no rule. Such problems are
    /// filed under a Gateway. `gateway` is `None` for those of ports that several Gateways share.
    fn add_unrouted_requests(
        &self,
        name: &HostName,
        gateway: Option<&'o Origin>,
        worst: &mut WorstFault<'o>,
    ) {
        for traffic_problem in self.traffic_problems(gateway).filter(|problem| !is_about_connections(problem))
        {
            let TrafficProblem { problem, tap_filter, .. } = traffic_problem;
            if problem.code == TRAFFIC_UNMATCHED.code {
                // The problem's filter for `portcullis tap` is the only place that names the host of the unmatched
                // requests.
                let names_this_host =
                    tap_filter.iter().any(|(parameter, value)| *parameter == "host" && name.is(value));
                if names_this_host {
                    worst.add_problem(problem, Health::Failing);
                }
            } else if gateway.is_some() {
                worst.add_problem(problem, self.cap_for_unknown_host(gateway));
            }
        }
    }

    /// Adds the problem of failing connections on the listener's port, if they may be this host's.
    fn add_connections(&self, name: &HostName, listener: &'o HostListener, worst: &mut WorstFault<'o>) {
        let listener_gateway = &listener.id.gateway;
        for port in &self.overview.troubled_ports {
            let is_same_port = self.overview.client_port(listener.port) == Some(port.port);
            let is_other_gateway = port.gateway.as_ref().is_some_and(|gateway| gateway != listener_gateway);
            if !is_same_port || is_other_gateway {
                continue;
            }

            // `port.host` is the hostname that the failing connections asked for, if it is known.
            let health_cap = match &port.host {
                Some(requested) if name.is(requested) => Health::Failing,
                // The failing name is one of many under this wildcard.
                Some(requested) if !self.is_own_host(requested) && name.pattern().matches(requested) => {
                    Health::Degraded
                }
                Some(_) => continue,
                None => self.cap_for_unknown_host(port.gateway.as_ref()),
            };

            // The problem is normally filed under the listener's Gateway. If Gateways share the port, it may be filed under
            // another Gateway or under none, so all traffic problems are searched.
            let mut traffic_problem =
                self.traffic_problems(Some(listener_gateway)).find(|problem| is_about_connections(problem));
            if traffic_problem.is_none() && port.gateway.is_none() {
                traffic_problem =
                    self.overview.traffic_problems().iter().find(|problem| is_about_connections(problem));
            }
            if let Some(traffic_problem) = traffic_problem {
                worst.add_problem(&traffic_problem.problem, health_cap);
            }
        }
    }

    /// The cap for a Gateway's problem that does not say which host it affects. If the Gateway has only one host, that
    /// host must be the affected one, and can fail. Otherwise each host is at most degraded.
    fn cap_for_unknown_host(&self, gateway: Option<&Origin>) -> Health {
        let is_only_host = gateway.is_some_and(|gateway| self.hosts_per_gateway.get(gateway) == Some(&1));
        if is_only_host { Health::Failing } else { Health::Degraded }
    }

    /// Whether a hostname is a host of its own, and not only covered by a wildcard.
    fn is_own_host(&self, host: &str) -> bool {
        self.index.hosts.contains_key(&HostName::Name(host.to_owned()))
    }

    /// The worst fault of a group of rules: of their actions, their backends and their routes.
    fn worst_of_group(&self, group: &'o RuleGroup) -> Option<HostFault<'o>> {
        let mut worst = WorstFault::default();
        let mut worst_action_health = Health::Healthy;
        for action in &group.actions {
            let health = action_health(action, self.overview);
            worst_action_health = worst_action_health.max(health);
            match action {
                RuleAction::Fail { message, .. } => worst.add_without_problem(health, message),
                _ => worst.add_without_problem(health, "a backend cannot take traffic"),
            }
        }

        if group.local_responses.iter().any(|response| matches!(response, LocalResponse::Abort(_))) {
            worst.add_without_problem(Health::Degraded, "requests are aborted on purpose");
        }

        let health_cap = worst_action_health.max(Health::Degraded);
        for share in group.backends() {
            self.add_backend(&share.backend, health_cap, &mut worst);
        }

        for route in &group.routes {
            self.add_route(route, group, &mut worst);
        }
        worst.0
    }

    /// Adds the problems of a backend, of its policies and of its traffic.
    fn add_backend(&self, backend: &'o BackendId, health_cap: Health, worst: &mut WorstFault<'o>) {
        let object = &backend.object;

        // A problem names a Service, but not its port. If this port is healthy, a problem with endpoints must be about
        // another port.
        let is_up = self.overview.backend(backend).is_some_and(|summary| summary.health == Health::Healthy);
        for problem in self.problems(object).chain(self.policy_problems(object)) {
            let is_about_endpoints =
                [BACKEND_DOWN.code, BACKEND_DEGRADED.code, BACKEND_UNKNOWN.code].contains(&problem.code);
            if !(is_up && is_about_endpoints) {
                worst.add_problem(problem, health_cap);
            }
        }

        for traffic_problem in self.traffic_problems(Some(object)) {
            if traffic_problem.backend.as_ref() == Some(backend) {
                worst.add_problem(&traffic_problem.problem, Health::Degraded);
            }
        }
    }

    /// Adds the problems of a route, of its policies and of its traffic, as far as they concern this group's hostname.
    fn add_route(&self, route: &'o Origin, group: &RuleGroup, worst: &mut WorstFault<'o>) {
        if let Some((health, service)) = services::worst(route, self.overview) {
            let problem = self.problems(&service.object).next();
            worst.add(HostFault {
                health,
                summary: "a service that its filters call is not healthy",
                problem,
            });
        }

        for problem in self.problems(route).chain(self.policy_problems(route)) {
            let is_about_other_host = self.ingress_host(problem).is_some_and(|host| host != group.hostname);
            if !is_about_other_host && !is_about_host_certificate(problem) {
                worst.add_problem(problem, Health::Failing);
            }
        }

        for TrafficProblem { problem, backend, .. } in self.traffic_problems(Some(route)) {
            match backend {
                // The backend serves other hosts of the route, but not this one.
                Some(backend) if !group.sources.contains(&self.index.source(route, Some(backend))) => {}

                // Without a backend, it is not known which of the route's hosts the problem concerns.
                None if self.has_rules_by_host(route) => worst.add_problem(problem, Health::Degraded),
                _ => worst.add_problem(problem, Health::Failing),
            }
        }
    }

    /// Whether a route is an Ingress with several hosts, each of which has its own rules. The hosts of any other route have
    /// the same rules, and fail together.
    fn has_rules_by_host(&self, route: &Origin) -> bool {
        *route.kind == *Kind::Ingress.as_str()
            && self.overview.route(route).is_some_and(|route| route.hostnames.len() > 1)
    }

    /// If the problem is about one rule of an Ingress, the host of that rule.
    fn ingress_host(&self, problem: &Problem) -> Option<HostPattern> {
        let rule = field_index(problem, RULES_FIELD)?;
        let key = object_key(problem.object.as_ref()?)?;
        let Object::Ingress(ingress) = self.overview.snapshot().store.get(&key)? else { return None };
        Some(HostPattern::parse(&ingress.rules.get(rule)?.host))
    }
}

fn gateways(host: &Host) -> BTreeSet<&Origin> {
    host.listeners.iter().map(|listener| &listener.id.gateway).collect()
}

/// Whether a problem is about the connections of a port, as opposed to requests or to the connections of an L4 route.
fn is_about_connections(traffic_problem: &TrafficProblem) -> bool {
    let Problem { code, object, .. } = &traffic_problem.problem;
    // `TRAFFIC_REJECTED` is used for both requests and connections. Only for requests does it come with a filter for
    // `portcullis tap`, because that command cannot show connections.
    let rejects_connections = *code == TRAFFIC_REJECTED.code && traffic_problem.tap_filter.is_empty();
    let concerns_connections = *code == CONNECTIONS_FAIL.code || rejects_connections;
    concerns_connections && object.as_ref().is_none_or(|object| *object.kind == *Kind::Gateway.as_str())
}

fn is_name_mismatch(problem: &Problem) -> bool {
    problem.code == CERTIFICATE_HOSTNAME_MISMATCH.code
}

/// Whether a problem of a route concerns only those of its hosts that lack a certificate.
fn is_about_host_certificate(problem: &Problem) -> bool {
    problem.code == HOST_WITHOUT_CERTIFICATE.code || field_index(problem, INGRESS_TLS_FIELD).is_some()
}

/// The index of the list item that a problem's field is in, such as 2 for the list `spec.rules` and the field
/// `spec.rules[2].host`.
fn field_index(problem: &Problem, list: &str) -> Option<usize> {
    let rest = problem.field.as_deref()?.strip_prefix(list)?.strip_prefix('[')?;
    rest.split_once(']')?.0.parse().ok()
}
