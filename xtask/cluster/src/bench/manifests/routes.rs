//! Renders the routes of a site (a benchmark's proxy-independent configuration) as manifests.

use super::{object, service};
use crate::bench::site::{HOST, Protocol, ROUTES_PER_SET, Routes, Site, each, expression, host, prefix};

/// Rules of one HTTPRoute: the API's own limit.
const RULES_PER_ROUTE: usize = 16;

const PARENT: &str = "parentRefs: [{name: bench}]";
const BACKEND: &str = "{group: gateway.envoyproxy.io, kind: Backend, name: bench}";
const INGRESS_CLASS: &str = "---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: bench, annotations: {portcullis.dev/config-map: default/bench}}
spec: {controller: k8s.io/ingress-nginx, parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: bench}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: bench}, data: {allow-snippet-annotations: 'true'}}
";

pub(super) fn render(site: &Site, backend: u16) -> String {
    let only = |kind, hosts: &str, rule| object(kind, "bench", &format!("{PARENT}, {hosts} rules: [{rule}]"));
    let hosts = format!("hostnames: [{HOST}],");
    match site.protocol {
        Protocol::Tcp => only("TCPRoute", "", rule("")),
        Protocol::Udp => only("UDPRoute", "", rule("")),
        Protocol::Passthrough => only("TLSRoute", &hosts, rule("")),
        Protocol::Grpc => only("GRPCRoute", &hosts, rule("matches: [{method: {service: bench.Echo}}],")),
        _ => http(site, backend),
    }
}

fn http(site: &Site, backend: u16) -> String {
    let matching = |n, matches: String| route(n, HOST, &rule(&format!("matches: [{{{matches}}}],")));
    match site.routes {
        Routes::One if matches!(site.requested, Routes::Hosts(_)) => route(0, "'*.example'", &rule("")),
        Routes::One => route(0, HOST, &rule("")),
        Routes::Filtered => route(0, HOST, &filtered()),
        Routes::Prefixes(count) => each(count, |n| route(n, HOST, &under_prefix(n))),
        Routes::PackedPrefixes(count) => each(count / RULES_PER_ROUTE, |n| {
            route(n, HOST, &each(RULES_PER_ROUTE, |rule| under_prefix(n * RULES_PER_ROUTE + rule)))
        }),
        Routes::Hosts(count) => each(count, |n| route(n, &host(n), &rule(""))),
        Routes::Headers(count) => {
            each(count, |n| matching(n, format!("headers: [{{name: x-tenant, value: tenant-{n:05}}}]")))
        }
        Routes::Expressions(count) => each(count, |n| {
            matching(n, format!("path: {{type: RegularExpression, value: '{}'}}", expression(n)))
        }),
        Routes::Services(count) => each(count, |n| with_service(&format!("service-{n}"), &host(n), backend)),
        Routes::Ingresses(count) => {
            let with_service = |n| {
                ingress(&format!("name: ingress-{n}"), &host(n), n)
                    + &service(&format!("service-{n}"), backend)
            };
            INGRESS_CLASS.to_owned() + &each(count, with_service)
        }
        Routes::ListenerSets(count) => each(count * ROUTES_PER_SET, |n| {
            let (set, rule) = (n / ROUTES_PER_SET, under_prefix(n % ROUTES_PER_SET));
            let spec = format!("parentRefs: [{{kind: ListenerSet, name: set-{set}}}], rules: [{rule}]");
            object("HTTPRoute", &format!("route-{n}"), &spec)
        }),
    }
}

/// A route for `/changing` whose responses carry its `@VERSION@` in a header.
pub(in crate::bench) fn changing(site: &Site) -> String {
    if let Routes::Ingresses(_) = site.routes {
        let snippet = "nginx.ingress.kubernetes.io/configuration-snippet: 'add_header x-version @VERSION@;'";
        return ingress(&format!("name: changing, annotations: {{{snippet}}}"), HOST, 0);
    }
    let rule_fields = "matches: [{path: {value: /changing}}], filters: [{type: ResponseHeaderModifier, \
                   responseHeaderModifier: {set: [{name: x-version, value: '@VERSION@'}]}}],";
    route("changing", HOST, &rule(rule_fields))
}

/// A route, host, Service and endpoints that exist for one `@VERSION@` only, to expose leaks keyed by name.
pub(in crate::bench) fn transient(backend: u16) -> String {
    with_service("passing-@VERSION@", "passing-@VERSION@.example", backend)
}

fn filtered() -> String {
    let fields = each(10, |n| format!("{{name: x-field-{n}, value: value-{n}}},"));
    rule(&format!(
        "matches: [{{path: {{value: /filtered}}}}], filters: [\
         {{type: RequestHeaderModifier, requestHeaderModifier: {{set: [{fields}]}}}}, \
         {{type: URLRewrite, urlRewrite: {{path: {{type: ReplacePrefixMatch, replacePrefixMatch: /rewritten}}}}}}, \
         {{type: CORS, cors: {{allowOrigins: ['https://app.example']}}}}, \
         {{type: RequestMirror, requestMirror: {{backendRef: {BACKEND}, percent: 1}}}}],"
    ))
}

fn ingress(metadata: &str, host: &str, service: usize) -> String {
    format!(
        "---\napiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {{{metadata}}}\nspec: {{ingressClassName: bench, \
         rules: [{{host: {host}, http: {{paths: [{{path: /, pathType: Prefix, \
         backend: {{service: {{name: service-{service}, port: {{number: 80}}}}}}}}]}}}}]}}\n"
    )
}

fn with_service(name: &str, host: &str, backend: u16) -> String {
    route(name, host, &format!("{{backendRefs: [{{name: {name}, port: 80}}]}}")) + &service(name, backend)
}

fn route(name: impl std::fmt::Display, host: &str, rules: &str) -> String {
    object("HTTPRoute", &format!("route-{name}"), &format!("{PARENT}, hostnames: [{host}], rules: [{rules}]"))
}

fn under_prefix(number: usize) -> String {
    rule(&format!("matches: [{{path: {{value: {}}}}}],", prefix(number)))
}

fn rule(fields: &str) -> String {
    format!("{{{fields} backendRefs: [{BACKEND}]}},")
}
