//! Host ownership, against a plain oracle: a listed host is served as if only its namespaces had objects.

use portcullis_model::{HostPattern, Listener, ListenerProtocol, Model, Port, Route, TlsServer};
use portcullis_resolution_testing::universe::runner_for;
use portcullis_resolution_testing::{given, invariants};
use portcullis_resolve::{Engine, resolve};
use portcullis_store::Store;
use portcullis_workspace::random;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

const RUNS: u32 = 600;
const LIST: &str = "a.test: a\n*.w.test: b\nx.w.test: a\nboth.test: a, b\nwww.open.test:";
/// Hosts that the list covers, and their namespaces besides the Gateway's.
const LISTED: [(&str, &[&str]); 6] = [
    ("a.test", &["a"]),
    ("x.w.test", &["a"]),
    ("y.w.test", &["b"]),
    ("z.x.w.test", &["b"]),
    ("both.test", &["a", "b"]),
    ("www.open.test", &[]),
];
const HOSTNAMES: [&str; 9] =
    ["", "", "*.test", "*.w.test", "a.test", "x.w.test", "y.w.test", "both.test", "open.test"];

/// The random choices for one object.
#[derive(Clone, Debug)]
struct Choices {
    kind: &'static str,
    namespace: &'static str,
    day: u8,
    hostnames: [&'static str; 2],
    /// Picks among the forms of its kind.
    form: usize,
}

fn choices() -> impl Strategy<Value = Choices> {
    let kinds = ["HTTPRoute", "HTTPRoute", "GRPCRoute", "TLSRoute", "ListenerSet", "Ingress", "Ingress"];
    let hostname = || select(&HOSTNAMES[..]);
    let namespace = select(vec!["default", "a", "a", "b", "evil", "evil", "evil"]);
    (select(kinds.to_vec()), namespace, 1..9_u8, [hostname(), hostname()], 0..60_usize)
        .prop_map(|(kind, namespace, day, hostnames, form)| Choices { kind, namespace, day, hostnames, form })
}

impl Choices {
    fn pick<T: Clone>(&self, options: &[T]) -> T {
        options[self.form % options.len()].clone()
    }

    /// The object with this number, and what it needs.
    fn objects(&self, number: usize) -> Vec<Value> {
        let name = format!("o{number}");
        let mut objects = match self.kind {
            "ListenerSet" => self.listener_set(&name),
            "Ingress" => vec![self.ingress()],
            _ => vec![self.route()],
        };
        if let Some(object) = objects.first_mut() {
            object[self.kind] = json!(format!("{}/{name}", self.namespace));
            object["created"] = json!(format!("2026-01-0{}", self.day));
        }
        objects
    }

    fn route(&self) -> Value {
        let mut hostnames: Vec<&str> = self.hostnames.into_iter().filter(|name| !name.is_empty()).collect();
        hostnames.dedup();
        if self.kind == "TLSRoute" && hostnames.is_empty() {
            hostnames.push("*.test");
        }
        let rules = json!([{"backendRefs": [{"name": self.pick(&["app", "app", "missing"]), "port": 80}]}]);
        json!({"parentRefs": [{"name": "gw", "namespace": "default"}], "hostnames": hostnames, "rules": rules})
    }

    /// Of two sets that serve listed hosts, the older wins a conflict. So only one owner has listeners for unlisted names.
    fn listener_set(&self, name: &str) -> Vec<Value> {
        let hostname = self.hostnames[0];
        let is_possible = match self.namespace {
            "a" => !["*.w.test", "y.w.test"].contains(&hostname),
            "b" => ["*.w.test", "y.w.test", "both.test", "a.test"].contains(&hostname),
            other => other == "evil",
        };
        if !is_possible {
            return Vec::new();
        }
        let tls = json!({"certificateRefs": [{"name": "cert"}]});
        let mut listener = self.pick(&[
            json!({"port": 80, "protocol": "HTTP"}),
            json!({"port": 443, "protocol": "HTTPS", "tls": tls}),
            json!({"port": 444, "protocol": "HTTPS", "tls": tls}),
            json!({"port": 443, "protocol": "TLS", "tls": {"mode": "Passthrough"}}),
        ]);
        listener["name"] = json!("l");
        if self.namespace == "evil" && self.form.is_multiple_of(5) {
            listener = json!({"name": "l", "port": 444, "protocol": "TCP"});
        } else if !hostname.is_empty() {
            listener["hostname"] = json!(hostname);
        }
        let route = json!({
            "HTTPRoute": format!("{}/{name}", self.namespace),
            "parentRefs": [{"kind": "ListenerSet", "name": name}],
            "rules": [{"backendRefs": [{"name": "app", "port": 80}]}],
        });
        vec![json!({"parentRef": {"name": "gw", "namespace": "default"}, "listeners": [listener]}), route]
    }

    fn ingress(&self) -> Value {
        let backend = json!({"service": {"name": "app", "port": {"number": 80}}});
        let paths = json!([{"path": "/", "pathType": "Prefix", "backend": backend}]);
        let mut ingress = json!({"ingressClassName": "nginx", "tls": [{"secretName": "cert"}]});
        ingress["rules"] = json!([{"host": self.hostnames[0], "http": {"paths": paths}}]);
        if self.form.is_multiple_of(4) {
            ingress["defaultBackend"] = backend;
        }
        if let Some((name, value)) = self.annotation() {
            ingress["annotations"] = json!({
                format!("nginx.ingress.kubernetes.io/{name}"): value,
                "nginx.ingress.kubernetes.io/canary-weight": "50",
            });
        }
        ingress
    }

    /// The host-wide annotation of an Ingress. Owners only add names, and only some of their Ingresses do.
    fn annotation(&self) -> Option<(&'static str, &'static str)> {
        if self.namespace != "evil" {
            // The oracle has no list. On these hosts it would serve the Ingress of another owner, also under the aliases.
            if ["a.test", "x.w.test", "y.w.test"].contains(&self.hostnames[0]) {
                return None;
            }
            let alias = Some(("server-alias", "a.test,y.w.test"));
            return self.pick(&[alias, None, None, Some(("from-to-www-redirect", "true")), None]);
        }
        Some(self.pick(&[
            ("server-alias", "a.test,y.w.test"),
            ("from-to-www-redirect", "true"),
            ("canary", "true"),
            ("ssl-passthrough", "true"),
            ("auth-tls-secret", "evil/ca"),
            ("auth-tls-secret", "evil/missing"),
            ("use-regex", "true"),
            ("server-snippet", "deny all;"),
            ("server-alias", "*.test"),
        ]))
    }
}

/// The model of the objects, on a Gateway with or without the list.
fn model(objects: impl Iterator<Item = Value>, has_owners: bool, shares_hosts: bool) -> Model {
    let all = json!({"namespaces": {"from": "All"}});
    let kinds = json!([{"kind": "TLSRoute"}, {"group": "networking.k8s.io", "kind": "Ingress"}]);
    let annotations = if has_owners { json!({"portcullis.dev/host-owners": "owners"}) } else { json!({}) };
    let listeners = json!([
        {"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": all},
        {"name": "wide", "port": 81, "protocol": "HTTP", "hostname": "*.w.test", "allowedRoutes": all},
        {"name": "https", "port": 443, "protocol": "HTTPS", "allowedRoutes": all, "tls": {"certificateRefs": [{"name": "own"}]}},
        {"name": "tls", "port": 8443, "protocol": "TLS", "tls": {"mode": "Passthrough"}, "allowedRoutes": {"namespaces": all["namespaces"], "kinds": kinds}},
    ]);
    let mut given = vec![
        json!({"Gateway": "gw", "annotations": annotations, "allowedListeners": all, "listeners": listeners}),
        json!({"ConfigMap": "owners", "data": {"hosts": LIST}}),
        json!({"ConfigMap": "nginx", "data": {"allow-snippet-annotations": "true", "annotations-risk-level": "Critical"}}),
        json!({"Secret": "own", "certificate": ["gateway.test"]}),
        json!({
            "IngressClass": "nginx", "controller": portcullis_api::ingress::CONTROLLER,
            "annotations": {"portcullis.dev/shared-hosts": shares_hosts.to_string(), "portcullis.dev/config-map": "default/nginx"},
            "parameters": {"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"},
        }),
    ];
    for namespace in ["default", "a", "b", "evil"] {
        given.push(json!({"Service": format!("{namespace}/app"), "ports": [80]}));
        let names = ["*.test", "*.w.test", "*.open.test"];
        given.push(json!({"Secret": format!("{namespace}/cert"), "certificate": names}));
        given.push(json!({"Secret": format!("{namespace}/ca"), "authority": [format!("{namespace}.test")]}));
    }
    given.extend(objects);
    let mut store = Store::new();
    store.apply(given::defaults());
    store.apply(given::changes(&given.into(), &Value::Null, &[]).unwrap());
    let resolved = resolve(&store, &Engine::native_from_files().assuming_bound());
    assert_eq!(invariants::violations(&resolved, &store), [""; 0]);
    Model::clone(&resolved.model)
}

/// The most specific listener for a host among those of some protocols.
fn listener_for<'p>(port: &'p Port, host: &str, protocols: &[&str]) -> Option<&'p Listener> {
    let matching = port.listeners.iter().filter(|one| one.hostname.matches(host));
    let of_protocols = matching.filter(|one| protocols.contains(&one.protocol.as_str()));
    of_protocols.max_by_key(|one| one.hostname.rank()).map(AsRef::as_ref)
}

/// The hostname by which a route competes for a host.
fn matching<'h>(hostnames: &'h [HostPattern], host: &str) -> Option<&'h HostPattern> {
    hostnames.iter().filter(|name| name.matches(host)).max_by_key(|name| name.rank())
}

/// The Secret whose certificate is presented for a host.
fn certificate_for(server: &TlsServer, host: &str) -> String {
    let own = server.host_certificate(&HostPattern::parse(host));
    own.unwrap_or(&server.certificates[0]).origin().to_string()
}

/// The Secret whose certificate the first HTTPS listener for a host presents.
fn presented_certificate(model: &Model, host: &str) -> String {
    let listener = model.ports.values().find_map(|port| listener_for(port, host, &["HTTPS"])).unwrap();
    certificate_for(listener.protocol.tls().unwrap(), host)
}

/// Everything that decides what happens to a host's requests and handshakes, port by port.
fn treatment(model: &Model, host: &str, with_certificates: bool) -> Vec<String> {
    let mut facts = Vec::new();
    for (address, port) in &model.ports {
        for protocols in [&["HTTP"][..], &["HTTPS", "TLS"]] {
            let Some(listener) = listener_for(port, host, protocols) else { continue };
            let mut add =
                |fact: String| facts.push(format!("{} {}: {fact}", address.port, listener.id.declared()));
            if let Some(server) = listener.protocol.tls() {
                let asks =
                    HostPattern::find_in(&server.by_host, host).is_some_and(|tls| tls.clients.is_some());
                add(format!("asks clients: {asks}"));
                if with_certificates {
                    add(certificate_for(server, host));
                }
            }
            for route in listener.routes.iter().chain(&listener.grpc_routes) {
                let Route { origin, hostnames, rules, .. } = &**route;
                let rules: Vec<_> =
                    rules.iter().map(|one| (&one.matches, &one.filters, &one.action)).collect();
                let rules = serde_json::to_string(&rules).unwrap();
                matching(hostnames, host)
                    .into_iter()
                    .for_each(|name| add(format!("{origin} as {name}: {rules}")));
            }
            for route in listener.protocol.l4_routes() {
                matching(&route.hostnames, host)
                    .into_iter()
                    .for_each(|name| add(format!("{} as {name}", route.origin)));
            }
        }
    }
    facts
}

/// The foreign routes that could get a request for a host over an HTTPS connection for another server name.
fn reachable_by_reuse(model: &Model, host: &str, is_permitted: impl Fn(&str) -> bool) -> Vec<String> {
    let listeners = model.ports.values().filter_map(|port| listener_for(port, host, &["HTTPS"]));
    let lists = listeners.filter(|one| one.protocol != ListenerProtocol::Https(None));
    let mut reachable = Vec::new();
    for routes in lists.flat_map(|one| [&one.routes, &one.grpc_routes]) {
        let rank = |route: &Route| matching(&route.hostnames, host).map(HostPattern::rank);
        let refusals = routes.iter().filter(|route| route.origin.kind.starts_with("Listed"));
        let refused_from = refusals.filter_map(|route| rank(route)).max();
        let foreign = routes.iter().filter(|route| !is_permitted(&route.origin.namespace));
        let ahead = foreign.filter(|route| rank(route).is_some() && rank(route) >= refused_from);
        reachable.extend(ahead.map(|route| route.origin.to_string()));
    }
    reachable
}

/// Whether the host's owners serve it with an Ingress for a wildcard that they do not own, while the owner of other listed
/// hosts has an Ingress for the same wildcard. The manual says that only one of the two Ingresses keeps its certificate.
fn shares_a_wider_wildcard(all: &[Choices], host: &str, owners: &[&str]) -> bool {
    let has_ingress = |namespace: &str, name: &str| {
        all.iter().any(|one| one.kind == "Ingress" && one.namespace == namespace && one.hostnames[0] == name)
    };
    // Of these wildcards, the list gives only `*.w.test` to `b`.
    let unowned_wildcards = [("a", "*.test", "b"), ("b", "*.test", "a"), ("a", "*.w.test", "b")];
    unowned_wildcards.into_iter().any(|(namespace, wildcard, rival)| {
        owners == [namespace]
            && HostPattern::parse(wildcard).matches(host)
            && has_ingress(namespace, wildcard)
            && has_ingress(rival, wildcard)
    })
}

/// Whether an owner adds names to a host on which a namespace that is not an owner has an Ingress too. If the
/// class shares hosts, the manual lets that namespace block those names, but not take them.
fn adds_names_to_a_common_host(all: &[Choices], is_permitted: impl Fn(&str) -> bool) -> bool {
    let ingresses = || all.iter().filter(|one| one.kind == "Ingress");
    let mut adding_names =
        ingresses().filter(|one| is_permitted(one.namespace) && one.annotation().is_some());
    adding_names.any(|owner| {
        ingresses().any(|other| !is_permitted(other.namespace) && other.hostnames[0] == owner.hostnames[0])
    })
}

/// Whether a fact of [`treatment`] has a route, backend or certificate of `evil`. An error may name an Ingress of `evil`.
fn involves_evil(fact: &str) -> bool {
    fact.replace(r#""message":"Ingress/evil/"#, "").contains("evil")
}

/// An Ingress for `open.test`, which has no owners. A higher `day` makes it newer.
fn ingress_on_open_host(namespace: &'static str, day: u8, annotations: &[(&str, &str)]) -> Vec<Value> {
    let choices = Choices { kind: "Ingress", namespace, day, hostnames: ["open.test", ""], form: 1 };
    let mut objects = choices.objects(day.into());
    objects[0]["annotations"] = json!({});
    for (name, value) in annotations {
        objects[0]["annotations"][format!("nginx.ingress.kubernetes.io/{name}")] = json!(value);
    }
    objects
}

#[test]
fn the_owner_of_a_wildcard_keeps_its_certificate_and_the_owner_of_a_host_below_it_must_name_that_host() {
    for (older_host, expected) in [("*.w.test", "Secret/default/own"), ("x.w.test", "Secret/a/cert")] {
        let older = Choices { kind: "Ingress", namespace: "a", day: 1, hostnames: [older_host, ""], form: 1 };
        let owner = Choices { namespace: "b", day: 2, hostnames: ["*.w.test", ""], ..older.clone() };
        let model = model([older.objects(0), owner.objects(1)].into_iter().flatten(), true, false);
        assert_eq!(presented_certificate(&model, "y.w.test"), "Secret/b/cert", "{older_host}");
        assert_eq!(presented_certificate(&model, "x.w.test"), expected, "{older_host}");
    }
}

#[test]
fn the_owner_of_a_host_gets_no_request_for_the_passthrough_wildcard_above_it_over_a_reused_connection() {
    let route =
        Choices { kind: "HTTPRoute", namespace: "a", day: 1, hostnames: ["*.w.test", "*.test"], form: 0 };
    let passthrough = Choices { kind: "ListenerSet", namespace: "b", form: 3, ..route.clone() };
    let model = model([route.objects(0), passthrough.objects(1)].into_iter().flatten(), true, false);
    assert_eq!(reachable_by_reuse(&model, "y.w.test", |namespace| namespace != "a"), [""; 0]);
}

#[test]
fn on_a_shared_host_only_a_namespace_that_may_serve_the_www_name_can_redirect_it() {
    for (namespace, is_redirected) in [("default", true), ("a", false)] {
        let plain = ingress_on_open_host("default", 1, &[]);
        let redirecting = ingress_on_open_host(namespace, 2, &[("from-to-www-redirect", "true")]);
        let model = model([plain, redirecting].into_iter().flatten(), true, true);
        let facts = treatment(&model, "www.open.test", false);
        assert_eq!(facts.iter().any(|fact| fact.contains("redirect")), is_redirected, "{namespace}");
    }
}

#[test]
fn a_listed_alias_of_a_shared_host_never_has_the_certificate_of_a_namespace_that_may_not_serve_it() {
    let cases = [("a.test", ("server-alias", "a.test")), ("www.open.test", ("from-to-www-redirect", "true"))];
    for (name, annotation) in cases {
        let older = ingress_on_open_host("b", 1, &[]);
        let owner = ingress_on_open_host("default", 2, &[annotation]);
        let model = model([older, owner].into_iter().flatten(), true, true);
        assert_eq!(presented_certificate(&model, "open.test"), "Secret/b/cert");
        assert_eq!(presented_certificate(&model, name), "Secret/default/cert", "{name}");
    }
}

#[test]
fn a_listed_alias_of_a_shared_host_is_not_served_if_another_namespace_could_take_its_requests() {
    let cases = [
        ("b", &[][..], true),
        ("b", &[("canary", "true"), ("canary-weight", "100")], false),
        ("b", &[("server-snippet", "return 302 https://b.test;")], false),
        ("b", &[("auth-tls-secret", "b/ca")], false),
        ("a", &[("canary", "true"), ("canary-weight", "100")], true),
        ("default", &[("server-snippet", "deny all;")], true),
    ];
    for (namespace, annotations, is_served) in cases {
        let owner = ingress_on_open_host("a", 1, &[("server-alias", "a.test")]);
        let other = ingress_on_open_host(namespace, 2, annotations);
        let model = model([owner, other].into_iter().flatten(), true, true);
        let serves = |host| treatment(&model, host, false).iter().any(|fact| fact.contains("Ingress/a/o1"));
        assert_eq!((serves("open.test"), serves("a.test")), (true, is_served), "{namespace} {annotations:?}");
    }
}

#[test]
fn a_canary_of_another_namespace_gets_the_requests_for_a_shared_host_but_not_for_its_listed_alias() {
    let owner = ingress_on_open_host("a", 1, &[("server-alias", "a.test")]);
    let canary = ingress_on_open_host("evil", 2, &[("canary", "true"), ("canary-weight", "50")]);
    let model = model([owner, canary].into_iter().flatten(), true, true);
    let reaches_canary = |host| treatment(&model, host, false).iter().any(|fact| involves_evil(fact));
    assert_eq!([reaches_canary("open.test"), reaches_canary("a.test")], [true, false]);
}

#[test]
fn a_wildcard_alias_of_a_shared_host_does_not_lead_a_listed_host_to_its_owners_ingress() {
    for (namespace, is_served) in [("default", true), ("b", false)] {
        let owner = ingress_on_open_host("a", 1, &[]);
        let other = ingress_on_open_host(namespace, 2, &[("server-alias", "*.test")]);
        let model = model([owner, other].into_iter().flatten(), true, true);
        let facts = treatment(&model, "a.test", false);
        let has_route = |namespace| facts.iter().any(|fact| fact.contains(&format!("Ingress/{namespace}/")));
        assert_eq!(has_route("a") || has_route("default"), is_served, "{namespace}");
    }
}

#[test]
fn a_listed_host_is_served_as_if_only_its_namespaces_had_objects() {
    let inputs = (prop::collection::vec(choices(), 1..12), any::<bool>());
    let result = runner_for(random::cases(RUNS)).run(&inputs, |(all, shares_hosts)| {
        let objects = |is_kept: &dyn Fn(&str) -> bool| {
            let kept = all.iter().enumerate().filter(|(_, choices)| is_kept(choices.namespace));
            kept.flat_map(|(number, choices)| choices.objects(number)).collect::<Vec<_>>().into_iter()
        };
        let shared = model(objects(&|_| true), true, shares_hosts);
        for (host, namespaces) in LISTED {
            let is_permitted = |namespace: &str| namespace == "default" || namespaces.contains(&namespace);
            // The list itself ends the sharing of settings on a wildcard that covers a listed host.
            let alone = model(objects(&is_permitted), shares_hosts, shares_hosts);
            let with_certificates = !shares_a_wider_wildcard(&all, host, namespaces);
            let [actual, expected] = [&shared, &alone].map(|model| treatment(model, host, with_certificates));
            if shares_hosts && adds_names_to_a_common_host(&all, is_permitted) {
                prop_assert_eq!(actual.iter().find(|fact| involves_evil(fact)), None, "{}", host);
            } else {
                prop_assert_eq!(actual, expected, "{}", host);
            }
            prop_assert_eq!(reachable_by_reuse(&shared, host, is_permitted), [""; 0], "{}", host);
        }
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
}
