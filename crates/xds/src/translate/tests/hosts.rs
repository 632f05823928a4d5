//! A change rebuilds only the virtual hosts that it touches.
//!
//! The fixtures are in the parent module. Their number selects the Gateway, port, route and Service. Assertion
//! messages list the rebuilt hosts, without `.test`.

use super::*;
use crate::routes::HOSTS_BUILT;

/// A route for these hostnames.
fn route_for_hosts(number: u16, path: &str, hostnames: &[&str]) -> Arc<Route> {
    let hostnames = hostnames.iter().map(|hostname| HostPattern::parse(hostname)).collect();
    Arc::new(Route { hostnames, ..Route::clone(&route(number, path)) })
}

/// Reduces the model to its first port, with these routes.
fn with_routes(model: &mut Model, routes: Vec<Arc<Route>>) {
    let routed = Listener { routes: routes.into(), ..Listener::clone(&listener(1, "/a")) };
    model.ports = [(address(1), Port { listeners: vec![Arc::new(routed)].into() }.into())].into();
}

/// How many virtual hosts an update builds. Also asserts that it equals a fresh translation.
fn hosts_built(translator: &mut Translator, model: &Model) -> usize {
    let before = HOSTS_BUILT.get();
    translator.update(&Arc::new(model.clone()));
    let hosts_built = HOSTS_BUILT.get() - before;
    assert_equals_fresh_translation(translator, model);
    hosts_built
}

#[test]
fn a_virtual_host_is_rebuilt_when_its_own_routes_change() {
    let (mut translator, mut model) = (Translator::new(Settings::default()), model());
    let mut routes = vec![
        route_for_hosts(1, "/a", &["a.test"]),
        route_for_hosts(2, "/a", &["b.test", "x.e.test"]),
        route_for_hosts(3, "/a", &["*.e.test"]),
        route_for_hosts(4, "/a", &["y.e.test", "y.e.test"]),
    ];
    with_routes(&mut model, routes.clone());
    assert_eq!(hosts_built(&mut translator, &model), 6, "a, b, x.e, *.e, y.e and the listener's own");
    routes[0] = route_for_hosts(1, "/b", &["a.test"]);
    with_routes(&mut model, routes.clone());
    assert_eq!(hosts_built(&mut translator, &model), 1, "a");
    routes[2] = route_for_hosts(3, "/b", &["*.e.test"]);
    with_routes(&mut model, routes.clone());
    assert_eq!(hosts_built(&mut translator, &model), 3, "*.e, and x.e and y.e, which inherit from it");
    routes.remove(1);
    with_routes(&mut model, routes.clone());
    assert_eq!(hosts_built(&mut translator, &model), 0, "b and x.e are gone");
    routes.push(route_for_hosts(5, "/a", &["b.test", ""]));
    with_routes(&mut model, routes);
    assert_eq!(
        hosts_built(&mut translator, &model),
        5,
        "a route without a hostname is in every virtual host"
    );
}

/// Every listener setting other than routes and TLS affects all its virtual hosts.
#[test]
fn virtual_hosts_follow_their_listener() {
    let (mut translator, mut model) = (Translator::new(Settings::default()), model());
    with_routes(
        &mut model,
        vec![route_for_hosts(1, "/a", &["a.test"]), route_for_hosts(2, "/a", &["b.test"])],
    );
    assert_eq!(hosts_built(&mut translator, &model), 3);
    let current_listener =
        |model: &Model| Listener::clone(model.ports[&address(1)].listeners.first().unwrap());
    let (one, other) = (certificate(1), certificate(2));
    for (certificate, expected) in [(&one, 3), (&one, 0), (&other, 3)] {
        let with_certificate =
            Listener { client_certificate: Some(Arc::clone(certificate)), ..current_listener(&model) };
        model.ports =
            [(address(1), Port { listeners: vec![Arc::new(with_certificate)].into() }.into())].into();
        assert_eq!(hosts_built(&mut translator, &model), expected);
    }
}

/// A new client certificate renames a cluster, which rebuilds only the virtual hosts that use it. A missing cluster
/// gets its name once it exists.
#[test]
fn virtual_hosts_follow_the_names_of_their_clusters() {
    let (mut translator, mut model) = (Translator::new(Settings::default()), model());
    with_routes(
        &mut model,
        vec![route_for_hosts(1, "/a", &["a.test"]), route_for_hosts(2, "/a", &["b.test"])],
    );
    assert_eq!(hosts_built(&mut translator, &model), 3);
    let backend_certificate = certificate(2);
    let with_tls = Cluster::new(cluster(1), Some(Arc::new(tls(Some(&backend_certificate)))));
    Arc::make_mut(&mut model.clusters).insert(cluster(1), Arc::new(with_tls));
    assert_eq!(hosts_built(&mut translator, &model), 1);
    let with_missing_cluster = route_for_hosts(9, "/a", &["c.test"]);
    with_routes(&mut model, vec![with_missing_cluster, route_for_hosts(2, "/b", &["b.test"])]);
    assert_eq!(hosts_built(&mut translator, &model), 2, "b and c");
    let plain_cluster = Cluster::new(cluster(9), None);
    Arc::make_mut(&mut model.clusters).insert(cluster(9), Arc::new(plain_cluster));
    with_routes(
        &mut model,
        vec![route_for_hosts(9, "/a", &["c.test"]), route_for_hosts(2, "/b", &["b.test"])],
    );
    assert_equals_fresh_translation(&mut translator, &model);
}
