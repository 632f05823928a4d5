//! The directives that only change a response's headers, as a fixed Lua script. The others need regular expressions.

use portcullis_model::{Directive, Directives, ResponseEdit, Rule, ValuePattern};
use serde_json::{Value, json};

use super::authorization::NativeOnly;
use super::chain::EnvoyFilter;
use super::{Translate, scripted};
use crate::routes::RuleContext;

const SESSION_COOKIE_FILTER: &str = "cookie_attributes";

impl Translate for &Directives {
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let Directives { server, location, body } = self;
        let (of_session, others): (Vec<_>, Vec<_>) = server.iter().chain(location).partition(|directive| {
            matches!(directive, Directive::Response(ResponseEdit::CookieAttributes(..)))
        });
        let groups = [(SESSION_COOKIE_FILTER, of_session), ("response_edits", others)].into_iter();
        let filters = groups.filter(|(_, directives)| !directives.is_empty()).map(|(kind, directives)| {
            let edits: Value = directives.into_iter().map(edit).collect::<Option<_>>()?;
            Some(scripted::filter(kind, include_str!("response_edits.lua"), &edits, context))
        });
        let filters = filters.collect::<Option<_>>().filter(|_| body.is_none());
        filters.unwrap_or_else(|| NativeOnly.http_filters(index, rule, context))
    }
}

/// Whether it must precede the session's filter, so that responses pass it after Envoy has set the cookie.
pub(super) fn edits_session_cookie(filter: &EnvoyFilter) -> bool {
    filter.name.contains(SESSION_COOKIE_FILTER)
}

/// The script's name for an edit, and its two arguments as templates.
fn edit(directive: &Directive) -> Option<Value> {
    let Some(Directive::Response(edit)) = directive.is_basic_edit().then_some(directive) else { return None };
    let text = |text: &str| json!([{"text": text}]);
    let replacement = |name, from: &ValuePattern, to| match from {
        ValuePattern::Text(from) => Some(json!([name, from, to])),
        ValuePattern::Matching(_) => None,
    };
    match edit {
        ResponseEdit::Set(name, value) => Some(json!(["set", text(name.as_str()), value])),
        ResponseEdit::Add(name, value) => Some(json!(["add", text(name.as_str()), value])),
        ResponseEdit::Location(from, to) => replacement("location", from, to),
        ResponseEdit::CookiePath(from, to) => replacement("cookie_path", from, to),
        ResponseEdit::CookieDomain(from, to) => replacement("cookie_domain", from, to),
        ResponseEdit::CookieAttributes(name, attributes) => {
            Some(json!(["cookie_attributes", text(name), text(attributes)]))
        }
    }
}
