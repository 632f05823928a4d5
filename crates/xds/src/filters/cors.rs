//! CORS, implemented with routes. Envoy's CORS filter neither echoes requested methods and headers, nor routes a
//! preflight by its `Access-Control-Request-Method`.
//!
//! Each match of a rule with CORS becomes preflight routes, which precede all others of the virtual host, and the
//! rule's own routes. Both exist twice: for allowed origins, and for all others.
//!
//! Preflight routes run only those of the rule's filters that precede CORS in the filter order.

mod denials;

use std::mem::take;
use std::sync::Arc;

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
    fn http_filters(&self, _index: usize, rule: &Rule, _context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        if !rule.has_access_control() || rule.backends().iter().any(|backend| backend.weight > 0) {
            return Vec::new();
        }
        vec![EnvoyFilter {
            name: denials::NAME.to_owned(),
            scope: Scope::VirtualHost,
            config: denials::filter(),
        }]
    }

    fn expand_routes(&self, rule_routes: Vec<Route>) -> Vec<Route> {
        routes(self, rule_routes)
    }
}

/// The routes that respond to preflight requests for a match.
pub(crate) fn preflights(cors: &Cors, conditions: &Match, name: &str) -> Vec<Route> {
    let allowed_origin = allowed_origin(cors);
    let responses = preflight_matches(conditions).into_iter().map(|conditions| Route {
        name: name.to_owned(),
        r#match: Some(conditions),
        action: Some(Action::DirectResponse(DirectResponseAction { status: 200, ..Default::default() })),
        ..Route::default()
    });
    let route_pairs = responses.flat_map(|denied| {
        let mut allowed_route =
            add_allow_headers(cors, allowed_origin.iter().fold(denied.clone(), with_header_match));
        add_preflight_headers(cors, &mut allowed_route);
        [allowed_route, add_vary(cors, denied)]
    });
    route_pairs.collect()
}

/// A rule's own routes, first for allowed origins and then for all others.
fn routes(cors: &Cors, rule_routes: Vec<Route>) -> Vec<Route> {
    let allowed_origin = allowed_origin(cors);
    let allowed_route = rule_routes.clone().into_iter().map(|route| {
        add_allow_headers(cors, allowed_origin.iter().fold(strip_backend_headers(route), with_header_match))
    });
    let others = rule_routes.into_iter().map(|route| add_vary(cors, strip_backend_headers(route)));
    allowed_route.chain(others).map(apply_to_denials).collect()
}

/// If the route has the [`denials`] filter, moves its response header changes there, so that they apply to
/// denials too.
fn apply_to_denials(mut route: Route) -> Route {
    if let Some(filter_config) = route.typed_per_filter_config.get_mut(denials::NAME) {
        let removed = take(&mut route.response_headers_to_remove);
        *filter_config = denials::response_mutations(removed, take(&mut route.response_headers_to_add));
    }
    route
}

/// Matches the preflights for a match. Its required headers may be listed in `Access-Control-Request-Headers`, or
/// be present.
pub(crate) fn preflight_matches(conditions: &Match) -> Vec<RouteMatch> {
    // The first result is for preflights that list the required headers, the second for those that carry them.
    let preflight_match = preflight(&Match { headers: Vec::new(), ..conditions.clone() }, &conditions.method);
    let names = conditions.headers.iter().map(|header_match| lists_request_header(&header_match.name));
    let preflight_matches = RouteMatch {
        headers: preflight_match.headers.iter().cloned().chain(names).collect(),
        ..preflight_match
    };
    if conditions.headers.is_empty() {
        vec![preflight_matches]
    } else {
        vec![preflight_matches, preflight(conditions, &conditions.method)]
    }
}

fn preflight(conditions: &Match, method: &Option<Arc<str>>) -> RouteMatch {
    let mut preflight = route_match(&Match { method: None, ..conditions.clone() });
    let requested = match method {
        Some(method) => header(REQUEST_METHOD, exact(method)),
        None => is_present(REQUEST_METHOD),
    };
    preflight.headers.extend([header(":method", exact("OPTIONS")), is_present(ORIGIN), requested]);
    preflight
}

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

/// Together they match an allowed Origin. Repeated Origin headers are joined with commas and never match.
fn allowed_origin(cors: &Cors) -> Vec<HeaderMatcher> {
    let matching = |expression| header(ORIGIN, matcher(MatchPattern::SafeRegex(regex(expression))));
    let mut matchers = vec![matching(origins_expression(&cors.origins))];
    if !cors.origins.regexes().is_empty() {
        // Only a user's expression can match a comma.
        matchers.push(matching("[^,]*".to_owned()));
    }
    matchers
}

fn origins_expression(origins: &Origins) -> String {
    match origins {
        Origins::Any => "(?i)(?:[^,]*)".to_owned(),
        Origins::Matching(patterns) => {
            format!("(?i)(?:{})", patterns.iter().map(expression).collect::<Vec<_>>().join("|"))
        }
        // An empty expression would match an empty Origin.
        Origins::Globs(globs) | Origins::LabelGlobs(globs) if globs.is_empty() => r"\b\B".to_owned(),
        Origins::Globs(globs) => globs.iter().map(glob_expression).collect::<Vec<_>>().join("|"),
        Origins::LabelGlobs(globs) => {
            format!("(?i)(?:{})", globs.iter().map(label_expression).collect::<Vec<_>>().join("|"))
        }
        Origins::GlobsAndRegexes { globs, regexes } => {
            // A group ends the flags that an expression sets.
            let groups = regexes.iter().map(|regex| format!("(?:{})", regex.as_str()));
            globs.iter().map(glob_expression).chain(groups).collect::<Vec<_>>().join("|")
        }
    }
}

/// An origin glob as a regular expression.
pub(super) fn glob_expression(glob: &OriginGlob) -> String {
    regex_escape(glob.as_str()).replacen(r"\*", "[^,]*", 1)
}

/// The same, where the wildcard stands for one DNS label.
fn label_expression(glob: &OriginGlob) -> String {
    regex_escape(glob.as_str()).replacen(r"\*", "[a-z0-9-]+", 1)
}

/// An origin pattern as a regular expression. The scheme's default port is optional.
fn expression(pattern: &OriginPattern) -> String {
    let text = pattern.to_string();
    let (origin, port) = text.rsplit_once(':').unwrap_or((&text, ""));
    let is_default_port =
        matches!((origin.split_once("://"), port), (Some(("http", _)), "80") | (Some(("https", _)), "443"));
    let origin = regex_escape(origin).replace(r"\*", "[^/@?#,]+");
    if is_default_port { format!("{origin}(?::{port})?") } else { format!("{origin}:{port}") }
}

/// Removes the backend's CORS headers.
fn strip_backend_headers(mut route: Route) -> Route {
    route.response_headers_to_remove.extend(GATEWAY_HEADERS.map(str::to_owned));
    route
}

/// Adds `Vary: Origin`, so that caches do not serve one origin's response to another.
fn add_vary(cors: &Cors, mut route: Route) -> Route {
    if cors.origins != Origins::Any || cors.credentials {
        let mut vary = header_with_operators("vary", "Origin");
        vary.append_action = 0; // APPEND_IF_EXISTS_OR_ADD
        route.response_headers_to_add.push(vary);
    }
    route
}

/// Adds the headers of every response to an allowed origin.
fn add_allow_headers(cors: &Cors, route: Route) -> Route {
    let mut route = add_vary(cors, route);
    let any = cors.origins == Origins::Any && !cors.credentials;
    let add = &mut route.response_headers_to_add;
    add.push(header_with_operators("access-control-allow-origin", if any { "*" } else { "%REQ(origin)%" }));
    if cors.credentials {
        add.push(header_with_operators("access-control-allow-credentials", "true"));
    }
    let exposed = match &cors.exposed_headers {
        ListOrWildcard::All if cors.credentials => String::new(),
        ListOrWildcard::All => "*".to_owned(),
        ListOrWildcard::Only(names) => joined(names, HeaderName::as_str),
    };
    if !exposed.is_empty() {
        add.push(header_with_operators("access-control-expose-headers", &exposed));
    }
    route.response_headers_to_remove.retain(|name| {
        !route
            .response_headers_to_add
            .iter()
            .any(|added| added.header.as_ref().is_some_and(|header| header.key == *name))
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
    let add = &mut route.response_headers_to_add;
    for (name, value) in
        [("access-control-allow-methods", methods), ("access-control-allow-headers", headers)]
    {
        if !value.is_empty() {
            add.push(header_with_operators(name, &value));
        }
    }
    add.extend(
        cors.max_age.map(|seconds| header_with_operators("access-control-max-age", &seconds.to_string())),
    );
}

/// A list as a header value. A token may contain `%`, which would start a command operator.
fn joined<T>(list: &[T], text: impl Fn(&T) -> &str) -> String {
    list.iter().map(text).collect::<Vec<_>>().join(", ").replace('%', "%%")
}
