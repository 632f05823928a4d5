//! Compares a case's expected model with the resolved one. Each function renders one part of the model in the
//! notation of the cases, which its comment shows (see also `tests/cases/README.md`).

use std::sync::Arc;

use portcullis_model::{
    Action, AuthProtocol, Cors, Endpoint, EndpointState, EndpointsKey, ExternalAuth, Filter, HeaderModifier,
    HeaderName, HeaderValue, HostPattern, ListOrWildcard, ListenerFilters, Match, Mirror, MirrorShare, Model,
    Origins, PathMatch, PathRewrite, Ports, Route, RouteOrder, Rule, SubjectName, TlsServer, Transport,
    Trust, UpstreamName, UpstreamProtocol, ValueMatch, WeightedBackend,
};
use portcullis_resolve::mesh_fleet;
use serde_json::{Map, Value, json};

use crate::expect::expect_equal;
use crate::{policy_effects, route_filter_effects, tuned};

/// The parts of the model of which cases list only some entries.
const PARTIAL_PARTS: [&str; 3] = ["options", "tuning", "backend options"];

/// Reports the expectations about the model that fail.
pub fn check(expected: &Value, model: &Model, failures: &mut Vec<String>) {
    for (part, expected) in expected.as_object().into_iter().flatten() {
        let found = match part.as_str() {
            "ports" => ports(&model.ports),
            "fleets" => fleets(model),
            "mesh" => {
                check(expected, &model.of_fleet(&mesh_fleet()).unwrap_or_default(), failures);
                continue;
            }
            "routes" => routes(model),
            "rules" => rules(model),
            "shares" => shares(model),
            "hostnames" => hostnames(model),
            "matches" => matches(model),
            "filters" => filters(model),
            "backend filters" => route_filter_effects::backend_filters(model),
            "responses" => route_filter_effects::responses(model),
            "backend settings" => route_filter_effects::backend_settings(model),
            "endpoint details" => route_filter_effects::endpoint_details(model),
            "listener filters" => listener_filters(model),
            "timeouts" => timeouts(model),
            "retries" => retries(model),
            "certificates" => certificates(model),
            "options" => options(model),
            "endpoints" => endpoints(model),
            "tls" => upstream_tls(model),
            "client certificates" => client_certificates(model),
            "clients" => clients(model),
            "route order" => route_order(model),
            "access logs" => tuned::access_logs(model),
            "client options" => tuned::client_options(model),
            "tuning" => tuned::tuning(model),
            "backend options" => tuned::backend_options(model),
            "policies" => policy_effects::policies(model),
            "l4 authorizations" => policy_effects::l4_authorizations(model),
            "provenance" => policy_effects::provenance(model),
            "rule settings" => policy_effects::rule_settings(model),
            "clusters" => policy_effects::clusters(model),
            _ => return failures.push(format!("the model has no {part}")),
        };
        let found = Value::Object(found);
        let found = if PARTIAL_PARTS.contains(&part.as_str()) {
            restrict_to_expected(expected, &found)
        } else {
            found
        };
        expect_equal(&format!("model {part}"), expected, &found, failures);
    }
}

/// Restricts the actual value to the keys of the expected one.
fn restrict_to_expected(expected: &Value, found: &Value) -> Value {
    match (expected, found) {
        (Value::Object(expected), Value::Object(found)) => {
            let pairs = expected
                .iter()
                .filter_map(|(key, one)| Some((key.clone(), restrict_to_expected(one, found.get(key)?))));
            Value::Object(pairs.collect())
        }
        _ => found.clone(),
    }
}

/// `Kind/name: {IP:port: …}`, with each fleet's ports as in [`ports`].
fn fleets(model: &Model) -> Map<String, Value> {
    let fleets = model.fleets.iter();
    fleets.map(|(fleet, bound)| (fleet.to_string().replace("/default/", "/"), ports(bound).into())).collect()
}

/// `IP:port: [owner/listener…]` in merged order; owners are written as `gw`, or `ns/gw` outside `default`.
fn ports(ports: &Ports) -> Map<String, Value> {
    let ports = ports.iter().map(|(address, port)| {
        let names: Vec<String> = port.listeners.iter().map(|listener| listener_name(&listener.id)).collect();
        let over = match address.transport {
            Transport::Tcp => "",
            Transport::Udp => "/udp",
        };
        (format!("{}{over}", std::net::SocketAddr::new(address.ip, address.port)), names.into())
    });
    ports.collect()
}

pub(super) fn listener_name(id: &portcullis_model::ListenerId) -> String {
    match &*id.owner.namespace {
        "default" => format!("{}/{}", id.owner.name, id.name),
        namespace => format!("{namespace}/{}/{}", id.owner.name, id.name),
    }
}

/// `owner/listener: [route…]`.
fn routes(model: &Model) -> Map<String, Value> {
    let mut routes = Map::new();
    for listener in model.ports.values().flat_map(|port| &port.listeners) {
        let l4_origins = listener.protocol.l4_routes().iter().map(|route| &route.origin);
        let origins =
            listener.routes.iter().chain(&listener.grpc_routes).map(|route| &route.origin).chain(l4_origins);
        let mut names: Vec<String> = origins.map(|origin| origin.name.to_string()).collect();
        names.sort();
        routes.insert(listener_name(&listener.id), names.into());
    }
    routes
}

/// `route: [what each rule does…]`, such as `web:80 90, 500 backend_invalid 10`, `redirect 302`, `500 rule_invalid`.
fn rules(model: &Model) -> Map<String, Value> {
    by_route(model, |route| route.rules.iter().map(|rule| action(&rule.action)).collect())
}

/// `owner/listener: {route: what its backends get}` for L4 routes, written as in [`rules`].
fn shares(model: &Model) -> Map<String, Value> {
    let mut shares = Map::new();
    for listener in model.ports.values().flat_map(|port| &port.listeners) {
        let routes = listener.protocol.l4_routes().iter();
        let of_listener =
            routes.map(|route| (route.origin.name.to_string(), backends(&route.backends).into()));
        shares.insert(listener_name(&listener.id), Value::Object(of_listener.collect()));
    }
    shares
}

pub(super) fn by_route(model: &Model, render: impl Fn(&Route) -> Value) -> Map<String, Value> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let routes = listeners.flat_map(|listener| listener.routes.iter().chain(&listener.grpc_routes));
    routes.map(|route| (route.origin.name.to_string(), render(route))).collect()
}

/// `route: [hostname…]`, with `*` for a route without hostnames.
fn hostnames(model: &Model) -> Map<String, Value> {
    by_route(model, |route| route.hostnames.iter().map(host).collect())
}

fn host(pattern: &HostPattern) -> String {
    match pattern {
        HostPattern::Any => "*".to_owned(),
        HostPattern::Suffix(name) => format!("*.{}", name.as_str()),
        HostPattern::Exact(name) => name.as_str().to_owned(),
    }
}

/// `route: [[match…]…]`, such as `Exact /a GET header:x=1 query:y=2`, for each rule.
fn matches(model: &Model) -> Map<String, Value> {
    by_route(model, |route| {
        let rules = route.rules.iter();
        rules.map(|rule| rule.matches.iter().map(one_match).collect::<Vec<_>>()).map(Value::from).collect()
    })
}

fn one_match(one: &Match) -> String {
    let mut text = match &one.path {
        PathMatch::Exact(path) => format!("Exact {path}"),
        PathMatch::Prefix(path) => format!("PathPrefix {path}/"),
        PathMatch::Regex(pattern) => format!("RegularExpression {}", pattern.as_str()),
        PathMatch::Call(call) => format!("call {call}"),
    };
    let mut add = |part: String| text.push_str(&format!(" {part}"));
    if let Some(method) = &one.method {
        add(method.to_string());
    }
    for header in &one.headers {
        add(format!("header:{}{}", header.name.as_str(), value(&header.value)));
    }
    for parameter in &one.query {
        add(format!("query:{}{}", parameter.name, value(&parameter.value)));
    }
    for cookie in &one.cookies {
        add(format!("cookie:{}{}", cookie.name, value(&cookie.value)));
    }
    text
}

fn value(value: &ValueMatch) -> String {
    match value {
        ValueMatch::Exact(value) => format!("={value}"),
        ValueMatch::Regex(pattern) => format!("~{}", pattern.as_str()),
    }
}

/// `route: [[filter…]…]`, for each rule.
fn filters(model: &Model) -> Map<String, Value> {
    by_route(model, |route| {
        let rules = route.rules.iter();
        rules.map(|rule| rule.filters.iter().map(filter).collect::<Vec<_>>()).map(Value::from).collect()
    })
}

pub(super) fn filter(filter: &Filter) -> String {
    match filter {
        Filter::RequestHeaders(headers) => format!("request headers {}", modifier(headers)),
        Filter::ResponseHeaders(headers) => format!("response headers {}", modifier(headers)),
        Filter::Rewrite(rewrite) => {
            let host = rewrite.hostname.iter().map(|host| format!("host {}", host.as_str()));
            let path = rewrite.path.iter().map(path_rewrite);
            format!("rewrite {}", host.chain(path).collect::<Vec<_>>().join(" "))
        }
        Filter::Cors(cors) => format!("cors {}", cors_text(cors)),
        Filter::Auth(auth) => auth_text(auth),
        Filter::Compression(compression) => format!("compress {:?}", compression.compressors),
        Filter::ResponseOverride(_)
        | Filter::Fault(_)
        | Filter::RequestBuffer(_)
        | Filter::LocalRateLimit(_)
        | Filter::GlobalRateLimit(_)
        | Filter::BandwidthLimit(_)
        | Filter::Csrf(_)
        | Filter::AddressFilter(_)
        | Filter::BodyLimit(_)
        | Filter::ClientRateLimit(_)
        | Filter::ForwardAuth(_)
        | Filter::Directives(_)
        | Filter::ErrorPages(_)
        | Filter::ClientCertificate(_)
        | Filter::ClientConcurrencyLimit(_)
        | Filter::ProxyHeaders(_)
        | Filter::ApiKeyAuth(_)
        | Filter::BasicAuth(_)
        | Filter::Oidc(_)
        | Filter::Jwt(_)
        | Filter::Lua(_)
        | Filter::ExtProc(_)
        | Filter::EndpointPicker(_)
        | Filter::Wasm(_)
        | Filter::GrpcJsonTranscoder(_)
        | Filter::DynamicModule(_)
        | Filter::Authorization(_) => filter.kind().to_string(),
        Filter::Session(session) => route_filter_effects::session(session),
        Filter::Credential(injection) => route_filter_effects::credential(injection),
        Filter::DynamicRewrite(rewrite) => route_filter_effects::rewrite(rewrite),
        Filter::Mirror(Mirror { cluster, share, host, .. }) => {
            let MirrorShare { numerator, denominator } = share;
            let host = host.as_ref().map_or_default(|host| format!(" as {}", host.as_str()));
            format!("mirror {numerator}/{denominator} to {}{host}", cluster.endpoints.origin.name)
        }
    }
}

fn auth_text(auth: &ExternalAuth) -> String {
    let names = |names: &[HeaderName]| names.iter().map(HeaderName::as_str).collect::<Vec<_>>().join(" ");
    let (service, header_names, body) =
        (&auth.cluster.endpoints.origin.name, names(&auth.request_headers), auth.body_limit);
    let protocol_text = match &auth.protocol {
        AuthProtocol::Http { path_prefix, response_headers } => {
            format!("at {path_prefix:?}, adds [{}]", names(response_headers))
        }
        AuthProtocol::Grpc => format!("by gRPC over {:?}", auth.cluster.protocol),
    };
    format!("auth by {service}, sees [{header_names}] and {body} bytes, {protocol_text}")
}

/// `owner/listener: [filter…]` of the listeners that have some; `500 filter_unresolved` if they cannot be run.
fn listener_filters(model: &Model) -> Map<String, Value> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let rendered = listeners.filter(|listener| !listener.filters.is_empty()).map(|listener| {
        let filters = match &listener.filters {
            ListenerFilters::Ask(auth_checks) => auth_checks.iter().map(auth_text).collect(),
            ListenerFilters::Fail(failure) => {
                format!("{} {}", failure.status, failure.reason.as_str()).into()
            }
        };
        (listener_name(&listener.id), filters)
    });
    rendered.collect()
}

fn cors_text(cors: &Cors) -> String {
    let origins = match &cors.origins {
        Origins::Any => "*".to_owned(),
        Origins::Globs(globs) | Origins::LabelGlobs(globs) => {
            listed(&ListOrWildcard::Only(globs.clone()), |glob| glob.as_str().to_owned())
        }
        Origins::GlobsAndRegexes { globs, regexes } => {
            let globs = globs.iter().map(|glob| glob.as_str().to_owned());
            let regexes = regexes.iter().map(|regex| format!("~{}", regex.as_str()));
            listed(&ListOrWildcard::Only(globs.chain(regexes).collect()), String::clone)
        }
        Origins::Matching(patterns) => listed(&ListOrWildcard::Only(patterns.clone()), ToString::to_string),
    };
    let credentials = if cors.credentials { "with" } else { "without" };
    let methods = listed(&cors.methods, ToString::to_string);
    let headers = listed(&cors.request_headers, |name| name.as_str().to_owned());
    let exposed = listed(&cors.exposed_headers, |name| name.as_str().to_owned());
    format!(
        "{origins} {credentials} credentials, methods {methods}, headers {headers}, exposed {exposed}, {}s",
        cors.max_age.map_or("none".to_owned(), |seconds| seconds.to_string())
    )
}

fn listed<T>(list: &ListOrWildcard<T>, text: impl Fn(&T) -> String) -> String {
    match list {
        ListOrWildcard::All => "*".to_owned(),
        ListOrWildcard::Only(list) => format!("[{}]", list.iter().map(text).collect::<Vec<_>>().join(" ")),
    }
}

fn modifier(headers: &HeaderModifier) -> String {
    let pair = |action: &str, (name, value): &(HeaderName, HeaderValue)| {
        format!("{action} {}={}", name.as_str(), String::from_utf8_lossy(value.as_bytes()))
    };
    let set = headers.set.iter().map(|field| pair("set", field));
    let add = headers.add.iter().map(|field| pair("add", field));
    let remove = headers.remove.iter().map(|name| format!("remove {}", name.as_str()));
    set.chain(add).chain(remove).collect::<Vec<_>>().join(", ")
}

fn path_rewrite(path: &PathRewrite) -> String {
    match path {
        PathRewrite::WithoutFinalSlash => "without a final slash".into(),
        PathRewrite::Full(path) => format!("path {}", path.as_str()),
        PathRewrite::Prefix(path) => format!("prefix {}", path.as_str()),
    }
}

/// `route: [request 10s backend 2s…]`, one entry per rule, or `none` for a rule without timeouts.
fn timeouts(model: &Model) -> Map<String, Value> {
    by_route(model, |route| {
        let one = |rule: &Arc<Rule>| {
            let request = rule.timeouts.request.map(|limit| format!("request {limit:?}"));
            let backend = rule.timeouts.backend_request.map(|limit| format!("backend {limit:?}"));
            let limits: Vec<String> = request.into_iter().chain(backend).collect();
            if limits.is_empty() { "none".to_owned() } else { limits.join(" ") }
        };
        route.rules.iter().map(one).collect()
    })
}

/// `route: [2 on [500] after 25ms…]`, one entry per rule, or `none` for a rule without retries.
fn retries(model: &Model) -> Map<String, Value> {
    by_route(model, |route| {
        let one = |rule: &Arc<Rule>| match &rule.retry {
            Some(retry) => format!("{} on {:?} after {:?}", retry.attempts, retry.codes, retry.backoff),
            None => "none".to_owned(),
        };
        route.rules.iter().map(one).collect()
    })
}

/// `owner/listener: [Secret…]`, in the order in which they are tried.
fn certificates(model: &Model) -> Map<String, Value> {
    by_server(model, |server| {
        let origins = server.certificates.iter().map(|certificate| certificate.origin());
        origins.map(|origin| origin.name.to_string()).collect()
    })
}

/// `owner/listener: [mode, CA…]` of the listeners that validate client certificates.
fn clients(model: &Model) -> Map<String, Value> {
    let mut rendered = by_server(model, |server| {
        server.clients.as_ref().map_or(Value::Null, |clients| {
            let names = clients.authorities.origins().map(|origin| origin.name.to_string());
            std::iter::once(format!("{:?}", clients.mode)).chain(names).collect()
        })
    });
    rendered.retain(|_, clients| !clients.is_null());
    rendered
}

/// `owner/listener: Secret` of the listeners that present a client certificate to backends.
fn client_certificates(model: &Model) -> Map<String, Value> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let rendered = listeners.filter_map(|listener| {
        let certificate = listener.client_certificate.as_ref()?;
        Some((listener_name(&listener.id), certificate.origin().name.to_string().into()))
    });
    rendered.collect()
}

/// `owner/listener: as written`, for the listeners that match rules in written order.
fn route_order(model: &Model) -> Map<String, Value> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let as_written = listeners.filter(|listener| listener.route_order == RouteOrder::AsWritten);
    as_written.map(|listener| (listener_name(&listener.id), "as written".into())).collect()
}

/// `owner/listener: {alpn, versions, ciphers, curves, signatures}`, each a list of the model's names.
fn options(model: &Model) -> Map<String, Value> {
    fn names<T: std::fmt::Debug>(list: &[T]) -> Vec<String> {
        list.iter().map(|name| format!("{name:?}")).collect()
    }
    by_server(model, |server| {
        let options = &server.options;
        json!({
            "alpn": names(&options.alpn),
            "versions": names(&[options.min_version, options.max_version]),
            "ciphers": names(&options.cipher_suites),
            "curves": names(&options.curves),
            "signatures": names(&options.signature_schemes),
        })
    })
}

fn by_server(model: &Model, render: impl Fn(&TlsServer) -> Value) -> Map<String, Value> {
    let mut rendered = Map::new();
    for listener in model.ports.values().flat_map(|port| &port.listeners) {
        if let Some(server) = listener.protocol.tls() {
            rendered.insert(listener_name(&listener.id), render(server));
        }
    }
    rendered
}

fn backends(backends: &[WeightedBackend]) -> String {
    let shares = backends.iter().map(|backend| match &backend.target {
        portcullis_model::Target::Cluster(key) => {
            let protocol = match key.protocol {
                UpstreamProtocol::Http2 => " http2",
                _ => "",
            };
            let fallback = " fallback".repeat(backend.priority().into());
            format!("{}{protocol}{fallback} {}", named_backend(&key.endpoints), backend.weight)
        }
        portcullis_model::Target::Fail(failure) => {
            format!("{} {} {}", failure.status, failure.reason.as_str(), backend.weight)
        }
    });
    shares.collect::<Vec<_>>().join(", ")
}

fn action(action: &Action) -> String {
    match action {
        Action::Respond(response) => format!("respond {}", response.status.unwrap_or(200)),
        Action::Redirect(redirect) => {
            let scheme = redirect.scheme.iter().map(|scheme| format!(" {scheme}"));
            let host = redirect.hostname.iter().map(|host| format!(" host {}", host.as_str()));
            let port = redirect.port.iter().map(|port| format!(" port {port}"));
            let path = redirect.path.iter().map(|path| format!(" {}", path_rewrite(path)));
            let parts: String = scheme.chain(host).chain(port).chain(path).collect();
            format!("redirect {}{parts}", redirect.status)
        }
        Action::Fail(failure) => format!("{} {}", failure.status, failure.reason.as_str()),
        Action::Forward(forward) => backends(&forward.backends),
    }
}

/// `name:port: [server name…, expected name…, "from" trusted CAs…, "offering" ALPN…, "showing" client certificate]`
/// of the TLS backends. Per-endpoint server names are `name at address`.
fn upstream_tls(model: &Model) -> Map<String, Value> {
    let clusters = model.clusters.values().filter_map(|cluster| Some((cluster, cluster.tls.as_ref()?)));
    let rendered = clusters.map(|(cluster, tls)| {
        let names = tls.names.iter().map(|name| match name {
            SubjectName::Dns(name) => host(name),
            SubjectName::Uri(uri) => uri.to_string(),
        });
        let trusted = match &tls.trust {
            Trust::System => vec!["from System".to_owned()],
            Trust::Given(set) => set.origins().map(|origin| format!("from {}", origin.name)).collect(),
            Trust::Unchecked => vec!["from anybody".to_owned()],
        };
        let sent = match &tls.server_name {
            UpstreamName::OfRequest => vec!["the requested host".to_owned()],
            UpstreamName::Given(name) => vec![name.as_str().to_owned()],
            UpstreamName::OfEndpoints(names) => {
                names.iter().map(|(address, name)| format!("{} at {address}", name.as_str())).collect()
            }
        };
        let offered = tls.alpn.iter().map(|alpn| format!("offering {alpn:?}"));
        let shown = tls.identity.iter().map(|shown| format!("showing {}", shown.origin().name));
        let whole: Vec<String> =
            sent.into_iter().chain(names).chain(trusted).chain(offered).chain(shown).collect();
        (named_backend(&cluster.key.endpoints), whole.into())
    });
    rendered.collect()
}

pub(super) fn named_backend(key: &EndpointsKey) -> String {
    match key.port {
        0 => key.origin.name.to_string(),
        port => format!("{}:{port}", key.origin.name),
    }
}

/// `name:port: [address…]`, with their state and hints.
fn endpoints(model: &Model) -> Map<String, Value> {
    let endpoints = model.endpoints.iter().map(|(key, endpoints)| {
        (named_backend(key), endpoints.endpoints.iter().map(endpoint).collect::<Vec<_>>().into())
    });
    endpoints.collect()
}

fn endpoint(endpoint: &Endpoint) -> String {
    let state = match endpoint.state {
        EndpointState::Ready => "",
        EndpointState::Draining => " draining",
    };
    let zones = endpoint.hints.zones.iter().map(|zone| format!(" for zone {zone}"));
    let nodes = endpoint.hints.nodes.iter().map(|node| format!(" for node {node}"));
    format!("{}{state}{}", endpoint.address, zones.chain(nodes).collect::<String>())
}
