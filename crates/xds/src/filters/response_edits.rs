//! The nginx directives of an Ingress that only change a response's headers, as the Lua script `response_edits.lua`.
//!
//! Envoy cannot run the other directives, which need regular expressions that Lua lacks.

use portcullis_model::{Directive, Directives, ResponseEdit, Rule, ValuePattern};
use serde_json::{Value, json};

use super::authorization::NativeOnly;
use super::chain::EnvoyFilter;
use super::{Translate, scripted};
use crate::routes::RuleContext;

/// The name of the filter that edits the attributes of the session cookie.
const SESSION_COOKIE_FILTER: &str = "cookie_attributes";

impl Translate for &Directives {
    /// If the script cannot run all of the directives, the filter of `NativeOnly` takes its place, which denies every request.
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        script_filters(self, context).unwrap_or_else(|| NativeOnly.http_filters(index, rule, context))
    }
}

/// Up to two filters: one for the edits of the session cookie, and one for all other edits. They are separate because
/// they need different positions in the chain. `None` if the script cannot run one of the directives.
fn script_filters(directives: &Directives, context: &RuleContext<'_>) -> Option<Vec<EnvoyFilter>> {
    let Directives { server, location, body } = directives;

    // The script changes only headers, so it cannot run directives that edit the body.
    if body.is_some() {
        return None;
    }

    let mut session_edits = Vec::new();
    let mut other_edits = Vec::new();
    for directive in server.iter().chain(location) {
        let edit = script_edit(directive)?;
        if matches!(directive, Directive::Response(ResponseEdit::CookieAttributes(..))) {
            session_edits.push(edit);
        } else {
            other_edits.push(edit);
        }
    }

    let mut filters = Vec::new();
    for (kind, edits) in [(SESSION_COOKIE_FILTER, session_edits), ("response_edits", other_edits)] {
        if !edits.is_empty() {
            filters.push(scripted::filter(
                kind,
                include_str!("response_edits.lua"),
                &Value::Array(edits),
                context,
            ));
        }
    }
    Some(filters)
}

/// Whether a filter edits the session cookie. Such a filter must see the response after Envoy's session filter has set
/// the cookie. Responses pass the chain in reverse, so it has to be placed before the session filter.
pub(super) fn edits_session_cookie(filter: &EnvoyFilter) -> bool {
    filter.name.contains(SESSION_COOKIE_FILTER)
}

/// A directive as the script reads it: the name of an edit, and its two arguments as templates. `None` if the script
/// cannot run the directive.
fn script_edit(directive: &Directive) -> Option<Value> {
    if !directive.is_basic_edit() {
        return None;
    }
    let Directive::Response(edit) = directive else { return None };

    // A template is a list of parts. `text` makes one whose only part is literal text.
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
