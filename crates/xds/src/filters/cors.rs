//! CORS, implemented with routes. Envoy's CORS filter neither echoes requested methods and headers, nor routes a
//! preflight by its `Access-Control-Request-Method`.
//!
//! Each match of a rule with CORS becomes two kinds of routes: *preflight routes*, which precede all other routes of the
//! virtual host, and the rule's own routes. Each route exists twice: for allowed origins, and for all other origins.
//!
//! Preflight routes run only those of the rule's filters that precede CORS in the filter order.

mod denials;

use std::mem::take;

use envoy_types::pb::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::{DirectResponseAction, HeaderMatcher, RouteMatch};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{Cors, HeaderName, ListOrWildcard, Match, OriginGlob, OriginPattern, Origins, Rule};

use super::Translate;
use super::chain::{EnvoyFilter, Scope};
use crate::routes::matching::{header, regex_escape, route_match, with_header_match};
use crate::routes::proto::{Action, Route};
use crate::routes::{RuleContext, header_with_operators};
use crate::values::{exact, matcher, regex};

const ORIGIN: &str = "origin";
const REQUEST_METHOD: &str = "access-control-request-method";
const REQUEST_HEADERS: &str = "access-control-request-headers";
/// The headers that the gateway sets, overriding the backend's.
const GATEWAY_HEADERS: [&str; 3] =
    ["access-control-allow-origin", "access-control-allow-credentials", "access-control-expose-headers"];

impl Translate for &Cors {
    /// CORS needs a filter in only one case: the rule may deny requests, and forwards to no backend. Envoy does not apply
    /// such a route's response headers to a denial, so the filter has to add the CORS headers.
    fn http_filters(&self, _index: usize, rule: &Rule, _context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let forwards_to_backend = rule.backends().iter().any(|backend| backend.weight > 0);
        if !rule.has_access_control() || forwards_to_backend {
            return Vec::new();
        }
        vec![EnvoyFilter {
            name: denials::NAME.to_owned(),
            scope: Scope::VirtualHost,
            config: denials::filter(),
        }]
    }

    fn expand_routes(&self, rule_routes: Vec<Route>) -> Vec<Route> {
        routes_by_origin(self, rule_routes)
    }
}

/// The routes that respond to preflight requests for a match.
pub(crate) fn preflights(cors: &Cors, conditions: &Match, name: &str) -> Vec<Route> {
    let origin_matchers = allowed_origin_matchers(cors);

    let mut routes = Vec::new();
    for preflight_match in preflight_matches(conditions) {
        let response = Route {
            name: name.to_owned(),
            r#match: Some(preflight_match),
            action: Some(Action::DirectResponse(DirectResponseAction { status: 200, ..Default::default() })),
            ..Route::default()
        };

        let mut for_allowed_origins =
            add_allow_headers(cors, restricted_to(response.clone(), &origin_matchers));
        add_preflight_headers(cors, &mut for_allowed_origins);
        routes.push(for_allowed_origins);

        // Other origins get the response without CORS headers, which browsers take as a denial.
        routes.push(add_vary(cors, response));
    }
    routes
}

/// A rule's own routes, first for allowed origins and then for all others.
fn routes_by_origin(cors: &Cors, rule_routes: Vec<Route>) -> Vec<Route> {
    let origin_matchers = allowed_origin_matchers(cors);
    let for_allowed_origins = rule_routes.clone().into_iter().map(|route| {
        let restricted = restricted_to(strip_backend_headers(route), &origin_matchers);
        add_allow_headers(cors, restricted)
    });
    let for_other_origins = rule_routes.into_iter().map(|route| add_vary(cors, strip_backend_headers(route)));
    for_allowed_origins.chain(for_other_origins).map(apply_to_denials).collect()
}

/// Makes a route match only the requests that also pass all of `matchers`.
fn restricted_to(mut route: Route, matchers: &[HeaderMatcher]) -> Route {
    for matcher in matchers {
        route = with_header_match(route, matcher);
    }
    route
}

/// If the route has the [`denials`] filter, moves its response header changes there, so that they apply to
/// denials too.
fn apply_to_denials(mut route: Route) -> Route {
    if let Some(filter_config) = route.typed_per_filter_config.get_mut(denials::NAME) {
        let removed = take(&mut route.response_headers_to_remove);
        let added = take(&mut route.response_headers_to_add);
        *filter_config = denials::response_mutations(removed, added);
    }
    route
}

/// The matches for the preflights of requests that meet `conditions`. A preflight may list the required headers in
/// `Access-Control-Request-Headers`, or carry them itself.
pub(crate) fn preflight_matches(conditions: &Match) -> Vec<RouteMatch> {
    let mut listing_headers = preflight_match(&Match { headers: Vec::new(), ..conditions.clone() });
    listing_headers
        .headers
        .extend(conditions.headers.iter().map(|required| lists_request_header(&required.name)));
    if conditions.headers.is_empty() {
        return vec![listing_headers];
    }

    let carrying_headers = preflight_match(conditions);
    vec![listing_headers, carrying_headers]
}

/// Matches the preflight of a request that meets `conditions`. A preflight's own method is `OPTIONS`, so the method in
/// `conditions` is compared with `Access-Control-Request-Method` instead.
fn preflight_match(conditions: &Match) -> RouteMatch {
    let mut preflight = route_match(&Match { method: None, ..conditions.clone() });
    let requested = match &conditions.method {
        Some(method) => header(REQUEST_METHOD, exact(method)),
        None => is_present(REQUEST_METHOD),
    };
    preflight.headers.extend([header(":method", exact("OPTIONS")), is_present(ORIGIN), requested]);
    preflight
}

/// Matches if `Access-Control-Request-Headers` has this name as an item, in any letter case.
fn lists_request_header(name: &HeaderName) -> HeaderMatcher {
    let list = format!(r"(?i)(?:.*,)?\s*{}\s*(?:,.*)?", regex_escape(name.as_str()));
    header(REQUEST_HEADERS, matcher(MatchPattern::SafeRegex(regex(list))))
}

fn is_present(name: &str) -> HeaderMatcher {
    HeaderMatcher {
        name: name.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::PresentMatch(true)),
        ..HeaderMatcher::default()
    }
}

/// The matchers that together accept an allowed Origin. A request with several Origin headers must not match. Envoy joins
/// repeated headers with commas, so no value with a comma is accepted.
fn allowed_origin_matchers(cors: &Cors) -> Vec<HeaderMatcher> {
    let matching = |expression| header(ORIGIN, matcher(MatchPattern::SafeRegex(regex(expression))));
    let mut matchers = vec![matching(origins_expression(&cors.origins))];
    if !cors.origins.regexes().is_empty() {
        // The expressions that we generate never match a comma, but a user's expression might.
        matchers.push(matching("[^,]*".to_owned()));
    }
    matchers
}

/// A regular expression for the allowed origins.
fn origins_expression(origins: &Origins) -> String {
    match origins {
        Origins::Any => "(?i)(?:[^,]*)".to_owned(),
        Origins::Matching(patterns) => {
            format!("(?i)(?:{})", alternation(patterns.iter().map(pattern_expression)))
        }
        // An empty expression would match an empty Origin. This one matches nothing.
        Origins::Globs(globs) | Origins::LabelGlobs(globs) if globs.is_empty() => r"\b\B".to_owned(),
        Origins::Globs(globs) => alternation(globs.iter().map(glob_expression)),
        Origins::LabelGlobs(globs) => format!("(?i)(?:{})", alternation(globs.iter().map(label_expression))),
        Origins::GlobsAndRegexes { globs, regexes } => {
            // Each user expression gets a group of its own, so that flags such as `(?i)` do not affect the next one.
            let groups = regexes.iter().map(|regex| format!("(?:{})", regex.as_str()));
            alternation(globs.iter().map(glob_expression).chain(groups))
        }
    }
}

/// Joins regular expressions by `|`.
fn alternation(expressions: impl Iterator<Item = String>) -> String {
    expressions.collect::<Vec<_>>().join("|")
}

/// An origin glob as a regular expression.
pub(super) fn glob_expression(glob: &OriginGlob) -> String {
    regex_escape(glob.as_str()).replacen(r"\*", "[^,]*", 1)
}

/// An origin glob whose wildcard stands for one DNS label, as a regular expression.
fn label_expression(glob: &OriginGlob) -> String {
    regex_escape(glob.as_str()).replacen(r"\*", "[a-z0-9-]+", 1)
}

/// An origin pattern as a regular expression. The scheme's default port is optional.
fn pattern_expression(pattern: &OriginPattern) -> String {
    let text = pattern.to_string();
    let (scheme_and_host, port) = text.rsplit_once(':').unwrap_or((&text, ""));
    let scheme = scheme_and_host.split_once("://").map(|(scheme, _)| scheme);
    let is_default_port = matches!((scheme, port), (Some("http"), "80") | (Some("https"), "443"));

    let origin = regex_escape(scheme_and_host).replace(r"\*", "[^/@?#,]+");
    if is_default_port { format!("{origin}(?::{port})?") } else { format!("{origin}:{port}") }
}

/// Removes the backend's CORS headers.
fn strip_backend_headers(mut route: Route) -> Route {
    route.response_headers_to_remove.extend(GATEWAY_HEADERS.map(str::to_owned));
    route
}

/// Adds `Vary: Origin`, so that caches do not serve one origin's response to another.
fn add_vary(cors: &Cors, mut route: Route) -> Route {
    if !allows_wildcard_origin(cors) {
        let mut vary = header_with_operators("vary", "Origin");
        vary.append_action = 0; // APPEND_IF_EXISTS_OR_ADD
        route.response_headers_to_add.push(vary);
    }
    route
}

/// Whether responses can have `Access-Control-Allow-Origin: *`, and so be the same for every origin. Browsers do not
/// accept that for requests with credentials.
fn allows_wildcard_origin(cors: &Cors) -> bool {
    cors.origins == Origins::Any && !cors.credentials
}

/// Adds the headers of every response to an allowed origin.
fn add_allow_headers(cors: &Cors, route: Route) -> Route {
    let mut route = add_vary(cors, route);
    let added = &mut route.response_headers_to_add;

    let origin = if allows_wildcard_origin(cors) { "*" } else { "%REQ(origin)%" };
    added.push(header_with_operators("access-control-allow-origin", origin));
    if cors.credentials {
        added.push(header_with_operators("access-control-allow-credentials", "true"));
    }

    let exposed = match &cors.exposed_headers {
        // With credentials, browsers would read `*` as the name of a header.
        ListOrWildcard::All if cors.credentials => String::new(),
        ListOrWildcard::All => "*".to_owned(),
        ListOrWildcard::Only(names) => joined(names, HeaderName::as_str),
    };
    if !exposed.is_empty() {
        added.push(header_with_operators("access-control-expose-headers", &exposed));
    }

    // The backend's CORS headers were listed for removal. A header that the route now sets overwrites the backend's
    // value, so it is taken off that list.
    route.response_headers_to_remove.retain(|name| {
        let mut added_headers = added.iter().filter_map(|option| option.header.as_ref());
        !added_headers.any(|header| header.key == *name)
    });
    route
}

/// Adds the headers specific to a preflight response.
fn add_preflight_headers(cors: &Cors, route: &mut Route) {
    let methods = match &cors.methods {
        ListOrWildcard::All => format!("%REQ({REQUEST_METHOD})%"),
        ListOrWildcard::Only(methods) => joined(methods, |method| method),
    };
    let headers = match &cors.request_headers {
        ListOrWildcard::All => format!("%REQ({REQUEST_HEADERS})%"),
        ListOrWildcard::Only(names) => joined(names, HeaderName::as_str),
    };

    let added = &mut route.response_headers_to_add;
    if !methods.is_empty() {
        added.push(header_with_operators("access-control-allow-methods", &methods));
    }
    if !headers.is_empty() {
        added.push(header_with_operators("access-control-allow-headers", &headers));
    }
    if let Some(seconds) = cors.max_age {
        added.push(header_with_operators("access-control-max-age", &seconds.to_string()));
    }
}

/// A list as a comma-separated header value. An item may contain `%`, which is doubled so that Envoy does not take it for
/// the start of a command operator such as `%REQ(name)%`.
fn joined<T>(list: &[T], text: impl Fn(&T) -> &str) -> String {
    list.iter().map(text).collect::<Vec<_>>().join(", ").replace('%', "%%")
}
