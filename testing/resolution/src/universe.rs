//! A small, fixed set of object names, and random edits of those objects, for property tests.
//!
//! An edit has a *subject* (the object to change) and *picks*: random bytes, each of which makes one choice while the
//! object is generated. A pick of 0, or a missing one, selects the simplest option, so that a failure shrinks to
//! simple objects.

mod combinations;
mod extensions;
mod gateways;
mod host_owners;
mod ingresses;
mod mesh;
mod others;
mod policies;
mod pools;
mod routes;
mod security;

use std::fmt;

use portcullis_store::Change;
use portcullis_workspace::random;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, RngSeed, TestRng, TestRunner};
use serde_json::{Value, json};

use crate::given;

/// One edit.
#[derive(Clone, Debug)]
pub struct Edit {
    /// An index into the subjects, modulo their number.
    pub subject: usize,
    /// The choices that generate the object.
    pub picks: Vec<u8>,
}

/// Random choices, consumed one by one.
pub(crate) struct Picks<'a> {
    remaining: std::slice::Iter<'a, u8>,
}

impl Picks<'_> {
    /// One of the options, or the first if no picks are left.
    pub(crate) fn of<'o, T>(&mut self, options: &'o [T]) -> &'o T {
        let pick = usize::from(self.remaining.next().copied().unwrap_or(0));
        &options[pick % options.len()]
    }

    /// One element of a JSON array, chosen like [`Picks::of`].
    pub(crate) fn value(&mut self, options: Value) -> Value {
        let Value::Array(mut options) = options else { return options };
        let pick = usize::from(self.remaining.next().copied().unwrap_or(0));
        options.swap_remove(pick % options.len())
    }

    /// True with probability `1 / odds`.
    pub(crate) fn chance(&mut self, odds: u8) -> bool {
        self.remaining.next().is_some_and(|pick| *pick % odds == odds - 1)
    }
}

/// The subject of an edit: an object, its generator and its weight.
struct Subject {
    key: &'static str,
    make: fn(&'static str, &mut Picks<'_>) -> Value,
    weight: usize,
}

const HOST_OWNERS: &str = "ConfigMap/owners";
const GRANT_FOR_POLICIES: &str = "ReferenceGrant/other/policies";

const SUBJECTS: &[Subject] = &[
    Subject { key: "Gateway/gw", make: gateways::gateway, weight: 6 },
    Subject { key: "Gateway/gx", make: gateways::gateway, weight: 3 },
    Subject { key: "Gateway/other/gw", make: gateways::gateway, weight: 3 },
    Subject { key: "ListenerSet/a", make: gateways::listener_set, weight: 3 },
    Subject { key: "ListenerSet/b", make: gateways::listener_set, weight: 3 },
    Subject { key: "ListenerSet/other/a", make: gateways::listener_set, weight: 3 },
    Subject { key: "HTTPRoute/r", make: routes::http_route, weight: 5 },
    Subject { key: "HTTPRoute/s", make: routes::http_route, weight: 5 },
    Subject { key: "HTTPRoute/other/r", make: routes::http_route, weight: 5 },
    Subject { key: "GRPCRoute/g", make: routes::grpc_route, weight: 2 },
    Subject { key: "TLSRoute/n", make: routes::tls_route, weight: 2 },
    Subject { key: "TCPRoute/t", make: routes::tcp_route, weight: 1 },
    Subject { key: "TCPRoute/other/t", make: routes::tcp_route, weight: 1 },
    Subject { key: "UDPRoute/u", make: routes::udp_route, weight: 1 },
    Subject { key: "Service/app", make: others::service, weight: 2 },
    Subject { key: "Service/other/app", make: others::service, weight: 1 },
    Subject { key: "EndpointSlice/app-1", make: others::slice, weight: 2 },
    Subject { key: "Backend/ext", make: others::backend, weight: 4 },
    Subject { key: "BackendTLSPolicy/tls", make: others::policy, weight: 2 },
    Subject { key: "BackendTLSPolicy/more", make: others::policy, weight: 2 },
    Subject { key: "ConfigMap/ca", make: others::ca_bundle, weight: 1 },
    Subject { key: "ClusterTrustBundle/ca", make: others::ca_bundle, weight: 1 },
    Subject { key: "ReferenceGrant/other/g", make: others::grant, weight: 2 },
    Subject { key: "Secret/cert", make: others::secret, weight: 1 },
    Subject { key: "Secret/other/cert", make: others::secret, weight: 1 },
    Subject { key: "Namespace/other", make: others::namespace, weight: 1 },
    Subject { key: "GatewayClass/portcullis", make: others::class, weight: 1 },
    Subject { key: "GatewayClass/vendor", make: others::class, weight: 2 },
    Subject { key: "EnvoyProxy/p", make: others::envoy_proxy, weight: 4 },
    Subject { key: "EnvoyProxy/q", make: others::envoy_proxy, weight: 3 },
    Subject { key: "SecurityPolicy/wide", make: security::security_policy, weight: 3 },
    Subject { key: "SecurityPolicy/own", make: security::security_policy, weight: 3 },
    Subject { key: "SecurityPolicy/other/own", make: security::security_policy, weight: 1 },
    Subject { key: "SecurityPolicy/wide", make: security::login, weight: 1 },
    Subject { key: "EnvoyExtensionPolicy/wide", make: security::extension_policy, weight: 1 },
    Subject { key: "EnvoyExtensionPolicy/own", make: security::extension_policy, weight: 2 },
    Subject { key: "Secret/data", make: security::secret, weight: 1 },
    Subject { key: "ConfigMap/data", make: security::config_map, weight: 1 },
    Subject { key: "ClientTrafficPolicy/other", make: policies::client_traffic, weight: 1 },
    Subject { key: "ClientTrafficPolicy/tls", make: policies::client_traffic, weight: 1 },
    Subject { key: "XTelemetryPolicy/one", make: policies::telemetry, weight: 2 },
    Subject { key: "XTelemetryPolicy/two", make: policies::telemetry, weight: 1 },
    Subject { key: "EnvoyPatchPolicy/patch", make: policies::envoy_patch, weight: 1 },
    Subject { key: "BackendTrafficPolicy/wide", make: policies::on_listeners, weight: 5 },
    Subject { key: "BackendTrafficPolicy/own", make: policies::on_routes, weight: 5 },
    Subject { key: "BackendTrafficPolicy/more", make: policies::on_routes, weight: 3 },
    Subject { key: "HTTPRoute/x", make: extensions::http_route, weight: 5 },
    Subject { key: "TCPRoute/x", make: extensions::tcp_route, weight: 1 },
    Subject { key: "Backend/spare", make: extensions::spare_backend, weight: 1 },
    Subject { key: "HTTPRouteFilter/f", make: extensions::route_filter, weight: 2 },
    Subject { key: "XBackend/xb", make: extensions::xbackend, weight: 2 },
    Subject { key: "Service/pods", make: extensions::selecting_service, weight: 1 },
    Subject { key: "XBackendTrafficPolicy/one", make: extensions::backend_policy, weight: 1 },
    Subject { key: "XBackendTrafficPolicy/two", make: extensions::backend_policy, weight: 1 },
    Subject { key: "HTTPRoute/s", make: policies::rejected_route, weight: 1 },
    Subject { key: "ListenerSet/b", make: policies::rejected_set, weight: 1 },
    Subject { key: "EnvoyProxy/p", make: combinations::proxy_of_class, weight: 2 },
    Subject { key: "EnvoyProxy/q", make: combinations::proxy_of_gateway, weight: 2 },
    Subject { key: "BackendTLSPolicy/tls", make: combinations::policy_with_full_status, weight: 1 },
    Subject { key: "ClientTrafficPolicy/other", make: combinations::sets_on_one_port, weight: 1 },
    Subject { key: "report", make: others::report, weight: 4 },
    Subject { key: "report", make: others::bundle_versions, weight: 1 },
    Subject { key: "report", make: others::ancestors, weight: 2 },
    Subject { key: "report", make: others::engine_rejection, weight: 1 },
    Subject { key: "report", make: others::fleet, weight: 1 },
    // Drawn only by `edit_with_ingresses`.
    Subject { key: "IngressClass/nginx", make: ingresses::class, weight: 0 },
    Subject { key: "Ingress/i", make: ingresses::ingress, weight: 0 },
    Subject { key: "Ingress/j", make: ingresses::ingress, weight: 0 },
    Subject { key: "Ingress/other/i", make: ingresses::ingress, weight: 0 },
    // Drawn only by `edit_with_mesh`. Policies target the routes `r`.
    Subject { key: "Service/cart", make: mesh::service, weight: 0 },
    Subject { key: "Namespace/default", make: mesh::namespace, weight: 0 },
    Subject { key: "HTTPRoute/r", make: mesh::route, weight: 0 },
    Subject { key: "HTTPRoute/other/r", make: mesh::route, weight: 0 },
    Subject { key: "GRPCRoute/g", make: mesh::route, weight: 0 },
    Subject { key: "TCPRoute/t", make: mesh::route, weight: 0 },
    Subject { key: "UDPRoute/u", make: mesh::route, weight: 0 },
    // Drawn only by `edit_with_pools`.
    Subject { key: "InferencePool/pool", make: pools::pool, weight: 0 },
    Subject { key: "HTTPRoute/pool", make: pools::route, weight: 0 },
    Subject { key: "Service/pool-picker", make: pools::picker, weight: 0 },
    Subject { key: "Pod/pool-1", make: pools::pod, weight: 0 },
    Subject { key: "Pod/pool-2", make: pools::pod, weight: 0 },
    Subject { key: "Pod/pool-3", make: pools::pod, weight: 0 },
    Subject { key: "BackendTLSPolicy/pool", make: pools::tls_policy, weight: 0 },
    Subject { key: "BackendTrafficPolicy/pool", make: pools::traffic_policy, weight: 0 },
    // Drawn only by `edit_with_watched_namespaces`.
    Subject { key: GRANT_FOR_POLICIES, make: others::watched_namespaces, weight: 0 },
    // Drawn only by `edit_with_host_owners`.
    Subject { key: HOST_OWNERS, make: host_owners::object, weight: 0 },
    // Last, and drawn only by `edit_with_acme`.
    Subject { key: "ConfigMap/ca", make: combinations::automatic_certificate, weight: 0 },
];

/// A runner for `cases` inputs. They are the same every time, except in a [full run](random).
pub fn runner_for(cases: u32) -> TestRunner {
    match random::seed() {
        Some(seed) => TestRunner::new(Config { rng_seed: RngSeed::Fixed(seed), ..config_for(cases) }),
        None => fixed_runner_for(cases),
    }
}

/// A runner that generates the same `cases` inputs every time.
pub fn fixed_runner_for(cases: u32) -> TestRunner {
    TestRunner::new_with_rng(config_for(cases), TestRng::deterministic_rng(RngAlgorithm::ChaCha))
}

fn config_for(cases: u32) -> Config {
    Config { cases, failure_persistence: None, max_shrink_iters: 2000, ..Config::default() }
}

/// A random edit.
pub fn edit() -> impl Strategy<Value = Edit> {
    let subjects: Vec<usize> =
        SUBJECTS.iter().enumerate().flat_map(|(index, subject)| vec![index; subject.weight]).collect();
    (prop::sample::select(subjects), prop::collection::vec(any::<u8>(), 0..48))
        .prop_map(|(subject, picks)| Edit { subject, picks })
}

/// Like [`edit`], but every other one is about an automatic certificate.
pub fn edit_with_acme() -> impl Strategy<Value = Edit> {
    (edit(), any::<bool>())
        .prop_map(|(edit, is_acme)| if is_acme { Edit { subject: SUBJECTS.len() - 1, ..edit } } else { edit })
}

/// Like [`edit`], but every other one is about an Ingress or its class.
pub fn edit_with_ingresses() -> impl Strategy<Value = Edit> {
    edit_with(|subject| subject.key.starts_with("Ingress"))
}

/// Like [`edit`], but every other one is about a route whose parent is a Service.
pub fn edit_with_mesh() -> impl Strategy<Value = Edit> {
    edit_with(|subject| {
        subject.weight == 0
            && !subject.key.starts_with("Ingress")
            && !is_of_pool(subject)
            && !["ConfigMap/ca", GRANT_FOR_POLICIES, HOST_OWNERS].contains(&subject.key)
    })
}

/// Like [`edit`], but most are about an InferencePool.
pub fn edit_with_pools() -> impl Strategy<Value = Edit> {
    let subjects: Vec<usize> = (0..SUBJECTS.len()).filter(|index| is_of_pool(&SUBJECTS[*index])).collect();
    (edit(), prop::option::weighted(0.8, prop::sample::select(subjects)))
        .prop_map(|(edit, subject)| Edit { subject: subject.unwrap_or(edit.subject), ..edit })
}

fn is_of_pool(subject: &Subject) -> bool {
    name(subject.key).starts_with("pool")
}

/// Like [`edit`], but every other one changes which namespaces are watched.
pub fn edit_with_watched_namespaces() -> impl Strategy<Value = Edit> {
    edit_with(|subject| subject.key == GRANT_FOR_POLICIES)
}

/// Like [`edit_with_ingresses`], but every third one is about host owners.
pub fn edit_with_host_owners() -> impl Strategy<Value = Edit> {
    let of_owners = edit_with(|subject| subject.key == HOST_OWNERS);
    prop_oneof![2 => of_owners, 1 => edit_with_ingresses()]
}

fn edit_with(is_favoured: fn(&Subject) -> bool) -> impl Strategy<Value = Edit> {
    let subjects: Vec<usize> = (0..SUBJECTS.len()).filter(|index| is_favoured(&SUBJECTS[*index])).collect();
    (edit(), prop::option::of(prop::sample::select(subjects)))
        .prop_map(|(edit, subject)| Edit { subject: subject.unwrap_or(edit.subject), ..edit })
}

/// The initial objects: a Gateway with HTTP and HTTPS, a ListenerSet, routes and their backends.
pub fn initial_objects() -> Vec<Change> {
    let mut changes = given::defaults();
    let plain = [
        "Gateway/gw",
        "ListenerSet/a",
        "HTTPRoute/r",
        "Service/app",
        "Secret/cert",
        "Secret/data",
        "ConfigMap/data",
        "Backend/ext",
        "Backend/spare",
        "GatewayClass/vendor",
        "EnvoyPatchPolicy/patch",
    ];
    for subject in SUBJECTS.iter().filter(|subject| subject.weight > 0 && plain.contains(&subject.key)) {
        let object = (subject.make)(name(subject.key), &mut Picks { remaining: [].iter() });
        changes.extend(given::changes(&json!([object]), &Value::Null, &[]).unwrap());
    }
    changes
}

fn name(key: &'static str) -> &'static str {
    key.split_once('/').map_or("", |(_, name)| name)
}

impl Edit {
    fn subject(&self) -> &'static Subject {
        &SUBJECTS[self.subject % SUBJECTS.len()]
    }

    /// The edit in the short form of the cases. `None` if it removes the object.
    fn short_form(&self) -> Option<Value> {
        let subject = self.subject();
        let mut picks = Picks { remaining: self.picks.iter() };
        let removed = picks.chance(8) && subject.key != "report";
        (!removed).then(|| (subject.make)(name(subject.key), &mut picks))
    }

    /// The store changes. `None` if admission would reject them.
    pub fn changes(&self) -> Option<Vec<Change>> {
        match self.short_form() {
            None => given::changes(&Value::Null, &Value::Null, &[self.subject().key.to_owned()]).ok(),
            Some(report) if self.subject().key == "report" => given::changes(&Value::Null, &report, &[]).ok(),
            Some(step) if step.get("given").is_some() => {
                given::changes(&step["given"], &step["reports"], &[]).ok()
            }
            Some(object) => given::changes(&json!([object]), &Value::Null, &[]).ok(),
        }
    }
}

impl fmt::Display for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.short_form() {
            None => write!(f, "remove {}", self.subject().key),
            Some(object) => write!(f, "put {object}"),
        }
    }
}
