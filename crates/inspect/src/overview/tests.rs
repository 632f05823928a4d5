//! Tests of overviews, from manifests and made-up endpoint reports.

use portcullis_testkit::CertificateBuilder;
use serde_json::{Value, json};

use super::*;
use crate::explain::Query;
use crate::offline::sample;
use crate::render::Paint;
use crate::status::status_table;
use crate::trace::RequestQuery;

const HTTP: &str = "{name: http, protocol: HTTP, port: 80}";
const HTTPS: &str = "{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: cert}]}}";

fn route(name: &str, rules: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: {name}}}\n\
         spec: {{parentRefs: [{{name: web}}], rules: [{rules}]}}\n---\n"
    )
}

/// A Service with endpoints from 192.0.2.1 on.
fn service(name: &str, endpoints: usize) -> String {
    let endpoints: Value =
        (1..=endpoints).map(|host| json!({"addresses": [format!("192.0.2.{host}")]})).collect();
    format!(
        "apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{ports: [{{port: 80}}]}}\n---\n\
         apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\naddressType: IPv4\nports: [{{port: 80}}]\n\
         metadata: {{name: {name}, labels: {{kubernetes.io/service-name: {name}}}}}\nendpoints: {endpoints}\n---\n"
    )
}

/// A Gateway whose route `shop` leads to the Service `shop`.
fn shop(listeners: &str, endpoints: usize) -> String {
    sample::gateway(listeners)
        + &route("shop", "{backendRefs: [{name: shop, port: 80}]}")
        + &service("shop", endpoints)
}

/// The Secret `cert`, which expires on 20 March 2030.
fn secret() -> String {
    CertificateBuilder::new(&["a.test"])
        .not_before(2020, 1, 1)
        .not_after(2030, 3, 20)
        .self_signed()
        .secret("cert")
}

fn object(kind: &str, name: &str) -> Origin {
    Origin { kind: kind.into(), namespace: "default".into(), name: name.into() }
}

fn day(date: &str) -> Timestamp {
    format!("{date}T12:00:00Z").parse().unwrap()
}

fn overview(manifests: &str, live: Option<EndpointsReport>, now: Timestamp) -> Overview {
    let snapshot = Arc::new(Offline::of(manifests).0.snapshot());
    Overview::new(Arc::new(Configuration::new(snapshot, now)), live, &[], now)
}

fn codes(overview: &Overview) -> Vec<&'static str> {
    overview.problems.iter().map(|problem| problem.code).collect()
}

/// The report of the Service `shop`, with these further fields for its endpoints.
fn report(fields: &[Value]) -> EndpointsReport {
    let endpoints = fields.iter().zip(1..).map(|(fields, host)| {
        let mut endpoint = json!({"address": format!("192.0.2.{host}:80"), "state": "ready", "used": true});
        endpoint.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        endpoint
    });
    let backend = json!({"kind": "Service", "namespace": "default", "name": "shop", "port": 80, "protocol": "TCP",
        "endpoints": endpoints.collect::<Value>()});
    serde_json::from_value(json!({"backends": [backend]})).unwrap()
}

#[test]
fn a_backend_is_down_when_no_endpoint_is_healthy() {
    let (ready, refusing) = (json!({}), json!({"consecutiveFailures": 2}));
    let (ejected, unhealthy) = (json!({"ejectedForSeconds": 9}), json!({"unhealthy": true}));
    for (endpoints, health, problem) in [
        (vec![ready.clone(), json!({"slowStart": true})], Health::Healthy, None),
        (vec![], Health::Failing, Some(("PC0730", "has no ready endpoints"))),
        (
            vec![refusing.clone()],
            Health::Failing,
            Some(("PC0730", "has no healthy endpoint: 192.0.2.1:80 is failing")),
        ),
        (
            vec![ejected.clone(), unhealthy, refusing.clone(), refusing],
            Health::Failing,
            Some((
                "PC0730",
                "has no healthy endpoint: 192.0.2.1:80 is ejected, 192.0.2.2:80 does not pass its health check, 192.0.2.3:80 is failing, and 1 more",
            )),
        ),
        (
            vec![ready, ejected],
            Health::Degraded,
            Some(("PC0731", "has lost 1 of 2 endpoints: 192.0.2.2:80 is ejected")),
        ),
        (
            vec![json!({"consecutiveFailures": 2, "secondsSinceFailure": 59})],
            Health::Failing,
            Some(("PC0730", "has no healthy endpoint: 192.0.2.1:80 is failing")),
        ),
        (
            vec![json!({"consecutiveFailures": 2, "secondsSinceFailure": 60})],
            Health::Degraded,
            Some(("PC0732", "has had no request since it failed: 192.0.2.1:80 is unknown")),
        ),
    ] {
        let overview = overview(&shop(HTTP, endpoints.len()), Some(report(&endpoints)), day("2030-01-01"));
        let found: Vec<_> =
            overview.problems.iter().map(|problem| (problem.code, problem.message.clone())).collect();
        let expected = problem.map(|(code, verdict)| {
            (code, format!("Service/default/shop:80 {verdict}; HTTPRoute/default/shop uses it"))
        });
        assert_eq!(found, Vec::from_iter(expected));
        assert_eq!([overview.backends[0].health, overview.health(&object("HTTPRoute", "shop"))], [health; 2]);
    }
}

#[test]
fn the_status_table_gives_a_route_the_health_of_its_backends() {
    let (ready, refusing) = (json!({}), json!({"consecutiveFailures": 2}));
    let forwards = "HTTPRoute/default/shop   rule 0 forwards to Service/default/shop:80, which";
    for (endpoints, expected) in [
        (vec![ready.clone()], "Healthy   HTTPRoute/default/shop   Gateway".to_owned()),
        (vec![ready, refusing.clone()], format!("Degraded  {forwards} has failing endpoints\n")),
        (vec![refusing], format!("Failing   {forwards} is down\n")),
    ] {
        let overview = overview(&shop(HTTP, endpoints.len()), Some(report(&endpoints)), day("2030-01-01"));
        let items =
            portcullis_controller_core::conditions::snapshot(&overview.configuration.snapshot.resolved);
        let table = status_table(&items, &overview, Paint::PLAIN);
        assert!(table.contains(&expected), "{table}");
    }
}

#[test]
fn a_listener_has_no_valid_certificate_once_its_last_has_expired() {
    let later = CertificateBuilder::new(&["b.test"]).not_after(2030, 3, 25).self_signed().secret("later");
    let listener = HTTPS.replace("{name: cert}", "{name: cert}, {name: later}");
    let (offline, _) = Offline::of(&(shop(&listener, 1) + &secret() + "---\n" + &later));
    let model = &offline.resolver.resolved().model;
    let error = "error[PC0713] Gateway/default/web spec.listeners: listener https has no valid certificate";
    for (date, expected) in [("2030-03-19", &[][..]), ("2030-03-21", &[]), ("2030-03-26", &[error])] {
        let found = crate::lint::listeners_without_valid_certificate(model, day(date).as_second());
        assert_eq!(found.iter().map(ToString::to_string).collect::<Vec<_>>(), expected, "{date}");
    }
}

#[test]
fn a_backend_with_weight_0_needs_no_endpoints() {
    let rule = "{backendRefs: [{name: shop, port: 80}, {name: canary, port: 80, weight: 0}]}";
    let manifests =
        sample::gateway(HTTP) + &route("shop", rule) + &service("shop", 1) + &service("canary", 0);
    let overview = overview(&manifests, None, day("2030-01-01"));
    assert_eq!(overview.problems, []);
    assert_eq!(overview.health(&object("HTTPRoute", "shop")), Health::Healthy);
}

#[test]
fn a_certificate_degrades_its_gateway_as_it_expires() {
    let manifests = shop(HTTPS, 1) + &secret();
    let first = overview(&manifests, None, day("2030-01-01")).configuration;
    for (date, health, expected) in [
        ("2030-03-01", Health::Healthy, &[][..]),
        ("2030-03-10", Health::Degraded, &["PC0711"]),
        ("2030-03-21", Health::Failing, &["PC0710"]),
    ] {
        let overview = overview(&manifests, None, day(date));
        assert_eq!(codes(&overview), expected);
        let (certificate, listener) = (&overview.certificates[0], &overview.gateways[0].listeners[0]);
        assert_eq!(
            [certificate.health, listener.health, overview.health(&object("Gateway", "web"))],
            [health; 3]
        );
        assert_eq!(certificate.names, ["a.test"]);
        assert_eq!(first.is_current(&first.snapshot, day(date)), health == Health::Healthy, "{date}");
    }
}

#[test]
fn the_status_table_marks_the_users_of_a_certificate_and_hints_only_at_what_it_shows() {
    let set = format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: ListenerSet\nmetadata: {{name: set}}\n\
         spec: {{parentRef: {{name: web}}, listeners: [{HTTPS}]}}\n---\n"
    );
    // Also shadowed (PC0701), which its row hides.
    let typo = route("typo", "{backendRefs: [{name: shpo, port: 80}]}");
    let manifests = shop(HTTP, 1) + &set + &typo + &secret();
    for (date, state, code, verb) in
        [("2030-03-10", "Degraded", "PC0711", "expires"), ("2030-03-21", "Failing ", "PC0710", "expired")]
    {
        let overview = overview(&manifests, None, day(date));
        let items =
            portcullis_controller_core::conditions::snapshot(&overview.configuration.snapshot.resolved);
        let table = status_table(&items, &overview, Paint::PLAIN);
        let details =
            format!("{code} listener https serves Secret/default/cert, which {verb} at 2030-03-20T00:00:00Z");
        for user in ["Gateway/default/web", "ListenerSet/default/set"] {
            assert!(table.contains(&format!("\n{state}  {user:<23}  {details}\n")), "{table}");
        }
        let mut hints: Vec<&str> =
            table.lines().filter(|line| line.starts_with("PC")).map(|line| &line[..6]).collect();
        hints.sort_unstable();
        assert!(codes(&overview).contains(&"PC0701"));
        assert_eq!(hints, ["PC0501", code], "{table}");
    }
}

#[test]
fn a_short_lived_acme_certificate_is_healthy_until_it_expires() {
    let issued =
        CertificateBuilder::new(&["a.test"]).not_before(2030, 3, 14).not_after(2030, 3, 20).self_signed();
    let (chain, key) = (&issued.certificate, &issued.key);
    let certificate =
        portcullis_model::Certificate::parse(object("ACME", "a.test"), chain.as_bytes(), key.as_bytes())
            .unwrap();
    let health = ["2030-03-19", "2030-03-21"].map(|date| certificates::health(&certificate, day(date)));
    assert_eq!(health, [Health::Healthy, Health::Failing]);
}

#[test]
fn outages_come_before_errors_and_those_before_warnings() {
    let shadowed = route("twin", "{backendRefs: [{name: shop, port: 80}]}");
    let dangling = route("typo", "{matches: [{path: {value: /t}}], backendRefs: [{name: shpo, port: 80}]}");
    let overview = overview(&(shop(HTTPS, 0) + &shadowed + &dangling + &secret()), None, day("2031-01-01"));
    assert_eq!(codes(&overview), ["PC0710", "PC0730", "PC0501", "PC0701"]);
    assert!(overview.problems.iter().all(|problem| problem.position.is_some() && !problem.hint.is_empty()));
}

#[test]
fn routes_show_their_rules_and_policies_but_no_secrets() {
    let rules = "{name: cart, matches: [{path: {value: /cart}, method: GET}], backendRefs: [{name: shop, port: 80}], \
                 filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: key, value: hunter2}]}}]}, \
                 {filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}";
    let policy = "apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: BackendTrafficPolicy\nmetadata: {name: slow}\nspec:\n  \
                  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]\n  \
                  timeout: {http: {requestTimeout: 9s}}\n";
    let manifests =
        sample::gateway(&format!("{HTTP}, {HTTPS}")) + &route("shop", rules) + &service("shop", 1) + policy;
    let overview =
        overview(&manifests, Some(report(&[json!({"consecutiveFailures": 1})])), day("2030-01-01"));

    let listeners =
        overview.gateways[0].listeners.iter().map(|listener| (&*listener.id.name, listener.health));
    assert_eq!(listeners.collect::<Vec<_>>(), [("http", Health::Healthy), ("https", Health::Failing)]);
    let route = overview.route(&object("HTTPRoute", "shop")).unwrap();
    let backend = BackendId { object: object("Service", "shop"), port: Some(80) };
    assert_eq!(*overview.backend(&backend).unwrap().routes, [object("HTTPRoute", "shop")]);
    assert_eq!(route.rules[0].matches, ["path prefix /cart, method GET"]);
    assert_eq!(
        route.rules[0].action,
        RuleAction::Forward(vec![BackendShare { backend, weight: 1, error: None }])
    );
    assert_eq!(route.rules[1].action, RuleAction::Redirect { status: 302 });
    let field = &route.policies[0].fields[0];
    assert_eq!((&*field.path, &*field.value), ("timeout.http.requestTimeout", "\"9s\""));
    assert!(!format!("{overview:?}").contains("hunter2"));

    let explained = overview.explain(&Query::Request(RequestQuery::new("GET", "a.test/cart", &[]).unwrap()));
    assert_eq!(explained.http().unwrap().backends[0].endpoints[0].consecutive_failures, Some(1));
}

#[test]
fn a_rate_limit_and_a_csrf_check_name_their_policies() {
    let policy = |kind: &str, name: &str, target: &str, fields: &str| {
        format!(
            "apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\n\
             spec: {{targetRefs: [{{group: gateway.networking.k8s.io, {target}}}], {fields}}}\n---\n"
        )
    };
    let (gateway, route) = ("kind: Gateway, name: web", "kind: HTTPRoute, name: shop");
    let limit = "rateLimit: {local: {rules: [{limit: {requests: 1, unit: Second}}]}}";
    let timeout = "mergeType: StrategicMerge, timeout: {http: {requestTimeout: 9s}}";
    let manifests = shop(HTTP, 1)
        + &policy("BackendTrafficPolicy", "limit", gateway, limit)
        + &policy("BackendTrafficPolicy", "slow", route, timeout)
        + &policy("SecurityPolicy", "csrf", route, "csrf: {}");
    assert_eq!(
        overview(&manifests, None, day("2030-01-01")).routes[0].protection,
        ProtectionSummary {
            kinds: [("CSRF check", 1), ("rate limit", 1)].into(),
            rules: 1,
            guards: [object("BackendTrafficPolicy", "limit"), object("SecurityPolicy", "csrf")].into(),
        }
    );
}

#[test]
fn fleets_are_summarized_and_linted_too() {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    std::fs::write(file.path(), shop(HTTP, 1) + &route("twin", "{backendRefs: [{name: shop, port: 80}]}"))
        .unwrap();
    let engine = Engine::native_fleets(portcullis_model::UpstreamScope::Anywhere);
    let offline = Offline::for_engine(
        engine,
        portcullis_files::load(&[file.path().to_owned()]),
        ServingOptions::default(),
    );
    let overview = Overview::of_offline(&offline);
    assert_eq!((overview.mode, codes(&overview)), (Mode::Fleets, vec!["PC0701"]));
    assert_eq!(overview.routes.iter().map(|route| route.listeners.len()).collect::<Vec<_>>(), [1, 1]);
}

#[test]
fn a_gateway_without_its_class_is_an_outage_from_files() {
    let without_class = sample::gateway(HTTP).split_once("---\n").unwrap().1.to_owned();
    let overview = overview(&without_class, None, day("2030-01-01"));
    let problems: Vec<_> = overview.problems.iter().map(|problem| (problem.code, problem.health)).collect();
    assert_eq!(problems, [("PC0303", Health::Failing)]);
}

#[test]
fn a_route_fails_with_the_picker_that_its_pool_needs() {
    let route = ObjectKey::new(portcullis_api::Kind::HttpRoute, "default", "r");
    let reason = "rule 0 forwards to InferencePool/default/pool, whose endpoint picker is down";
    let skipped = "its filters call Service/default/picker:9002, which is not healthy";
    for (failure_mode, expected) in [
        ("FailClose", Some((Health::Failing, reason.to_owned()))),
        ("FailOpen", Some((Health::Degraded, skipped.to_owned()))),
    ] {
        let manifests = sample::pool().replace("service-name: picker", "a: b");
        let (offline, _) = Offline::of(&manifests.replace("FailClose", failure_mode));
        assert_eq!(Overview::of_offline(&offline).worst_rule(&route), expected, "{failure_mode}");
    }
}

#[test]
fn a_short_lived_certificate_gets_its_warning_in_its_last_quarter() {
    let certificate = CertificateBuilder::new(&["a.test"]).not_before(2030, 3, 1).not_after(2030, 3, 7);
    let manifests = shop(HTTPS, 1) + &certificate.self_signed().secret("cert");
    for (date, expected) in [("2030-03-01", &[][..]), ("2030-03-04", &[]), ("2030-03-06", &["PC0711"])] {
        let overview = overview(&manifests, None, day(date));
        assert_eq!(codes(&overview), expected, "{date}");
        assert_eq!(overview.certificates[0].health == Health::Healthy, expected.is_empty());
    }
}

#[test]
fn another_installations_gateway_is_no_problem_and_a_missing_class_or_parent_is() {
    let foreign = shop(HTTP, 1).replace("portcullis.dev/gateway-controller", "example.com/other");
    for (manifests, expected) in [
        (foreign.replace("gatewayClassName: portcullis", "gatewayClassName: typo"), &["PC0303"][..]),
        (foreign.replace("[{name: web}]", "[{name: typo}]"), &["PC0404"]),
        (foreign.replace("name: shop, port", "name: absent, port"), &[]),
        (
            foreign
                .replace("name: shop, port", "name: absent, port")
                .replace("[{name: web}]", "[{name: web}, {name: typo}]"),
            &["PC0501", "PC0404"],
        ),
        (foreign, &[]),
    ] {
        let loaded = portcullis_files::read("-".as_ref(), manifests.as_bytes());
        let engine = |_: &_| Engine::native_fleets(portcullis_model::UpstreamScope::default());
        let offline = Offline::from_loaded(loaded, ServingOptions::default(), engine);
        assert_eq!(codes(&Overview::of_offline(&offline)), expected);
    }
}
