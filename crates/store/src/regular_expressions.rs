//! The regular expressions in routes, policies and HTTPRouteFilters.

use portcullis_api::Object;
use portcullis_api::backend_traffic_policy::BackendTrafficPolicySpec;
use portcullis_api::backend_traffic_policy::rate_limit::ValueSelectorType;
use portcullis_api::client_traffic_policy::ClientTrafficPolicySpec;
use portcullis_api::envoy_proxy::telemetry::metrics::{StringMatch, StringMatchType};
use portcullis_api::grpc_route::GrpcRouteMatch;
use portcullis_api::http_route::{HttpRouteMatch, PathMatchType, ValueMatchType};
use portcullis_api::http_route_filter::HttpRouteFilterSpec;
use portcullis_api::security_policy::SecurityPolicySpec;

/// Calls `visit` with each regular expression of an HTTPRoute, GRPCRoute, HTTPRouteFilter, BackendTrafficPolicy,
/// ClientTrafficPolicy or SecurityPolicy. Other objects have none that the control plane compiles.
pub fn each_regular_expression<'a>(object: &'a Object, visit: &mut impl FnMut(&'a str)) {
    match object {
        Object::HttpRoute(route) => {
            route
                .spec
                .rules
                .iter()
                .flat_map(|rule| &rule.matches)
                .for_each(|route_match| visit_http_match(route_match, visit));
        }
        Object::GrpcRoute(route) => {
            route
                .spec
                .rules
                .iter()
                .flat_map(|rule| &rule.matches)
                .for_each(|route_match| visit_grpc_match(route_match, visit));
        }
        Object::HttpRouteFilter(filter) => visit_route_filter(&filter.spec, visit),
        Object::BackendTrafficPolicy(policy) => visit_backend_policy(&policy.spec, visit),
        Object::ClientTrafficPolicy(policy) => visit_client_policy(&policy.spec, visit),
        Object::SecurityPolicy(policy) => visit_security_policy(&policy.spec, visit),
        _ => {}
    }
}

fn visit_http_match<'a>(source: &'a HttpRouteMatch, visit: &mut impl FnMut(&'a str)) {
    if source.path.match_type == PathMatchType::RegularExpression {
        visit(&source.path.value);
    }
    let headers = source.headers.iter().map(|header| (&header.match_type, header.value.as_str()));
    let query = source.query_params.iter().map(|parameter| (&parameter.match_type, parameter.value.as_str()));
    visit_values(headers.chain(query), visit);
}

fn visit_grpc_match<'a>(source: &'a GrpcRouteMatch, visit: &mut impl FnMut(&'a str)) {
    if let Some(method) = &source.method {
        let names = [&method.service, &method.method].into_iter().flatten();
        visit_values(names.map(|name| (&method.match_type, &**name)), visit);
    }
    visit_values(source.headers.iter().map(|header| (&header.match_type, header.value.as_str())), visit);
}

fn visit_route_filter<'a>(spec: &'a HttpRouteFilterSpec, visit: &mut impl FnMut(&'a str)) {
    if let Some(rewrite) = &spec.url_rewrite {
        let host = rewrite.hostname.as_ref().and_then(|host| Some(&*host.path_regex.as_ref()?.pattern));
        let path = rewrite.path.as_ref().and_then(|path| Some(&*path.replace_regex_match.as_ref()?.pattern));
        host.into_iter().chain(path).for_each(&mut *visit);
    }
    let cookies = spec.matches.iter().flat_map(|source| &source.cookies);
    visit_values(cookies.map(|cookie| (&cookie.match_type, &*cookie.value)), visit);
}

fn visit_backend_policy<'a>(spec: &'a BackendTrafficPolicySpec, visit: &mut impl FnMut(&'a str)) {
    let local = spec.rate_limit.iter().flat_map(|limit| &limit.local).flat_map(|local| &local.rules);
    let global = spec.rate_limit.iter().flat_map(|limit| &limit.global).flat_map(|global| &global.rules);
    for selector in local.chain(global).flat_map(|rule| &rule.client_selectors) {
        let values = selector.headers.iter().chain(&selector.query_params);
        let values = values.filter(|value| value.match_type == ValueSelectorType::RegularExpression);
        values.filter_map(|value| value.value.as_deref()).for_each(&mut *visit);
        let path = selector.path.iter().filter(|path| path.match_type == PathMatchType::RegularExpression);
        path.for_each(|path| visit(&path.value));
    }
    let headers = spec.response_override.iter().flat_map(|rule| &rule.response_match.response_headers);
    visit_strings(headers.map(|header| &header.value), visit);
}

fn visit_client_policy<'a>(spec: &'a ClientTrafficPolicySpec, visit: &mut impl FnMut(&'a str)) {
    if let Some(headers) = &spec.headers {
        let filters = headers.early_request_headers.iter().chain(&headers.late_response_headers);
        visit_strings(filters.flat_map(|filter| &filter.remove_on_match), visit);
    }
    visit_strings(spec.http1.iter().flat_map(|http1| &http1.ignored_upgrade_types), visit);
    let validation = spec.tls.as_ref().and_then(|tls| tls.client_validation.as_ref());
    if let Some(names) = validation.and_then(|validation| validation.subject_alt_names.as_ref()) {
        let lists = [&names.dns_names, &names.email_addresses, &names.ip_addresses, &names.uris];
        visit_strings(lists.into_iter().flatten(), visit);
        let others = names.other_names.iter();
        let others = others.filter(|name| name.match_type == Some(StringMatchType::RegularExpression));
        others.for_each(|name| visit(&name.value));
    }
}

fn visit_security_policy<'a>(spec: &'a SecurityPolicySpec, visit: &mut impl FnMut(&'a str)) {
    let rules = spec.authorization.iter().flat_map(|authorization| &authorization.rules);
    let paths = rules.filter_map(|rule| rule.operation.as_ref()?.path.as_ref());
    paths
        .filter(|path| path.match_type == PathMatchType::RegularExpression)
        .for_each(|path| visit(&path.value));
    let headers = spec.oidc.iter().flat_map(|oidc| &oidc.deny_redirect).flat_map(|deny| &deny.headers);
    let headers = headers.filter(|header| header.match_type == Some(StringMatchType::RegularExpression));
    headers.for_each(|header| visit(&header.value));
}

fn visit_strings<'a>(matches: impl Iterator<Item = &'a StringMatch>, visit: &mut impl FnMut(&'a str)) {
    let expressions = matches.filter(|source| source.match_type == Some(StringMatchType::RegularExpression));
    expressions.for_each(|source| visit(&source.value));
}

fn visit_values<'a>(
    values: impl Iterator<Item = (&'a ValueMatchType, &'a str)>,
    visit: &mut impl FnMut(&'a str),
) {
    for (match_type, value) in values {
        if *match_type == ValueMatchType::RegularExpression {
            visit(value);
        }
    }
}
