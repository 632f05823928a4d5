//! The encoded resources grow linearly with the number of routes and listeners. `--nocapture` prints the figures of
//! `docs/internals/envoy-translation.md`.

use portcullis_model::{
    CaBundle, CaSet, ClientMode, ClientValidation, Cors, Filter, HeaderMatch, HeaderName, ListOrWildcard,
    Origins, Pattern, QueryMatch, TlsServer, ValueMatch,
};

// The fixtures (`model`, `route`, `listener`, `address`) take a number that selects the Gateway, port and Service.
use super::*;
use crate::over_limit::rules_over_limit;

/// A route for a hostname, with one rule that `change` may modify.
fn route_for(number: u16, hostname: &str, change: impl FnOnce(&mut Rule)) -> Arc<Route> {
    let template = route(1, &format!("/p{number}"));
    let origin = origin("HTTPRoute", number);
    let mut rule = Rule {
        id: RuleId { route: origin.clone(), index: 0, name: None },
        ..Rule::clone(&template.rules[0])
    };
    change(&mut rule);
    let hostnames = vec![HostPattern::parse(hostname)];
    Arc::new(Route { origin, age: Age::UNKNOWN, hostnames, rules: vec![Arc::new(rule)] })
}

fn with_listeners(listeners: impl Iterator<Item = Listener>) -> Model {
    let port = Port { listeners: listeners.map(Arc::new).collect() };
    Model { ports: [(address(1), port.into())].into(), ..model() }
}

fn with_routes(count: u16, route: impl Fn(u16) -> Arc<Route>) -> Model {
    let routes = (0..count).map(route).collect();
    with_listeners([Listener { routes, ..Listener::clone(&listener(1, "/")) }].into_iter())
}

/// Every tenth route is for the wildcard, and each of the others for a hostname that it covers.
fn below_wildcard(number: u16) -> String {
    if number.is_multiple_of(10) { "*.example.com".to_owned() } else { format!("h{number}.example.com") }
}

fn with_cors(rule: &mut Rule) {
    rule.filters.push(Filter::Cors(Cors {
        origins: Origins::Any,
        credentials: false,
        methods: ListOrWildcard::All,
        request_headers: ListOrWildcard::All,
        exposed_headers: ListOrWildcard::All,
        max_age: Some(5),
    }));
}

fn with_query(rule: &mut Rule, pattern: &str) {
    let value = ValueMatch::Regex(Pattern::new(pattern).unwrap());
    rule.matches[0].query.push(QueryMatch { name: "q".into(), value });
}

fn bytes(model: Model) -> usize {
    let mut translator = Translator::new(Settings::default());
    let snapshot = translator.update(&Arc::new(model));
    ResourceType::ENVOY.iter().flat_map(|kind| snapshot.of(*kind)).map(|one| one.body.value.len()).sum()
}

/// Asserts that an object costs at most `budget` bytes, in models of 100 to 10,000 objects.
fn assert_linear(shape: &str, budget: usize, model: impl Fn(u16) -> Model) {
    for count in [100, 1_000, 10_000] {
        let bytes = bytes(model(count));
        println!("{shape}: {count}: {bytes} bytes");
        assert!(bytes <= budget * usize::from(count), "{shape}: {bytes} bytes for {count}");
    }
}

#[test]
fn hostnames_below_a_wildcard_do_not_multiply_its_routes() {
    assert_linear("wildcard", 2_000, |count| {
        with_routes(count, |n| route_for(n, &below_wildcard(n), |_| {}))
    });
}

/// Tenants with a wildcard and hostnames each, below routes without a hostname.
#[test]
fn nested_wildcards_do_not_multiply_routes() {
    let hostname = |number: u16, tenant: u16| match number % 4 {
        0 => String::new(),
        1 => format!("*.t{tenant}.example.com"),
        _ => format!("h{number}.t{tenant}.example.com"),
    };
    assert_linear("nested", 2_000, |count| {
        with_routes(count, |n| route_for(n, &hostname(n, n / 4 % count.isqrt()), |_| {}))
    });
}

/// Uses the pattern common in ingress-nginx manifests, with an end anchor in the middle.
#[test]
#[ignore = "computes for a long time"]
fn regular_expressions_of_a_wildcard_are_not_multiplied() {
    let regex = |rule: &mut Rule| {
        let pattern = format!("/p{}(/|$)(.*)", rule.id.route.name);
        rule.matches[0].path = PathMatch::Regex(Pattern::new(&pattern).unwrap());
    };
    let route = |n: u16| {
        route_for(n, &below_wildcard(n), |rule| {
            if n.is_multiple_of(10) {
                regex(rule);
            }
        })
    };
    assert_linear("regular expressions", 2_000, |count| with_routes(count, route));
}

/// Each match without CORS may pass a preflight on to any later one.
#[test]
#[ignore = "computes for a long time"]
fn cors_does_not_multiply_matches() {
    let by_header = |number: u16, rule: &mut Rule| {
        let value = ValueMatch::Exact(number.to_string().into());
        rule.matches[0].path = PathMatch::Prefix("".into());
        rule.matches[0].headers.push(HeaderMatch { name: HeaderName::new("x-tenant").unwrap(), value });
        if number.is_multiple_of(10) {
            with_cors(rule);
        }
    };
    assert_linear("CORS, one host", 10_000, |count| {
        with_routes(count, |n| route_for(n, "a.example.com", |rule| by_header(n, rule)))
    });
    assert_linear("CORS, wildcard", 8_000, |count| {
        with_routes(count, |n| route_for(n, &below_wildcard(n), |rule| by_header(n, rule)))
    });
}

fn https_listeners(count: u16, clients: Option<Arc<ClientValidation>>) -> Model {
    let server = TlsServer {
        by_host: Arc::default(),
        certificates: vec![certificate(1)],
        options: TlsOptions::default(),
        clients,
    };
    let server = Arc::new(server);
    with_listeners((0..count).map(|number| {
        let hostname = format!("h{number}.example.com");
        let owner = origin("ListenerSet", number);
        Listener {
            id: ListenerId { gateway: origin("Gateway", 1), owner, name: "https".into() },
            hostname: HostPattern::parse(&hostname),
            protocol: ListenerProtocol::Https(Some(Arc::clone(&server))),
            routes: vec![route_for(number, &hostname, |_| {})].into(),
            ..Listener::clone(&listener(1, "/"))
        }
    }))
}

#[test]
#[ignore = "computes for a long time"]
fn https_listeners_do_not_multiply_hostnames() {
    assert_linear("HTTPS listeners", 10_500, |count| https_listeners(count, None));
}

#[test]
fn https_listeners_do_not_multiply_client_cas() {
    let bytes_with_cas = |cas: usize| {
        let ca = |_| CertAndKey::self_signed(&["ca.test"]).certificate;
        let bundle = CaBundle::parse(origin("ConfigMap", 1), (0..cas).map(ca).collect::<String>().as_bytes());
        let authorities = Arc::new(CaSet::new(vec![Arc::new(bundle.unwrap())]).unwrap());
        bytes(https_listeners(
            100,
            Some(Arc::new(ClientValidation {
                mode: ClientMode::AllowValidOnly,
                authorities,
                checks: Arc::default(),
            })),
        ))
    };
    let extra_bytes = bytes_with_cas(21) - bytes_with_cas(1);
    assert!(extra_bytes < 20 * 1_000, "20 more CAs cost {extra_bytes} bytes");
}

/// A query pattern with a word boundary needs route lists. Within the limit it is served, and beyond it the rule is
/// reported.
#[test]
fn a_rule_whose_route_lists_exceed_the_limit_is_reported() {
    let route = |n: u16| {
        route_for(n, &below_wildcard(n), |rule| {
            if n == 0 {
                with_query(rule, r"a\b.*");
            }
        })
    };
    assert_eq!(rules_over_limit(&with_routes(1_000, route)), [], "900 hostnames repeat 100 matches");
    let over = with_routes(1_100, route);
    let listener = listener(1, "/").id.clone();
    let expected = crate::RuleOverLimit { route: origin("HTTPRoute", 0), index: 0, listener };
    assert_eq!(rules_over_limit(&over), [expected], "990 hostnames would repeat 110");
    assert!(bytes(over) <= 2_000 * 1_100);
}
