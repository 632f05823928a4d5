//! The RequestRedirect filter, as Envoy routes with a redirect action.

use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::route::v3::redirect_action::{
    RedirectResponseCode, SchemeRewriteSpecifier,
};
use envoy_types::pb::envoy::config::route::v3::{HeaderMatcher, RedirectAction};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{HostPattern, Hostname, Match, PathRewrite, Redirect, Rule};

use super::rewrite;
use crate::routes::matching::{header, with_header_match};
use crate::routes::proto::{Action, Route};
use crate::routes::{RuleContext, header_with_operators};
use crate::values::{matcher, regex};

/// The redirect routes for a match, in order. They are built from `base`, which has the match but no action yet.
///
/// The proxy may bind a listener's port plus a *port offset*, which then applies to the Location's port too. `None` if
/// that sum is not a valid port.
pub(crate) fn routes(
    redirect: &Redirect,
    rule: &Rule,
    base: Route,
    conditions: &Match,
    context: &RuleContext<'_>,
) -> Option<Vec<Route>> {
    // If the redirect names a hostname, its port gets the offset only if we serve that hostname. The rule records that.
    let redirect = &*redirect.with_port_of_host(rule, context.listener.port, context.port_offset).ok()?;

    let mut routes = Vec::new();
    if redirect.path == Some(PathRewrite::WithoutFinalSlash) {
        // This rewrite removes the final slash only if the request has no query. Envoy's path rewrite does not see the
        // query, so requests with a query get separate routes, which leave the path unchanged.
        let has_query = header(":path", matcher(MatchPattern::Contains("?".to_owned())));
        let unchanged = Redirect { path: None, ..redirect.clone() };
        routes =
            routes_for_host(&unchanged, with_header_match(base.clone(), &has_query), conditions, context)?;
    }
    routes.extend(routes_for_host(redirect, base, conditions, context)?);
    Some(routes)
}

/// The routes of one redirect: one, or two if the request's Host may have a port that must be removed.
fn routes_for_host(
    redirect: &Redirect,
    base: Route,
    conditions: &Match,
    context: &RuleContext<'_>,
) -> Option<Vec<Route>> {
    let request_scheme = if context.tls { "https" } else { "http" };
    let target = redirect.target(request_scheme, context.listener.port, context.port_offset).ok()?;
    let host = location_host(redirect.hostname.as_ref(), context.hostname, target.port);

    let action = RedirectAction {
        scheme_rewrite_specifier: redirect
            .scheme
            .as_ref()
            .map(|scheme| SchemeRewriteSpecifier::SchemeRedirect(scheme.to_string())),
        port_redirect: target.port.map_or(0, u32::from),
        path_rewrite_specifier: redirect
            .path
            .as_ref()
            .and_then(|path| rewrite::redirect(path, &conditions.path)),
        response_code: response_code(redirect.status).into(),
        ..RedirectAction::default()
    };

    let redirecting =
        |base: Route, action: RedirectAction| Route { action: Some(Action::Redirect(action)), ..base };
    Some(match host {
        Host::Literal(host) => vec![redirecting(base, RedirectAction { host_redirect: host, ..action })],
        Host::FromRequest => vec![redirecting(base, action)],
        // The Location should have no port, but Envoy keeps the request's port unless another port is set. So a first
        // route, for requests with a port, sets the scheme's default port, and then removes that from the response's
        // Location. The second route serves requests without a port.
        Host::FromRequestWithPort => {
            let mut with_port = with_header_match(base.clone(), &authority_has_port());
            with_port.response_headers_to_add.push(location_without_default_port());
            let with_default_port =
                RedirectAction { port_redirect: target.well_known_port().into(), ..action.clone() };
            vec![redirecting(with_port, with_default_port), redirecting(base, action)]
        }
    })
}

/// The host of a redirect's Location.
enum Host {
    Literal(String),
    /// The request's host.
    FromRequest,
    /// The request's host, which may have a port that must be removed.
    FromRequestWithPort,
}

/// Where the Location's host comes from, given the redirect's own `hostname` and `port`, and the hostnames that the
/// virtual host matches.
fn location_host(hostname: Option<&Hostname>, virtual_host: &HostPattern, port: Option<u16>) -> Host {
    if let Some(name) = hostname {
        return Host::Literal(name.as_str().to_owned());
    }
    // An explicit port replaces the request's.
    if port.is_some() {
        return Host::FromRequest;
    }
    match virtual_host {
        // The request's host can only be this name. Spelling it out drops any port that the request has.
        HostPattern::Exact(name) => Host::Literal(name.as_str().to_owned()),
        _ => Host::FromRequestWithPort,
    }
}

/// Removes `:80` from an `http` Location and `:443` from an `https` one.
fn location_without_default_port() -> HeaderValueOption {
    const LOCATION: &str = concat!(
        "%CEL(re.extract(response.headers['location'], ",
        r"'^(?:(http://[^/]*):80|(https://[^/]*):443)(/.*)$', '\\1\\2\\3'))%"
    );
    let append_action = HeaderAppendAction::OverwriteIfExists.into();
    HeaderValueOption { append_action, ..header_with_operators("location", LOCATION) }
}

fn authority_has_port() -> HeaderMatcher {
    header(":authority", matcher(MatchPattern::SafeRegex(regex(".*:[0-9]+"))))
}

fn response_code(status: u16) -> RedirectResponseCode {
    match status {
        301 => RedirectResponseCode::MovedPermanently,
        303 => RedirectResponseCode::SeeOther,
        307 => RedirectResponseCode::TemporaryRedirect,
        308 => RedirectResponseCode::PermanentRedirect,
        _ => RedirectResponseCode::Found,
    }
}
