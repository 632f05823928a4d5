//! The cost of one change among many objects.

use std::time::Duration;

use portcullis_api::Object;
use portcullis_api::header::HeaderValue;
use portcullis_api::hostname::Hostname;
use portcullis_api::http_route::HttpRoute;
use portcullis_api::k8s_openapi::api::core::v1::Service;
use portcullis_api::k8s_openapi::api::discovery::v1::EndpointSlice;
use portcullis_api::names::ObjectName;
use portcullis_api::policy::BackendTrafficPolicy;
use portcullis_resolution_testing::given;
use portcullis_resolve::{Engine, Resolver};
use portcullis_store::{Change, Store};
use serde_json::json;

const ROUTES: usize = 10_000;
/// Edits over which a cost is averaged.
const EDITS: usize = 20;

/// The template for the 10,000 routes, each with its own Service and endpoints.
struct Template {
    route: HttpRoute,
    service: Service,
    slice: EndpointSlice,
}

impl Template {
    fn new() -> Template {
        let matches = json!([{"path": {"value": "/"}, "headers": [{"name": "x", "value": "a"}]}]);
        let rule = json!({"matches": matches, "backendRefs": [{"name": "s", "port": 80}]});
        let route = json!({"HTTPRoute": "r", "parentRefs": [{"name": "gw"}], "rules": [rule]});
        let service = json!({"Service": "s", "ports": [80], "endpoints": ["10.1.0.1:8080"]});
        let objects =
            [route, service].iter().flat_map(|object| given::objects(object).unwrap()).collect::<Vec<_>>();
        let [Object::HttpRoute(route), Object::Service(service), Object::EndpointSlice(slice)] = &objects[..]
        else {
            panic!("{objects:?}")
        };
        Template { route: (**route).clone(), service: (**service).clone(), slice: (**slice).clone() }
    }

    fn route(&self, index: usize, header: &str) -> Change {
        let mut route = self.route.clone();
        route.metadata.name = Some(format!("r{index}"));
        route.spec.hostnames = vec![Hostname::new(format!("h{}.example.com", index % 1000)).unwrap()];
        let rule = &mut route.spec.rules[0];
        rule.matches[0].path.value = format!("/{index}").into();
        rule.matches[0].headers[0].value = HeaderValue::new(header).unwrap();
        rule.backend_refs[0].name = ObjectName::new(format!("s{index}")).unwrap();
        Change::Put(route.into())
    }

    fn all(&self, index: usize) -> [Change; 3] {
        let (mut service, mut slice) = (self.service.clone(), self.slice.clone());
        let name = format!("s{index}");
        service.metadata.name = Some(name.clone());
        slice.metadata.name = Some(format!("{name}-1"));
        slice.metadata.labels = Some([("kubernetes.io/service-name".to_owned(), name)].into());
        [Change::Put(service.into()), Change::Put(slice.into()), self.route(index, "a")]
    }
}

/// This thread's CPU time, which other load on the machine does not affect.
fn cpu_time() -> Duration {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanoseconds = text.split(' ').next().and_then(|first| first.parse().ok());
    Duration::from_nanos(nanoseconds.unwrap_or(0))
}

/// Changes one route among 10,000, each with its own Service. The time is printed but not asserted, because it
/// depends on the machine and the profile.
#[test]
fn editing_one_of_10000_routes_reruns_few_queries() {
    let mut store = Store::new();
    store.apply(given::defaults());
    let gateway = json!({"Gateway": "gw", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]});
    let mut changes: Vec<Change> = given::objects(&gateway).unwrap().into_iter().map(Change::Put).collect();
    let template = Template::new();
    changes.extend((0..ROUTES).flat_map(|index| template.all(index)));
    store.apply(changes);
    let started = cpu_time();
    let mut resolver = Resolver::new(Engine::native_from_files().assuming_bound(), &store);
    println!("{ROUTES} routes from scratch: {:?}", cpu_time() - started);
    let runs = resolver.runs();
    let mut time = Duration::ZERO;
    for edit in 0..EDITS {
        let change = store.apply([template.route(edit * 37, &format!("b{edit}"))]);
        let old_model = std::sync::Arc::clone(&resolver.resolved().model); // keeps the old model alive, as an engine would
        let started = cpu_time();
        let changed = resolver.update(&store, &change);
        time += cpu_time() - started;
        drop(old_model);
        assert!(changed.model);
        assert_eq!(changed.objects.len(), 0, "no status changes");
    }
    println!("one route of {ROUTES}: {:?} each", time / EDITS as u32);
    let queries_per_edit = (resolver.runs() - runs) / EDITS as u64;
    assert!(queries_per_edit <= 14, "{queries_per_edit} queries run again");
    println!("{queries_per_edit} queries run again");
}

/// How the routes of 100 namespaces share one host, beside a route for `/`.
#[derive(Clone, Copy, Debug)]
enum Sharing {
    ByPath,
    ByHeader,
    ByExpression,
    SameMatch,
}

impl Sharing {
    /// `version` changes the match.
    fn route(self, template: &HttpRoute, index: usize, version: usize) -> Change {
        let own = format!("{index}-{version}");
        let (path_type, path, headers) = match self {
            Sharing::ByPath => ("PathPrefix", format!("/{own}"), json!([])),
            Sharing::ByHeader => {
                ("PathPrefix", "/".into(), json!([{"type": "Exact", "name": "x", "value": own}]))
            }
            Sharing::ByExpression => ("RegularExpression", format!("/{own}/.*"), json!([])),
            Sharing::SameMatch => ("PathPrefix", format!("/{version}"), json!([])),
        };
        let matched = json!({"path": {"type": path_type, "value": path}, "headers": headers});
        let mut route = template.clone();
        route.metadata.name = Some(format!("r{index}"));
        route.metadata.namespace = Some(format!("team{}", index % 100));
        route.spec.rules[0].matches = vec![serde_json::from_value(matched).unwrap()];
        Change::Put(route.into())
    }
}

/// The queries that one edit of a match runs, and its CPU time.
fn cost_of_match_edit(routes: usize, sharing: Sharing) -> (u64, Duration) {
    const SERIES: usize = 100;
    let allowed = json!({"namespaces": {"from": "All"}});
    let listener = json!({"name": "web", "port": 80, "protocol": "HTTP", "allowedRoutes": allowed});
    let parents = json!([{"name": "gw", "namespace": "default"}]);
    let rule = json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"port": 81}}]});
    let root =
        json!({"HTTPRoute": "shop/root", "parentRefs": parents, "hostnames": ["a.test"], "rules": [rule]});
    let objects = [json!({"Gateway": "gw", "listeners": [listener]}), root];
    let objects: Vec<Object> = objects.iter().flat_map(|object| given::objects(object).unwrap()).collect();
    let Some(Object::HttpRoute(template)) = objects.last().cloned() else { panic!("{objects:?}") };
    let mut store = Store::new();
    store.apply(given::defaults());
    store.apply(objects.into_iter().map(Change::Put));
    store.apply((0..routes).map(|index| sharing.route(&template, index, 0)));
    let mut resolver = Resolver::new(Engine::native_from_files().assuming_bound(), &store);
    assert!(resolver.resolved().diagnostics.keys().any(|key| &*key.name == "root"), "{sharing:?}");
    let runs = resolver.runs();
    let started = cpu_time();
    for version in 1..=SERIES {
        let change = store.apply([sharing.route(&template, 7, version % 2)]);
        assert!(resolver.update(&store, &change).model);
    }
    ((resolver.runs() - runs) / SERIES as u64, (cpu_time() - started) / SERIES as u32)
}

#[test]
#[ignore = "computes for a long time"]
fn editing_a_match_on_a_shared_host_reruns_the_same_queries_among_10000_routes_as_among_10() {
    for sharing in [Sharing::ByPath, Sharing::ByHeader, Sharing::ByExpression, Sharing::SameMatch] {
        let [(few_runs, few_time), (runs, time)] =
            [10, ROUTES].map(|routes| cost_of_match_edit(routes, sharing));
        println!("{sharing:?}: {runs} queries in {time:?}; among 10 routes, {few_runs} in {few_time:?}");
        assert_eq!(runs, few_runs, "{sharing:?}");
    }
}

/// With host owners, an edit of a route replaces the listener of its host alone, and that of an entry resolves only the
/// routes of that entry again.
#[test]
fn host_owners_keep_edits_local() {
    const HOSTS: usize = 1000;
    let list = |first: &str| {
        let lines: Vec<String> = (1..HOSTS).map(|host| format!("h{host}.example.com: shop")).collect();
        json!({"ConfigMap": "owners", "data": {"hosts": lines.join("\n"), "first": first}})
    };
    let changes = |objects| given::changes(&objects, &json!(null), &[]).unwrap();
    let listener = json!({"name": "web", "port": 80, "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "All"}}});
    let gateway = json!({"Gateway": "gw", "annotations": {"portcullis.dev/host-owners": "owners"}, "listeners": [listener]});
    let foreign = json!({"HTTPRoute": "other/any", "parentRefs": [{"name": "gw", "namespace": "default"}]});
    let template = Template::new();
    let mut store = Store::new();
    store.apply(given::defaults());
    store.apply(changes(json!([gateway, list("h0.example.com: shop"), foreign])));
    store.apply((0..3 * HOSTS).flat_map(|index| template.all(index)));
    let mut resolver = Resolver::new(Engine::native_from_files().assuming_bound(), &store);
    // The number of queries that run again, and of listeners that are replaced.
    let mut cost_of = |edit: Vec<Change>| {
        let port = |resolver: &Resolver| resolver.resolved().model.ports.values().next().cloned().unwrap();
        let earlier = port(&resolver);
        let runs = resolver.runs();
        let change = store.apply(edit);
        let started = cpu_time();
        resolver.update(&store, &change);
        println!("{:?}, {} queries", cpu_time() - started, resolver.runs() - runs);
        (resolver.runs() - runs, port(&resolver).since(&earlier).len())
    };
    let (queries, listeners) = cost_of(vec![template.route(7, "b")]);
    assert!(queries <= 16, "{queries} queries run again");
    assert_eq!(listeners, 1);
    let (queries, listeners) = cost_of(changes(json!([list("h0.example.com: other")])));
    assert!(queries <= HOSTS as u64 + 50, "{queries} queries run again");
    assert_eq!(listeners, 1);
}

/// The other BackendTrafficPolicies beside the one that is edited.
#[derive(Clone, Copy, Debug)]
struct OtherPolicies {
    on_every_route: bool,
    on_gateway: bool,
}

/// A policy that gives its target a filter and a cluster variant.
fn policy(kind: &str, target: &str, limit: usize) -> BackendTrafficPolicy {
    let mut policy = json!({
        "BackendTrafficPolicy": target,
        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": kind, "name": target}],
        "circuitBreaker": {"maxConnections": limit},
        "rateLimit": {"local": {"rules": [{"limit": {"requests": limit, "unit": "Second"}}]}},
    });
    if kind != "Gateway" {
        policy["mergeType"] = json!("StrategicMerge");
    }
    let objects = given::objects(&policy).unwrap();
    let [Object::BackendTrafficPolicy(policy)] = &objects[..] else { panic!("{objects:?}") };
    (**policy).clone()
}

/// The queries that one edit of a route's policy runs, and the least CPU time that a series of them takes.
fn cost_of_policy_edit(routes: usize, others: OtherPolicies) -> (u64, Duration) {
    /// The kernel updates a thread's CPU time only every few milliseconds.
    const SERIES: usize = 100;
    let mut store = Store::new();
    store.apply(given::defaults());
    let gateway = json!({"Gateway": "gw", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]});
    store.apply(given::objects(&gateway).unwrap().into_iter().map(Change::Put));
    let template = Template::new();
    store.apply((0..routes).flat_map(|index| template.all(index)));
    store.apply(others.on_gateway.then(|| Change::Put(policy("Gateway", "gw", 1).into())));
    let first = policy("HTTPRoute", "r0", 1);
    store.apply((0..if others.on_every_route { routes } else { 1 }).map(|index| {
        let mut policy = first.clone();
        policy.metadata.name = Some(format!("r{index}"));
        policy.spec.targets.target_refs[0].name = ObjectName::new(format!("r{index}")).unwrap();
        Change::Put(policy.into())
    }));
    let mut resolver = Resolver::new(Engine::native_from_files().assuming_bound(), &store);
    let versions = [2, 3].map(|limit| policy("HTTPRoute", "r0", limit));
    let mut series = || {
        let (runs, started) = (resolver.runs(), cpu_time());
        for version in versions.iter().cycle().take(SERIES) {
            let change = store.apply([Change::Put(version.clone().into())]);
            let old_model = std::sync::Arc::clone(&resolver.resolved().model);
            assert!(resolver.update(&store, &change).model);
            drop(old_model);
        }
        ((resolver.runs() - runs) / SERIES as u64, (cpu_time() - started) / SERIES as u32)
    };
    [series(), series(), series()].into_iter().min().unwrap()
}

/// What those queries cost is bounded by the instruction counts (`cargo xtask instructions`).
#[test]
#[ignore = "computes for a long time"]
fn editing_a_policy_reruns_the_same_queries_among_10000_routes_as_among_10() {
    for (on_every_route, on_gateway) in [(false, false), (false, true), (true, true)] {
        let others = OtherPolicies { on_every_route, on_gateway };
        let [(few_runs, few_time), (runs, time)] =
            [10, ROUTES].map(|routes| cost_of_policy_edit(routes, others));
        println!("{others:?}: {runs} queries in {time:?}; among 10 routes, {few_runs} in {few_time:?}");
        assert_eq!(runs, few_runs, "{others:?}");
    }
}

const SETS: usize = 2_500;

/// One ListenerSet's change among 2,500 of a Gateway, all on one port, each with a hostname of its own.
#[test]
fn editing_one_of_2500_listener_sets_reruns_few_queries() {
    let set = |index: usize, hostname: &str| {
        let listener = json!({"name": "web", "port": 80, "protocol": "HTTP", "hostname": hostname});
        let set =
            json!({"ListenerSet": format!("s{index}"), "parentRef": {"name": "gw"}, "listeners": [listener]});
        given::objects(&set).unwrap().into_iter().map(Change::Put).collect::<Vec<_>>()
    };
    let mut store = Store::new();
    store.apply(given::defaults());
    let listener = json!({"name": "web", "port": 80, "protocol": "HTTP", "hostname": "gw.test"});
    let allowed = json!({"namespaces": {"from": "All"}});
    let gateway = json!({"Gateway": "gw", "listeners": [listener], "allowedListeners": allowed});
    store.apply(given::objects(&gateway).unwrap().into_iter().map(Change::Put));
    store.apply((0..SETS).flat_map(|index| set(index, &format!("h{index}.test"))));
    let started = cpu_time();
    let mut resolver = Resolver::new(Engine::native_from_files().assuming_bound(), &store);
    println!("{SETS} ListenerSets from scratch: {:?}", cpu_time() - started);
    let (runs, started) = (resolver.runs(), cpu_time());
    for edit in 0..EDITS {
        let change = store.apply(set(edit * 37, &format!("x{edit}.test")));
        let changed = resolver.update(&store, &change);
        assert!(changed.model);
        assert_eq!(changed.objects.len(), 0, "no status changes");
    }
    println!("one ListenerSet of {SETS}: {:?} each", (cpu_time() - started) / EDITS as u32);
    let queries_per_edit = (resolver.runs() - runs) / EDITS as u64;
    println!("{queries_per_edit} queries run again");
    assert!(queries_per_edit <= 24, "{queries_per_edit} queries run again");
}

/// A member's change reruns only its pool's endpoints, and another Pod's change nothing.
#[test]
fn a_changed_pod_translates_no_route() {
    let pod =
        |name: &str, app: &str, address: &str| json!({"Pod": name, "labels": {"app": app}, "podIP": address});
    let reference = json!({"group": "inference.networking.k8s.io", "kind": "InferencePool", "name": "pool"});
    let objects = json!([
        {"Gateway": "gw", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]},
        {"InferencePool": "pool", "selector": {"matchLabels": {"app": "llm"}}, "targetPorts": [{"number": 8000}]},
        {"HTTPRoute": "r", "parentRefs": [{"name": "gw"}], "rules": [{"backendRefs": [reference]}]},
        pod("member", "llm", "10.1.0.1"),
        pod("other", "web", "10.1.0.2"),
    ]);
    let changes = |objects| given::changes(&objects, &json!(null), &[]).unwrap();
    let mut store = Store::new();
    store.apply(given::defaults().into_iter().chain(changes(objects)));
    let mut resolver = Resolver::new(Engine::native_from_files(), &store);
    for (name, app, expected) in
        [("member", "llm", 1), ("new", "llm", 1), ("other", "web", 0), ("more", "web", 0)]
    {
        let before = resolver.runs();
        let changed = store.apply(changes(json!([pod(name, app, "10.1.0.3")])));
        resolver.update(&store, &changed);
        assert_eq!(resolver.runs() - before, expected, "{name}");
    }
}
