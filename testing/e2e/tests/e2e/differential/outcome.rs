//! The parts of a request's result on which the engines must agree.

use std::collections::BTreeMap;

use portcullis_e2e::http::Response;
use serde_json::Value;

use crate::differential::expected::Expected;
use crate::differential::requests::Request;

/// Request headers that are connection-specific or random.
const OWN: [&str; 2] = ["x-request-id", "x-forwarded-for"];
/// Response headers on which the engines must agree.
const COMPARED_HEADERS: [&str; 11] = [
    "x-rule",
    "www-authenticate",
    "location",
    "access-control-allow-origin",
    "access-control-allow-credentials",
    "access-control-allow-methods",
    "access-control-allow-headers",
    "access-control-expose-headers",
    "access-control-max-age",
    "x-out",
    "x-out-more",
];

/// The result of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// The HTTP status, or the gRPC status of a local reply to a call; 0 without a response.
    pub(crate) status: u16,
    told: BTreeMap<&'static str, Vec<String>>,
    /// The request as the backend received it, if one did.
    seen: Option<BTreeMap<String, String>>,
}

impl Outcome {
    pub(crate) fn of(request: &Request, answer: &Response) -> Outcome {
        let seen: Option<Value> = serde_json::from_slice(&answer.body).ok();
        let status = match answer.header("grpc-status") {
            Some(status) => status.parse().unwrap(),
            None if request.is_call() && seen.is_none() => as_grpc(answer.status),
            None => answer.status,
        };
        // Envoy also applies header modifiers to its local replies (docs/tasks/envoy.md).
        let is_own_error = seen.is_none() && answer.header("location").is_none() && status != 204;
        let is_before_rules =
            answer.header("www-authenticate") == Some("listener") || [400, as_grpc(400)].contains(&status);
        let counts = |name: &&str| {
            !(is_own_error && name.starts_with("x-")
                || is_before_rules && name.starts_with("access-control-"))
        };
        let told = COMPARED_HEADERS.into_iter().filter(counts).map(|name| (name, values(answer, name)));
        Outcome {
            status,
            told: told.filter(|(_, values)| !values.is_empty()).collect(),
            seen: seen.as_ref().map(self::seen),
        }
    }

    pub(crate) fn is(&self, expected: &Expected) -> bool {
        let has = |status: u16| self.status == status || self.status == as_grpc(status);
        match (expected, self.told.get("x-rule")) {
            (Expected::Closed, _) => self.status == 0,
            (Expected::Status(status), _) => has(*status),
            (Expected::Rule { name, .. }, Some(told)) => told.join(",") == *name,
            (Expected::Rule { may_fail, .. }, None) => *may_fail && [401, 500, 503].into_iter().any(has),
        }
    }
}

/// The gRPC status that corresponds to an HTTP status.
fn as_grpc(status: u16) -> u16 {
    match status {
        400 => 13,
        401 => 16,
        404 => 12,
        421 | 500 | 503 => 14,
        _ => 2,
    }
}

/// The values of a header, with repeated headers joined into one list.
fn values(answer: &Response, name: &str) -> Vec<String> {
    let fields = answer.head.lines().skip(1).filter_map(|line| line.split_once(':'));
    let fields = fields.filter(|(key, _)| key.eq_ignore_ascii_case(name));
    // Envoy keeps a scheme's default port if the request has one (docs/tasks/envoy.md).
    let value_of = |value: &str| canonical(value.trim());
    fields.flat_map(|(_, value)| value.split(',').map(value_of).collect::<Vec<_>>()).collect()
}

/// A URL without the scheme's default port (RFC 3986 §6.2.3), with its host in lower case and without a trailing
/// dot.
fn canonical(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let authority = authority.trim_end_matches('.').replace(".:", ":").to_ascii_lowercase();
    let own = if scheme == "https" { ":443" } else { ":80" };
    format!("{scheme}://{}{path}", authority.strip_suffix(own).unwrap_or(&authority))
}

/// The echo backend's name, and the request that it received.
fn seen(echoed: &Value) -> BTreeMap<String, String> {
    let mut seen = BTreeMap::new();
    for part in ["service", "method", "path", "query", "host"] {
        if let Some(text) = echoed[part].as_str() {
            seen.insert(part.to_owned(), text.to_owned());
        }
    }
    for (name, value) in echoed["headers"].as_object().into_iter().flatten() {
        // A request without a body may have `Content-Length: 0`.
        let is_empty_body = name == "content-length" && value == "0";
        if !OWN.contains(&name.as_str()) && !is_empty_body {
            let fields = value.as_array().map_or_else(|| vec![value], |fields| fields.iter().collect());
            let fields: Vec<&str> = fields.into_iter().filter_map(Value::as_str).collect();
            seen.insert(format!("header {name}"), fields.join(",").replace(", ", ","));
        }
    }
    seen
}
