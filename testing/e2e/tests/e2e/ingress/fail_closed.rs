//! A protection that is not enforced closes its paths, and no others.

use portcullis_e2e::manifests::{ingress, ingress_class, policy, route_with_rules};
use portcullis_e2e::{Case, Engines, echo};

use super::{BASIC_AUTH, SNIPPETS, get, start};

const ANNOTATIONS: [&[(&str, &str)]; 21] = [
    &[("auth-type", "digest"), ("auth-secret", "users")],
    &[("auth-secret", "users")],
    &[("auth-type", "basic"), ("auth-secret", "missing")],
    &[("auth-type", "basic"), ("auth-secret", "tenant/users")],
    &[("auth-url", "auth.test/check")],
    &[("auth-url", "http://$http_x_host/check")],
    &[("whitelist-source-range", "127.0.0.0/8; 10.0.0.0/8")],
    &[("whitelist-source-ranges", "10.0.0.0/8")],
    &[("auth-tls-match-cm", "CN=ann")],
    &[("limit-rps", "5/s")],
    &[("enable-modsecurity", "true")],
    &[("proxy-ssl-verify", "on")],
    &[("configuration-snippet", "if (-f /maintenance) { return 403; }")],
    &[("configuration-snippet", "if ($http_x) { deny all; }")],
    &[("configuration-snippet", "set $proxy_upstream_name other;")],
    &[("configuration-snippet", "if ($uri ~ '/a b') { return 403; }")],
    &[("configuration-snippet", "more_set_headers 'X: y'\ndeny all;")],
    &[("configuration-snippet", "access_log off return 403;")],
    &[("whitelist-source-range", "")],
    &[("configuration-snippet", "deny all")],
    &[("configuration-snippet", "proxy_set_header X $ssl_client_s_dn;")],
];

/// Edits of an Ingress with basic authentication.
const SLIPS: [(&str, &str); 12] = [
    ("annotations:", "anotations:"),
    ("annotations:", "labels:"),
    ("nginx.ingress.", "ingress."),
    ("\"basic\"", "true"),
    ("ingressClassName", "ingresClassName"),
    ("ingressClassName", "ingressClass"),
    ("networking.k8s.io/v1", "extensions/v1beta1"),
    ("networking.k8s.io", "networking.k8.io"),
    ("kind: Ingress", "kind: ingress"),
    ("paths:", "pahts:"),
    ("pathType: Prefix", "pathType: prefix"),
    ("path: \"/", "path: \""),
];

#[test]
fn a_mistake_in_a_protection_never_leaves_its_path_to_a_broader_one() {
    let guarded = |name: String, annotations: &[(&str, &str)]| {
        (ingress(&name, annotations, &[&format!("Prefix a.test/{name}/x app")]), name)
    };
    let mut all: Vec<_> =
        ANNOTATIONS.iter().enumerate().map(|(index, set)| guarded(format!("a{index}"), set)).collect();
    for (index, (from, to)) in SLIPS.into_iter().enumerate() {
        let (yaml, name) = guarded(format!("s{index}"), &BASIC_AUTH);
        all.push((yaml.replace(from, to), name));
    }
    let (mut objects, names): (Vec<_>, Vec<_>) = all.into_iter().unzip();
    objects.push(ingress("open", &[], &["Prefix a.test/ app", "Prefix regex.test/ app"]));
    objects.push(ingress("regex", &[("use-regex", "true")], &["Prefix regex.test/admin/(?!public) app"]));
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(
        &names.iter().map(|name| get("closed", &format!("a.test/{name}/x")).status(500)).collect::<Vec<_>>(),
    );
    engines.check(&[
        get("other paths", "a.test/").backend("app"),
        get("look-around", "regex.test/Admin/x").status(500),
        get("beside it", "regex.test/x").backend("app"),
    ]);
}

#[test]
fn no_namespace_but_the_gateways_can_close_a_host_for_others() {
    let objects = [
        ingress("a", &[], &["Prefix a.test/ app", "Prefix mtls.test/ app", "Prefix typo.test/ app"]),
        ingress("typo", &[("server-snipet", "location /x { deny all; }")], &["Prefix typo.test/t app"]),
        ingress("b", &[("auth-tls-secret", "default/ca")], &["Prefix mtls.test/b app"]),
        ingress("tenant/c", &[("auth-tls-secret", "tenant/ca")], &["Prefix a.test/c other"]),
        ingress("tenant/d", &[("server-snippet", "location / { return 418; }")], &["Prefix a.test/d other"]),
        echo::service("third").replace("metadata: {", "metadata: {namespace: third, "),
        ingress("third/e", &[("app-root", "/e")], &["Prefix a.test/ third", "Prefix a.test/e third"]),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&[
        get("the whole host", "mtls.test/").status(500),
        get("also for a misspelt annotation", "typo.test/x").status(500),
        get("the owner's path stays", "a.test/").backend("app"),
        get("the tenant's own paths", "a.test/c").status(500),
        get("the tenant's own paths", "a.test/d").status(500),
        get("paths still merge", "a.test/e").backend("third"),
    ]);
    engines.replace_in_manifests(
        "portcullis.dev/config-map:",
        "portcullis.dev/shared-hosts: 'true', portcullis.dev/config-map:",
    );
    engines.eventually(&get("unless the class shares hosts", "a.test/").status(500));
}

#[test]
fn an_allow_list_is_not_checked_against_the_address_of_a_load_balancer() {
    let detection = policy(
        "ClientTrafficPolicy",
        "Gateway",
        "later",
        "clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}",
    );
    let objects = [
        ingress("a", &[("whitelist-source-range", "127.0.0.0/8")], &["Prefix a.test/ app"]),
        ingress("b", &[("force-ssl-redirect", "true")], &["Prefix b.test/ app"]),
        detection,
    ];
    let Some(engines) = start(&[("use-forwarded-headers", "true")], &objects) else { return };
    let outsider = || get("an outsider", "a.test/").header("x-forwarded-for", "192.0.2.1");
    let over_tls = || get("TLS ended at the load balancer", "b.test/").header("x-forwarded-proto", "https");
    engines.check(&[outsider().status(500), over_tls().status(308)]);
    engines.replace_in_manifests("name: later", "name: web");
    engines.eventually(&outsider().status(403));
    engines.check(&[over_tls().backend_header("x-scheme", "https"), get("plaintext", "b.test/").status(308)]);
}

#[test]
fn the_class_and_the_listener_decide_what_is_served() {
    let yaml = [
        ingress_class(&[("worker-processes", "2")]),
        ingress("a", &[], &["Prefix a.test/ app"]),
        ingress("b", &[("configuration-snippet", "allow all;")], &["Prefix b.test/ app"]),
        ingress("c", &[], &["Prefix c.test/ app"]).replace("Name: nginx", "Name: traefik"),
        ingress("tenant/d", &[], &["Prefix d.test/ app"]),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    engines.check(&[
        get("served", "a.test/").backend("app"),
        get("snippets are off", "b.test/").status(500),
        get("another class", "c.test/").status(404),
        get("a namespace that is not allowed", "d.test/").status(404),
    ]);
    engines.replace_in_manifests("worker-processes", "http-snippet");
    engines.eventually(&get("a protection in the ConfigMap", "a.test/").status(500));
    engines.replace_in_manifests(
        "protocol: HTTP",
        "protocol: HTTP, allowedRoutes: {kinds: [{kind: HTTPRoute}]}",
    );
    engines.eventually(&get("a kind that is not allowed", "a.test/").status(404));
}

#[test]
fn another_namespace_neither_takes_an_alias_nor_closes_a_host_by_a_path() {
    let (alias, snippet) =
        (("server-alias", "alias.test"), ("server-snippet", "location ~ / { return 418; }"));
    let objects = [
        ingress("a", &[alias], &["Prefix a.test/ app"]),
        ingress("tenant/b", &[alias, snippet], &["Prefix b.test/ other"]),
        ingress("tenant/c", &[snippet], &["Prefix alias.test/c other"]),
        ingress("tenant/d", &[("use-regex", "true")], &["Prefix a.test/(?!api).* other"]),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&[
        get("the alias", "alias.test/").backend("app"),
        get("a location covers the tenant's own path", "alias.test/c").status(418),
        get("the host", "a.test/x").backend("app"),
    ]);
}

#[test]
fn a_catch_all_expression_of_another_namespace_counts_as_the_root_path() {
    let regex = [("use-regex", "true")];
    let protected = [regex[0], ("whitelist-source-range", "192.0.2.0/24")];
    let objects = [
        ingress("a", &BASIC_AUTH, &["Prefix a.test/ app"]),
        ingress("b", &[], &["Prefix b.test/b app"]),
        ingress("tenant/c", &regex, &["Prefix a.test/.+ other", "Prefix b.test/(.*)(.*) other"]),
        ingress("tenant/d", &regex, &["Prefix a.test/(api|v1)/.* other"]),
        ingress("tenant/e", &regex, &["Prefix a.test/[a-z].* other"]),
        ingress("h", &[], &["Prefix c.test/ app", "Prefix d.test/d app", "Prefix e.test/ app"]),
        ingress("tenant/f", &protected, &["Prefix c.test/(.*) other", "Prefix d.test/(.*) other"]),
        ingress("tenant/g", &protected, &["Prefix e.test/(?!api).* other"]),
        ingress("tenant/f-canary", &[("canary", "true")], &["Prefix c.test/(.*) other"]),
        ingress("i", &[], &["Prefix f.test/f app"]),
        ingress("tenant/j", &regex, &["Prefix f.test/(.*) missing", "Prefix f.test/[0-9]+ other"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("the older root path wins", "a.test/secret").status(401),
        get("a longer path wins", "b.test/b").backend("app"),
        get("it gets the rest", "b.test/x").backend("other"),
        get("a protection gives it no more", "c.test/x").backend("app"),
        get("a protection gives it no more", "d.test/d").backend("app"),
        get("and applies to the rest", "d.test/x").status(403),
        get("an error gives it no more", "e.test/x").backend("app"),
        get("the longer of an Ingress's own wins", "f.test/1").backend("other"),
        get("other expressions still merge", "a.test/v1/x").backend("other"),
    ]);
}

#[test]
fn a_protected_catch_all_still_guards_the_shorter_paths_of_its_namespace() {
    let protected = [("use-regex", "true"), ("whitelist-source-range", "192.0.2.0/24")];
    let broken = [protected[0], ("auth-type", "basic"), ("auth-secret", "missing")];
    let objects = [
        ingress("a", &[], &["Prefix a.test/owners/path app", "Prefix b.test/x app", "Prefix c.test/x app"]),
        ingress("tenant/b", &[], &["Prefix a.test/ other", "Prefix b.test/ other", "Prefix c.test/ other"]),
        ingress("tenant/c", &protected, &["Prefix a.test/(.+) other"]),
        ingress("tenant/d", &protected, &["Prefix b.test/(?!x).* other"]),
        ingress("tenant/e", &broken, &["Prefix c.test/(.+) other"]),
        ingress("b", &[], &["Prefix d.test/x app"]),
        ingress("tenant/f", &protected, &["Prefix d.test/(.+) other"]),
        route_with_rules("g, namespace: tenant", "{backendRefs: [{name: other, port: 80}]}")
            .replace("[{name: web}]", "[{name: web, namespace: default}], hostnames: [d.test]"),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("the expression", "a.test/secret").status(403),
        get("what it does not match", "a.test/").backend("other"),
        get("one that cannot be compiled", "b.test/secret").status(500),
        get("a protection that cannot be enforced", "c.test/secret").status(500),
        get("a route's path", "d.test/secret").status(403),
        get("what it leaves to the route", "d.test/").backend("other"),
        get("a longer path", "a.test/owners/path").backend("app"),
    ]);
}

#[test]
fn an_expression_that_would_miss_encoded_characters_is_an_error() {
    let objects = [
        ingress("a", &[("use-regex", "true")], &["Prefix a.test/ app"]),
        ingress("b", &BASIC_AUTH, &["Prefix a.test/café app"]),
        ingress("c", &[("server-snippet", "location ~ '^/my admin' { deny all; }")], &["Prefix c.test/ app"]),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&["a.test/caf%C3%A9", "c.test/my%20admin"].map(|url| get("closed", url).status(500)));
}

#[test]
fn an_unknown_annotation_closes_its_paths_only_if_its_value_would_protect() {
    let cases = [
        ("location /live { proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; }", 200),
        ("location /admin { deny all; }", 500),
        ("proxy_set_header X-User '';", 500),
        ("proxy_buffering off deny all;", 500),
        ("location /live {", 500),
    ];
    let mut objects = Vec::new();
    let mut requests = Vec::new();
    for (index, (snippet, status)) in cases.into_iter().enumerate() {
        objects.push(ingress(
            &format!("h{index}"),
            &[("server-snippets", snippet)],
            &[&format!("Prefix h{index}.test/ app")],
        ));
        requests.push(get(snippet, &format!("h{index}.test/")).status(status));
    }
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&requests);
}

#[test]
fn a_path_with_many_variants_is_rejected_only_where_its_own_hosts_protections_differ() {
    // So long that the native proxy checks no more variants than Envoy.
    let path = format!("/fit/https%3A%2F%2Fa.test%2Fb%3Bc;d%5Ce/{}", "x".repeat(16 << 10));
    let allowed = [("allowlist-source-range", "127.0.0.0/8")];
    let objects = [
        ingress(
            "open",
            &[],
            &["Prefix open.test/ app", "Prefix mixed.test/ app", "Prefix *.mixed.test/ app"],
        ),
        ingress(
            "listed",
            &allowed,
            &["Prefix listed.test/ app", "Prefix mixed.test/admin app", "Prefix *.mixed.test/admin app"],
        ),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    let cases = [("open.test", 200), ("mixed.test", 400), ("Mixed.Test.:80", 400), ("a.mixed.test", 400)];
    engines.check(&cases.map(|(host, status)| Case::get(host, &path).header("host", host).status(status)));
}
