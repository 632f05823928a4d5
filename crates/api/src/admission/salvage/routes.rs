//! Recovers the parents, hostnames and matches of a rejected route, so that its requests are denied and do not fall
//! through to a broader route.

use serde_json::{Value, json};

use super::{field, items, pick_fields, readable_items};
use crate::{
    admission::{ValidationContext, protections::SECURITY_FILTERS, structure, validate_cel},
    grpc_route::{GrpcHeaderMatch, GrpcMethodMatch},
    hostname::Hostname,
    http_filter::HttpFilterType,
    http_route::{HttpHeaderMatch, HttpMethod, HttpPathMatch, HttpQueryParamMatch},
    kind::Kind,
    names::SectionName,
    references::ParentRef,
    schema::SchemaType,
};

/// The maximum number of segments of an invalid path that are tried as its prefix. Each costs a validation.
const MAX_SEGMENTS: usize = 8;

/// A route spec with only the readable parents, hostnames and matches.
///
/// If all hostnames are unreadable, the route would be left without any, and so would deny requests for every host. In
/// that case its parents and `useDefaultGateways` are dropped too, so that it attaches to nothing.
pub(super) fn spec(kind: Kind, written: &Value) -> Value {
    let hostnames = readable_items::<Hostname>(written, "hostnames");
    let no_hostname_is_readable = hostnames.is_empty() && items(written, "hostnames").next().is_some();
    let parents =
        if no_hostname_is_readable { Vec::new() } else { readable_items::<ParentRef>(written, "parentRefs") };

    let rules: Vec<Value> = match kind {
        Kind::HttpRoute => items(written, "rules").map(|written| rule(written, http_match)).collect(),
        Kind::GrpcRoute => items(written, "rules").map(|written| rule(written, grpc_match)).collect(),
        _ => Vec::new(),
    };

    let mut spec = json!({"parentRefs": parents, "hostnames": hostnames, "rules": rules});
    let uses_defaults = written.get("useDefaultGateways").is_some_and(|scope| scope == "All");
    if uses_defaults
        && !no_hostname_is_readable
        && let Some(fields) = spec.as_object_mut()
    {
        fields.insert("useDefaultGateways".to_owned(), json!("All"));
    }
    spec
}

/// A rule with only its name and matches. If the written rule may have a security filter, the result also gets one empty
/// `ExtensionRef` filter, which marks the rule as protected. None of the written filters is kept.
fn rule(written: &Value, read_match: fn(&Value) -> Value) -> Value {
    let matches: Vec<Value> = items(written, "matches").map(read_match).collect();
    let name = field::<SectionName>(written, "name");
    let filters = if mentions_protection(written) { json!([{"type": "ExtensionRef"}]) } else { json!([]) };
    json!({"name": name, "matches": matches, "filters": filters})
}

/// Whether a filter has a type that cannot be a protection. One without a readable type may be a protection.
fn is_plain_filter(filter: &Value) -> bool {
    filter.get("type").and_then(Value::as_str).is_some_and(|name| !HttpFilterType::from(name).may_protect())
}

/// Whether a value has, at any depth, the settings of a security filter or a filter whose type may be one.
fn mentions_protection(value: &Value) -> bool {
    match value {
        Value::Object(fields) => {
            SECURITY_FILTERS.iter().any(|name| fields.contains_key(*name))
                || !items(value, "filters").all(is_plain_filter)
                || fields.values().any(mentions_protection)
        }
        Value::Array(list) => list.iter().any(mentions_protection),
        _ => false,
    }
}

/// The readable conditions of a match, plus `unreadable_condition` if any were dropped or the path is missing.
fn http_match(written: &Value) -> Value {
    // A match may have been written as just its path.
    let written_path = if written.is_string() { Some(written) } else { written.get("path") };
    let (path, is_path_complete) = written_path.map_or_else(|| (prefix_match("/"), false), http_path);
    let mut headers = readable_items::<HttpHeaderMatch>(written, "headers");
    let query = readable_items::<HttpQueryParamMatch>(written, "queryParams");
    let method = field::<HttpMethod>(written, "method");

    let is_complete = is_path_complete
        && headers.len() == items(written, "headers").count()
        && query.len() == items(written, "queryParams").count()
        && method.is_some() == written.get("method").is_some();
    if !is_complete {
        headers.push(unreadable_condition());
    }
    json!({"path": path, "headers": headers, "queryParams": query, "method": method})
}

/// The path match, or else a match on the path's longest valid prefix. The flag is true if the whole path was readable.
fn http_path(written: &Value) -> (Value, bool) {
    let Some(value) = written.get("value").unwrap_or(written).as_str() else {
        return (prefix_match("/"), false);
    };
    let value = value.trim();
    let rooted = if value.starts_with('/') { value.to_owned() } else { format!("/{value}") };
    let match_type = written.get("type").cloned().unwrap_or_else(|| json!("PathPrefix"));
    for value in [value, &rooted] {
        let whole = json!({"type": match_type, "value": value});
        if is_valid::<HttpPathMatch>(&whole) {
            return (whole, true);
        }
    }
    (longest_valid_prefix(&rooted), false)
}

/// A prefix match with those leading segments of an invalid path that are still valid.
fn longest_valid_prefix(invalid_path: &str) -> Value {
    let before_invalid_character = invalid_path.split(['?', '#', '%', ' ']).next().unwrap_or_default();
    let segments = before_invalid_character.split('/').filter(|segment| !segment.is_empty());

    let mut valid = prefix_match("/");
    let mut path = String::new();
    for segment in segments.take(MAX_SEGMENTS) {
        path = format!("{path}/{segment}");
        if !is_valid::<HttpPathMatch>(&prefix_match(&path)) {
            break;
        }
        valid = prefix_match(&path);
    }
    valid
}

fn prefix_match(path: &str) -> Value {
    json!({"type": "PathPrefix", "value": path})
}

/// The readable conditions of a gRPC match, plus `unreadable_condition` if any were dropped. An invalid method match is
/// replaced by a match on its whole service, if that is valid.
fn grpc_match(written: &Value) -> Value {
    let mut headers = readable_items::<GrpcHeaderMatch>(written, "headers");
    let written_method = written.get("method");
    let service = written_method.map(|method| pick_fields(method, &["type", "service"]));
    let method = [written_method, service.as_ref()]
        .into_iter()
        .flatten()
        .find(|candidate| is_valid::<GrpcMethodMatch>(candidate));

    let is_complete =
        written.is_object() && method == written_method && headers.len() == items(written, "headers").count();
    if !is_complete {
        headers.push(unreadable_condition());
    }
    json!({"method": method, "headers": headers})
}

/// A header match that stands in for the conditions that were dropped. Its type, `Unreadable`, does not exist, so it is
/// later treated like any condition of an unknown type: the match selects no request, unless its rule is protected. A
/// protected rule denies the requests that meet its other conditions.
fn unreadable_condition() -> Value {
    json!({"type": "Unreadable", "name": "unreadable", "value": "unreadable"})
}

/// Whether admission would accept a value of this type, including its CEL rules.
fn is_valid<T: SchemaType>(value: &Value) -> bool {
    let schema = T::schema();
    let mut ctx = ValidationContext::default();
    structure::validate(&schema, value, &mut ctx);
    if !ctx.block_cel {
        validate_cel(&schema, value, &mut ctx);
    }
    !ctx.has_error()
}
