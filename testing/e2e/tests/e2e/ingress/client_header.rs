//! `real_ip_header` in the server snippet of one host.

use portcullis_e2e::Engine::{Envoy, Native};
use portcullis_e2e::manifests::{gateway, ingress, ingress_class, policy};
use portcullis_e2e::{Engine, Engines};

use super::{ALL_NAMESPACES, CONFIGURE_GATEWAY, SNIPPETS, backends, commands, convert, get};

const OWN_HEADER: (&str, &str) = ("server-snippet", "real_ip_header X-Visitor;");

/// A Gateway and its class, which trusts loopback and denies 192.0.2.66.
fn installation(port: u16) -> String {
    let config = [
        SNIPPETS,
        ("use-forwarded-headers", "true"),
        ("proxy-real-ip-cidr", "127.0.0.0/8"),
        ("denylist-source-range", "192.0.2.66"),
    ];
    gateway(&format!("{{name: http, protocol: HTTP, port: {port}, {ALL_NAMESPACES}}}"))
        + &backends()
        + &ingress_class(&config).replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
}

fn start(objects: &[String]) -> Option<Engines> {
    Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| installation(port) + &objects.concat())
}

#[test]
fn a_host_reads_its_own_header_only_from_trusted_peers() {
    let objects = [
        ingress("a", &[OWN_HEADER], &["Prefix a.test/ app"]),
        ingress("second", &[], &["Prefix a.test/second app"]),
        ingress("b", &[], &["Prefix b.test/ app"]),
    ];
    let Some(engines) = start(&objects) else { return };
    let named = |url, value| get(value, url).header("x-visitor", value).only(Native);
    engines.check(&[
        named("a.test/", "192.0.2.1").backend_header("x-real-ip", "192.0.2.1"),
        named("a.test/", "192.0.2.66").status(403),
        named("a.test/second", "192.0.2.66").status(403),
        named("a.test/", "192.0.2.1, 192.0.2.2, 127.0.0.9").backend_header("x-real-ip", "192.0.2.2"),
        named("a.test/", "unknown").status(403),
        named("b.test/", "192.0.2.66").backend_header("x-real-ip", "127.0.0.1"),
        get("the Gateway's header", "a.test/")
            .header("x-forwarded-for", "192.0.2.1")
            .backend_header("x-real-ip", "127.0.0.1")
            .only(Native),
        get("not supported", "a.test/").status(500).only(Envoy),
        get("another host", "b.test/").backend("app"),
    ]);
    engines.replace_in_manifests("127.0.0.0/8", "10.0.0.0/8");
    engines.eventually(&named("a.test/", "192.0.2.66").backend_header("x-real-ip", "127.0.0.1"));
}

#[test]
fn a_rewrite_does_not_take_the_client_to_the_paths_of_another_namespace() {
    let rewrite = ("configuration-snippet", "rewrite ^/tenant/(.*) /$1 last;");
    let objects = [
        ingress("tenant/a", &[OWN_HEADER, rewrite], &["Prefix a.test/tenant other"]),
        ingress("office", &[("allowlist-source-range", "192.0.2.1")], &["Prefix a.test/office app"]),
    ];
    let Some(engines) = start(&objects) else { return };
    let with = |header| get(header, "a.test/tenant/office").header(header, "192.0.2.1").only(Native);
    engines.check(&[with("x-visitor").status(403), with("x-forwarded-for").backend("app")]);
}

#[test]
fn only_the_namespace_of_the_gateway_chooses_the_address_that_its_policies_see() {
    let allow_list = "authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {clientCIDRs: [192.0.2.0/24]}}]}";
    let objects = [
        policy("SecurityPolicy", "Gateway", "web", allow_list),
        ingress("a", &[OWN_HEADER], &["Prefix a.test/ app"]),
        ingress("tenant/b", &[OWN_HEADER], &["Prefix b.test/ other"]),
    ];
    let Some(engines) = start(&objects) else { return };
    let named = |url, value| get(value, url).header("x-visitor", value).only(Native);
    engines.check(&[
        named("a.test/", "192.0.2.1").backend("app"),
        named("a.test/", "198.51.100.1").status(403),
        named("b.test/", "192.0.2.1").status(500),
    ]);
}

#[test]
fn check_explain_and_convert_know_the_header() {
    let yaml = installation(80) + &ingress("a", &[OWN_HEADER], &["Prefix a.test/ app"]);
    let codes = |yaml: &str| commands::check_with(&[], yaml).1.join(" ");
    let client_policy = policy(
        "ClientTrafficPolicy",
        "Gateway",
        "web",
        "clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}",
    );
    assert_eq!([codes(&yaml), codes(&(yaml.clone() + &client_policy))], ["", "PC0902"]);

    for (peer, client, is_denied) in [("127.0.0.1", "192.0.2.66", true), ("10.0.0.1", "10.0.0.1", false)] {
        let arguments =
            ["explain", "--client-address", peer, "-H", "x-visitor: 192.0.2.66", "http://a.test/"];
        let (_, explanation) = commands::run(&arguments, &yaml);
        let client_line = explanation.lines().find(|line| line.starts_with("client")).unwrap();
        assert_eq!(
            (client_line.ends_with(client), explanation.contains("403")),
            (true, is_denied),
            "{explanation}"
        );
    }

    let (_, objects, report) = convert::run(&["convert"], &yaml);
    assert!(report.contains("a route cannot have a real_ip_header of its own"), "{report}");
    assert!(!objects.contains("HTTPRoute"), "{objects}");
}
