//! The regular expressions that a route's matches are written with.

use portcullis_api::Object;
use portcullis_api::grpc_route::GrpcRouteMatch;
use portcullis_api::http_route::{HttpRouteMatch, PathMatchType, ValueMatchType};

/// Calls `found` with each regular expression of an HTTPRoute or GRPCRoute; other objects have none.
pub fn each_regular_expression<'a>(object: &'a Object, found: &mut impl FnMut(&'a str)) {
    match object {
        Object::HttpRoute(route) => {
            route.spec.rules.iter().flat_map(|rule| &rule.matches).for_each(|one| of_request(one, found));
        }
        Object::GrpcRoute(route) => {
            route.spec.rules.iter().flat_map(|rule| &rule.matches).for_each(|one| of_call(one, found));
        }
        _ => {}
    }
}

fn of_request<'a>(source: &'a HttpRouteMatch, found: &mut impl FnMut(&'a str)) {
    if source.path.match_type == PathMatchType::RegularExpression {
        found(&source.path.value);
    }
    let headers = source.headers.iter().map(|header| (&header.match_type, header.value.as_str()));
    let query = source.query_params.iter().map(|parameter| (&parameter.match_type, parameter.value.as_str()));
    of_values(headers.chain(query), found);
}

fn of_call<'a>(source: &'a GrpcRouteMatch, found: &mut impl FnMut(&'a str)) {
    if let Some(method) = &source.method {
        let names = [&method.service, &method.method].into_iter().flatten();
        of_values(names.map(|name| (&method.match_type, &**name)), found);
    }
    of_values(source.headers.iter().map(|header| (&header.match_type, header.value.as_str())), found);
}

fn of_values<'a>(
    values: impl Iterator<Item = (&'a ValueMatchType, &'a str)>,
    found: &mut impl FnMut(&'a str),
) {
    for (match_type, value) in values {
        if *match_type == ValueMatchType::RegularExpression {
            found(value);
        }
    }
}
