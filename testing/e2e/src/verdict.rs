//! How a request was handled, in a form that compares the proxy's behaviour with the prediction of `explain`.

use serde_json::Value;

use crate::http::Response;

/// The outcome for an external backend that is down, which `explain` cannot know from files.
pub const DOWN: &str = "503 connect_refused";

/// The debug header in which the proxy reports its routing decision in these tests.
pub const WHY: &str = "x-why";

/// The facts about a request that both the proxy and `explain` report. `-` means none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The listener, such as `Gateway/default/web/http`.
    pub listener: String,
    /// The route, such as `HTTPRoute/default/shop`.
    pub route: String,
    /// The rule's index in the route.
    pub rule: String,
    /// For a local reply, the status with its reason or `Location`. Otherwise the backend, and the host and path
    /// that it received.
    pub outcome: String,
}

impl Verdict {
    /// Reads a response that has the [`WHY`] header. If it came from a backend, its body is the request as JSON.
    #[must_use]
    pub fn observed(response: &Response) -> Verdict {
        let why = response.header(WHY).unwrap_or_else(|| panic!("not explained: {response:?}"));
        let part = |name: &str| {
            let mut parts = why.split("; ").filter_map(|part| part.split_once('='));
            parts
                .find(|(key, _)| *key == name)
                .map(|(_, value)| value.to_owned())
                .expect("every part is there")
        };
        let outcome = match part("reason").as_str() {
            "ok" => forwarded(response, &part("endpoint")),
            "redirect" => format!("{} {}", response.status, response.header("location").unwrap_or("-")),
            reason => format!("{} {reason}", response.status),
        };
        Verdict { listener: part("listener"), route: part("route"), rule: part("rule"), outcome }
    }

    /// Reads the output of `explain -o json`. Of several possible backends it picks the observed one, if that is
    /// listed.
    #[must_use]
    pub fn predicted(explanation: &Value, observed: &Verdict) -> Verdict {
        let listener = match explanation["listener"].is_object() {
            true => format!(
                "{}/{}",
                name(&explanation["listener"]["owner"]),
                text(&explanation["listener"]["name"])
            ),
            false => "-".to_owned(),
        };
        let rule =
            explanation["rule"]["index"].as_u64().map_or_else(|| "-".to_owned(), |index| index.to_string());
        Verdict {
            listener,
            route: name(&explanation["route"]),
            rule,
            outcome: outcome(explanation, observed),
        }
    }
}

/// The Service that the echo backend simulates, or else the endpoint, with the host and path that it received.
fn forwarded(response: &Response, endpoint: &str) -> String {
    let seen: Value = serde_json::from_slice(&response.body).expect("the backend responds with JSON");
    let receiver = seen["service"].as_str().unwrap_or(endpoint);
    format!("{receiver} {} {}", text(&seen["host"]), text(&seen["path"]))
}

fn outcome(explanation: &Value, observed: &Verdict) -> String {
    let status = &explanation["status"];
    match text(&explanation["outcome"]) {
        "forward" if observed.outcome == DOWN => DOWN.to_owned(),
        "forward" => {
            let mut all: Vec<String> = items(&explanation["backends"]).iter().flat_map(backend).collect();
            if let Some(reason) = explanation["reason"].as_str() {
                all.push(format!("{status} {reason}"));
            }
            all.extend(items(&explanation["filters"]).iter().filter_map(local_reply));
            all.iter().find(|one| **one == observed.outcome).cloned().unwrap_or_else(|| all.join(" or "))
        }
        // A policy's filters run before a local reply too.
        other => {
            let mut replies = items(&explanation["filters"]).iter().filter_map(local_reply);
            let denied = replies.find(|reply| *reply == observed.outcome);
            let detail = if other == "redirect" { "location" } else { "reason" };
            denied.unwrap_or_else(|| format!("{status} {}", text(&explanation[detail])))
        }
    }
}

/// How a listed filter may reply to a request without credentials. `explain` names such a filter, but does not check credentials or call services.
fn local_reply(filter: &Value) -> Option<String> {
    let reply = match text(&filter["type"]) {
        "ApiKeyAuth" => "401 api_key_denied",
        "BasicAuth" => "401 basic_auth_denied",
        "Jwt" => "401 jwt_missing",
        "Oidc" => "302 oidc_login_required",
        "Authorization" => "403 access_denied",
        "ExtProc" => "504 ext_proc_timeout",
        _ => return None,
    };
    Some(reply.to_owned())
}

/// The possible outcomes for a backend: its Service and each endpoint, with the host and path that it would
/// receive.
fn backend(backend: &Value) -> Vec<String> {
    let object = &backend["object"];
    let service = format!("{}/{}", text(&object["namespace"]), text(&object["name"]));
    let endpoints = items(&backend["endpoints"]).iter().map(|endpoint| text(&endpoint["address"]).to_owned());
    let seen = format!("{} {}", text(&backend["host"]), text(&backend["path"]));
    std::iter::once(service).chain(endpoints).map(|receiver| format!("{receiver} {seen}")).collect()
}

fn name(object: &Value) -> String {
    match object.is_object() {
        true => format!("{}/{}/{}", text(&object["kind"]), text(&object["namespace"]), text(&object["name"])),
        false => "-".to_owned(),
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or_default(Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or("-")
}
