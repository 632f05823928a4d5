//! The manifests of noisy tenants, in the namespace `noisy`. `@PORT@` stands for the port of their backends.

use crate::bench::site::each;

/// The most filters of a rule, and providers of a policy, that the API allows.
const MAX_ITEMS: usize = 16;

pub(in crate::bench) fn error_page() -> String {
    traffic_policy(&format!(
        "responseOverride: [{{match: {{statusCodes: [{{type: Value, value: 503}}]}}, \
         response: {{body: {{type: Inline, inline: '{}'}}}}}}]",
        "%REQ(cookie)%".repeat(256)
    ))
}

/// Each script keeps 20 MB, which is within its own limit.
pub(in crate::bench) fn hungry_scripts() -> String {
    each(96, |n| {
        let body = format!(
            "kept = kept or {{}} for i = 1, 20000 do kept[i] = string.rep('x', 1000) .. i .. {n} end"
        );
        numbered_route(n, 1) + &lua_policy(n, &body)
    })
}

pub(in crate::bench) fn script(body: &str) -> String {
    only_route("") + &lua_policy(0, body)
}

pub(in crate::bench) fn traffic_policy(fields: &str) -> String {
    only_route("") + &policy("BackendTrafficPolicy", 0, fields)
}

pub(in crate::bench) fn health_checks() -> String {
    let check = "healthCheck: {active: {type: HTTP, interval: 1ms, http: {path: /health}}}";
    each(40, |n| numbered_route(n, 250) + &policy("BackendTrafficPolicy", n, check))
}

pub(in crate::bench) fn cel_rules() -> String {
    let rule =
        |n| format!(r#"{{action: Allow, cel: "request.headers['cookie'].matches('{}')"}},"#, slow_pattern(n));
    let fields = format!("authorization: {{defaultAction: Deny, rules: [{}]}}", each(64, rule));
    only_route("") + &policy("SecurityPolicy", 0, &fields)
}

/// A rule with the most matches that the API allows, and one for the requests that have failed them all.
pub(in crate::bench) fn regex_matches() -> String {
    let header = |n| {
        format!("{{headers: [{{name: cookie, type: RegularExpression, value: '{}'}}]}},", slow_pattern(n))
    };
    route(0, 1, &[&format!("matches: [{}],", each(64, header)), ""])
}

/// Its DFA has over a million states, and it reads all of a text of `a` and `b` before it fails.
fn slow_pattern(number: usize) -> String {
    format!("[ab]*a[ab]{{{}}}[c-z][ab]*", 20 + number)
}

pub(in crate::bench) fn retries() -> String {
    only_route("retry: {codes: [503], attempts: 100, backoff: 0ms},")
}

pub(in crate::bench) fn mirrors() -> String {
    let mirror =
        |n| format!("{{type: RequestMirror, requestMirror: {{backendRef: {}}}}},", backend_ref(n + 1));
    only_route(&format!("filters: [{}],", each(MAX_ITEMS, mirror)))
        + &each(MAX_ITEMS, |n| backend(n + 1, &endpoint("127.0.1.1")))
}

pub(in crate::bench) fn key_sets() -> String {
    each(64, |n| {
        let provider = |p| {
            format!(
                "{{name: p{p}, remoteJWKS: {{uri: 'http://127.0.0.1:@PORT@/keys/{n}/{p}', cacheDuration: 1s}}}},"
            )
        };
        let fields = format!("jwt: {{providers: [{}]}}", each(MAX_ITEMS, provider));
        numbered_route(n, 1) + &policy("SecurityPolicy", n, &fields)
    })
}

pub(in crate::bench) fn external_processor() -> String {
    let fields = format!(
        "extProc: [{{backendRefs: [{}], messageTimeout: 1h, processingMode: {{request: {{body: Buffered}}}}}}]",
        backend_ref(0)
    );
    only_route("") + &policy("EnvoyExtensionPolicy", 0, &fields)
}

fn lua_policy(number: usize, body: &str) -> String {
    let fields = format!(r#"lua: [{{type: Inline, inline: "function envoy_on_request() {body} end"}}]"#);
    policy("EnvoyExtensionPolicy", number, &fields)
}

fn only_route(rule: &str) -> String {
    route(0, 1, &[rule])
}

/// The route for the client with this number.
fn numbered_route(number: usize, endpoints: usize) -> String {
    route(number, endpoints, &[&format!("matches: [{{path: {{value: /{number}}}}}],")])
}

/// A route and its own backend.
fn route(number: usize, endpoints: usize, rules: &[&str]) -> String {
    let rule = |fields| format!("{{{fields} backendRefs: [{}]}},", backend_ref(number));
    let spec = format!(
        "parentRefs: [{{namespace: default, name: bench}}], hostnames: [noisy.example], rules: [{}]",
        rules.iter().map(rule).collect::<String>()
    );
    object("gateway.networking.k8s.io/v1", "HTTPRoute", number, &spec)
        + &backend(number, &each(endpoints, |n| endpoint(&format!("127.0.0.{}", n + 1))))
}

fn endpoint(address: &str) -> String {
    format!("{{ip: {{address: {address}, port: @PORT@}}}},")
}

fn backend(number: usize, endpoints: &str) -> String {
    object("gateway.envoyproxy.io/v1alpha1", "Backend", number, &format!("endpoints: [{endpoints}]"))
}

fn backend_ref(number: usize) -> String {
    format!("{{group: gateway.envoyproxy.io, kind: Backend, name: noisy-{number}}}")
}

/// A policy for the route with this number.
fn policy(kind: &str, number: usize, fields: &str) -> String {
    let target = format!("{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: noisy-{number}}}");
    object("gateway.envoyproxy.io/v1alpha1", kind, number, &format!("targetRefs: [{target}], {fields}"))
}

fn object(version: &str, kind: &str, number: usize, spec: &str) -> String {
    format!(
        "---\napiVersion: {version}\nkind: {kind}\nmetadata: {{namespace: noisy, name: noisy-{number}}}\nspec: {{{spec}}}\n"
    )
}
