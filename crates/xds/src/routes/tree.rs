//! Large virtual hosts as match trees (Envoy's generic matching API, `VirtualHost.matcher`), so that the cost of a
//! request does not grow with the number of routes or hostnames.
//!
//! Envoy searches a route list linearly. A tree is a sequence of [`Step`]s, which are tried in order until one finds a
//! route. A single step can search many routes at once, by looking up the longest matching path prefix and falling back to
//! shorter ones. The tree is built from the route list, and gives the same results, because routes that can match the same
//! request are kept in the list's order.

mod hostnames;
mod predicate;
mod preflight;
mod radix;
mod run;

use envoy_types::pb::envoy::config::route::v3::RouteMatch;
use envoy_types::pb::envoy::r#type::matcher::v3::HttpRequestHeaderMatchInput;
use envoy_types::pb::xds::core::v3::TypedExtensionConfig;
use portcullis_model::{HostPattern, Match, PathMatch, ValueMatch};

use super::proto::{FieldMatcher, Matcher, MatcherList, MatcherType, OnMatch, OnMatchKind, Route, RouteList};
use super::ranked::RankedMatch;
use super::{RuleContext, matching, rule};
use crate::values::{any, exact};
use predicate::{Conditions, Predicate};
use run::Run;

pub(super) use hostnames::{authority_regex, reversed};

/// The matches of the routes with one hostname, in precedence order.
pub(super) struct HostMatches<'r> {
    pub(super) hostname: &'r HostPattern,
    /// Whether this hostname matches every request that reaches the virtual host, so that the tree need not test for it.
    pub(super) covers_all: bool,
    pub(super) grpc: Vec<RankedMatch<'r>>,
    pub(super) http: Vec<RankedMatch<'r>>,
}

/// Whether a tree can express a match. A tree sees path and query as the one header `:path`, and all cookies as one header,
/// so a regular expression for any of them must be rewritten for that header. That can fail if the expression has an
/// *assertion*: an anchor in its middle, or a word boundary. The module `expression` has the exact cases.
pub(super) fn can_express(request_match: &Match) -> bool {
    // The first test is cheap. It passes for most matches, which then need not be translated.
    !may_have_assertions(request_match) || Conditions::new(&matching::route_match(request_match)).is_some()
}

/// Whether a match has a regular expression whose text suggests an anchor or a word boundary that a tree cannot
/// express.
fn may_have_assertions(request_match: &Match) -> bool {
    let may_have_assertion = |value: &ValueMatch| match value {
        ValueMatch::Regex(pattern) => pattern.as_str().contains(['^', '$', '\\']),
        ValueMatch::Exact(_) => false,
    };
    let in_path = match &request_match.path {
        // Anchors in a path can be rewritten, unless it also has a word boundary.
        PathMatch::Regex(pattern) => {
            [r"\b", r"\B"].iter().any(|boundary| pattern.as_str().contains(boundary))
        }
        // This matches a gRPC service and method.
        PathMatch::Call(call) => call.service.iter().chain(&call.method).any(may_have_assertion),
        PathMatch::Exact(_) | PathMatch::Prefix(_) => false,
    };

    in_path
        || request_match.query.iter().any(|query| may_have_assertion(&query.value))
        || request_match.cookies.iter().any(|cookie| may_have_assertion(&cookie.value))
}

/// The tree of a virtual host whose matches it [`can_express`]. `None` if there are no routes at all.
///
/// The tree tries these routes, in this order:
/// The tree tries these routes, in this order:
/// 1. `connect`: the routes for CONNECT requests;
/// 2. `leading`: a TLS listener's route that responds 421 on other listeners' connections;
/// 3. the routes for CORS preflights, then GRPCRoutes, then HTTPRoutes, all from `hosts`;
/// 4. `trailing`: the routes for requests that no rule matches.
///
/// `hosts` must be sorted with the most specific first. `is_shared` means that the virtual host has several hostnames.
pub(super) fn build(
    connect: Vec<Route>,
    leading: &[Route],
    hosts: &[HostMatches<'_>],
    trailing: &[Route],
    is_shared: bool,
    context: &RuleContext<'_>,
) -> Option<Matcher> {
    let matcher_for = |host: &HostMatches<'_>, matches: &[RankedMatch<'_>]| {
        // A redirect or an OIDC filter may put the context's hostname into its routes. In a shared virtual host, the context
        // has only the first of several hostnames, so each route gets its own hostname instead.
        let hostname = if is_shared { host.hostname } else { context.hostname };
        let context = RuleContext { hostname, ..*context };
        let routes: Vec<_> =
            matches.iter().flat_map(|ranked| rule::routes_for_all_methods(ranked, &context)).collect();
        path_matcher(&routes)
    };
    let grpc_steps = hostnames::steps(hosts, |host| matcher_for(host, &host.grpc));
    let http_steps = hostnames::steps(hosts, |host| matcher_for(host, &host.http));

    let mut steps = Vec::from_iter(connect_step(connect));
    steps.extend(entries(leading).map(Entry::step));
    steps.extend(preflight::step(hosts, context));
    if let Some(then) = first_of(grpc_steps) {
        steps.push(Step { when: predicate::from_header_matcher(&matching::is_grpc_call()), then });
    }
    steps.extend(http_steps);
    steps.extend(entries(trailing).map(Entry::step));

    // The root must be a matcher, so a lone action becomes the default of an empty one.
    Some(match first_of(steps)?.on_match {
        Some(OnMatchKind::Matcher(matcher)) => *matcher,
        action => Matcher { on_no_match: Some(Box::new(OnMatch { on_match: action })), matcher_type: None },
    })
}

/// The step for CONNECT requests, whose few routes are tried as a list. `None` if there are no such routes.
fn connect_step(routes: Vec<Route>) -> Option<Step> {
    if routes.is_empty() {
        return None;
    }
    let when = predicate::from_header_matcher(&matching::header(":method", exact("CONNECT")));
    let action =
        TypedExtensionConfig { name: "route".to_owned(), typed_config: Some(any(&RouteList { routes })) };
    Some(Step { when, then: action.into() })
}

/// One attempt to find a route: a matcher or an action, which is tried if the predicate holds.
struct Step {
    /// `None` if the step is always tried.
    when: Option<Predicate>,
    then: OnMatch,
}

impl Step {
    fn always(then: OnMatch) -> Step {
        Step { when: None, then }
    }

    /// Whether this step finds a route for every request: it is an unconditional action.
    fn is_final(&self) -> bool {
        self.when.is_none() && matches!(self.then.on_match, Some(OnMatchKind::Action(_)))
    }
}

/// A matcher that tries these steps until one finds a route. `None` if there are no steps.
///
/// The steps form one flat list. Nesting each step in the one before would exceed Envoy's limit of 100 nested messages.
fn first_of(steps: impl IntoIterator<Item = Step>) -> Option<OnMatch> {
    let mut steps: Vec<Step> = steps.into_iter().collect();
    // The steps after a final one are unreachable.
    if let Some(index) = steps.iter().position(Step::is_final) {
        steps.truncate(index + 1);
    }

    // An unconditional last step needs no predicate, because it can be the list's default.
    let default = steps.pop_if(|last| last.when.is_none()).map(|last| last.then);
    if steps.is_empty() {
        return default;
    }

    let matchers = steps.into_iter().map(|Step { when, then }| FieldMatcher {
        predicate: Some(when.unwrap_or_else(predicate::always)),
        on_match: Some(then),
    });
    let list = MatcherList { matchers: matchers.collect() };
    Some(Matcher { on_no_match: default.map(Box::new), matcher_type: Some(MatcherType::List(list)) }.into())
}

/// A list of routes as a matcher that finds them by path. `None` if the list is empty.
fn path_matcher(routes: &[Route]) -> Option<OnMatch> {
    let mut runs: Vec<Run> = Vec::new();
    for entry in entries(routes) {
        match runs.last_mut() {
            Some(run) if run.can_append(&entry) => run.push(entry),
            _ => runs.push(Run::new(entry)),
        }
    }
    first_of(runs.into_iter().flat_map(Run::steps))
}

/// A leaf of the tree: one route, or several routes that differ only in conditions that a tree cannot test. Envoy tries
/// such routes as a small list.
struct Entry {
    conditions: Conditions,
    action: TypedExtensionConfig,
}

impl Entry {
    /// The entry for routes that have the same conditions. If a tree cannot express those conditions, it cannot tell which
    /// requests belong to these routes. None of those may reach a later route, so the entry responds 500 to every request.
    fn new(routes: &[Route]) -> Entry {
        let route_match = routes.first().and_then(|route| route.r#match.as_ref());
        match route_match.and_then(Conditions::new) {
            Some(conditions) => Entry { conditions, action: action(routes) },
            None => Entry { conditions: Conditions::everything(), action: action(&[rule::catch_all(500)]) },
        }
    }

    fn step(self) -> Step {
        Step { when: self.conditions.into_predicate(), then: self.action.into() }
    }
}

/// The entries of a route list.
fn entries(routes: &[Route]) -> impl Iterator<Item = Entry> {
    routes.chunk_by(|route, _next| shares_entry_with_next(route)).map(Entry::new)
}

/// Whether a route has a condition that a tree cannot test, and otherwise the same conditions as the next route.
///
/// There are two such conditions. In a split by weight, each route but the last has a random threshold (`runtime_fraction`).
/// And a route that skips authentication tests the dynamic metadata, and is followed by its ordinary route.
fn shares_entry_with_next(route: &Route) -> bool {
    route.r#match.as_ref().is_some_and(|conditions| {
        conditions.runtime_fraction.is_some() || !conditions.dynamic_metadata.is_empty()
    })
}

/// The routes of an entry as a tree's action.
fn action(routes: &[Route]) -> TypedExtensionConfig {
    let typed_config = match routes {
        [only] => any(&without_tree_conditions(only)),
        several => any(&RouteList { routes: several.iter().map(without_tree_conditions).collect() }),
    };
    TypedExtensionConfig { name: "route".to_owned(), typed_config: Some(typed_config) }
}

/// A route without the conditions that the tree has evaluated. Only the weight threshold and the metadata remain.
fn without_tree_conditions(route: &Route) -> Route {
    let mut route = route.clone();
    let RouteMatch { runtime_fraction, dynamic_metadata, .. } = route.r#match.take().unwrap_or_default();
    route.r#match = Some(RouteMatch { runtime_fraction, dynamic_metadata, ..matching::everything() });
    route
}

/// The matcher input for a request header or pseudo-header.
fn header(name: &str) -> TypedExtensionConfig {
    let input = HttpRequestHeaderMatchInput { header_name: name.to_owned() };
    TypedExtensionConfig { name: name.to_owned(), typed_config: Some(any(&input)) }
}
