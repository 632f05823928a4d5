//! The regular expressions in a route's matches.

use portcullis_api::Object;
use portcullis_api::grpc_route::GrpcRouteMatch;
use portcullis_api::http_route::{HttpRouteMatch, PathMatchType, ValueMatchType};

/// Calls `found` with each regular expression of an HTTPRoute or GRPCRoute; other objects have none.
pub fn each_regular_expression<'a>(object: &'a Object, found: &mut impl FnMut(&'a str)) {
    match object {
        Object::HttpRoute(route) => {
            route
                .spec
                .rules
                .iter()
                .flat_map(|rule| &rule.matches)
                .for_each(|one| visit_http_match(one, found));
        }
        Object::GrpcRoute(route) => {
            route
                .spec
                .rules
                .iter()
                .flat_map(|rule| &rule.matches)
                .for_each(|one| visit_grpc_match(one, found));
        }
        _ => {}
    }
}

fn visit_http_match<'a>(source: &'a HttpRouteMatch, found: &mut impl FnMut(&'a str)) {
    if source.path.match_type == PathMatchType::RegularExpression {
        found(&source.path.value);
    }
    let headers = source.headers.iter().map(|header| (&header.match_type, header.value.as_str()));
    let query = source.query_params.iter().map(|parameter| (&parameter.match_type, parameter.value.as_str()));
    visit_values(headers.chain(query), found);
}

fn visit_grpc_match<'a>(source: &'a GrpcRouteMatch, found: &mut impl FnMut(&'a str)) {
    if let Some(method) = &source.method {
        let names = [&method.service, &method.method].into_iter().flatten();
        visit_values(names.map(|name| (&method.match_type, &**name)), found);
    }
    visit_values(source.headers.iter().map(|header| (&header.match_type, header.value.as_str())), found);
}

fn visit_values<'a>(
    values: impl Iterator<Item = (&'a ValueMatchType, &'a str)>,
    found: &mut impl FnMut(&'a str),
) {
    for (match_type, value) in values {
        if *match_type == ValueMatchType::RegularExpression {
            found(value);
        }
    }
}
