//! SecurityPolicy `authorization` on both engines.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use portcullis_e2e::{Case, Engine, Engines, echo, manifests};
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use portcullis_testkit::{geo_ip, passthrough, ports};
use serde_json::{Value, json};

/// The client's address is the last entry of X-Forwarded-For.
const ONE_HOP: &str = "clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}";

/// The route `/name`, which allows only what these rules allow.
fn allow_list(name: &str, rules: &str) -> String {
    manifests::secured_route(name, &format!("authorization: {{rules: [{rules}]}}"))
}

/// The route `/name`, which denies only what these rules deny.
fn deny_list(name: &str, rules: &str) -> String {
    manifests::secured_route(name, &format!("authorization: {{defaultAction: Allow, rules: [{rules}]}}"))
}

/// A rule for every client, with this `operation`.
fn operation(action: &str, operation: &str) -> String {
    format!("{{action: {action}, principal: {{clientCIDRs: [0.0.0.0/0]}}, operation: {{{operation}}}}}")
}

fn from(name: &str, target: &str, client: &str) -> Case {
    Case::get(name, target).header("x-forwarded-for", client)
}

#[test]
fn the_first_rule_whose_principal_and_operation_match_decides() {
    let yaml = [
        manifests::policy("ClientTrafficPolicy", "Gateway", "web", ONE_HOP),
        manifests::secured_route("empty", "authorization: {}"),
        deny_list("open", ""),
        allow_list(
            "ip",
            "{name: invalid-range, action: Deny, principal: {clientCIDRs: [192.0.2.0/28]}},
             {action: Allow, principal: {clientCIDRs: [192.0.2.0/24, '2001:db8::/32']}}",
        ),
        allow_list(
            "team",
            "{action: Allow, operation: {methods: [GET, PUT]},
              principal: {headers: [{name: X-User, values: [ann, bob]}, {name: x-team, values: [a]}]}}",
        ),
        deny_list("banned", "{action: Deny, principal: {headers: [{name: x-user, values: [e.e, 'a,b']}]}}"),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let team =
        |name, method, user| Case::new(name, method, "/team").header("x-user", user).header("x-team", "a");
    let banned = |name, user| Case::get(name, "/banned").header("x-user", user);
    engines.check(&[
        Case::get("the default is Deny", "/empty").status(403).response_body("RBAC: access denied"),
        Case::get("defaultAction", "/open").backend("app"),
        from("an allowed network", "/ip", "192.0.2.16").backend("app"),
        from("an earlier rule wins", "/ip", "192.0.2.15").status(403),
        from("IPv6", "/ip", "2001:db8::1"),
        from("an IPv4-mapped address", "/ip", "::ffff:192.0.2.16"),
        from("another network", "/ip", "198.51.100.1").status(403),
        Case::get("without the header, the peer is the client", "/ip").status(403),
        team("any value and any method", "PUT", "bob"),
        team("another method", "DELETE", "bob").status(403),
        team("values are case-sensitive", "GET", "Bob").status(403),
        Case::get("all headers must match", "/team").header("x-user", "ann").status(403),
        Case::get("an absent header matches no rule", "/banned"),
        banned("a denied value", "e.e").status(403),
        banned("a denied value in a list", "ann , e.e,bob").status(403),
        banned("a denied value with a comma", "a,b").status(403),
        banned("a value is neither a pattern nor a substring", "eve, e.ex, a"),
    ]);
}

#[test]
fn a_client_address_is_read_with_a_port_and_an_unreadable_one_passes_no_rule_that_might_deny_it() {
    let (peer, forwarded_for) = ("127.0.0.0/8", "x-forwarded-for");
    let trusted = format!("xForwardedFor: {{trustedCIDRs: [{peer}, 10.0.0.0/8]");
    // The detection, its header, and what later proxies have appended to the client's entry.
    for (detection, header, appended) in [
        ("xForwardedFor: {numTrustedHops: 1}".to_owned(), forwarded_for, ""),
        ("xForwardedFor: {numTrustedHops: 2}".to_owned(), forwarded_for, ", 10.0.0.1:80"),
        (
            "xForwardedFor: {numTrustedHops: 1, disableXForwardedForAppend: true}".to_owned(),
            forwarded_for,
            "",
        ),
        (format!("{trusted}}}"), forwarded_for, ",10.0.0.1:80"),
        (format!("{trusted}, disableXForwardedForAppend: true}}"), forwarded_for, ""),
        ("customHeader: {name: x-real-ip}".to_owned(), "x-real-ip", ""),
        ("customHeader: {name: x-forwarded-for}".to_owned(), forwarded_for, ""),
    ] {
        let yaml = [
            manifests::policy(
                "ClientTrafficPolicy",
                "Gateway",
                "web",
                &format!("clientIPDetection: {{{detection}}}"),
            ),
            deny_list("deny", "{action: Deny, principal: {clientCIDRs: [192.0.2.0/24, '2001:db8::/32']}}"),
            allow_list(
                "allow",
                &format!("{{action: Allow, principal: {{clientCIDRs: [{peer}, 198.51.100.0/24]}}}}"),
            ),
            deny_list("cel", r#"{action: Deny, cel: "source.address.startsWith('192.')"}"#),
            deny_list("other", "{action: Deny, principal: {headers: [{name: x-user, values: [eve]}]}}"),
        ];
        let Some(engines) = Engines::start(&yaml.concat()) else { return };
        let (v4, v6, allowed) = ("192.0.2.9:50123", "[2001:db8::1]:443", "198.51.100.1:50123");
        let cases = [
            ("/deny", v4, 403),
            ("/deny", v6, 403),
            ("/deny", allowed, 200),
            ("/deny", "[2001:db9::1]:443", 200),
            ("/deny", "2001:db9::1:443", 200),
            ("/deny", "unknown", 403),
            ("/deny", "198.51.100.1:99999", 200),
            ("/deny", "198.51.100.1:", 403),
            ("/deny", "[2001:db9::1%1]:443", 403),
            ("/allow", allowed, 200),
            ("/allow", v4, 403),
            ("/allow", "unknown", 403),
            ("/cel", allowed, 200),
            ("/cel", "unknown", 403),
            ("/other", "unknown", 200),
        ];
        engines.check(&cases.map(|(target, client, status)| {
            let name = format!("{detection}: {client} on {target}");
            Case::get(&name, target).header(header, &format!("{client}{appended}")).status(status)
        }));
        let direct =
            |target| Case::get(&format!("{detection}: without the header, the peer is the client"), target);
        let repeated = Case::get(&format!("{detection}: the client's own header comes first"), "/deny");
        let repeated =
            repeated.header(header, "198.51.100.1").header(header, &format!("192.0.2.9{appended}"));
        engines.check(&[direct("/deny"), direct("/allow"), repeated.status(403)]);
    }
}

#[test]
fn a_claim_whose_name_is_a_url_is_matched_and_copied_whole() {
    let key = SigningKey::generate(Algorithm::Es256, "a");
    let role = "https://example.com/role";
    let settings = format!(
        "jwt: {{providers: [{{name: p, localJWKS: {{type: Inline, inline: '{}'}},
           claimToHeaders: [{{claim: '{role}', header: x-role}}]}}]}},
         authorization: {{defaultAction: Allow,
           rules: [{{action: Deny, principal: {{jwt: {{provider: p, claims: [{{name: '{role}', values: [guest]}}]}}}}}}]}}",
        jwks(&[&key])
    );
    let Some(engines) = Engines::start(&manifests::secured_route("a", &settings)) else { return };
    let with = |value| {
        Case::get(value, "/a").header("authorization", &format!("Bearer {}", key.sign(&json!({role: value}))))
    };
    engines.check(&[with("guest").status(403), with("staff").backend_header("x-role", "staff")]);
}

#[test]
fn no_spelling_of_a_path_evades_a_direct_response_that_denies_it() {
    let responding = |name: &str, status: u16| {
        let filter = format!("{{group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: {name}}}");
        let rule = format!(
            "{{matches: [{{path: {{value: /a/{name}}}}}], filters: [{{type: ExtensionRef, extensionRef: {filter}}}]}}"
        );
        manifests::route_with_rules(name, &rule)
            + &format!(
                "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: HTTPRouteFilter\nmetadata: {{name: {name}}}\n\
                 spec: {{directResponse: {{statusCode: {status}}}}}\n"
            )
    };
    let yaml = [
        manifests::route("a", ""),
        responding("setup", 403),
        responding("hidden", 404),
        responding("ping", 202),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let cases = [
        ("/a/setup", 403),
        ("/a/setup/x%2Fy", 403),
        ("/a//setup", 400),
        ("/a/setup%2Fx", 400),
        ("/a/hidden;x", 400),
        ("/a/ping", 202),
        ("/a//ping", 200),
        ("/a/other%2Fx", 200),
    ];
    engines.check(&cases.map(|(target, status)| Case::get(target, target).status(status)));
}

#[test]
fn no_spelling_of_a_path_evades_a_deny_rule_or_gains_an_allow_rule() {
    let denied = [
        operation("Deny", "path: {value: /d/admin/}"),
        operation("Deny", "path: {type: Exact, value: '/d/caf%C3%A9'}"),
        operation("Deny", r"path: {type: RegularExpression, value: '/d/v[0-9]|/d/vx\?debug'}"),
    ];
    let allowed = [
        operation("Allow", "path: {value: /a/public}"),
        operation("Allow", r"path: {type: RegularExpression, value: '/a/x.*\.css'}"),
    ];
    let yaml = deny_list("d", &denied.join(","))
        + &allow_list("a", &allowed.join(","))
        + &deny_list("i", &operation("Deny", "path: {value: /i/public, invert: true}"));
    let Some(engines) = Engines::start(&yaml) else { return };
    let cases = [
        ("/d/admin", 403),
        ("/d/admin/x", 403),
        ("/d/admin?x", 403),
        ("/d/administrator", 200),
        ("/d/%61dmin", 403),
        ("/d/x/../admin", 403),
        ("/d//admin", 400),
        ("/d/admin;x", 400),
        ("/d/x%2F..%2Fadmin", 400),
        ("/d/other/a%2Fb", 200),
        ("/d/caf%C3%A9?x", 403),
        ("/d/caf%C3%A9/x", 200),
        ("/d/v1?x", 403),
        ("/d/v1;x", 400),
        ("/d/vx?debug", 403),
        ("/d/vx", 200),
        ("/a/public/a%2Fb", 200),
        ("/a/public/../secret", 403),
        ("/a/public/..%3B/secret", 400),
        ("/a/public/..%2F..%2Fno-route", 400),
        ("/a/x.css?v=1", 200),
        ("/a/x-secret?.css", 403),
        ("/i/public/x", 200),
        ("/i/secret", 403),
        ("/i/public/..%2Fsecret", 400),
    ];
    engines.check(&cases.map(|(target, status)| Case::get(target, target).status(status)));
    // Each engine normalizes one of these, and finds the other ambiguous.
    let differing = [("/d/caf%c3%a9", [403, 400]), ("/a/public/..;/secret", [400, 403])];
    for (target, [native, envoy]) in differing {
        let on = |engine, status| Case::get(target, target).only(engine).status(status);
        engines.check(&[on(Engine::Native, native), on(Engine::Envoy, envoy)]);
    }
}

#[test]
fn an_expression_that_fails_denies() {
    let rule = |action: &str, cel: &str| format!("{{action: {action}, cel: \"{cel}\"}}");
    let attributes = "request.method in ['GET'] && request.host == 'a.test' && request.scheme == 'http' \
        && request.query == 'q' && request.protocol == 'HTTP/1.1' && source.address.startsWith('127.') \
        && source.port > 0 && destination.port > 0 && !connection.mtls && connection.requested_server_name == ''";
    let yaml = [
        allow_list("attributes", &rule("Allow", attributes)),
        allow_list("allow", &rule("Allow", "request.headers['x-team'] != 'b'")),
        deny_list("deny", &rule("Deny", "request.headers['x-team'] == 'b'")),
        deny_list(
            "guarded",
            &rule("Deny", "has(request.headers.team) && request.headers.team.matches('^b')"),
        ),
        deny_list("text", &rule("Deny", "request.method")),
        deny_list("path", &rule("Deny", "request.url_path.startsWith('/path/admin')")),
        allow_list("envoy", &rule("Allow", "size(request.headers) > 0")),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    engines.check(&[
        Case::get("the attributes of the request", "/attributes?q"),
        Case::get("false in an Allow rule", "/attributes").status(403),
        Case::get("true in an Allow rule", "/allow").header("x-team", "a"),
        Case::get("an error in an Allow rule", "/allow").status(403),
        Case::get("false in a Deny rule", "/deny").header("x-team", "a"),
        Case::get("true in a Deny rule", "/deny").header("x-team", "b").status(403),
        Case::get("an error in a Deny rule", "/deny").status(403),
        Case::get("a presence test avoids the error", "/guarded"),
        Case::get("a pattern", "/guarded").header("team", "blue").status(403),
        Case::get("not a boolean", "/text").status(403),
        Case::get("another path", "/path/x"),
        Case::get("the path", "/path/admin").status(403),
        Case::get("another spelling of the path", "/path//admin").status(400),
        Case::get("what only Envoy evaluates", "/envoy").only(Engine::Envoy),
        Case::get("what only Envoy evaluates", "/envoy").only(Engine::Native).status(500),
    ]);
}

#[test]
fn claims_and_scopes_are_those_of_the_named_provider() {
    let (key, other_key) =
        (SigningKey::generate(Algorithm::Es256, "a"), SigningKey::generate(Algorithm::Es256, "b"));
    let provider = |name: &str, key: &SigningKey| {
        format!("{{name: {name}, issuer: {name}, localJWKS: {{type: Inline, inline: '{}'}}}}", jwks(&[key]))
    };
    let jwt = format!("jwt: {{providers: [{}, {}]}}", provider("main", &key), provider("other", &other_key));
    let route = |name: &str, condition: &str| {
        manifests::secured_route(
            name,
            &format!("{jwt}, authorization: {{rules: [{{action: Allow, {condition}}}]}}"),
        )
    };
    let claims =
        "[{name: sub, values: [ann, bob]}, {name: user.roles, valueType: StringArray, values: [admin]}]";
    // A token whose `sub` is a list is invalid.
    let denied = claims.replace("sub", "alias");
    let yaml = route("claims", &format!("principal: {{jwt: {{provider: main, claims: {claims}}}}}"))
        + &manifests::secured_route(
            "denied",
            &format!(
                "{jwt}, authorization: {{defaultAction: Allow, \
                 rules: [{{action: Deny, principal: {{jwt: {{provider: main, claims: {denied}}}}}}}]}}"
            ),
        )
        + &route("scopes", "principal: {jwt: {provider: main, scopes: [read, write]}}")
        + &route(
            "cel",
            "cel: \"metadata.filter_metadata['envoy.filters.http.jwt_authn'].main.level >= 3.0\"",
        );
    let Some(engines) = Engines::start(&yaml) else { return };
    let signed = |name: &str, target: &str, issuer: &str, mut claims: Value| {
        claims["iss"] = issuer.into();
        let token = if issuer == "main" { &key } else { &other_key }.sign(&claims);
        Case::get(name, target).header("authorization", &format!("Bearer {token}"))
    };
    let with = |name, target, claims| signed(name, target, "main", claims);
    engines.check(&[
        with("all claims match", "/claims", json!({"sub": "bob", "user": {"roles": ["dev", "admin"]}})),
        with("one claim differs", "/claims", json!({"sub": "eve", "user": {"roles": ["admin"]}})).status(403),
        with("a string for a list", "/claims", json!({"sub": "bob", "user": {"roles": "admin"}})).status(403),
        with("a missing claim", "/claims", json!({"sub": "bob"})).status(403),
        with("a denial of either type", "/denied", json!({"alias": ["bob"], "user": {"roles": "admin"}}))
            .status(403),
        with("no denial", "/denied", json!({"alias": ["eve"], "user": {"roles": "admin"}})),
        with("all scopes", "/scopes", json!({"scope": "write x read"})),
        with("scp", "/scopes", json!({"scp": ["read", "write"]})),
        with("a missing scope", "/scopes", json!({"scope": "read writer"})).status(403),
        signed("another provider's token", "/scopes", "other", json!({"scope": "read write"})).status(403),
        with("a claim in an expression", "/cel", json!({"level": 3})),
        with("a claim that fails the expression", "/cel", json!({"level": 2})).status(403),
    ]);
}

/// Writes one file with the fields of every kind of database, and returns the Gateway's `infrastructure` and EnvoyProxy.
fn geo_ip_provider(folder: &std::path::Path) -> String {
    let lund = json!({
        "country": {"iso_code": "SE"}, "subdivisions": [{"iso_code": "M"}], "city": {"names": {"en": "Lund"}},
        "autonomous_system_number": 64500, "isp": "Example",
    });
    let exit_node = json!({
        "country": {"iso_code": "DE"}, "is_anonymous": true, "is_anonymous_vpn": true, "is_hosting_provider": true,
        "is_tor_exit_node": true, "is_public_proxy": true,
    });
    let file = folder.join("all.mmdb");
    std::fs::write(&file, geo_ip::database(&[("192.0.2.1", lund), ("192.0.2.2", exit_node)])).unwrap();
    let sources = ["cityDbSource", "countryDbSource", "asnDbSource", "ispDbSource", "anonymousIpDbSource"]
        .map(|kind| format!("{kind}: {{local: {{path: {}}}}}", file.display()));
    format!(
        "  infrastructure: {{parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, name: geo}}}}\n---\n\
         apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: EnvoyProxy\nmetadata: {{name: geo}}\n\
         spec: {{geoIP: {{provider: {{type: MaxMind, maxMind: {{{}}}}}}}}}\n",
        sources.join(", ")
    )
}

#[test]
fn locations_come_from_the_geo_ip_databases_and_fail_closed_without_them() {
    let folder = tempfile::tempdir().unwrap();
    let rule = |action: &str, list: &str| {
        format!("{{action: {action}, principal: {{clientIPGeoLocations: [{list}]}}}}")
    };
    let flags = "{anonymous: {isAnonymous: true, isVPN: true, isHosting: true, isTor: true, isProxy: true}}";
    let yaml = [
        geo_ip_provider(folder.path()),
        echo::service("app"),
        manifests::policy("ClientTrafficPolicy", "Gateway", "web", ONE_HOP),
        manifests::route("open", ""),
        allow_list("lund", &rule("Allow", "{country: se, region: M, city: LUND, asn: 64500, isp: Example}")),
        allow_list("any", &rule("Allow", "{country: SE, city: Malmo}, {asn: 64501}, {country: DE}")),
        allow_list("no-vpn", &rule("Allow", "{anonymous: {isVPN: false}}")),
        deny_list("flags", &rule("Deny", flags)),
    ];
    let all = |_, port| manifests::http_gateway(port) + &yaml.concat();
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), all) else { return };
    let country = "x-portcullis-geoip-country";
    engines.check(&[
        from("all fields match, ignoring case", "/lund", "192.0.2.1").no_backend_header(country),
        from("another location", "/lund", "192.0.2.2").status(403),
        from("any one location suffices", "/any", "192.0.2.2"),
        from("a location needs all its fields", "/any", "192.0.2.1").status(403),
        from("a client cannot name its country", "/any", "192.0.2.3").header(country, "DE").status(403),
        from("an address that the database cannot hold", "/any", "2001:db8::1").status(403),
        from("flags", "/flags", "192.0.2.2").status(403),
        from("no flags", "/flags", "192.0.2.1"),
        from("an unreadable address may be anywhere", "/flags", "unknown").status(403),
        from("and is in no allowed location", "/no-vpn", "unknown").status(403),
        from("an absent flag is false", "/no-vpn", "192.0.2.3"),
        from("a flag that must be false", "/no-vpn", "192.0.2.2").status(403),
        from("other routes get no location", "/open", "192.0.2.1").no_backend_header(country),
    ]);
    engines.replace_in_manifests("all.mmdb", "missing.mmdb");
    engines.eventually(&from("an unreadable database", "/flags", "192.0.2.1").status(500));
    engines.eventually(&Case::get("other routes are still served", "/open"));
}

/// A server that greets each client first, and a UDP server that echoes. Returns their common port.
fn l4_backend() -> u16 {
    let port = ports::free();
    let (tcp, udp) =
        (TcpListener::bind(("127.0.0.1", port)).unwrap(), UdpSocket::bind(("127.0.0.1", port)).unwrap());
    std::thread::spawn(move || {
        tcp.incoming().flatten().for_each(|mut client| drop(client.write_all(b"hello")));
    });
    std::thread::spawn(move || {
        let mut datagram = [0; 16];
        while let Ok((length, client)) = udp.recv_from(&mut datagram) {
            udp.send_to(&datagram[..length], client).unwrap();
        }
    });
    port
}

/// A TCP listener behind the PROXY protocol and a UDP listener, each with a route, and rules for one target.
fn l4_manifests(port: u16, backend: u16, target_kind: &str, target: &str) -> String {
    let listeners =
        format!("{{name: tcp, protocol: TCP, port: {port}}}, {{name: udp, protocol: UDP, port: {port}}}");
    let route = |kind: &str| {
        format!(
            "---\napiVersion: gateway.networking.k8s.io/v1alpha2\nkind: {kind}\nmetadata: {{name: r}}\nspec:\n  \
             parentRefs: [{{name: web}}]\n  rules: [{{backendRefs: [{{group: gateway.envoyproxy.io, kind: Backend, name: b}}]}}]\n"
        )
    };
    let backend = format!(
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: Backend\nmetadata: {{name: b}}\n\
         spec: {{endpoints: [{{ip: {{address: 127.0.0.1, port: {backend}}}}}]}}\n"
    );
    let rules = "authorization: {rules: [{action: Deny, principal: {clientCIDRs: [127.0.0.8/30]}},
        {action: Allow, principal: {clientCIDRs: [127.0.0.0/28]}}, {action: Deny, principal: {clientCIDRs: [127.0.0.4/32]}}]}";
    let proxy_protocol = manifests::policy("ClientTrafficPolicy", "Gateway", "web", "proxyProtocol: {}");
    let policies = manifests::policy("SecurityPolicy", target_kind, target, rules)
        + &proxy_protocol.replace("name: web}]", "name: web, sectionName: tcp}]");
    manifests::gateway(&listeners) + &route("TCPRoute") + &route("UDPRoute") + &backend + &policies
}

/// What a client that sends nothing but a PROXY header receives until the connection closes.
fn greeting(proxy: SocketAddr, client: &str) -> String {
    let (mut stream, mut received) = (TcpStream::connect(proxy).unwrap(), String::new());
    write!(stream, "PROXY TCP4 {client} {} 1000 {}\r\n", proxy.ip(), proxy.port()).unwrap();
    let _reset = stream.read_to_string(&mut received);
    received
}

#[test]
fn a_denied_client_of_an_l4_route_never_hears_from_the_backend() {
    let backend = l4_backend();
    let Some(engines) = Engines::start_each(
        &Engine::ALL,
        |_| Vec::new(),
        |_, port| l4_manifests(port, backend, "Gateway", "web"),
    ) else {
        return;
    };
    for engine in Engine::ALL {
        let proxy = engines.address(engine);
        for (client, expected) in
            [("127.0.0.4", "hello"), ("127.0.0.9", ""), ("127.0.0.12", "hello"), ("127.0.0.16", "")]
        {
            assert_eq!(greeting(proxy, client), expected, "{engine:?}: {client}");
        }
        assert_only_allowed_datagrams_pass(proxy, engine);
    }
}

#[test]
fn a_policy_can_target_a_udp_route() {
    let backend = l4_backend();
    let manifests = |_, port| l4_manifests(port, backend, "UDPRoute", "r");
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    for engine in Engine::ALL {
        let proxy = engines.address(engine);
        assert_eq!(greeting(proxy, "127.0.0.9"), "hello", "{engine:?}: the TCPRoute has no policy");
        assert_only_allowed_datagrams_pass(proxy, engine);
    }
}

fn assert_only_allowed_datagrams_pass(proxy: SocketAddr, engine: Engine) {
    let [denied, allowed] = ["127.0.0.9", "127.0.0.4"].map(|client| UdpSocket::bind((client, 0)).unwrap());
    denied.send_to(b"denied", proxy).unwrap();
    // Datagrams are forwarded and echoed in order, so a reply to the first would have arrived before these.
    allowed.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    for _ in 0..2 {
        allowed.send_to(b"allowed", proxy).unwrap();
        assert_eq!(allowed.recv(&mut [0; 16]).unwrap(), "allowed".len(), "{engine:?}");
    }
    denied.set_nonblocking(true).unwrap();
    assert_eq!(denied.recv(&mut [0; 16]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock, "{engine:?}");
}

#[test]
fn a_tls_route_has_the_authorization_of_its_listener_or_is_closed() {
    let backend = TcpListener::bind("127.0.0.1:0").unwrap();
    let allow = |principal: &str| {
        format!("authorization: {{rules: [{{action: Allow, principal: {{{principal}}}}}]}}")
    };
    let listeners = [
        ("allowed", allow("clientCIDRs: [127.0.0.0/8]"), true),
        ("denied", allow("clientCIDRs: [192.0.2.0/24]"), false),
        ("http-only", allow("headers: [{name: a, values: [b]}]"), false),
    ];
    let mut yaml = manifests::service("app", backend.local_addr().unwrap().port());
    yaml += "---\napiVersion: gateway.networking.k8s.io/v1\nkind: TLSRoute\nmetadata: {name: r}\nspec:\n  \
        {parentRefs: [{name: web}], hostnames: [allowed, denied, http-only], rules: [{backendRefs: [{name: app, port: 80}]}]}\n";
    for (name, settings, _) in &listeners {
        yaml += &manifests::policy("SecurityPolicy", "Gateway", name, settings)
            .replace(&format!("name: {name}}}]"), &format!("name: web, sectionName: {name}}}]"));
    }
    let manifests = |_, port| {
        let fields = format!("protocol: TLS, port: {port}, tls: {{mode: Passthrough}}");
        let listeners =
            listeners.each_ref().map(|(name, ..)| format!("{{name: {name}, hostname: {name}, {fields}}}"));
        manifests::gateway(&listeners.join(", ")) + &yaml
    };
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    for engine in Engine::ALL {
        for (name, _, expected) in &listeners {
            let is_forwarded =
                passthrough::is_forwarded(engines.address(engine), &passthrough::hello(name), &backend);
            assert_eq!(is_forwarded, *expected, "{engine:?}: {name}");
        }
    }
}
