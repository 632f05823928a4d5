//! The parts of a request's result on which the engines must agree.
//!
//! Every generated rule names itself in the response header `x-rule`, and the backend echoes the request as JSON.

use std::collections::BTreeMap;

use portcullis_e2e::http::Response;
use serde_json::Value;

use crate::differential::expected::Expected;
use crate::differential::policies::CLIENT_POLICY_HEADER;
use crate::differential::requests::Request;

/// Request headers that are connection-specific or random.
const IGNORED_REQUEST_HEADERS: [&str; 2] = ["x-request-id", "x-forwarded-for"];
/// Response headers on which the engines must agree.
const COMPARED_HEADERS: [&str; 12] = [
    "x-rule",
    CLIENT_POLICY_HEADER,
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
    headers: BTreeMap<&'static str, Vec<String>>,
    /// The request as the backend received it, if one did.
    forwarded: Option<BTreeMap<String, String>>,
}

impl Outcome {
    pub(crate) fn of(request: &Request, response: &Response) -> Outcome {
        let forwarded: Option<Value> = serde_json::from_slice(&response.body).ok();
        let status = match response.header("grpc-status") {
            Some(status) => status.parse().unwrap(),
            None if request.is_grpc() && forwarded.is_none() => as_grpc(response.status),
            None => response.status,
        };
        // Envoy also applies header modifiers to its local replies (docs/tasks/envoy-differences.md).
        let is_answered_preflight = request.is_preflight() && status == 200;
        let is_local_error =
            forwarded.is_none() && response.header("location").is_none() && !is_answered_preflight;
        let is_before_rules =
            response.header("www-authenticate") == Some("listener") || [400, as_grpc(400)].contains(&status);
        let is_compared = |name: &&str| {
            !(is_local_error && name.starts_with("x-")
                || is_before_rules && name.starts_with("access-control-"))
        };
        let headers =
            COMPARED_HEADERS.into_iter().filter(is_compared).map(|name| (name, values(response, name)));
        Outcome {
            status,
            headers: headers.filter(|(_, values)| !values.is_empty()).collect(),
            forwarded: forwarded.as_ref().map(|echoed| self::forwarded(echoed, request)),
        }
    }

    pub(crate) fn is(&self, expected: &Expected) -> bool {
        let has = |status: u16| self.status == status || self.status == as_grpc(status);
        let has_failed = [401, 500, 503].into_iter().any(has);
        let header = |name: &str| self.headers.get(name).map(|values| values.join(","));
        match (expected, header("x-rule")) {
            (Expected::Closed, _) => self.status == 0,
            (Expected::Status(status), _) => has(*status),
            (Expected::Rule { name, client_policy, .. }, Some(rule)) => {
                rule == *name && header(CLIENT_POLICY_HEADER) == *client_policy
            }
            (Expected::Rule { may_fail, .. }, None) => *may_fail && has_failed,
            (Expected::LocalReply { status, may_fail }, _) => has(*status) || *may_fail && has_failed,
        }
    }
}

/// The gRPC status that corresponds to an HTTP status.
fn as_grpc(status: u16) -> u16 {
    match status {
        400 => 13,
        401 => 16,
        404 => 12,
        // 430 to 433 replace a 429, which a gRPC call gets as a status that no response override matches.
        421 | 429..=433 | 500 | 503 => 14,
        _ => 2,
    }
}

/// The values of a header, with repeated headers joined into one list.
fn values(response: &Response, name: &str) -> Vec<String> {
    let fields = response.head.lines().skip(1).filter_map(|line| line.split_once(':'));
    let fields = fields.filter(|(key, _)| key.eq_ignore_ascii_case(name));
    // Envoy spells the host of a redirect as the request did (docs/tasks/envoy-differences.md).
    let value_of = |value: &str| canonical(value.trim());
    fields.flat_map(|(_, value)| value.split(',').map(value_of).collect::<Vec<_>>()).collect()
}

/// A URL with its host in lower case and without a trailing dot.
fn canonical(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let authority = authority.trim_end_matches('.').replace(".:", ":").to_ascii_lowercase();
    format!("{scheme}://{authority}{path}")
}

/// The echo backend's name, and the request that it received.
fn forwarded(echoed: &Value, request: &Request) -> BTreeMap<String, String> {
    let mut forwarded = BTreeMap::new();
    for part in ["service", "method", "path", "query", "host"] {
        if let Some(text) = echoed[part].as_str() {
            forwarded.insert(part.to_owned(), text.to_owned());
        }
    }
    for (name, value) in echoed["headers"].as_object().into_iter().flatten() {
        // Envoy adds `Content-Length: 0` to more requests without a body than the native proxy does.
        let is_added_length = name == "content-length" && value == "0" && !request.has_length();
        if !IGNORED_REQUEST_HEADERS.contains(&name.as_str()) && !is_added_length {
            let fields = value.as_array().map_or_else(|| vec![value], |fields| fields.iter().collect());
            let fields: Vec<&str> = fields.into_iter().filter_map(Value::as_str).collect();
            forwarded.insert(format!("header {name}"), fields.join(",").replace(", ", ","));
        }
    }
    forwarded
}
