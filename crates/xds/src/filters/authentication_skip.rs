//! Lets some clients skip the authentication of a rule. For their requests, the authentication filters are replaced by
//! the [`removals`]: filters that remove the headers that a backend trusts to come from authentication.
//!
//! Envoy can enable a filter for a route, but not for only some of the route's requests. So if only some requests skip
//! authentication, each *ordinary* route of the rule is preceded by a *skipping route*, which enables the removals in
//! place of the authentication:
//!
//! 1. Every request first matches the ordinary route, since the skipping route requires an entry in the dynamic
//!    metadata.
//! 2. An RBAC filter in shadow mode tests the client's address as authorization rules do, and writes that entry.
//! 3. A script makes Envoy match the routes again. A request with the entry now matches the skipping route.
//!
//! No header carries the decision, so no client can forge it. If a step fails, the request stays on the ordinary route,
//! where it must pass authentication.

use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, HeaderMutationPerRoute,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use portcullis_model::{Action, Filter, PathMatch, Rule, RuleExtras, SkippingClients};

use super::authentication::{remove_trusted_header, request_mutations};
use super::authorization::predicate::{always, both, either, header_equals, header_starts_with, negated};
use super::authorization::{self, shadow};
use super::chain::EnvoyFilter;
use super::{oidc, recompute};
use crate::names;
use crate::routes::RuleContext;
use crate::routes::proto::Route;
use crate::values::any;

/// The name of the condition whose result selects the skipping routes.
const CONDITION: &str = "skip_authentication";
/// The script that makes Envoy match the routes again.
const MATCH_AGAIN: &str = "function envoy_on_request(handle) handle:clearRouteCache() end";

/// Whether a route runs its rule's authentication filters (the *skippable* filters), or the removals in their place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SkippableFilters {
    Run,
    Skipped,
}

/// The requests that take the skipping routes of a rule.
pub(crate) struct SkipCondition {
    clients: SkippingClients,
    /// The paths that the rule may match, and on which no client may skip authentication.
    unskippable_paths: Vec<String>,
}

impl SkippableFilters {
    /// Whether the ordinary routes of a rule skip authentication. If a rule allows skipping and needs no skipping routes,
    /// all its requests are treated alike, and so the ordinary routes do the skipping.
    pub(super) fn on_ordinary_routes(rule: &Rule, context: &RuleContext<'_>) -> SkippableFilters {
        let extras = context.extras.get(rule);
        if extras.authentication_skip.is_some() && SkipCondition::new(rule, &extras).is_none() {
            SkippableFilters::Skipped
        } else {
            SkippableFilters::Run
        }
    }
}

impl SkipCondition {
    /// The condition for a rule's skipping routes. `None` if the rule needs no such routes: no request skips
    /// authentication, or every request does, or the rule fails all its requests anyway.
    pub(crate) fn new(rule: &Rule, extras: &RuleExtras) -> Option<SkipCondition> {
        let clients = extras.authentication_skip.as_ref()?.clients().clone();
        let paths = rule.unskippable_paths();
        let unskippable_paths: Vec<String> =
            paths.iter().filter(|path| may_match(rule, path)).map(ToString::to_string).collect();

        let every_request_skips = clients == SkippingClients::All && unskippable_paths.is_empty();
        if every_request_skips || matches!(rule.action, Action::Fail(_)) {
            return None;
        }
        Some(SkipCondition { clients, unskippable_paths })
    }

    /// The filters that move a request to the skipping route. Filters of one kind run in the order of their names. These
    /// names put the test before the script, and both after the filters of [`recompute`].
    pub(super) fn routing_filters(&self, context: &RuleContext<'_>) -> [EnvoyFilter; 2] {
        [
            shadow::filter("routing/skip/0-test", CONDITION, self.predicate(context), &self.digest()),
            recompute::script("routing/skip/1-match_again".to_owned(), MATCH_AGAIN, None),
        ]
    }

    /// Restricts a route to the requests that meet this condition.
    pub(crate) fn restrict(&self, mut route: Route) -> Route {
        if let Some(route_match) = &mut route.r#match {
            route_match.dynamic_metadata.push(shadow::has_result(CONDITION, &self.digest()));
        }
        route
    }

    /// Identifies the condition in the metadata. A filter may move a request to another rule with a different condition.
    /// The request must not skip that rule's authentication because it met the first rule's condition.
    fn digest(&self) -> String {
        names::digest(&(self.clients.to_string(), &self.unskippable_paths))
    }

    /// True for a request of a skipping client, unless its path is unskippable.
    fn predicate(&self, context: &RuleContext<'_>) -> Predicate {
        let mut skips = match &self.clients {
            SkippingClients::All => always(),
            SkippingClients::Networks(networks) => authorization::is_known_client_in(networks, context),
        };
        for path in &self.unskippable_paths {
            let without_query = header_equals(":path", path);
            let with_query = header_starts_with(":path", &format!("{path}?"));
            skips = both(skips, negated(either(without_query, with_query)));
        }
        skips
    }
}

/// Whether a rule may match `path`. A match that is not evaluated here, such as a regular expression, counts as `true`.
fn may_match(rule: &Rule, path: &str) -> bool {
    rule.matches.iter().any(|request_match| match &request_match.path {
        PathMatch::Exact(_) | PathMatch::Prefix(_) => request_match.path.matches(path),
        PathMatch::Regex(_) | PathMatch::Call(_) => true,
    })
}

/// The filters that take the place of a skipped authentication filter. They remove the headers and cookies that a backend
/// trusts to come from that filter, so that a skipping client cannot forge them.
///
/// Filters of one kind run in the order of their names. The prefix `skipped/` puts these after a route's own filters.
pub(super) fn removals(filter: &Filter, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    let mut removals = Vec::new();
    let headers = filter.headers_removed_by_skip();
    if !headers.is_empty() {
        let actions = headers.iter().map(|name| remove_trusted_header(name.as_str()));
        let settings = any(&HeaderMutationPerRoute { mutations: Some(request_mutations(actions)) });
        let kind = format!("skipped/{}", filter.kind());
        let idle = any(&HeaderMutation::default());
        removals.push(EnvoyFilter::with_settings(&kind, &names::digest(&headers), idle, settings, context));
    }

    if let Filter::Oidc(config) = filter {
        removals.push(oidc::cookie_removal(config, context));
    }
    removals
}
