//! The regular expressions in a route's matches.

use portcullis_api::Object;
use portcullis_api::grpc_route::GrpcRouteMatch;
use portcullis_api::http_route::{HttpRouteMatch, PathMatchType, ValueMatchType};

/// Calls `visit` with each regular expression of an HTTPRoute or GRPCRoute; other objects have none.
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
