//! Large virtual hosts as match trees (Envoy's generic matching API, `VirtualHost.matcher`), so that the cost of a
//! request does not grow with the number of routes or hostnames.
//!
//! Envoy searches a route list linearly. A tree is a sequence of [`Step`]s, tried in order until one finds a route.
//! Within a step, it looks up the longest path prefix and falls back to shorter ones. It is equivalent to the list as
//! long as overlapping routes keep their order.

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
    /// Whether the hostname covers every request of the virtual host.
    pub(super) covers_all: bool,
    pub(super) grpc: Vec<RankedMatch<'r>>,
    pub(super) http: Vec<RankedMatch<'r>>,
}

/// Whether a tree can express a match. It sees path and query as one header, for which some regular expressions
/// with assertions cannot be rewritten. `PathMatch::Call` matches a gRPC service and method.
pub(super) fn can_express(matched: &Match) -> bool {
    let has_assertion = |value: &ValueMatch| match value {
        ValueMatch::Regex(pattern) => pattern.as_str().contains(['^', '$', '\\']),
        ValueMatch::Exact(_) => false,
    };
    let may_need_list = match &matched.path {
        PathMatch::Regex(pattern) => [r"\b", r"\B"].iter().any(|word| pattern.as_str().contains(word)),
        PathMatch::Call(call) => call.service.iter().chain(&call.method).any(has_assertion),
        PathMatch::Exact(_) | PathMatch::Prefix(_) => false,
    };
    let in_cookies = || matched.cookies.iter().any(|cookie| has_assertion(&cookie.value));
    !(may_need_list || matched.query.iter().any(|query| has_assertion(&query.value)) || in_cookies())
        || Conditions::new(&matching::route_match(matched)).is_some()
}

/// The tree of a virtual host whose matches it [`can_express`]. It tries the routes for `connect` requests, `first`
/// (the 421 route of a TLS listener), CORS preflights, GRPCRoutes, HTTPRoutes and `last` (for what no rule matches). `hosts` are
/// sorted most specific first. `is_shared` means that the virtual host has several hostnames.
pub(super) fn build(
    connect: Vec<Route>,
    first: &[Route],
    hosts: &[HostMatches<'_>],
    last: &[Route],
    is_shared: bool,
    context: &RuleContext<'_>,
) -> Option<Matcher> {
    let routes = |host: &HostMatches<'_>, matches: &[RankedMatch<'_>]| {
        let context =
            RuleContext { hostname: if is_shared { host.hostname } else { context.hostname }, ..*context };
        let routes = matches.iter().flat_map(|ranked| rule::routes_for_all_methods(ranked, &context));
        path_matcher(&routes.collect::<Vec<_>>())
    };
    let grpc = hostnames::steps(hosts, |host| routes(host, &host.grpc));
    let grpc = first_of(grpc)
        .map(|then| Step { when: predicate::from_header_matcher(&matching::is_grpc_call()), then });
    let http = hostnames::steps(hosts, |host| routes(host, &host.http));
    let as_steps = |routes: &[Route]| entries(routes).map(Entry::step).collect::<Vec<_>>();
    let steps = connect_step(connect)
        .into_iter()
        .chain(as_steps(first))
        .chain(preflight::step(hosts, context))
        .chain(grpc)
        .chain(http);
    Some(match first_of(steps.chain(as_steps(last)))?.on_match {
        Some(OnMatchKind::Matcher(matcher)) => *matcher,
        action => Matcher { on_no_match: Some(Box::new(OnMatch { on_match: action })), matcher_type: None },
    })
}

/// The step for CONNECT requests, whose few routes are tried as a list.
fn connect_step(routes: Vec<Route>) -> Option<Step> {
    (!routes.is_empty()).then(|| Step {
        when: predicate::from_header_matcher(&matching::header(":method", exact("CONNECT"))),
        then: TypedExtensionConfig {
            name: "route".to_owned(),
            typed_config: Some(any(&RouteList { routes })),
        }
        .into(),
    })
}

/// A matcher or action, with an optional predicate.
struct Step {
    when: Option<Predicate>,
    then: OnMatch,
}

impl Step {
    fn always(then: OnMatch) -> Step {
        Step { when: None, then }
    }
}

/// Tries these steps until one finds a route. They form one flat list, because Envoy limits message nesting to 100.
fn first_of(steps: impl IntoIterator<Item = Step>) -> Option<OnMatch> {
    let mut steps: Vec<Step> = steps.into_iter().collect();
    // An unconditional action always finds a route, so the steps after it are unreachable.
    let is_final =
        |step: &Step| step.when.is_none() && matches!(step.then.on_match, Some(OnMatchKind::Action(_)));
    if let Some(at) = steps.iter().position(is_final) {
        steps.truncate(at + 1);
    }
    let rest = steps.pop_if(|last| last.when.is_none()).map(|last| last.then);
    if steps.is_empty() {
        return rest;
    }
    let field = |Step { when, then }| FieldMatcher {
        predicate: Some(when.unwrap_or_else(predicate::always)),
        on_match: Some(then),
    };
    let list = MatcherList { matchers: steps.into_iter().map(field).collect() };
    Some(Matcher { on_no_match: rest.map(Box::new), matcher_type: Some(MatcherType::List(list)) }.into())
}

/// A list of routes as a matcher that finds them by path.
fn path_matcher(routes: &[Route]) -> Option<OnMatch> {
    let mut runs: Vec<Run> = Vec::new();
    for entry in entries(routes) {
        match runs.last_mut().filter(|run| run.can_append(&entry)) {
            Some(run) => run.push(entry),
            None => runs.push(Run::new(entry)),
        }
    }
    first_of(runs.into_iter().flat_map(Run::steps))
}

/// One route, or several that split requests by weight.
struct Entry {
    conditions: Conditions,
    action: TypedExtensionConfig,
}

impl Entry {
    fn step(self) -> Step {
        Step { when: self.conditions.into_predicate(), then: self.action.into() }
    }
}

/// The entries of a route list. If a tree cannot express a route, its requests must not reach a later one, so all
/// get 500.
fn entries(routes: &[Route]) -> impl Iterator<Item = Entry> {
    let shares_entry_with_next = |route: &Route| {
        route
            .r#match
            .as_ref()
            .is_some_and(|it| it.runtime_fraction.is_some() || !it.dynamic_metadata.is_empty())
    };
    // A weighted split is one entry: its routes with a threshold, and the next route, which has none. So are a route
    // that skips authentication and its ordinary route.
    routes.chunk_by(move |one, _| shares_entry_with_next(one)).map(|group| {
        match group.first().and_then(|route| Conditions::new(route.r#match.as_ref()?)) {
            Some(conditions) => Entry { conditions, action: action(group) },
            None => Entry { conditions: Conditions::everything(), action: action(&[rule::catch_all(500)]) },
        }
    })
}

/// Routes as a tree's action. The tree has evaluated their match, so only the weight threshold and the metadata remain.
fn action(group: &[Route]) -> TypedExtensionConfig {
    let bare = |route: &Route| {
        let mut bare = route.clone();
        let RouteMatch { runtime_fraction, dynamic_metadata, .. } = bare.r#match.take().unwrap_or_default();
        bare.r#match = Some(RouteMatch { runtime_fraction, dynamic_metadata, ..matching::everything() });
        bare
    };
    let typed_config = match group {
        [only] => any(&bare(only)),
        several => any(&RouteList { routes: several.iter().map(bare).collect() }),
    };
    TypedExtensionConfig { name: "route".to_owned(), typed_config: Some(typed_config) }
}

/// The matcher input for a request header or pseudo-header.
fn header(name: &str) -> TypedExtensionConfig {
    let input = HttpRequestHeaderMatchInput { header_name: name.to_owned() };
    TypedExtensionConfig { name: name.to_owned(), typed_config: Some(any(&input)) }
}
