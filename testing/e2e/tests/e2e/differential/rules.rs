//! Generates random, overlapping rules. Each identifies itself in a response header.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::differential::resources::choose;
use crate::differential::{auth_service, route_filters};

const EXACT: [&str; 7] = ["/", "/a", "/a/", "/a/b", "/ab", "/a/b/c", "/%61/x"];
const PREFIXES: [&str; 6] = ["/", "/a", "/a/", "/a/b", "/b", "/a/b/c/"];
const PATTERNS: [&str; 6] = ["/a/[0-9]+", "/[a-z]+", "/(a|b)/.*", "/a.*", ".*/c", "^/a/?$"];
const REPLACEMENTS: [&str; 5] = ["/", "/new", "/new/", "/n/e/w", "/n%2Fw"];
const METHODS: [&str; 3] = ["GET", "POST", "OPTIONS"];
pub(crate) const SERVICES: [&str; 3] = ["one", "two", "three"];

/// The filters that rules of both kinds have.
fn common_filters(random: &mut Rng, name: &str) -> Vec<Value> {
    let response_headers = if random.u8(..3) == 0 { headers(random, "x-out") } else { json!({}) };
    let mut filters = vec![rule_marker(name, response_headers)];
    if random.u8(..3) == 0 {
        filters.push(json!({
            "type": "RequestHeaderModifier", "requestHeaderModifier": headers(random, "x-in"),
        }));
    }
    filters
}

/// A response header modifier that identifies the rule, in addition to `changes`.
pub(crate) fn rule_marker(name: &str, mut changes: Value) -> Value {
    let others = changes["set"].as_array().cloned().unwrap_or_default();
    changes["set"] = others.into_iter().chain([json!({ "name": "x-rule", "value": name })]).collect();
    json!({ "type": "ResponseHeaderModifier", "responseHeaderModifier": changes })
}

/// A rule of a GRPCRoute.
pub(crate) fn grpc_rule(random: &mut Rng, name: &str) -> Value {
    let matches: Vec<Value> = (0..random.usize(..3)).map(|_| grpc_match(random)).collect();
    json!({ "matches": matches, "filters": common_filters(random, name), "backendRefs": backends(random) })
}

fn grpc_match(random: &mut Rng) -> Value {
    let (kind, names) = match random.bool() {
        true => ("Exact", ["a", "b", "c"]),
        false => ("RegularExpression", ["[ab]", ".*", "^b.*$"]),
    };
    let (service, method) = (choose(random, &names), choose(random, &names));
    let mut route_match = match random.u8(..4) {
        0 => json!({}),
        1 => json!({ "method": { "type": kind, "service": service } }),
        2 => json!({ "method": { "type": kind, "method": method } }),
        _ => json!({ "method": { "type": kind, "service": service, "method": method } }),
    };
    if random.u8(..3) == 0 {
        route_match["headers"] = json!([value_match(random, "x-want")]);
    }
    route_match
}

/// A rule of an HTTPRoute.
pub(crate) fn http_rule(random: &mut Rng, name: &str) -> Value {
    let matches: Vec<Value> = (0..random.usize(1..3)).map(|_| http_match(random)).collect();
    let mut filters = auth_service::filters(random, "rule");
    filters.extend(common_filters(random, name));
    if random.u8(..5) == 0 {
        filters.push(json!({ "type": "CORS", "cors": cors(random) }));
    }
    // A prefix can only be replaced if the rule has exactly one match, of type PathPrefix.
    let by_prefix = matches.len() == 1 && matches[0]["path"]["type"] == "PathPrefix";
    match random.u8(..14) {
        0..2 => {
            filters
                .push(json!({ "type": "RequestRedirect", "requestRedirect": redirect(random, by_prefix) }));
            return json!({ "matches": matches, "filters": filters });
        }
        2..4 => filters.push(json!({ "type": "URLRewrite", "urlRewrite": rewrite(random, by_prefix) })),
        4 => filters.push(route_filters::reference("regex-rewrite")),
        5 => {
            filters.push(route_filters::reference("direct-response"));
            return json!({ "matches": matches, "filters": filters });
        }
        _ => {}
    }
    if random.u8(..8) == 0 {
        filters.push(route_filters::reference(choose(random, &["credential", "overwriting-credential"])));
    }
    json!({ "matches": matches, "filters": filters, "backendRefs": backends(random) })
}

fn http_match(random: &mut Rng) -> Value {
    let path = match random.u8(..4) {
        0 => json!({ "type": "Exact", "value": choose(random, &EXACT) }),
        1 => json!({ "type": "RegularExpression", "value": choose(random, &PATTERNS) }),
        _ => json!({ "type": "PathPrefix", "value": choose(random, &PREFIXES) }),
    };
    let mut route_match = json!({ "path": path });
    if random.u8(..4) == 0 {
        route_match["method"] = choose(random, &METHODS).into();
    }
    if random.u8(..3) == 0 {
        route_match["headers"] = json!([value_match(random, "x-want")]);
    }
    if random.u8(..4) == 0 {
        route_match["queryParams"] = json!([value_match(random, "q")]);
    }
    route_match
}

fn value_match(random: &mut Rng, name: &str) -> Value {
    match random.bool() {
        true => json!({ "name": name, "value": "1" }),
        false => json!({ "name": name, "type": "RegularExpression", "value": "[0-9]+|a.*" }),
    }
}

fn headers(random: &mut Rng, name: &str) -> Value {
    match random.u8(..4) {
        0 => json!({ "set": [{ "name": name, "value": "set 100%" }] }),
        1 => json!({ "add": [{ "name": name, "value": "added" }] }),
        2 => json!({ "remove": [name] }),
        _ => json!({
            "set": [{ "name": name, "value": "set" }],
            "add": [{ "name": format!("{name}-more"), "value": "%REQ(:path)%" }],
        }),
    }
}

fn cors(random: &mut Rng) -> Value {
    json!({
        "allowOrigins": if random.bool() { json!(["*"]) } else { json!(["https://app.test", "http://*.test"]) },
        "allowMethods": if random.bool() { json!(["*"]) } else { json!(["GET", "PUT"]) },
        "allowHeaders": if random.bool() { json!(["*"]) } else { json!(["x-want"]) },
        "exposeHeaders": ["x-out"],
        "allowCredentials": random.bool(),
        "maxAge": 60,
    })
}

fn redirect(random: &mut Rng, by_prefix: bool) -> Value {
    let statuses = [301, 302, 303, 307, 308];
    let mut redirect = json!({ "statusCode": statuses[random.usize(..statuses.len())] });
    if random.bool() {
        redirect["hostname"] = "there.test".into();
    }
    if random.u8(..3) == 0 {
        redirect["scheme"] = choose(random, &["http", "https"]).into();
    }
    if random.u8(..3) == 0 {
        redirect["port"] = [80, 443, 8080][random.usize(..3)].into();
    }
    if random.bool() {
        redirect["path"] = path_change(random, by_prefix);
    }
    if redirect.as_object().is_some_and(|fields| fields.len() == 1) {
        redirect["scheme"] = "https".into();
    }
    redirect
}

fn rewrite(random: &mut Rng, by_prefix: bool) -> Value {
    let mut rewrite = json!({ "path": path_change(random, by_prefix) });
    if random.bool() {
        rewrite["hostname"] = "inside.test".into();
    }
    rewrite
}

fn path_change(random: &mut Rng, by_prefix: bool) -> Value {
    let replacement = choose(random, &REPLACEMENTS);
    match by_prefix && random.bool() {
        true => json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": replacement }),
        false => json!({ "type": "ReplaceFullPath", "replaceFullPath": replacement }),
    }
}

/// Only one backend has a weight, because Envoy picks among weighted backends randomly.
fn backends(random: &mut Rng) -> Value {
    match random.u8(..12) {
        0 => json!([]),
        1 => json!([{ "name": "missing", "port": 80 }]),
        2 => json!([{ "name": "one", "port": 80, "weight": 0 }]),
        3 => json!([
            { "name": "one", "port": 80, "weight": 0 },
            { "name": "two", "port": 80, "filters": [backend_filter(random)] },
        ]),
        4 => {
            let filter = backend_filter(random);
            let backend = json!({ "name": "three", "port": 80, "filters": [filter] });
            json!([backend, backend])
        }
        _ => json!([{ "name": choose(random, &SERVICES), "port": 80 }]),
    }
}

fn backend_filter(random: &mut Rng) -> Value {
    match random.bool() {
        true => json!({
            "type": "RequestHeaderModifier", "requestHeaderModifier": headers(random, "x-in"),
        }),
        false => json!({
            "type": "ResponseHeaderModifier", "responseHeaderModifier": headers(random, "x-out"),
        }),
    }
}
