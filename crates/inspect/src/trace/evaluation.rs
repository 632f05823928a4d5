//! Runs the filters of the matched rule on a traced request, with the proxy's own code and in the proxy's order.
//!
//! A trace has no real client and contacts no service, so filters fall into three classes:
//! - A filter that needs only the request, such as CORS, is really run.
//! - A filter that checks credentials or asks a service is assumed to let the client pass.
//! - Anything else that may change the result, such as a script, is recorded as [`Unjudged`], so that the user is told.
//!
//! Read in this order: `filters` (what is done for each filter), `host` (the simulated proxy that filters see),
//! `unknown_inputs` (the values that a trace does not know), `snippets` and `authorization` (how those two filters are
//! run without the unknown values), and `response` (what follows the chain).

mod authorization;
mod filters;
mod host;
mod response;
mod snippets;
mod unknown_inputs;

use std::collections::BTreeSet;

use portcullis_filters::preparation::{apply_forwarded_host, apply_forwarding};
use portcullis_filters::{ActiveFilters, ChainScope, Host, StateRegistry, Stop};
use portcullis_http1::Fields;
use portcullis_model::{ClientOptions, Filter, FilterKind, Listener, Model, Origin, Reason, Rule};
use portcullis_routing::ListenerTable;

use self::host::SimulatedHost;
use self::snippets::Marker;
use self::unknown_inputs::UnknownInputs;
use super::authentication_skip::is_skipped;
use super::explanation::{EarlierRule, Explanation, Rejection};
use super::matching::RuleMatch;
use super::preparation::{Client, QuerySource};
use super::query::RequestQuery;
use super::unjudged::{Cause, Scope, Unjudged};
use super::{access_control, action};

/// A request that has reached route matching.
#[derive(Clone, Copy)]
pub(super) struct Arrival<'t> {
    pub(super) table: &'t ListenerTable<()>,
    pub(super) options: &'t ClientOptions,
    pub(super) query: &'t RequestQuery,
    pub(super) source: &'t QuerySource<'t>,
    /// The forwarding headers (`X-Forwarded-*` and the like) as the client sent them, before the proxy changed them.
    pub(super) received: &'t Fields,
}

/// The state of one request in the chain.
struct Evaluation<'t> {
    arrival: Arrival<'t>,
    host: SimulatedHost<'t>,
    active: ActiveFilters,
    registry: StateRegistry,
    unknown: UnknownInputs,
    /// Each marker stands for a place in an Ingress's nginx snippet that depends on an unknown value. After the snippet
    /// has run, the markers tell which of those places the request has reached.
    markers: Vec<Marker>,
    unjudged: Vec<Unjudged>,
    /// The filters that the request has reached, in order, including one that ended it. Skipped filters are not among them.
    visited_filters: Vec<&'t Filter>,
    /// Whether an authentication filter has set one of the headers that the user supplied with `--granted`.
    uses_granted: bool,
}

/// How a request leaves the chain of a rule.
enum ChainEnd<'t> {
    Passed,
    /// A filter has ended the request.
    Stopped(Stop),
    /// A filter has changed the request so that it matches another rule.
    Moved(RuleMatch<'t>),
}

/// The things that a trace cannot evaluate, and that may change which rule gets the request.
pub(super) fn before_matching(arrival: Arrival<'_>) -> Vec<Unjudged> {
    let listener = arrival.table.listener();
    let mut unjudged = UnknownInputs::from_early_headers(arrival.options).read_by_matches(listener);

    for policy in &listener.tuning.patches {
        if policy.patches.iter().any(|patch| can_change_routing(&patch.type_url)) {
            let message = format!("{} changes Envoy's listeners or routes", policy.origin);
            unjudged.push(Unjudged::new(Cause::Patches, Scope::Rule, message));
        }
    }
    unjudged
}

/// Whether a patch to the xDS resources of this type can change which rule takes a request.
fn can_change_routing(type_url: &str) -> bool {
    type_url.ends_with(".Listener") || type_url.ends_with(".RouteConfiguration")
}

/// Records what the filters and the action of the rule `first` do. If a filter moves the request to another rule, the
/// filters and the action of that rule are recorded too.
pub(super) fn record<'t>(
    model: &Model,
    arrival: Arrival<'t>,
    first: RuleMatch<'t>,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    let mut evaluation = Evaluation::new(arrival, first)?;
    let mut matched_path = evaluation.host.path();
    let mut earlier_protections = BTreeSet::new();

    // The index in `evaluation.visited_filters` at which the filters of the final rule begin.
    let mut chain_start = 0;

    let mut end = match evaluation.pass_listener_filters() {
        Ok(()) => evaluation.run_chain(&[]),
        Err(stop) => ChainEnd::Stopped(stop),
    };
    if let ChainEnd::Moved(second) = end {
        matched_path = evaluation.host.path();
        explanation.moved_from = Some(EarlierRule::new(first.rule(), &matched_path));
        earlier_protections = evaluation.protections_visited_since(0).unwrap_or_default();
        chain_start = evaluation.visited_filters.len();
        end = evaluation.continue_in(second);
    }

    let stop = match end {
        ChainEnd::Passed => None,
        ChainEnd::Stopped(stop) => Some(stop),
        // A request may move only once.
        ChainEnd::Moved(_) => Some(Stop::Error { status: 500, reason: Reason::RouteRecomputation }),
    };

    let rule = evaluation.host.rule.rule();
    if stop.is_none() && !rule.backends().is_empty() {
        apply_forwarded_host(rule, arrival.received, evaluation.host.request());
    }

    let query = evaluation.host.query();
    let client = evaluation.host.client;
    if client != arrival.source.client {
        explanation.client_address = match client {
            Client::At(address) => Some(address),
            Client::Behind(_) | Client::Unspecified => None,
        };
    }

    action::record(
        model,
        arrival.table.listener(),
        evaluation.host.rule,
        &matched_path,
        &query,
        client,
        explanation,
    );

    // If a filter has itself served a response, the request never met the protections after that filter, so list only
    // the earlier ones. That does not apply to an error response, which serves no content.
    if matches!(&stop, Some(Stop::Reply(reply)) if response::serves_content_or_redirect(reply)) {
        explanation.protected_by = evaluation.protections_visited_since(chain_start);
    }
    if let Some(protections) = &mut explanation.protected_by {
        protections.append(&mut earlier_protections);
    }

    if stop.is_none() {
        evaluation.check_circuit_breakers(model);
    }
    evaluation.record_response(stop, explanation);
    evaluation.record_unjudged(explanation);
    Ok(())
}

impl<'t> Evaluation<'t> {
    fn new(arrival: Arrival<'t>, rule: RuleMatch<'t>) -> Result<Self, Rejection> {
        Ok(Evaluation {
            arrival,
            host: SimulatedHost::new(arrival, rule)?,
            active: ActiveFilters::default(),
            registry: StateRegistry::default(),
            unknown: UnknownInputs::new(arrival.options, arrival.source),
            markers: Vec::new(),
            unjudged: Vec::new(),
            visited_filters: Vec::new(),
            uses_granted: false,
        })
    }

    /// Records as unjudged each backend whose circuit breaker has a limit of 0, which may reject even a single request.
    /// Other limits only reject requests under load.
    fn check_circuit_breakers(&mut self, model: &Model) {
        for backend in self.host.rule.rule().backends().iter().filter(|backend| backend.weight > 0) {
            let cluster = backend.cluster().and_then(|key| model.clusters.get(key));
            let breaker = cluster.and_then(|cluster| cluster.policy.circuit_breaker.as_ref());
            if breaker.is_some_and(|breaker| breaker.max_requests == 0 || breaker.max_pending_requests == 0) {
                let message = format!("the circuit breaker of {} has a limit of 0", backend.origin);
                self.unjudged.push(Unjudged::new(Cause::RateLimits, Scope::Outcome, message));
            }
        }
    }

    fn listener(&self) -> &'t Listener {
        self.arrival.table.listener()
    }

    /// The context in which a filter is compiled.
    ///
    /// Filters are compiled one at a time, each as a chain of its own. The rule is left out, because otherwise every
    /// such chain would also get the filters that the listener adds to a rule.
    fn chain_scope(&self) -> ChainScope<'_> {
        ChainScope { registry: &self.registry, listener: self.listener(), rule: None }
    }

    fn cannot_judge(&mut self, cause: Cause, scope: Scope, message: impl Into<String>) {
        self.unjudged.push(Unjudged::new(cause, scope, message));
    }

    /// Runs the filters of the current rule, except for those that have `already_run` in a previous rule.
    fn run_chain(&mut self, already_run: &[&Filter]) -> ChainEnd<'t> {
        let rule = self.host.rule.rule();
        self.host.detect_rule_client();
        self.check_upgrade(rule);

        if let Some(forwarding) = rule.forwarding() {
            let Arrival { options, source, received, .. } = self.arrival;
            apply_forwarding(
                &mut source.clone(),
                Some(options),
                forwarding,
                received,
                &mut self.host.request().fields,
            );
        }

        for filter in self.listener().filter_chain(rule, None).rule {
            if already_run.contains(&filter) {
                continue;
            }
            if is_skipped(rule, filter, self.host.client) {
                self.skip(filter);
                continue;
            }

            self.visited_filters.push(filter);

            // `has_route_changed` routes the request again if the filter asked for that. Only its error is used here:
            // `take_new_rule` below returns the new rule.
            let result = self.apply(filter).and_then(|()| self.host.has_route_changed());
            if let Err(stop) = result {
                return ChainEnd::Stopped(stop);
            }
            if let Some(new_rule) = self.host.take_new_rule() {
                return ChainEnd::Moved(new_rule);
            }
        }
        ChainEnd::Passed
    }

    /// Runs the chain of the rule that the request has moved to.
    ///
    /// This follows the proxy for a filter that both rules have. If the request moved because of `recomputeRoute`, the
    /// filter is not run a second time. If it moved for any other reason, the filter runs again.
    fn continue_in(&mut self, new_rule: RuleMatch<'t>) -> ChainEnd<'t> {
        let recomputes_route = self.host.rule.rule().filters.iter().any(Filter::recomputes_route);
        let already_run = if recomputes_route { self.visited_filters.clone() } else { Vec::new() };
        self.host.rule = new_rule;
        self.run_chain(&already_run)
    }

    /// The objects that protect the request, counting only `visited_filters` from index `start` on. `None` if the current
    /// rule lets no request pass.
    fn protections_visited_since(&self, start: usize) -> Option<BTreeSet<Origin>> {
        let filters = self.visited_filters.iter().skip(start).copied().cloned().collect();
        let rule = Rule { filters, ..Rule::clone(self.host.rule.rule()) };
        // Skipped filters were never added to `visited_filters`, so there is nothing left to skip.
        access_control::protected_by_unskipped(self.listener(), &rule, self.host.rule.is_preflight, |_| false)
    }

    /// Notes that the rule may refuse a CONNECT request or an upgrade, which the proxy decides outside the chain.
    fn check_upgrade(&mut self, rule: &Rule) {
        let lists_upgrades = rule.options.as_ref().is_some_and(|options| options.upgrades.is_some());
        let restricts_upgrades = lists_upgrades || rule.filter_kinds().contains(FilterKind::RequestBuffer);
        if self.arrival.query.method == "CONNECT" {
            self.cannot_judge(Cause::Upgrades, Scope::Outcome, "the rule may refuse CONNECT");
        } else if restricts_upgrades && self.host.request().upgrade().is_some() {
            self.cannot_judge(Cause::Upgrades, Scope::Outcome, "the rule may refuse the upgrade");
        }
    }

    /// Adds everything that could not be judged to the explanation, without repetitions.
    fn record_unjudged(mut self, explanation: &mut Explanation) {
        // If the request was routed a second time, the matches may have read headers that filters have made unknown.
        if self.host.has_matched_again {
            self.unjudged.extend(self.unknown.read_by_matches(self.arrival.table.listener()));
        }

        let metadata = self.host.metadata();
        let reached = self.markers.iter().filter(|marker| marker.is_reached(&metadata));
        self.unjudged.extend(reached.flat_map(Marker::unjudged));

        for unjudged in self.unjudged {
            if !explanation.unjudged.contains(&unjudged) {
                explanation.unjudged.push(unjudged);
            }
        }
        explanation.uses_granted |= self.uses_granted;
    }
}
