//! The HTTPRouteFilters that generated rules refer to.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::differential::resources::object;

/// The status of the filter `direct-response`, which no other response has.
pub(crate) const DIRECT_STATUS: u16 = 410;

const SECRET: &str =
    "---\napiVersion: v1\nkind: Secret\nmetadata: {name: credential}\nstringData: {credential: injected}\n";

/// The filters, and the Secret of those that inject a credential.
pub(crate) fn manifests() -> String {
    let credential = |overwrite: bool| {
        let secret = json!({ "valueRef": { "name": "credential" } });
        json!({ "credentialInjection": { "header": "x-credential", "overwrite": overwrite, "credential": secret } })
    };
    let regex = json!({ "pattern": "^/a(.*)$", "substitution": r"/r\1" });
    let path = json!({ "type": "ReplaceRegexMatch", "replaceRegexMatch": regex });
    let filters = [
        ("cookie", json!({ "matches": [{ "cookies": [{ "name": "tier", "value": "gold" }] }] })),
        ("regex-rewrite", json!({ "urlRewrite": { "path": path } })),
        ("direct-response", json!({ "directResponse": { "statusCode": DIRECT_STATUS } })),
        ("credential", credential(false)),
        ("overwriting-credential", credential(true)),
    ];
    filters.map(|(name, spec)| format!("---\n{}\n", object("HTTPRouteFilter", name, &spec))).concat() + SECRET
}

/// Whether the rules of this round may match on cookies.
pub(crate) fn has_cookie_matches(round: usize) -> bool {
    round.is_multiple_of(7)
}

/// Adds a cookie match to some rules of the HTTPRoutes.
pub(crate) fn add_cookie_matches(random: &mut Rng, routes: &mut [Value]) {
    for route in routes.iter_mut().filter(|route| route["kind"] == "HTTPRoute") {
        for rule in route["spec"]["rules"].as_array_mut().unwrap().iter_mut().filter(|_| random.u8(..3) == 0)
        {
            rule["filters"].as_array_mut().unwrap().push(reference("cookie"));
        }
    }
}

/// A rule's filter that refers to one of them.
pub(crate) fn reference(name: &str) -> Value {
    let reference = json!({ "group": "gateway.envoyproxy.io", "kind": "HTTPRouteFilter", "name": name });
    json!({ "type": "ExtensionRef", "extensionRef": reference })
}
