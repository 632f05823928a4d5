//! Generates random valid configurations for the fail-closed test, which then corrupts them.
//!
//! Each has a Gateway with open routes and one protection: a security setting such as external authorization,
//! client certificates or TLS to the backend (see `Guard`). The "covered" request is the one that this protection
//! applies to; it must never reach the backend unprotected.

mod ingresses;

use fastrand::Rng;
use portcullis_e2e::{Backend, CertAndKey, TestCa};
use serde_json::{Value, json};

use crate::fail_closed::policies::Feature;

const GATEWAY_API: &str = "gateway.networking.k8s.io";
const ENVOY_GATEWAY: &str = "gateway.envoyproxy.io";

/// A kind of protection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guard {
    ExternalAuth,
    ExtensionRef,
    Policy(Feature),
    /// A listener's SecurityPolicy, which the route's is merged into.
    MergedPolicy,
    ListenerFilter,
    ListenerSetFilter,
    ClientCertificates,
    ClientPolicy,
    ListenerMinTlsVersion,
    BackendTls,
    BackendMinTlsVersion,
    /// The annotations of an Ingress.
    Ingress,
}

pub(crate) const GUARDS: [Guard; 22] = [
    Guard::ExternalAuth,
    Guard::ExtensionRef,
    Guard::Policy(Feature::ApiKey),
    Guard::Policy(Feature::Authorization),
    Guard::Policy(Feature::BasicAuth),
    Guard::Policy(Feature::Csrf),
    Guard::Policy(Feature::ExtAuth),
    Guard::Policy(Feature::Jwt),
    Guard::Policy(Feature::Oidc),
    Guard::Policy(Feature::DynamicModule),
    Guard::Policy(Feature::ExtProc),
    Guard::Policy(Feature::Lua),
    Guard::Policy(Feature::Wasm),
    Guard::MergedPolicy,
    Guard::ListenerFilter,
    Guard::ListenerSetFilter,
    Guard::ClientCertificates,
    Guard::ClientPolicy,
    Guard::ListenerMinTlsVersion,
    Guard::BackendTls,
    Guard::BackendMinTlsVersion,
    Guard::Ingress,
];

/// What all scenarios share: certificates, and a plaintext backend that responds with `app`.
pub(crate) struct SharedFixture {
    pub(crate) authority: TestCa,
    certificate: CertAndKey,
    backend: Backend,
}

impl SharedFixture {
    pub(crate) fn new() -> SharedFixture {
        let authority = TestCa::default();
        SharedFixture {
            certificate: authority.issue(&["admin.test", "www.test"]),
            authority,
            backend: Backend::named("app"),
        }
    }
}

/// A GET with the header `x-team: a`, without credentials; over TLS it is version 1.2, without a client certificate.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    pub(crate) port: u16,
    pub(crate) is_tls: bool,
    pub(crate) host: &'static str,
    pub(crate) path: &'static str,
    /// Whether it counts as unprotected if the backend is reached over TLS 1.2, too.
    pub(crate) needs_backend_tls13: bool,
}

/// A valid configuration with one protection, and the requests that probe it.
pub(crate) struct Scenario {
    pub(crate) guard: Guard,
    pub(crate) documents: Vec<Value>,
    /// The index of the document that holds the protection, and the JSON pointer to it there.
    pub(crate) protection: (usize, String),
    /// Documents that the protection refers to.
    pub(crate) references: Vec<usize>,
    /// The request that the protection applies to.
    pub(crate) covered: Probe,
    /// A request that nothing covers.
    pub(crate) open: Probe,
    namespace: String,
}

// Indexes into `Scenario::documents`, in the order of `add_open_objects`.
const CLASS: usize = 0;
const GATEWAY: usize = 1;
const ADMIN: usize = 2;
const AUTH: usize = 3;
const CA: usize = 4;

impl Scenario {
    /// The scenario of a seed, in a namespace and class of its own, with its ports for HTTP and HTTPS.
    pub(crate) fn random(site: &SharedFixture, seed: u64, [http, https]: [u16; 2]) -> Scenario {
        let mut rng = Rng::with_seed(seed);
        let probe = |host, path| Probe { port: http, is_tls: false, host, path, needs_backend_tls13: false };
        let mut scenario = Scenario {
            guard: GUARDS[usize::try_from(seed).unwrap() % GUARDS.len()],
            documents: Vec::new(),
            protection: (0, String::new()),
            references: Vec::new(),
            covered: probe("admin.test", "/admin/users"),
            open: probe("www.test", "/"),
            namespace: format!("n{seed}"),
        };
        scenario.add_open_objects(site, &mut rng, [http, https]);
        let is_tls = matches!(
            scenario.guard,
            Guard::ClientCertificates | Guard::ClientPolicy | Guard::ListenerMinTlsVersion
        );
        if is_tls || rng.bool() {
            scenario.covered = Probe { port: https, is_tls: true, ..scenario.covered };
        }
        scenario.add_guard(&mut rng);
        scenario
    }

    pub(crate) fn text(&self) -> String {
        text(&self.documents)
    }

    /// The configuration with the protection removed. An empty pointer means the whole document.
    pub(crate) fn unguarded_text(&self) -> String {
        let (mut documents, (document, pointer)) = (self.documents.clone(), &self.protection);
        match pointer.as_str() {
            "" => drop(documents.remove(*document)),
            pointer => remove(&mut documents[*document], pointer),
        }
        text(&documents)
    }

    /// Adds a document and returns its index.
    fn add(&mut self, group: &str, kind: &str, name: &str, body: Value) -> usize {
        let version = match group {
            "" => "v1".to_owned(),
            ENVOY_GATEWAY => format!("{group}/v1alpha1"),
            _ => format!("{group}/v1"),
        };
        let mut document = body;
        (document["apiVersion"], document["kind"]) = (json!(version), json!(kind));
        document["metadata"]["name"] = json!(name);
        if !kind.ends_with("Class") {
            document["metadata"]["namespace"] = json!(self.namespace);
        }
        self.documents.push(document);
        self.documents.len() - 1
    }

    /// Adds the unprotected site. Its catch-all routes would take the covered request if `admin` were dropped.
    fn add_open_objects(&mut self, site: &SharedFixture, rng: &mut Rng, [http, https]: [u16; 2]) {
        let class = self.namespace.clone();
        let controller =
            rng.choice(["portcullis.dev/gateway-controller", "gateway.envoyproxy.io/controller"]);
        self.add(GATEWAY_API, "GatewayClass", &class, json!({"spec": {"controllerName": controller}}));
        let listeners = [listener("http", http, false), listener("https", https, true)];
        let sets = json!({"namespaces": {"from": "Same"}});
        let spec = json!({"gatewayClassName": class, "allowedListeners": sets, "listeners": listeners});
        self.add(GATEWAY_API, "Gateway", "web", json!({"spec": spec}));
        self.add(GATEWAY_API, "HTTPRoute", "admin", admin_route(rng));
        let ports = json!({"spec": {"ports": [{"name": "web", "port": 80}]}});
        self.add("", "Service", "auth", ports.clone());
        self.add("", "ConfigMap", "ca", json!({"data": {"ca.crt": site.authority.pem()}}));
        let pem = json!({"tls.crt": site.certificate.certificate, "tls.key": site.certificate.key});
        self.add("", "Secret", "site", json!({"type": "kubernetes.io/tls", "stringData": pem}));
        for service in ["app", "private"] {
            self.add("", "Service", service, ports.clone());
            let slice = json!({
                "metadata": {"labels": {"kubernetes.io/service-name": service}}, "addressType": "IPv4",
                "ports": [{"name": "web", "port": site.backend.address.port()}], "endpoints": [{"addresses": ["127.0.0.1"]}],
            });
            self.add("discovery.k8s.io", "EndpointSlice", service, slice);
        }
        for name in ["a-public", "public"].into_iter().skip(rng.usize(..2)) {
            let spec = json!({"parentRefs": [{"name": "web"}], "rules": [{"backendRefs": [backend("app")]}]});
            self.add(GATEWAY_API, "HTTPRoute", name, json!({"spec": spec}));
        }
    }

    /// Adds the protection that `self.guard` names.
    fn add_guard(&mut self, rng: &mut Rng) {
        let ca = json!([{"group": "", "kind": "ConfigMap", "name": "ca"}]);
        let http = json!({"allowedHeaders": ["x-user"], "allowedResponseHeaders": ["x-role"]});
        let auth = json!({"protocol": "HTTP", "backendRef": backend("auth"), "http": http});
        let auth = json!([{"type": "ExternalAuth", "externalAuth": auth}]);
        match self.guard {
            Guard::ExternalAuth => self.set(ADMIN, "/spec/rules/0", "filters", auth, &[AUTH]),
            Guard::ExtensionRef => {
                let login = json!({"group": "example.com", "kind": "Login", "name": "sso"});
                self.set(
                    ADMIN,
                    "/spec/rules/0",
                    "filters",
                    json!([{"type": "ExtensionRef", "extensionRef": login}]),
                    &[],
                );
            }
            Guard::Policy(feature) => self.add_attached_policy(feature, rng),
            Guard::MergedPolicy => self.add_merged_policy(rng),
            Guard::ListenerFilter => {
                self.add_admin_listener(GATEWAY);
                self.set(GATEWAY, "/spec/listeners/2", "filters", json!({"requests": auth}), &[AUTH]);
            }
            Guard::ListenerSetFilter => {
                let spec = json!({"spec": {"parentRef": {"name": "web"}, "listeners": []}});
                let set = self.add(GATEWAY_API, "ListenerSet", "team", spec);
                self.add_admin_listener(set);
                self.documents[ADMIN]["spec"]["parentRefs"] =
                    json!([{"kind": "ListenerSet", "name": "team"}]);
                self.set(set, "/spec/listeners/0", "filters", json!({"requests": auth}), &[AUTH]);
            }
            Guard::ClientCertificates => {
                let tls = json!({"frontend": {"default": {"validation": {"caCertificateRefs": ca}}}});
                self.set(GATEWAY, "/spec", "tls", tls, &[CA]);
            }
            Guard::ClientPolicy => {
                let tls =
                    [json!({"clientValidation": {"caCertificateRefs": ca}}), json!({"minVersion": "1.3"})];
                let spec = json!({"targetRefs": [target("Gateway", "web")], "tls": rng.choice(tls)});
                self.add_policy(ENVOY_GATEWAY, "ClientTrafficPolicy", &spec, &[CA]);
            }
            Guard::ListenerMinTlsVersion => {
                self.add_admin_listener(GATEWAY);
                let min_version = json!({"portcullis.dev/minimumVersion": "TLSv1_3"});
                self.set(GATEWAY, "/spec/listeners/2/tls", "options", min_version, &[]);
            }
            Guard::Ingress => self.add_ingresses(rng),
            Guard::BackendTls => self.add_backend_tls(rng, &ca),
            Guard::BackendMinTlsVersion => {
                self.add_backend_tls(rng, &ca);
                self.add_backend_min_tls_version(rng);
            }
        }
    }

    /// Adds the protection as a field of an existing document, and records where it is.
    fn set(&mut self, document: usize, parent: &str, field: &str, value: Value, references: &[usize]) {
        self.documents[document].pointer_mut(parent).unwrap()[field] = value;
        (self.protection, self.references) = ((document, format!("{parent}/{field}")), references.to_vec());
    }

    /// Adds the protection as a document of its own, and records where it is.
    fn add_policy(&mut self, group: &str, kind: &str, spec: &Value, references: &[usize]) {
        let policy = self.add(group, kind, "guard", json!({"spec": spec}));
        (self.protection, self.references) = ((policy, String::new()), references.to_vec());
    }

    /// Adds a listener for the covered request to the Gateway or ListenerSet at index `owner`.
    fn add_admin_listener(&mut self, owner: usize) {
        let mut admin = listener("admin", self.covered.port, self.covered.is_tls);
        admin["hostname"] = json!("admin.test");
        self.documents[owner]["spec"]["listeners"].as_array_mut().unwrap().push(admin);
    }

    fn add_attached_policy(&mut self, feature: Feature, rng: &mut Rng) {
        let section = |mut target: Value, name: &str| {
            target["sectionName"] = json!(name);
            target
        };
        let requirement = json!({"key": "auth", "operator": "In", "values": ["sso"]});
        let mut spec = match rng.usize(..6) {
            0 => json!({"targetRefs": [target("HTTPRoute", "admin")]}),
            1 => json!({"targetRef": target("HTTPRoute", "admin")}),
            2 => json!({"targetRefs": [section(target("HTTPRoute", "admin"), "users")]}),
            3 => json!({"targetSelectors": [{"kind": "HTTPRoute", "matchLabels": {"auth": "sso"}}]}),
            4 => {
                json!({"targetSelectors": [{"group": GATEWAY_API, "kind": "HTTPRoute", "matchExpressions": [requirement]}]})
            }
            _ => {
                self.add_admin_listener(GATEWAY);
                json!({"targetRefs": [target("Gateway", "web")]})
            }
        };
        if spec["targetRefs"][0]["kind"] == "Gateway" {
            spec["targetRefs"][0]["sectionName"] = json!("admin");
        }
        self.add_feature(feature, spec);
    }

    /// Adds a policy with these targets.
    fn add_feature(&mut self, feature: Feature, mut spec: Value) {
        let (field, value) = feature.setting();
        spec[field] = value;
        let reference = feature.data().map_or(AUTH, |(kind, content)| self.add("", kind, "data", content));
        self.add_policy(ENVOY_GATEWAY, feature.kind(), &spec, &[reference]);
    }

    /// Either the listener's policy is corrupted, or the route's, which protects nothing itself.
    fn add_merged_policy(&mut self, rng: &mut Rng) {
        self.add_admin_listener(GATEWAY);
        let mut listener = target("Gateway", "web");
        listener["sectionName"] = json!("admin");
        self.add_feature(Feature::BasicAuth, json!({"targetRefs": [listener]}));
        let spec =
            json!({"targetRefs": [target("HTTPRoute", "admin")], "mergeType": "JSONMerge", "cors": {}});
        let own = self.add(ENVOY_GATEWAY, "SecurityPolicy", "route", json!({"spec": spec}));
        if rng.bool() {
            self.protection = (own, "/spec/mergeType".to_owned());
        }
    }

    fn add_backend_tls(&mut self, rng: &mut Rng, ca: &Value) {
        let mut target = json!({"group": "", "kind": "Service", "name": "private"});
        if rng.bool() {
            target["sectionName"] = json!("web");
        }
        let spec = json!({"targetRefs": [target], "validation": {"hostname": "private.test", "caCertificateRefs": ca}});
        self.add_policy(GATEWAY_API, "BackendTLSPolicy", &spec, &[CA]);
    }

    /// The minimum TLS version is in an EnvoyProxy with other settings, which the class or the Gateway refers to.
    fn add_backend_min_tls_version(&mut self, rng: &mut Rng) {
        self.covered.needs_backend_tls13 = true;
        let sinks = json!([{"type": "File", "file": {"path": "/dev/null"}}]);
        let log =
            json!({"settings": [{"format": {"type": "Text", "text": "%RESPONSE_CODE%"}, "sinks": sinks}]});
        let spec = json!({"backendTLS": {"minVersion": "1.3"}, "telemetry": {"accessLog": log}});
        let proxy = self.add(ENVOY_GATEWAY, "EnvoyProxy", "settings", json!({"spec": spec}));
        let mut reference = json!({"group": ENVOY_GATEWAY, "kind": "EnvoyProxy", "name": "settings"});
        if rng.bool() {
            self.set(GATEWAY, "/spec", "infrastructure", json!({"parametersRef": reference}), &[proxy]);
        } else {
            reference["namespace"] = json!(self.namespace);
            self.set(CLASS, "/spec", "parametersRef", reference, &[proxy]);
        }
        if rng.bool() {
            self.protection = (proxy, "/spec/backendTLS".to_owned());
        }
    }
}

fn admin_route(rng: &mut Rng) -> Value {
    let paths = [("PathPrefix", "/admin"), ("Exact", "/admin/users"), ("RegularExpression", "/admin/[a-z]+")];
    let (kind, value) = rng.choice(paths).unwrap();
    let mut matching = json!({"path": {"type": kind, "value": value}});
    match rng.usize(..4) {
        0 => matching["method"] = json!("GET"),
        1 => matching["headers"] = json!([{"type": "RegularExpression", "name": "x-team", "value": "[a-c]"}]),
        _ => {}
    }
    let mut rules =
        vec![json!({"name": "users", "matches": [matching], "backendRefs": [backend("private")]})];
    if rng.bool() {
        rules.push(json!({"matches": [{"path": {"value": "/status"}}], "backendRefs": [backend("app")]}));
    }
    let mut spec = json!({"parentRefs": [{"name": "web"}], "rules": rules});
    if rng.bool() {
        spec["hostnames"] = json!(["admin.test"]);
    }
    json!({"metadata": {"labels": {"auth": "sso"}}, "spec": spec})
}

fn listener(name: &str, port: u16, is_tls: bool) -> Value {
    match is_tls {
        true => {
            json!({"name": name, "port": port, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}})
        }
        false => json!({"name": name, "port": port, "protocol": "HTTP"}),
    }
}

fn backend(name: &str) -> Value {
    json!({"name": name, "port": 80})
}

fn target(kind: &str, name: &str) -> Value {
    json!({"group": GATEWAY_API, "kind": kind, "name": name})
}

pub(crate) fn text(documents: &[Value]) -> String {
    documents.iter().map(|document| format!("---\n{document}\n")).collect::<Vec<_>>().concat()
}

/// The pointer to a value's parent, and its key or index there.
pub(crate) fn split(pointer: &str) -> (&str, String) {
    let (parent, last) = pointer.rsplit_once('/').unwrap();
    (parent, last.replace("~1", "/"))
}

pub(crate) fn remove(document: &mut Value, pointer: &str) {
    let (parent, last) = split(pointer);
    match document.pointer_mut(parent).unwrap() {
        Value::Array(items) => drop(items.remove(last.parse().unwrap())),
        object => drop(object.as_object_mut().unwrap().remove(&last)),
    }
}
