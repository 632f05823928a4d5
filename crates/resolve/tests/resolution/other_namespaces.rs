//! Objects that a namespace other than the Gateway's adds never change the protections on another namespace's rules, and
//! never close those rules. They can only take the paths that they name.

use std::sync::Arc;

use portcullis_api::ingress::{ANNOTATION_PREFIX, CONFIG_MAP_ANNOTATION, CONTROLLER};
use portcullis_model::{
    Action, Filter, HeaderName, HeaderValue, HostPattern, ListenerProtocol, Model, PathSource, Rule,
};
use portcullis_resolution_testing::given;
use portcullis_resolve::{Engine, resolve};
use portcullis_routing::{PortTable, Request};
use portcullis_store::Store;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Map, Value, json};

const SHOP: &str = "shop.x.test";
const ALIAS: &str = "alias.x.test";
const PATHS: [&str; 9] = ["/", "/a", "/a/x.php", "/admin", "/api/1", "/API/1", "/b", "/team/1", "/x.php"];

/// A path, with the plain prefix that takes at least the same requests from other namespaces, if there is any.
type Path = (&'static str, Option<&'static str>);

const INGRESS_PATHS: [Path; 9] = [
    ("/", Some("/")),
    ("/a", Some("/a")),
    ("/admin", Some("/admin")),
    ("/api/[0-9]+", Some("/api/[0-9]+")),
    ("/(.*)", Some("/")),
    ("/[a-z]+", Some("/")),
    ("/(?!api).*", None),
    ("/team/(?!x)", Some("/team/")),
    ("/.well-known/acme-challenge/t", Some("/.well-known/acme-challenge/t")),
];

const ANNOTATIONS: [(&str, &str); 14] = [
    ("app-root", "/a"),
    ("auth-tls-secret", "ca"),
    ("auth-tls-secret", "missing"),
    ("canary", "true"),
    ("canary-weight", "100"),
    ("proxy-body-size", "8m"),
    ("server-snipet", "deny all;"),
    ("server-snippet", "allow 10.0.0.0/8; deny all;"),
    ("server-snippet", "return 418;"),
    ("server-snippet", r"location ~ \.php { deny all; }"),
    ("server-snippet", "location /admin { deny all; }"),
    ("use-regex", "true"),
    ("whitelist-source-range", "10.0.0.0/8"),
    ("whitelist-source-range", "10.1.0.0/16"),
];

#[derive(Clone, Debug)]
struct Object {
    created: &'static str,
    host: &'static str,
    kind: ObjectKind,
}

#[derive(Clone, Debug)]
enum ObjectKind {
    Ingress {
        paths: Vec<Path>,
        annotations: Vec<(&'static str, &'static str)>,
        has_alias: bool,
        has_tls: bool,
    },
    /// Its matches, each with whether it is valid.
    Route { matches: Vec<(Value, bool)>, is_protected: bool },
}

fn arb_object(hosts: &'static [&'static str]) -> impl Strategy<Value = Object> {
    let ingress =
        (vec(select(&INGRESS_PATHS[..]), 1..3), vec(select(&ANNOTATIONS[..]), 0..3), any::<(bool, bool)>());
    let ingress = ingress.prop_map(|(paths, annotations, (has_alias, has_tls))| ObjectKind::Ingress {
        paths,
        annotations,
        has_alias,
        has_tls,
    });
    let bad_header = json!([{"type": "RegularExpression", "name": "x", "value": "("}]);
    let matches = vec![
        (json!({"path": {"value": "/"}}), true),
        (json!({"path": {"value": "/api"}}), true),
        (json!({"path": {"type": "Exact", "value": "/b"}}), true),
        (json!({"path": {"type": "RegularExpression", "value": "(?i)/admin("}}), false),
        (json!({"path": {"value": "/api"}, "headers": bad_header}), false),
    ];
    let route = (vec(select(matches), 1..3), any::<bool>());
    let route = route.prop_map(|(matches, is_protected)| ObjectKind::Route { matches, is_protected });
    let created = select(&["2020-01-01", "2021-01-01", "2022-01-01"][..]);
    (created, select(hosts), prop_oneof![2 => ingress, 1 => route]).prop_map(|(created, host, kind)| Object {
        created,
        host,
        kind,
    })
}

impl Object {
    fn given(&self, name: &str, alias: &str) -> Vec<Value> {
        match &self.kind {
            ObjectKind::Ingress { paths, annotations, has_alias, has_tls } => {
                let alias = has_alias.then_some(("server-alias", alias));
                let prefixed = |(name, value)| (format!("{ANNOTATION_PREFIX}{name}"), json!(value));
                let annotations: Map<_, _> = annotations.iter().copied().chain(alias).map(prefixed).collect();
                let backend = json!({"service": {"name": "app", "port": {"number": 80}}});
                let path = |(path, _): &Path| json!({"path": path, "pathType": "ImplementationSpecific", "backend": backend});
                let rules = json!([{"host": self.host, "http": {"paths": paths.iter().map(path).collect::<Vec<_>>()}}]);
                let tls = if *has_tls { json!([{"secretName": "site"}]) } else { json!([]) };
                vec![json!({
                    "Ingress": name, "created": self.created, "ingressClassName": "c", "annotations": annotations,
                    "rules": rules, "tls": tls,
                })]
            }
            ObjectKind::Route { matches, is_protected } => {
                let rule = |(matched, _): &(Value, bool)| json!({"matches": [matched], "backendRefs": [{"name": "app", "port": 80}]});
                let mut rules: Vec<_> = matches.iter().map(rule).collect();
                if *is_protected {
                    let service =
                        json!({"protocol": "HTTP", "backendRef": {"name": "app", "port": 80}, "http": {}});
                    let filters = json!([{"type": "ExternalAuth", "externalAuth": service}]);
                    rules.iter_mut().for_each(|rule| rule["filters"] = filters.clone());
                }
                let parents = json!([{"name": "gw", "namespace": "default"}]);
                vec![json!({
                    "HTTPRoute": name, "created": self.created, "parentRefs": parents, "hostnames": [self.host], "rules": rules,
                })]
            }
        }
    }

    /// The same object with nothing but the paths that it names, and this value of `use-regex`.
    fn plain(&self, use_regex: &'static str) -> Object {
        let kind = match &self.kind {
            ObjectKind::Ingress { paths, .. } => ObjectKind::Ingress {
                paths: paths.iter().map(|(_, plain)| (plain.unwrap_or("/none"), None)).collect(),
                annotations: vec![("use-regex", use_regex)],
                has_alias: false,
                has_tls: false,
            },
            ObjectKind::Route { matches, .. } => {
                let mut matches: Vec<_> = matches.iter().filter(|(_, is_valid)| *is_valid).cloned().collect();
                matches.push((json!({"path": {"value": "/none"}}), true));
                ObjectKind::Route { matches, is_protected: false }
            }
        };
        Object { kind, ..*self }
    }

    fn has_annotation(&self, name: &str) -> bool {
        matches!(&self.kind, ObjectKind::Ingress { annotations, .. } if annotations.iter().any(|(other, _)| *other == name))
    }
}

fn model_of(shop: &[Object], team: &[Object]) -> Arc<Model> {
    let all = json!({"namespaces": {"from": "All"}});
    let parameters = json!({"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"});
    let mut objects = vec![
        json!({"Gateway": "gw", "listeners": [
            {"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": all},
            {"name": "https", "port": 443, "protocol": "HTTPS", "allowedRoutes": all, "tls": {"certificateRefs": [{"name": "cert"}]}},
        ]}),
        json!({"Secret": "cert", "certificate": ["*.x.test"]}),
        json!({"ConfigMap": "nginx", "data": {"allow-snippet-annotations": "true"}}),
        json!({"IngressClass": "c", "controller": CONTROLLER, "parameters": parameters, "annotations": {CONFIG_MAP_ANNOTATION: "default/nginx"}}),
    ];
    for (namespace, own, alias) in [("shop", shop, ALIAS), ("rival", team, SHOP)] {
        objects.push(
            json!({"Service": format!("{namespace}/app"), "ports": [80], "endpoints": ["10.1.0.1:8080"]}),
        );
        objects
            .push(json!({"Secret": format!("{namespace}/ca"), "authority": [format!("{namespace}.test")]}));
        objects.push(json!({"Secret": format!("{namespace}/site"), "certificate": ["*.x.test"]}));
        objects.extend(
            own.iter()
                .enumerate()
                .flat_map(|(index, one)| one.given(&format!("{namespace}/o{index}"), alias)),
        );
    }
    let mut store = Store::new();
    store.apply(
        given::defaults().into_iter().chain(given::changes(&objects.into(), &Value::Null, &[]).unwrap()),
    );
    resolve(&store, &Engine::native_from_files().assuming_bound()).model
}

/// What a request meets.
#[derive(Clone, Debug, PartialEq)]
struct Treatment {
    rule: Rule,
    /// The namespace of the CA that validates clients for it.
    client_ca: Option<String>,
    /// The namespace of the host's own certificate.
    certificate: Option<String>,
}

impl Treatment {
    fn is_of(&self, namespace: &str) -> bool {
        *self.rule.id.route.namespace == *namespace
    }

    /// Whether the rule is a path or a route's that works, and not a location or the host's 404.
    fn is_path(&self) -> bool {
        let is_named = self.rule.path_rank().is_none_or(|rank| matches!(rank.source, PathSource::Path(_)));
        is_named && !matches!(self.rule.action, Action::Fail(_))
    }
}

/// The treatment of each sample request, in a fixed order.
fn treatments(model: &Model) -> Vec<(String, Option<Treatment>)> {
    let mut all = Vec::new();
    for port in model.ports.values() {
        let tables = PortTable::build(port, |_, _, _| ());
        let table = tables.listeners()[0];
        let server = match &table.listener().protocol {
            ListenerProtocol::Https(server) => server.as_ref(),
            _ => None,
        };
        for (host, path) in [SHOP, ALIAS].into_iter().flat_map(|host| PATHS.map(|path| (host, path))) {
            let no_headers: &[(HeaderName, HeaderValue)] = &[];
            let tls = server.and_then(|server| server.by_host.get(&HostPattern::parse(host)));
            let treatment = table.lookup(&Request::new(host, path, "", "GET", no_headers)).map(|found| {
                let mut rule = Rule::clone(found.entry().rule());
                // These say where it stands among the others.
                rule.id.index = 0;
                Arc::make_mut(rule.options.get_or_insert_default()).catch_all = None;
                let checks_clients =
                    rule.filters.iter().any(|filter| matches!(filter, Filter::ClientCertificate(_)));
                let clients = tls.and_then(|tls| tls.clients.as_ref()).filter(|_| checks_clients);
                let client_ca = clients.and_then(|clients| clients.authorities.origins().next());
                let certificate = tls.and_then(|tls| tls.certificate.as_ref());
                Treatment {
                    client_ca: client_ca.map(|secret| secret.namespace.to_string()),
                    certificate: certificate.map(|certificate| certificate.origin().namespace.to_string()),
                    rule,
                }
            });
            all.push((format!("{} {host}{path}", table.listener().id.name), treatment));
        }
    }
    all
}

fn check(shop: &[Object], rival: &[Object]) -> Result<(), TestCaseError> {
    let [before, after] = [&[], rival].map(|rival| treatments(&model_of(shop, rival)));
    // An expression matches more than a prefix of the same text, but loses a tie with one.
    let with_plain = ["true", "false"].map(|use_regex| {
        let plain: Vec<Object> = rival.iter().map(|one| one.plain(use_regex)).collect();
        treatments(&model_of(shop, &plain))
    });
    // A handshake has one certificate and one set of CAs. A rival may get them if it has the host first, or the alias.
    let first = shop.iter().map(|one| one.created).max();
    let comes_first = |one: &&Object| one.host == ALIAS || (one.host == SHOP && Some(one.created) <= first);
    let may_take_certificate = rival.iter().any(|one| comes_first(&one));
    let may_take_client_ca =
        rival.iter().filter(comes_first).any(|one| one.has_annotation("auth-tls-secret"));
    for (index, ((request, before), (_, after))) in before.iter().zip(&after).enumerate() {
        let Some(before) = before else { continue };
        let Some(after) = after else { return Err(TestCaseError::fail(format!("{request} has no rule"))) };
        if after.is_of("rival") {
            let mut plain = with_plain.iter().filter_map(|all| all[index].1.as_ref());
            let is_named = plain.any(|plain| plain.is_of("rival"));
            prop_assert!(is_named || !before.is_path(), "{request} is taken by {:?}", after.rule);
            continue;
        }
        if may_take_client_ca && shop.iter().any(|one| one.has_annotation("auth-tls-secret")) {
            let is_closed =
                matches!(after.rule.action, Action::Fail(_)) || after.client_ca.as_deref() == Some("rival");
            prop_assert!(is_closed || after.rule == before.rule, "{request} has {:?}", after.rule);
            continue;
        }
        prop_assert_eq!((&after.rule, &after.client_ca), (&before.rule, &before.client_ca), "{}", request);
        if !may_take_certificate && before.is_path() {
            prop_assert_eq!(&after.certificate, &before.certificate, "{}", request);
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn another_namespace_changes_no_protection_and_closes_no_rule(
        shop in vec(arb_object(&[SHOP]), 1..4),
        rival in vec(arb_object(&[SHOP, SHOP, ALIAS, "rival.x.test"]), 1..4),
    ) {
        check(&shop, &rival)?;
    }
}
