//! A protection that is not enforced closes its paths, and no others.

use portcullis_e2e::Engines;
use portcullis_e2e::manifests::{ingress, ingress_class, policy};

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
fn only_the_namespace_of_the_oldest_ingress_can_close_a_host() {
    let objects = [
        ingress("a", &[], &["Prefix a.test/ app", "Prefix mtls.test/ app", "Prefix typo.test/ app"]),
        ingress("typo", &[("server-snipet", "location /x { deny all; }")], &["Prefix typo.test/t app"]),
        ingress("b", &[("auth-tls-secret", "default/ca")], &["Prefix mtls.test/b app"]),
        ingress("tenant/c", &[("auth-tls-secret", "tenant/ca")], &["Prefix a.test/c other"]),
        ingress("tenant/d", &[("server-snippet", "location / { return 418; }")], &["Prefix a.test/d other"]),
        ingress("tenant/e", &[("app-root", "/e")], &["Prefix a.test/ other", "Prefix a.test/e other"]),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&[
        get("the whole host", "mtls.test/").status(500),
        get("also for a misspelt annotation", "typo.test/x").status(500),
        get("the owner's path stays", "a.test/").backend("app"),
        get("the tenant's own paths", "a.test/c").status(500),
        get("the tenant's own paths", "a.test/d").status(500),
        get("paths still merge", "a.test/e").backend("other"),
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
        get("a newer rule on it", "alias.test/c").status(500),
        get("the host", "a.test/x").backend("app"),
    ]);
}

#[test]
fn a_catch_all_expression_of_another_namespace_counts_as_the_root_path() {
    let regex = [("use-regex", "true")];
    let objects = [
        ingress("a", &BASIC_AUTH, &["Prefix a.test/ app"]),
        ingress("b", &[], &["Prefix b.test/b app"]),
        ingress("tenant/c", &regex, &["Prefix a.test/.+ other", "Prefix b.test/(.*)(.*) other"]),
        ingress("tenant/d", &regex, &["Prefix a.test/(api|v1)/.* other"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("the older root path wins", "a.test/secret").status(401),
        get("a longer path wins", "b.test/b").backend("app"),
        get("it gets the rest", "b.test/x").backend("other"),
        get("other expressions still merge", "a.test/v1/x").backend("other"),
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
