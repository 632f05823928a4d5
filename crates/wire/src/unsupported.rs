//! Fails closed when a native proxy is too old for a filter: the rule or listener responds 500.
//!
//! A proxy usually keeps the previous version of a resource that it cannot decode. That is unsafe here, because the new
//! filter may be a *protection*, such as authentication, which the previous version lacks.
//!
//! Normally the controller knows which filter kinds a proxy supports, and sends the 500 rule itself
//! ([`older_proxies`](crate::older_proxies)). A proxy may still meet a filter that it cannot decode, such as a known
//! filter with a new setting. It then makes the same replacement ([`decode_rule`]), and ACKs the resource. It must not
//! NACK it, because both the controller and the proxy's cache file would then go on with the previous version.

use std::sync::Arc;

use ciborium::Value;
use portcullis_model::{
    Action, Failure, FailureReason, Filter, Forward, ListenerFilters, Match, PathMatch, Rule, RuleId,
    Timeouts,
};
use serde::de::DeserializeOwned;

use crate::body::ListenerBody;
use crate::cbor;

/// The response of a rule or listener that fails closed.
pub(crate) fn failure() -> Failure {
    Failure {
        status: 500,
        reason: FailureReason::FilterUnresolved,
        message: "this proxy does not support one of the filters".into(),
    }
}

/// A rule that responds 500 to the requests that it matches.
pub(crate) fn failing_rule(id: RuleId, matches: Vec<Match>) -> Rule {
    Rule {
        id,
        matches,
        filters: Vec::new(),
        action: Action::Fail(failure()),
        timeouts: Timeouts::default(),
        retry: None,
        options: None,
    }
}

/// Decodes a rule. A rule that cannot be decoded becomes a 500 rule if it has a protection, or has an undecodable filter,
/// which might be a protection. For any other undecodable rule, the error is returned.
pub(crate) fn decode_rule(body: &[u8]) -> Result<Arc<Rule>, String> {
    let error = match cbor::read(body) {
        Ok(rule) => return Ok(rule),
        Err(error) => error,
    };

    let Ok(untyped) = cbor::read::<Value>(body) else { return Err(error) };
    let Some(rule) = fail_closed_rule(&untyped) else { return Err(error) };
    let route = &rule.id.route;
    let index = rule.id.index;
    tracing::warn!(%route, index, error, "cannot decode a rule with filters, so it responds 500; upgrade this proxy");
    Ok(Arc::new(rule))
}

/// Decodes a listener. If its filters cannot be decoded, it responds 500 to every request.
pub(crate) fn decode_listener(body: &[u8]) -> Result<ListenerBody, String> {
    let error = match cbor::read(body) {
        Ok(listener) => return Ok(listener),
        Err(error) => error,
    };

    let Ok(untyped) = cbor::read::<Value>(body) else { return Err(error) };
    let Some(listener) = fail_closed_listener(untyped) else { return Err(error) };
    tracing::warn!(listener = %listener.id(), error, "cannot decode a listener's filters, so it responds 500; upgrade this proxy");
    Ok(listener)
}

/// The 500 rule that replaces the undecodable `rule`. `None` if `rule` is known to be unprotected, if its ID cannot be
/// read, or if it has no matches.
fn fail_closed_rule(rule: &Value) -> Option<Rule> {
    let id = decode(field(rule, "id")?)?;
    let matches: Vec<Match> = items(rule, "matches").iter().map(widened_match).collect();
    if matches.is_empty() {
        return None;
    }
    let replacement = failing_rule(id, matches);

    // A filter that cannot be decoded may be a protection.
    let Some(filters) = decode_all_filters(rule) else { return Some(replacement) };

    // All filters can be decoded, so the fault is elsewhere. Build a rule from the parts that can be decoded, only to
    // ask whether that rule is protected.
    let action =
        field(rule, "action").and_then(decode).unwrap_or(Action::Forward(Forward { backends: Vec::new() }));
    let decodable_parts = Rule { filters, action, ..replacement.clone() };
    decodable_parts.is_protected().then_some(replacement)
}

/// Decodes the filters of a rule's backends, and then its own. `None` if one of them cannot be decoded.
fn decode_all_filters(rule: &Value) -> Option<Vec<Filter>> {
    let forward = field(rule, "action").and_then(|action| field(action, "forward"));
    let backends = forward.map_or_default(|forward| items(forward, "backends"));

    let mut filters = Vec::new();
    for owner in backends.iter().chain([rule]) {
        for filter in items(owner, "filters") {
            filters.push(decode(filter)?);
        }
    }
    Some(filters)
}

/// Decodes a match, without the conditions that cannot be decoded. Dropping a condition only makes the match wider, so
/// the 500 rule catches every request that the real rule would have.
fn widened_match(untyped_match: &Value) -> Match {
    Match {
        path: field(untyped_match, "path").and_then(decode).unwrap_or_else(|| PathMatch::Prefix("".into())),
        method: field(untyped_match, "method").and_then(decode),
        headers: items(untyped_match, "headers").iter().filter_map(decode).collect(),
        query: items(untyped_match, "query").iter().filter_map(decode).collect(),
        cookies: items(untyped_match, "cookies").iter().filter_map(decode).collect(),
    }
}

/// Decodes a listener with a 500 response in place of its filters. `None` if the rest cannot be decoded either.
fn fail_closed_listener(mut listener: Value) -> Option<ListenerBody> {
    let (_, filters) = listener.as_map_mut()?.iter_mut().find(|(key, _)| key.as_text() == Some("filters"))?;
    *filters = Value::serialized(&ListenerFilters::Fail(failure())).ok()?;
    decode(&listener)
}

/// Decodes a part of a resource. It goes through bytes, so that the part is read exactly as it would be within its
/// resource.
fn decode<T: DeserializeOwned>(value: &Value) -> Option<T> {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).ok()?;
    cbor::read(&bytes).ok()
}

fn field<'v>(map: &'v Value, name: &str) -> Option<&'v Value> {
    map.as_map()?.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

/// The items of the array in the field `name`. Empty if the field is missing or is not an array.
fn items<'v>(map: &'v Value, name: &str) -> &'v [Value] {
    field(map, name).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}
