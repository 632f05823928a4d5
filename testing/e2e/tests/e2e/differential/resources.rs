//! Generates random, overlapping resources.

use fastrand::Rng;
use portcullis_e2e::{TestCa, manifests, ports};
use serde_json::{Value, json};

use crate::differential::policies::Policies;
use crate::differential::requests::SERVER_NAMES;
use crate::differential::{auth_service, route_filters, rules};

/// Hostnames of listeners and routes, each of which covers some of the others.
const HOSTNAMES: [&str; 6] = ["*.test", "*.a.test", "a.test", "x.a.test", "y.x.a.test", "*.x.a.test"];

/// The resources that are the same in every round.
pub(crate) struct Fixture {
    pub(crate) plaintext_port: u16,
    pub(crate) tls_port: u16,
    pub(crate) ca: TestCa,
    /// The certificate, the authorization service and the HTTPRouteFilters.
    constant: String,
}

/// A host that is only served in this round.
pub(crate) fn marker(round: usize) -> String {
    format!("round-{round}.marker.example")
}

impl Fixture {
    pub(crate) fn new() -> Fixture {
        let ca = TestCa::default();
        let secret = ca.issue(&[&SERVER_NAMES[..], &["*.marker.example"]].concat()).secret("all");
        let constant =
            secret + &manifests::service("auth", auth_service::start()) + &route_filters::manifests();
        Fixture { plaintext_port: ports::free(), tls_port: ports::free(), ca, constant }
    }

    /// Generates a set of resources. Returns their manifests, and the policies among them.
    pub(crate) fn generate(&self, random: &mut Rng, round: usize) -> (String, Policies) {
        let mut items = Vec::from(class(random));
        let mut listeners = Vec::new();
        let tls = json!({ "certificateRefs": [{ "name": "all" }] });
        for template in [
            json!({ "protocol": "HTTP", "port": self.plaintext_port }),
            json!({ "protocol": "HTTPS", "port": self.tls_port, "tls": tls }),
        ] {
            add_listeners(random, round, &template, &mut listeners);
        }
        items.push(object("Gateway", "web", &json!({ "gatewayClassName": "any", "listeners": listeners })));
        items.push(marker_route(round));
        items.extend(rules::SERVICES.map(service));
        let mut routes: Vec<Value> =
            (0..random.usize(2..12)).map(|number| route(random, number, listeners.len())).collect();
        if route_filters::has_cookie_matches(round) {
            route_filters::add_cookie_matches(random, &mut routes);
        }
        let policies = Policies::generate(random, round, &listeners, &routes);
        items.extend(routes.into_iter().chain(policies.objects.iter().cloned()));
        // The Envoy translation uses a different matcher for hosts with many routes.
        for from in [0, 16, 32].into_iter().filter(|_| round % 2 == 1) {
            let paths = (from..from + 16).map(|number| format!("/a/b/c/{number}"));
            items.push(plain_route(&format!("filler-{from}"), &[], paths));
        }
        // With many additional hostnames, they share virtual hosts.
        for parent in ["test", "a.test", "x.a.test"].into_iter().filter(|_| round % 4 == 1) {
            let hostnames: Vec<String> =
                (0..16).map(|number| format!("{}.{parent}", label(number))).collect();
            items.push(plain_route(&format!("hosts-{parent}"), &hostnames, ["/a/b".to_owned()]));
        }
        (items.iter().fold(self.constant.clone(), |all, item| format!("{all}---\n{item}\n")), policies)
    }
}

/// One of 16 DNS labels. Some are suffixes of others, and some are wildcards.
fn label(number: u8) -> String {
    let letter = char::from(b"bxyz"[usize::from(number % 4)]);
    format!("{}{letter}", ["", "a", "b", "*."][usize::from(number / 4)])
}

pub(crate) fn object(kind: &str, name: &str, spec: &Value) -> Value {
    let version = match kind {
        "Service" => "v1",
        "EnvoyProxy" | "BackendTrafficPolicy" | "ClientTrafficPolicy" | "HTTPRouteFilter" => {
            "gateway.envoyproxy.io/v1alpha1"
        }
        _ => "gateway.networking.k8s.io/v1",
    };
    json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// The GatewayClass and its EnvoyProxy.
fn class(random: &mut Rng) -> [Value; 2] {
    let parameters = json!({ "group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "name": "p" });
    let class = json!({ "controllerName": "portcullis.dev/gateway-controller", "parametersRef": parameters });
    let settings = json!({ "preserveRouteOrder": random.u8(..5) == 0 });
    [object("GatewayClass", "any", &class), object("EnvoyProxy", "p", &settings)]
}

fn hostnames(random: &mut Rng) -> Vec<&'static str> {
    let mut hostnames: Vec<&str> = HOSTNAMES.into_iter().filter(|_| random.u8(..3) == 0).collect();
    random.shuffle(&mut hostnames);
    hostnames
}

/// Adds the listeners of one port.
fn add_listeners(random: &mut Rng, round: usize, template: &Value, listeners: &mut Vec<Value>) {
    let marker = marker(round);
    let hostless = (random.u8(..3) > 0).then_some(None);
    for hostname in hostnames(random).into_iter().map(Some).chain(hostless).chain([Some(&*marker)]) {
        let mut listener = template.clone();
        listener["name"] = format!("l{}", listeners.len()).into();
        if let Some(hostname) = hostname {
            listener["hostname"] = hostname.into();
        }
        let filters = auth_service::filters(random, "listener");
        if !filters.is_empty() {
            listener["filters"] = json!({ "requests": filters });
        }
        listeners.push(listener);
    }
}

fn service(name: &str) -> Value {
    object("Service", name, &json!({ "ports": [{ "port": 80 }] }))
}

fn route(random: &mut Rng, number: usize, listeners: usize) -> Value {
    let name = format!("r{number}");
    let is_grpc = random.u8(..4) == 0;
    let rule = if is_grpc { rules::grpc_rule } else { rules::http_rule };
    let mut rules: Vec<Value> =
        (0..random.usize(1..5)).map(|index| rule(random, &format!("{name}/{index}"))).collect();
    for (index, rule) in rules.iter_mut().enumerate() {
        rule["name"] = format!("rule-{index}").into();
    }
    let mut parent = json!({ "name": "web" });
    if random.u8(..4) == 0 {
        parent["sectionName"] = format!("l{}", random.usize(..listeners)).into();
    }
    let hostnames = if random.bool() { hostnames(random) } else { Vec::new() };
    let spec = json!({ "parentRefs": [parent], "hostnames": hostnames, "rules": rules });
    let mut route = object(if is_grpc { "GRPCRoute" } else { "HTTPRoute" }, &name, &spec);
    route["metadata"]["creationTimestamp"] = format!("202{}-01-01T00:00:00Z", random.u8(..3)).into();
    route
}

/// The route of [`marker`]. It injects a credential, so it is served only once Envoy has that Secret.
fn marker_route(round: usize) -> Value {
    let mut route = plain_route("marker", &[marker(round)], ["/".to_owned()]);
    route["spec"]["rules"][0]["filters"].as_array_mut().unwrap().push(route_filters::reference("credential"));
    route
}

/// A route with a rule for each prefix.
fn plain_route(name: &str, hostnames: &[String], paths: impl IntoIterator<Item = String>) -> Value {
    let rule = |(index, path): (usize, String)| {
        json!({
            "matches": [{ "path": { "value": path } }],
            "filters": [rules::rule_marker(&format!("{name}/{index}"), json!({}))],
            "backendRefs": [{ "name": "one", "port": 80 }],
        })
    };
    let rules: Value = paths.into_iter().enumerate().map(rule).collect();
    let spec = json!({ "parentRefs": [{ "name": "web" }], "hostnames": hostnames, "rules": rules });
    object("HTTPRoute", name, &spec)
}

pub(crate) fn choose<'c>(random: &mut Rng, choices: &[&'c str]) -> &'c str {
    choices[random.usize(..choices.len())]
}
