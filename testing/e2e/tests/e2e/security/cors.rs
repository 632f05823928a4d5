//! CORS from a SecurityPolicy.

use portcullis_e2e::manifests::{policy, route, route_with_rules, secured_route};
use portcullis_e2e::{Case, Engines};

use super::basic_auth::{BASIC_AUTH, users};

const ALLOW_ORIGIN: &str = "access-control-allow-origin";
const LISTS: &str = "cors: {allowOrigins: ['https://b.test', 'https://*.c.test', 'moz-extension://d'], \
    allowMethods: [GET, PROPFIND], allowHeaders: [X-A, 'x-%b%'], exposeHeaders: [x-c], maxAge: 2m, allowCredentials: true}";
const WILDCARDS: &str =
    "cors: {allowOrigins: ['*'], allowMethods: ['*'], allowHeaders: ['*'], exposeHeaders: ['*']}";
const REGEXES: &str = "cors: {allowOrigins: ['https://b.test'], \
    allowOriginRegexes: ['(?i)https://pr-[0-9]+[.]c[.]test|https://d[.]test', 'https://.+[.]e[.]test']}";

fn preflight(name: &str, path: &str, origin: &str) -> Case {
    Case::new(name, "OPTIONS", path)
        .header("origin", origin)
        .header("access-control-request-method", "PUT")
        .header("access-control-request-headers", "x-z")
        .response_body("")
}

fn manifests() -> String {
    let own_filter = "filters: [{type: CORS, cors: {allowOrigins: ['https://own.test']}}]";
    let redirect = "{matches: [{path: {value: /moved}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}";
    let with_login = format!("{LISTS}, {BASIC_AUTH}");
    [
        secured_route("lists", LISTS),
        secured_route("wildcards", WILDCARDS),
        secured_route("regexes", REGEXES),
        secured_route("nobody", "cors: {}"),
        secured_route("login", &with_login),
        route_with_rules("moved", redirect) + &policy("SecurityPolicy", "HTTPRoute", "moved", &with_login),
        route("own", own_filter) + &policy("SecurityPolicy", "HTTPRoute", "own", LISTS),
        users(),
    ]
    .concat()
}

#[test]
fn a_policy_responds_to_preflights_and_marks_responses() {
    let Some(engines) = Engines::start(&manifests()) else { return };
    let from = |name, path, origin| Case::get(name, path).header("origin", origin);
    engines.check(&[
        preflight("every field is a header", "/lists", "https://b.test")
            .response_header(ALLOW_ORIGIN, "https://b.test")
            .response_header("access-control-allow-methods", "GET, PROPFIND")
            .response_header("access-control-allow-headers", "x-a, x-%b%")
            .response_header("access-control-expose-headers", "x-c")
            .response_header("access-control-max-age", "120")
            .response_header("access-control-allow-credentials", "true"),
        preflight("a foreign origin only lacks the headers", "/lists", "https://e.test")
            .no_response_header(ALLOW_ORIGIN),
        preflight("wildcards echo the request", "/wildcards", "https://e.test")
            .response_header(ALLOW_ORIGIN, "https://e.test")
            .response_header("access-control-allow-methods", "PUT")
            .response_header("access-control-allow-headers", "x-z")
            .response_header("access-control-expose-headers", "*")
            .response_header("vary", "Origin")
            .no_response_header("access-control-max-age")
            .no_response_header("access-control-allow-credentials"),
        from("a star is any text", "/lists", "https://x.y.c.test")
            .response_header(ALLOW_ORIGIN, "https://x.y.c.test"),
        from("any scheme", "/lists", "moz-extension://d").response_header(ALLOW_ORIGIN, "moz-extension://d"),
        from("a suffix is not enough", "/lists", "https://x.c.test.e.test").no_response_header(ALLOW_ORIGIN),
        from("no origins allow none", "/nobody", "https://b.test")
            .backend("app")
            .no_response_header(ALLOW_ORIGIN),
        preflight("a preflight needs no login", "/login", "https://b.test")
            .response_header(ALLOW_ORIGIN, "https://b.test"),
        from("a page can read a denial", "/login", "https://b.test")
            .status(401)
            .response_header(ALLOW_ORIGIN, "https://b.test"),
        from("also that of a redirect", "/moved", "https://b.test")
            .status(401)
            .response_header(ALLOW_ORIGIN, "https://b.test"),
        from("the route's filter applies", "/own", "https://own.test")
            .response_header(ALLOW_ORIGIN, "https://own.test"),
        from("in place of the policy", "/own", "https://b.test").no_response_header(ALLOW_ORIGIN),
    ]);
    for origin in ["https://b.test", "https://PR-12.c.test", "https://d.test", "https://x.e.test"] {
        let cases = [from(origin, "/regexes", origin), preflight(origin, "/regexes", origin)];
        engines.check(&cases.map(|case| case.response_header(ALLOW_ORIGIN, origin)));
    }
    for origin in
        ["https://pr-12.c.test.f.test", "xhttps://d.test", "https://x.E.test", "https://f.test,x.e.test"]
    {
        let cases = [from(origin, "/regexes", origin), preflight(origin, "/regexes", origin)];
        engines.check(&cases.map(|case| case.no_response_header(ALLOW_ORIGIN)));
    }
}
