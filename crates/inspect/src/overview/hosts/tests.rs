//! Tests of hosts, from manifests.

use portcullis_model::UpstreamScope;
use portcullis_resolve::Engine;
use portcullis_testkit::CertificateBuilder;

use super::*;
use crate::Offline;
use crate::offline::sample;
use crate::overview::traffic::TroubledPort;
use crate::overview::{Problem, TrafficProblem};

const HTTP: &str = "{name: http, protocol: HTTP, port: 80}";
const APP: &str = "backendRefs: [{name: app, port: 80}]";

/// The Gateway `web` with these listeners, the IngressClass `nginx`, the Service `app` with an endpoint, and the Secret `users`.
fn overview(listeners: &str, objects: &[String]) -> Overview {
    let slice = "{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, ports: [{port: 80}], \
                 metadata: {name: app, labels: {kubernetes.io/service-name: app}}, endpoints: [{addresses: [192.0.2.1]}]}\n---\n";
    let manifests = sample::shop().replace(HTTP, listeners) + slice + &objects.concat();
    Overview::of_offline(&Offline::of(&manifests).0)
}

fn route(kind: &str, name: &str, listener: &str, spec: &str) -> String {
    let version = if matches!(kind, "TCPRoute" | "UDPRoute") { "v1alpha2" } else { "v1" };
    format!(
        "apiVersion: gateway.networking.k8s.io/{version}\nkind: {kind}\nmetadata: {{name: {name}}}\n\
         spec: {{parentRefs: [{{name: web, sectionName: {listener}}}], {spec}}}\n---\n"
    )
}

/// An HTTPRoute that sends one path to `app`.
fn forward(name: &str, listener: &str, hostnames: &str, path: &str) -> String {
    let spec = format!("hostnames: [{hostnames}], rules: [{{matches: [{{path: {path}}}], {APP}}}]");
    route("HTTPRoute", name, listener, &spec)
}

fn password(route: &str, annotations: &str) -> String {
    format!(
        "apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: SecurityPolicy\n\
         metadata: {{name: {route}, annotations: {{{annotations}}}}}\n\
         spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: {route}}}], \
         basicAuth: {{users: {{name: users}}}}}}\n---\n"
    )
}

fn https(name: &str, hostname: &str, secrets: &str) -> String {
    format!("{{name: {name}, protocol: HTTPS, port: 443, {hostname} tls: {{certificateRefs: [{secrets}]}}}}")
}

fn secret(name: &str, host: &str, year: i32) -> String {
    CertificateBuilder::new(&[host]).not_before(2020, 1, 1).not_after(year, 1, 1).self_signed().secret(name)
        + "\n---\n"
}

fn label(name: &HostName) -> String {
    match name {
        HostName::Name(name) => name.clone(),
        HostName::Any(_) => "*".to_owned(),
        HostName::Port { transport, port, .. } => format!("{transport}:{port}"),
    }
}

/// Each host with its health and the code of its problem.
fn healths(overview: &Overview) -> Vec<String> {
    let describe = |host: &HostSummary<'_>| {
        let code = host.fault.as_ref().and_then(|fault| fault.problem).map_or("-", |problem| problem.code);
        format!("{} {:?} {code}", label(host.name), host.health())
    };
    overview.hosts().iter().map(describe).collect()
}

fn host<'o>(overview: &'o Overview, name: &str) -> HostSummary<'o> {
    overview.hosts().into_iter().find(|host| label(host.name) == name).unwrap()
}

fn route_names(host: &HostSummary<'_>) -> Vec<String> {
    host.routes().iter().map(|route| route.name.to_string()).collect()
}

#[test]
fn every_hostname_wildcard_and_port_is_a_host() {
    let listeners = format!(
        "{HTTP}, {{name: own, protocol: HTTP, port: 80, hostname: own.test}}, \
         {{name: tls, protocol: TLS, port: 8443, tls: {{mode: Passthrough}}}}, \
         {{name: tcp, protocol: TCP, port: 53}}, {{name: udp, protocol: UDP, port: 53}}"
    );
    let rules = format!("rules: [{{{APP}}}]");
    let overview = overview(
        &listeners,
        &[
            forward("several", "http", "a.test, '*.apps.test', own.test", "{value: /}"),
            forward("rest", "http", "", "{value: /}"),
            forward("inherits", "own", "", "{value: /}"),
            route("GRPCRoute", "rpc", "http", &format!("hostnames: [rpc.test], {rules}")),
            route("TLSRoute", "mail", "tls", &format!("hostnames: [mail.test], {rules}")),
            route("TCPRoute", "first", "tcp", &rules),
            route("TCPRoute", "second", "tcp", &rules),
        ],
    );

    let hosts = overview.hosts();
    let mut hosts: Vec<_> =
        hosts.iter().map(|host| format!("{} {}", label(host.name), route_names(host).join(","))).collect();
    hosts.sort();
    let expected = [
        "* rest",
        "*.apps.test several",
        "a.test several",
        "mail.test mail",
        "own.test inherits",
        "rpc.test rpc,rest",
        "tcp:53 first",
        "udp:53 ",
    ];
    assert_eq!(hosts, expected);
    assert_eq!(host(&overview, "mail.test").certificate(), &HostCertificate::Passthrough);
}

#[test]
fn a_route_is_shared_by_its_hostnames_and_by_the_hosts_that_fall_through_to_it() {
    let overview = overview(
        HTTP,
        &[
            forward("pair", "http", "a.test, b.test", "{value: /}"),
            forward("api", "http", "c.test", "{value: /api}"),
            forward("docs", "http", "d.test", "{value: /docs}"),
            forward("alone", "http", "e.test", "{value: /}"),
            forward("rest", "http", "", "{value: /}"),
        ],
    );
    let sharing = |name| {
        let host = host(&overview, name);
        host.routes().into_iter().map(|route| host.shared_with(route, None).unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(sharing("a.test"), [SharedWith::One(&HostName::Name("b.test".to_owned()))]);
    assert_eq!(sharing("c.test"), [SharedWith::Nobody, SharedWith::Several]);
    assert_eq!(sharing("e.test"), [SharedWith::Nobody]);
}

#[test]
fn a_protection_is_whole_only_if_no_request_avoids_it() {
    use ProtectionExtent::{Except, Only, Part, Whole};
    let root = "{value: /}";
    let locked = |path| forward("locked", "http", "a.test", path) + &password("locked", "");
    let open = |listener, hostnames, path| forward("open", listener, hostnames, path);
    let paths = |path: &str| vec![path.to_owned()];
    let redirect = "hostnames: [a.test], rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]";
    let skipped = password("locked", "portcullis.dev/skip-authentication: 10.0.0.0/8");
    let cases = [
        (locked(root) + &open("http", "", root), Some(Whole)),
        (locked(root) + &route("HTTPRoute", "open", "other", redirect), Some(Whole)),
        (locked(root) + &open("other", "a.test", root), Some(Part)),
        (locked(root) + &open("http", "a.test", "{value: /api}"), Some(Except(paths("/api")))),
        (locked("{value: /admin}") + &open("http", "'*.test'", root), Some(Only(paths("/admin")))),
        (
            locked("{type: RegularExpression, value: '(?i)/admin(/.*)?'}") + &open("http", "a.test", root),
            Some(Only(paths("/admin"))),
        ),
        (locked("{type: RegularExpression, value: '/a|/b.*'}") + &open("http", "a.test", root), Some(Part)),
        (forward("locked", "http", "a.test", root) + &skipped, Some(Part)),
        // The route `first` shadows the protected one.
        (locked(root) + &forward("first", "http", "a.test", root), None),
    ];
    for (objects, expected) in cases {
        let listeners = format!("{HTTP}, {{name: other, protocol: HTTP, port: 81}}");
        let overview = overview(&listeners, std::slice::from_ref(&objects));
        let protections = host(&overview, "a.test").protections().unwrap();
        assert_eq!(protections.first().map(|protection| &protection.extent), expected.as_ref(), "{objects}");
    }
}

#[test]
fn a_host_that_only_redirects_has_nothing_to_protect() {
    let spec = "hostnames: [www.a.test], rules: [{filters: [{type: RequestRedirect, requestRedirect: {hostname: a.test}}]}]";
    let overview = overview(HTTP, &[route("HTTPRoute", "www", "http", spec)]);
    let host = host(&overview, "www.a.test");
    assert_eq!(host.protections(), None);
    assert_eq!(host.local_responses(), BTreeSet::from([&LocalResponse::RedirectToHost("a.test".to_owned())]));
}

#[test]
fn a_host_that_aborts_every_request_is_not_healthy_even_without_traffic() {
    for (percentage, expected) in [(100, "a.test Degraded -"), (1, "a.test Healthy -")] {
        let policy = format!(
            "apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: BackendTrafficPolicy\nmetadata: {{name: abort}}\n\
             spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}], \
             faultInjection: {{abort: {{httpStatus: 503, percentage: {percentage}}}}}}}\n"
        );
        let overview = overview(HTTP, &[forward("a", "http", "a.test", "{value: /}"), policy]);
        assert_eq!(healths(&overview), [expected]);
    }
}

#[test]
fn the_hosts_of_one_ingress_have_their_own_backends_and_problems() {
    let broken = "    - {host: broken.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: gone, port: {number: 80}}}}]}}\n---";
    let overview = overview(HTTP, &[sample::ingress("two", "", "/").replace("---", broken)]);
    assert_eq!(healths(&overview), ["broken.test Failing PC0501", "shop.test Healthy -"]);
    let backends = host(&overview, "shop.test").backends();
    assert_eq!(backends.iter().map(|share| &*share.backend.object.name).collect::<Vec<_>>(), ["app"]);

    let ingress = &overview.routes[0].object;
    let sharing = |name, backend| host(&overview, name).shared_with(ingress, backend);
    let app = &backends[0].backend;
    let removed = BackendId { port: Some(81), ..app.clone() };
    let other = HostName::Name("broken.test".to_owned());
    assert_eq!(sharing("shop.test", Some(app)), Some(SharedWith::Nobody));
    assert_eq!(sharing("broken.test", Some(app)), None);
    assert_eq!(sharing("shop.test", None), Some(SharedWith::One(&other)));
    assert_eq!(sharing("shop.test", Some(&removed)), Some(SharedWith::One(&other)));
}

#[test]
fn a_certificate_or_a_listener_harms_only_its_own_hosts() {
    let listeners =
        [https("all", "", "{name: good}, {name: old}"), https("own", "hostname: own.test,", "{name: gone}")];
    let overview = overview(
        &listeners.join(", "),
        &[
            secret("good", "good.test", 2099),
            secret("old", "old.test", 2021),
            forward("several", "all", "good.test, old.test, other.test", "{value: /}"),
        ],
    );
    let expected = [
        "old.test Failing PC0710",
        "own.test Failing PC0601",
        "other.test Degraded PC0714",
        "good.test Healthy -",
    ];
    assert_eq!(healths(&overview), expected);
    assert_eq!(host(&overview, "own.test").certificate(), &HostCertificate::Missing);
    assert!(matches!(host(&overview, "other.test").certificate(), HostCertificate::OtherName(_)));
}

#[test]
fn a_host_fails_with_a_listener_that_its_route_is_attached_to() {
    let both = forward("both", "http", "a.test", "{value: /}").replace(", sectionName: http", "");
    let listeners = format!("{HTTP}, {}", https("https", "", "{name: gone}"));
    let overview = overview(&listeners, &[both, forward("plain", "http", "b.test", "{value: /}")]);
    assert_eq!(healths(&overview), ["a.test Failing PC0601", "b.test Healthy -"]);
}

#[test]
fn an_unattached_route_fails_only_the_hosts_that_nothing_else_serves() {
    let lost = forward("lost", "absent", "a.test, b.test", "{value: /}");
    let overview = overview(HTTP, &[lost, forward("served", "http", "a.test", "{value: /}")]);
    assert_eq!(healths(&overview), ["b.test Failing PC0401", "a.test Degraded PC0401"]);
}

#[test]
fn in_a_cluster_a_host_fails_until_its_fleet_serves_it_and_a_backend_goes_by_its_name() {
    let files = overview(HTTP, &[forward("shop", "http", "a.test", "{value: /}")]);
    let engine = Engine::native_fleets(UpstreamScope::Anywhere);
    let store = files.snapshot().store.clone();
    let resolver = portcullis_resolve::Resolver::new(engine, &store);
    let offline = Offline { store, sources: Default::default(), admission: Vec::new(), resolver };
    let cluster = Overview::of_offline(&offline);
    assert_eq!(healths(&cluster), ["a.test Failing -"]);

    let app = &host(&cluster, "a.test").backends()[0].backend;
    assert_eq!(host(&cluster, "a.test").address(app), None);
    assert_eq!(host(&files, "a.test").address(app), Some("192.0.2.1:80"));
}

#[test]
fn failing_connections_count_for_their_host_and_fail_no_host_if_it_is_unknown() {
    let overview = overview(HTTP, &[forward("pair", "http", "a.test, b.test", "{value: /}")]);
    let gateway = Some(overview.gateways[0].object.clone());
    let problem = Problem {
        health: Health::Failing,
        code: "PC0755",
        summary: "",
        message: String::new(),
        hint: String::new(),
        object: gateway.clone(),
        field: None,
        position: None,
    };
    let since = overview.taken_at;
    let found =
        TrafficProblem { problem, advice: String::new(), since, backend: None, tap_filter: Vec::new() };
    for (port, host, expected) in [
        (1080, Some("b.test"), ["b.test Failing PC0755", "a.test Healthy -"]),
        (1080, None, ["a.test Degraded PC0755", "b.test Degraded PC0755"]),
        (80, None, ["a.test Healthy -", "b.test Healthy -"]),
    ] {
        let mut overview = overview.clone().with_traffic(vec![found.clone()], None);
        overview.port_offset = 1000;
        overview.troubled_ports =
            vec![TroubledPort { gateway: gateway.clone(), port, host: host.map(str::to_owned) }];
        assert_eq!(healths(&overview), expected);
    }
}
