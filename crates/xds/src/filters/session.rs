//! Session persistence, as Envoy's `stateful_session` filter. A cookie or header carries the session, which is the
//! endpoint's address in base64.

use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::{Lua, LuaPerRoute, lua_per_route};
use envoy_types::pb::envoy::extensions::filters::http::stateful_session::v3::stateful_session_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::stateful_session::v3::{
    StatefulSession, StatefulSessionPerRoute,
};
use envoy_types::pb::envoy::extensions::http::stateful_session::cookie::v3::CookieBasedSessionState;
use envoy_types::pb::envoy::extensions::http::stateful_session::header::v3::HeaderBasedSessionState;
use envoy_types::pb::envoy::r#type::http::v3::{Cookie, CookieAttribute};
use envoy_types::pb::google::protobuf::value::Kind;
use envoy_types::pb::google::protobuf::{Any, ListValue, Struct, Value};
use portcullis_model::{Filter, Rule, SessionCarrier, SessionPersistence, WeightedBackend};

use super::Translate;
use super::chain::EnvoyFilter;
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, duration, text};

/// The names of the two filters, which run in the order of their names. Responses pass them in reverse, so the script sees
/// the cookie that Envoy's session filter has set.
const SCRIPT_FILTER: &str = "session/0-cookie";
const SESSION_FILTER: &str = "session/1-state";

const SCRIPT: &str = include_str!("session/session_cookie.lua");

impl Translate for &SessionPersistence {
    fn http_filters(&self, _index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let attributes = cookie_attributes(rule, context);

        // The attributes are not part of `self`, but routes may share their settings only if these are equal too.
        let mut key = names::digest(self);
        for attribute in &attributes {
            key.push('/');
            key.push_str(&attribute.name);
        }

        let mut filters = Vec::from_iter(max_age_removal(std::iter::once(*self), context));
        filters.push(session_filter(&key, enabling_override(self, attributes), context));
        filters
    }
}

/// The filters of a rule whose backends have session persistence. [`backend_config`] enables them.
pub(super) fn for_backends(rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    let mut sessions = rule.backends().iter().filter_map(session_of).peekable();
    if sessions.peek().is_none() {
        return Vec::new();
    }

    let mut filters = Vec::from_iter(max_age_removal(sessions, context));
    filters.push(backends_filter(context));
    filters
}

/// The filter's name and per-route configuration for requests to a backend. `None` if the backend has no session
/// persistence.
pub(crate) fn backend_config(
    rule: &Rule,
    backend: &WeightedBackend,
    context: &RuleContext<'_>,
) -> Option<(String, Any)> {
    let session = enabling_override(session_of(backend)?, cookie_attributes(rule, context));
    let settings = StatefulSessionPerRoute { r#override: Some(session) };
    Some((backends_filter(context).name, any(&settings)))
}

fn session_of(backend: &WeightedBackend) -> Option<&SessionPersistence> {
    backend.filters.iter().find_map(|filter| match filter {
        Filter::Session(session) => Some(session),
        _ => None,
    })
}

/// The filter for all backends of a rule. It is disabled until the selected backend configures it.
fn backends_filter(context: &RuleContext<'_>) -> EnvoyFilter {
    session_filter("backends", Override::Disabled(true), context)
}

fn session_filter(key: &str, settings: Override, context: &RuleContext<'_>) -> EnvoyFilter {
    let settings = any(&StatefulSessionPerRoute { r#override: Some(settings) });
    EnvoyFilter::with_settings(SESSION_FILTER, key, any(&StatefulSession::default()), settings, context)
}

/// The extra attributes of the session cookie. For an Ingress's rule, the only kind that has `proxying`, the cookie is
/// `Secure` over TLS, as in ingress-nginx.
fn cookie_attributes(rule: &Rule, context: &RuleContext<'_>) -> Vec<CookieAttribute> {
    if context.tls && rule.proxying().is_some() {
        vec![CookieAttribute { name: "Secure".to_owned(), value: String::new() }]
    } else {
        Vec::new()
    }
}

/// The per-route setting that turns sessions on, carried by a cookie with these attributes or by a header.
fn enabling_override(session: &SessionPersistence, attributes: Vec<CookieAttribute>) -> Override {
    let (carrier, state) = match &session.carrier {
        SessionCarrier::Cookie { name, path, .. } => {
            // Envoy counts whole seconds, and zero would mean no timeout.
            let ttl = session.absolute_timeout.map(|timeout| duration(timeout.max(Duration::from_secs(1))));
            let cookie = Cookie { name: name.to_string(), path: path.to_string(), ttl, attributes };
            ("cookie", any(&CookieBasedSessionState { cookie: Some(cookie) }))
        }
        SessionCarrier::Header(name) => {
            ("header", any(&HeaderBasedSessionState { name: name.as_str().to_owned() }))
        }
    };

    let state = TypedExtensionConfig {
        name: format!("envoy.http.stateful_session.{carrier}"),
        typed_config: Some(state),
    };
    Override::StatefulSession(StatefulSession { session_state: Some(state), ..StatefulSession::default() })
}

/// The Lua filter that removes `Max-Age` from non-permanent cookies with a timeout. `None` if there are no such cookies.
///
/// A non-permanent cookie should end with the browser session. Envoy puts the timeout in the cookie's value, where it is
/// enforced, but also in `Max-Age`, which would make the browser keep the cookie beyond its session.
fn max_age_removal<'s>(
    sessions: impl Iterator<Item = &'s SessionPersistence>,
    context: &RuleContext<'_>,
) -> Option<EnvoyFilter> {
    let mut cookies: Vec<&str> = Vec::new();
    for session in sessions {
        if let SessionCarrier::Cookie { name, permanent: false, .. } = &session.carrier
            && session.absolute_timeout.is_some()
        {
            cookies.push(name);
        }
    }
    if cookies.is_empty() {
        return None;
    }

    let values =
        cookies.iter().map(|name| Value { kind: Some(Kind::StringValue((*name).to_owned())) }).collect();
    let list = Value { kind: Some(Kind::ListValue(ListValue { values })) };
    let settings = any(&LuaPerRoute {
        filter_context: Some(Struct { fields: [("names".to_owned(), list)].into() }),
        r#override: Some(lua_per_route::Override::SourceCode(text(SCRIPT.to_owned()))),
        ..LuaPerRoute::default()
    });

    let key = names::digest(&cookies);
    Some(EnvoyFilter::with_settings(SCRIPT_FILTER, &key, any(&Lua::default()), settings, context))
}
