//! Translates one match of a rule into Envoy routes: usually one, plus one for each kind of request that is handled
//! differently.

use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::config::route::v3::route_action::{
    ClusterNotFoundResponseCode, ClusterSpecifier, HostRewriteSpecifier, MaxStreamDuration,
};
use envoy_types::pb::envoy::config::route::v3::weighted_cluster::{ClusterWeight, cluster_weight};
use envoy_types::pb::envoy::config::route::v3::{
    DirectResponseAction, RouteAction, RouteMatch, WeightedCluster,
};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{
    Filter, INGRESS_PROBE_PATH, Match, PathMatch, Rule, UpstreamProtocol, WeightedBackend,
};

use super::destination::{self, Destination};
use super::matching::{self, route_match};
use super::proto::{Action, Route};
use super::ranked::RankedMatch;
use super::{RuleContext, retry, split, timeouts, tracing, tunnels};
use crate::filters::authentication_skip::SkipCondition;
use crate::filters::chain::PerFilterConfig;
use crate::filters::dynamic_rewrite::check as rewrite_check;
use crate::filters::{
    self, HeaderSettings, RouterSettings, body_limits, chain, credential, custom_response, endpoint_picker,
    proxying, redirect, session,
};
use crate::listeners::upgrades;
use crate::values::{duration, exact, number};
use crate::{ambiguous_paths, browser_pages};

/// The response headers in which endpoints report their load (ORCA).
const LOAD_REPORT_HEADERS: [&str; 3] =
    ["endpoint-load-metrics", "endpoint-load-metrics-bin", "endpoint-load-metrics-json"];

/// The routes of a match, to be tried in this order.
pub(super) fn routes(ranked: &RankedMatch<'_>, context: &RuleContext<'_>) -> Vec<Route> {
    let ordinary = routes_with(chain::for_rule(ranked.rule, context), ranked, context);
    let extras = context.extras.get(ranked.rule);
    let Some(condition) = SkipCondition::new(ranked.rule, &extras) else { return ordinary };

    // Some clients may skip the rule's authentication. They take a *skipping* copy of each route, which has no
    // authentication filters. Each copy is put directly before its ordinary route, because the code that builds match trees
    // relies on that order.
    let skipping = routes_with(chain::for_skipping_routes(ranked.rule, context), ranked, context);
    let pairs = skipping.into_iter().zip(ordinary);
    pairs.flat_map(|(skipping, ordinary)| [condition.restrict(skipping), ordinary]).collect()
}

/// The routes of a match, with these configurations of HTTP filters.
fn routes_with(
    typed_per_filter_config: PerFilterConfig,
    ranked: &RankedMatch<'_>,
    context: &RuleContext<'_>,
) -> Vec<Route> {
    let rule = &**ranked.rule;
    let stat_name = rule.options.as_ref().and_then(|options| options.stat_name.as_deref());

    // What all of the routes have in common. It lacks only the action.
    let base = Route {
        name: name(ranked),
        r#match: Some(ranked.restrict(route_match(ranked.matched))),
        metadata: route_metadata(rule, context),
        typed_per_filter_config,
        tracing: tracing::for_rule(rule, context.listener),
        request_body_buffer_limit: retry::route_buffer_limit(rule, context.listener),
        stat_prefix: stat_name.unwrap_or_default().to_owned(),
        ..Route::default()
    };

    // If the rule's further options (*extras*), which are stored serialized, cannot be parsed, the rule fails: they
    // might hold a protection.
    if !context.extras.is_valid(rule) {
        return vec![direct_response(base, 500)];
    }

    let routes = match &rule.action {
        portcullis_model::Action::Fail(failure) => vec![direct_response(base, failure.status)],
        portcullis_model::Action::Respond(response) => {
            vec![custom_response::direct_response(response, with_response_headers(base, rule))]
        }
        portcullis_model::Action::Redirect(target) => {
            match redirect::routes(target, rule, base.clone(), ranked.matched, context) {
                Some(routes) => routes.into_iter().map(|route| with_response_headers(route, rule)).collect(),
                // The redirect's port is out of range.
                None => vec![direct_response(base, 500)],
            }
        }
        portcullis_model::Action::Forward(_) => forwarding_routes(base, rule, ranked, context),
    };
    filters::expand_routes(rule, routes)
}

/// The metadata of a rule's routes, to which several features add a namespace. `None` if none of them does.
fn route_metadata(rule: &Rule, context: &RuleContext<'_>) -> Option<ambiguous_paths::Metadata> {
    let mut metadata = ambiguous_paths::rule_metadata(rule, context.listener);
    metadata = credential::with_placeholder(metadata, rule);
    metadata = filters::external_auth::with_route_metadata(metadata, rule);
    browser_pages::with_pages(metadata, rule)
}

/// The routes of a rule that forwards requests. Those for special kinds of request precede the general ones.
fn forwarding_routes(
    base: Route,
    rule: &Rule,
    ranked: &RankedMatch<'_>,
    context: &RuleContext<'_>,
) -> Vec<Route> {
    let denied_upgrades = tunnels::denied_upgrades(rule, &base);

    let mut to_backends = backend_routes(base, rule, ranked, context);
    if context.hides_load_reports(rule) {
        for route in &mut to_backends {
            route.response_headers_to_remove.extend(LOAD_REPORT_HEADERS.map(str::to_owned));
        }
    }

    // Each of these steps may put copies of the routes in front, for the requests that it treats differently.
    let mut routes = body_limits::upgrade_routes(rule, &to_backends);
    routes.extend(proxying::with_buffering(rule, to_backends));
    let with_retries = retry::with_idempotent_retries(rule, routes);

    denied_upgrades.into_iter().chain(with_retries).collect()
}

/// The [`routes`] of a match. If its rule refuses TRACE requests, a route that does so comes first.
pub(super) fn routes_for_all_methods(ranked: &RankedMatch<'_>, context: &RuleContext<'_>) -> Vec<Route> {
    let mut routes = routes(ranked, context);
    if ranked.rule.refuses_trace() {
        routes.insert(0, refused_trace(ranked, context));
    }
    routes
}

/// The route that responds 405 to a match's TRACE requests.
fn refused_trace(ranked: &RankedMatch<'_>, context: &RuleContext<'_>) -> Route {
    let envoy_match = ranked.restrict(route_match(ranked.matched));
    let route = Route { name: name(ranked), r#match: Some(envoy_match), ..Route::default() };
    let route = matching::with_header_match(route, &matching::header(":method", exact("TRACE")));
    exempt(direct_response(route, 405), context)
}

/// The name of a match's routes.
pub(super) fn name(ranked: &RankedMatch<'_>) -> String {
    let id = &ranked.rule.id;
    format!("{}/{}/{}", id.route, id.index, ranked.match_index)
}

/// A route that responds to every request with this status.
pub(super) fn catch_all(status: u16) -> Route {
    direct_response(Route { r#match: Some(matching::everything()), ..Route::default() }, status)
}

/// The route for requests that match no rule.
pub(super) fn not_found(context: &RuleContext<'_>) -> Route {
    exempt(catch_all(404), context)
}

/// The route that responds 200 to a load balancer's probes that no rule matches, on a listener with Ingresses.
pub(super) fn probe(context: &RuleContext<'_>) -> Route {
    let path = PathMatch::Exact(INGRESS_PROBE_PATH.into());
    let matched = Match { path, method: None, headers: Vec::new(), query: Vec::new(), cookies: Vec::new() };
    exempt(direct_response(Route { r#match: Some(route_match(&matched)), ..Route::default() }, 200), context)
}

/// Exempts a route from the check for ambiguous paths, which keeps requests from bypassing a rule's protections. A route
/// that leads to no rule's backend needs no such check.
pub(super) fn exempt(route: Route, context: &RuleContext<'_>) -> Route {
    Route { metadata: ambiguous_paths::exempt(context.listener), ..route }
}

/// Makes a route respond with this status and no body.
pub(super) fn direct_response(route: Route, status: u16) -> Route {
    let action = DirectResponseAction { status: status.into(), ..DirectResponseAction::default() };
    Route { action: Some(Action::DirectResponse(action)), ..route }
}

/// Applies the rule's response header changes to a route without a backend.
fn with_response_headers(mut route: Route, rule: &Rule) -> Route {
    let response = HeaderSettings::new(rule, &[]).response;
    route.response_headers_to_add.extend(response.to_add());
    route.response_headers_to_remove = response.to_remove();
    route
}

/// The routes that send requests to a rule's backends: usually one, or one for each backend if a weighted cluster
/// cannot express their differences. Without any backend, one route responds 503.
fn backend_routes(
    base: Route,
    rule: &Rule,
    ranked: &RankedMatch<'_>,
    context: &RuleContext<'_>,
) -> Vec<Route> {
    match &*destination::for_rule(rule, context) {
        [] => vec![direct_response(base, 503)],
        [only] => vec![single_backend_route(base, rule, only, ranked, context)],
        several
            if several.iter().any(|destination| needs_own_route(destination.backend, ranked, context)) =>
        {
            split::routes_by_weight(several, |destination, fraction| {
                let mut route = single_backend_route(base.clone(), rule, destination, ranked, context);
                route.r#match =
                    route.r#match.map(|envoy_match| RouteMatch { runtime_fraction: fraction, ..envoy_match });
                route
            })
        }
        several => vec![weighted_route(base, rule, several, ranked, context)],
    }
}

/// Whether a backend cannot be one of a route's weighted clusters.
///
/// There are two reasons. The backend's filters may change what Envoy can set only per route, such as the path rewrite. Or
/// the backend may need more than one per-filter configuration. A weighted cluster holds those in a hash map, which with
/// several entries has no deterministic encoding, so the table's version would keep changing.
fn needs_own_route(backend: &WeightedBackend, ranked: &RankedMatch<'_>, context: &RuleContext<'_>) -> bool {
    filters::needs_own_route(ranked.rule, &backend.filters)
        || backend_configs(backend, ranked, context).count() > 1
}

/// A route to a single backend.
fn single_backend_route(
    mut base: Route,
    rule: &Rule,
    destination: &Destination<'_>,
    ranked: &RankedMatch<'_>,
    context: &RuleContext<'_>,
) -> Route {
    let backend = destination.backend;
    let HeaderSettings { request, response, host, .. } = HeaderSettings::new(rule, &backend.filters);

    let mut action = action(rule, ranked, &backend.filters, context);
    action.cluster_specifier = Some(ClusterSpecifier::Cluster(destination.cluster.clone()));

    // A Host that depends on the request takes precedence over a fixed one.
    action.host_rewrite_specifier =
        action.host_rewrite_specifier.or(host.map(HostRewriteSpecifier::HostRewriteLiteral));

    let mut request_headers_to_add = request.to_add();
    if endpoint_picker::picker_of(backend).is_some() {
        request_headers_to_add.push(endpoint_picker::list_header());
        action.idle_timeout =
            timeouts::idle_with_picker(rule, &ranked.matched.path, context.listener).map(duration);
    }

    base.typed_per_filter_config.extend(backend_configs(backend, ranked, context));
    base.typed_per_filter_config.extend(rewrite_check::route_configs(rule, backend));
    Route {
        action: Some(Action::Route(action)),
        request_headers_to_add,
        request_headers_to_remove: request.to_remove(),
        response_headers_to_add: response.to_add(),
        response_headers_to_remove: response.to_remove(),
        ..base
    }
}

/// A route to weighted backends, each with the rule's and its own header changes.
fn weighted_route(
    mut base: Route,
    rule: &Rule,
    destinations: &[Destination<'_>],
    ranked: &RankedMatch<'_>,
    context: &RuleContext<'_>,
) -> Route {
    let clusters = destinations.iter().map(|destination| {
        let backend = destination.backend;
        let HeaderSettings { request, response, host, .. } = HeaderSettings::new(rule, &backend.filters);
        ClusterWeight {
            name: destination.cluster.clone(),
            weight: Some(number(destination.weight)),
            request_headers_to_add: request.to_add(),
            request_headers_to_remove: request.to_remove(),
            response_headers_to_add: response.to_add(),
            response_headers_to_remove: response.to_remove(),
            host_rewrite_specifier: host.map(cluster_weight::HostRewriteSpecifier::HostRewriteLiteral),
            typed_per_filter_config: backend_configs(backend, ranked, context).collect(),
            ..ClusterWeight::default()
        }
    });
    let clusters = WeightedCluster { clusters: clusters.collect(), ..WeightedCluster::default() };

    // No backend's filters are passed: a backend whose filters change the action would have a route of its own.
    let mut action = action(rule, ranked, &[], context);
    action.cluster_specifier = Some(ClusterSpecifier::WeightedClusters(clusters));

    // A backend that rewrites the path would have a route of its own. So only the rule's rewrite applies here, and all
    // backends yield the same configuration for the filters that check the rewritten path.
    let checks =
        destinations.iter().flat_map(|destination| rewrite_check::route_configs(rule, destination.backend));
    base.typed_per_filter_config.extend(checks);
    Route { action: Some(Action::Route(action)), ..base }
}

/// The parts of a route's action that do not name a cluster.
fn action(
    rule: &Rule,
    ranked: &RankedMatch<'_>,
    backend_filters: &[Filter],
    context: &RuleContext<'_>,
) -> RouteAction {
    let router = RouterSettings::new(rule, backend_filters, &ranked.matched.path, context);
    let max_duration = rule.options.as_ref().and_then(|options| options.max_stream_duration);
    RouteAction {
        cluster_not_found_response_code: ClusterNotFoundResponseCode::InternalServerError.into(),
        timeout: Some(duration(timeouts::response(rule))),
        idle_timeout: timeouts::idle(rule, &ranked.matched.path, context.listener).map(duration),
        max_stream_duration: max_duration.map(|limit| MaxStreamDuration {
            max_stream_duration: Some(duration(limit)),
            ..Default::default()
        }),
        retry_policy: retry::route_policy(rule, context),
        request_mirror_policies: router.mirrors,
        regex_rewrite: router.path_rewrite,
        host_rewrite_specifier: router.host_rewrite,
        append_x_forwarded_host: router.append_forwarded_host,
        ..RouteAction::default()
    }
}

/// The per-route configurations of filters that depend on the backend.
fn backend_configs(
    backend: &WeightedBackend,
    ranked: &RankedMatch<'_>,
    context: &RuleContext<'_>,
) -> impl Iterator<Item = (String, Any)> {
    let session = session::backend_config(ranked.rule, backend, context);
    upgrade_config(backend, ranked, context).into_iter().chain(session)
}

/// The per-route configuration of the filter that prepares protocol upgrades, which also runs an InferencePool's endpoint
/// picker. `None` unless the backend has a picker, or is a TLS backend that speaks only HTTP/2.
fn upgrade_config(
    backend: &WeightedBackend,
    ranked: &RankedMatch<'_>,
    context: &RuleContext<'_>,
) -> Option<(String, Any)> {
    let key = backend.cluster()?;
    // A gRPC call is never an upgrade.
    let is_grpc = matches!(ranked.matched.path, PathMatch::Call(_));
    let is_http2_only = !is_grpc && key.protocol == UpstreamProtocol::Http2 && context.uses_tls(key);
    let Some(picker) = endpoint_picker::picker_of(backend) else {
        return is_http2_only.then(upgrades::for_http2_backend);
    };
    Some(upgrades::with_backend_filters(endpoint_picker::backend_filters(picker, context), is_http2_only))
}

/// A header to set, whose value may contain Envoy's command operators.
pub(crate) fn header_with_operators(name: &str, value: &str) -> HeaderValueOption {
    use envoy_types::pb::envoy::config::core::v3::HeaderValue;
    use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
    HeaderValueOption {
        header: Some(HeaderValue { key: name.to_owned(), value: value.to_owned(), ..HeaderValue::default() }),
        append_action: HeaderAppendAction::OverwriteIfExistsOrAdd.into(),
        ..HeaderValueOption::default()
    }
}
