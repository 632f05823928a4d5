//! Unusual paths, and the requests that no path matches. The values are those of ingress-nginx 1.15, unless a case says otherwise.

use portcullis_e2e::manifests::{gateway, ingress, ingress_class, route_with_rules};
use portcullis_e2e::{Case, Engine, Engines};

use super::{BASIC_AUTH, backends, get, start};

const DEFAULT_BACKEND: &str = "  defaultBackend: {service: {name: two, port: {number: 80}}}\n";
const REDIRECT: [(&str, &str); 1] = [("permanent-redirect", "https://new.test/x")];

/// An Ingress with one rule, which has no paths.
fn without_paths(name: &str, annotations: &[(&str, &str)], host: &str) -> String {
    ingress(name, annotations, &[]).replace("rules: []", &format!("rules: [{{host: {host}}}]"))
}

/// An HTTPRoute that sends a prefix of `route.test` to `one`.
fn route(prefix: &str) -> String {
    let rule =
        format!("{{matches: [{{path: {{value: {prefix}}}}}], backendRefs: [{{name: one, port: 80}}]}}");
    route_with_rules("z", &rule).replace("rules:", "hostnames: [route.test], rules:")
}

#[test]
fn slashes_are_merged_before_the_paths_of_ingresses_are_matched() {
    let paths = ["Prefix a.test/ app", "Prefix a.test/actuator absent", "Prefix b.test/public app"];
    let open = [ingress("a", &[], &paths), ingress("b", &REDIRECT, &["Exact a.test/old app"]), route("/api")];
    let guarded = [&open[..], &[ingress("c", &BASIC_AUTH, &["Prefix a.test/admin app"])]].concat();
    for (objects, admin_status) in [(&open[..], 200), (&guarded[..], 401)] {
        let Some(engines) = start(&[], objects) else { return };
        let mut cases = vec![
            get("the same rule", "a.test/fetch/https://x%2Fy").backend_target("/fetch/https://x%2Fy"),
            get("an HTTPRoute", "route.test//api").status(404),
            get("a protection", "a.test//admin").only(Engine::Native).status(admin_status),
        ];
        for (url, normalized, status) in [
            ("a.test//actuator/env", "/actuator/env", 503),
            ("a.test/actuator%2fenv?a=//", "/actuator/env?a=//", 503),
            ("a.test///old", "/old", 301),
            ("b.test//public", "/public", 200),
            ("b.test/public/..%2Fadmin", "/admin", 404),
        ] {
            cases.push(get("another rule", url).only(Engine::Native).status(status));
            let redirected = get("Envoy redirects", url).only(Engine::Envoy);
            cases.push(redirected.status(307).response_header("location", normalized));
        }
        engines.check(&cases);
    }
}

#[test]
fn the_oldest_ingress_of_a_host_decides_what_no_path_matches() {
    let objects = [
        without_paths("a", &REDIRECT, "moved.test"),
        ingress("b", &[], &["Prefix moved.test/kept app"]),
        ingress("c", &[("force-ssl-redirect", "true")], &["Prefix secure.test/app app"]),
        ingress("d", &[], &["Prefix late.test/app app"]),
        ingress("e", &REDIRECT, &["Prefix late.test/old app"]),
        ingress("f", &[], &["Prefix late.test/b app"]) + DEFAULT_BACKEND,
        ingress("g", &REDIRECT, &[]) + DEFAULT_BACKEND,
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("no paths", "moved.test/q").status(301).response_header("location", "https://new.test/x"),
        get("a path of another Ingress", "moved.test/kept").backend("app"),
        get("the redirect to HTTPS", "secure.test/q").status(308),
        get("neither a newer redirect nor a newer default backend", "late.test/q").status(404),
        get("an Ingress without rules does not redirect", "unknown.test/q").backend("two"),
        get("and gets probes, unlike in ingress-nginx", "unknown.test/healthz").backend("two"),
    ]);
}

#[test]
fn the_default_backend_of_the_class_gets_the_other_paths_of_a_host() {
    let class = ingress_class(&[])
        .replace("{portcullis.dev/", "{portcullis.dev/default-backend: default/two, portcullis.dev/");
    let open = ingress("a", &[], &["Prefix a.test/app app"]);
    let yaml = backends() + &class + &open + &ingress("b", &BASIC_AUTH, &["Prefix b.test/app app"]);
    let manifests = |_, port| gateway(&format!("{{name: http, protocol: HTTP, port: {port}}}")) + &yaml;
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    engines.check(&[
        get("another path", "a.test/q").backend("two").backend_target("/q"),
        get("with the protections of the Ingress", "b.test/q").status(401),
    ]);
}

#[test]
fn a_probe_gets_200_if_no_rule_matches_and_trace_gets_405() {
    let paths = ["Prefix a.test/app app", "Prefix b.test/ app"];
    let Some(engines) = start(&[], &[ingress("a", &[], &paths), route("/")]) else { return };
    let trace = |host| Case::new(host, "TRACE", "/").header("host", host);
    engines.check(&[
        get("an unknown host", "10.0.0.1/healthz?a").status(200),
        get("its other paths", "10.0.0.1/").status(404),
        get("a host of an Ingress", "a.test/healthz").status(404),
        get("an Ingress serves it", "b.test/healthz").backend("app"),
        get("a route serves it", "route.test/healthz").backend("one"),
        trace("b.test").status(405),
        trace("route.test").backend("one"),
    ]);
}

#[test]
fn the_exemptions_of_the_config_map_replace_that_of_acme() {
    let config =
        [("no-auth-locations", "/open, /plain"), ("no-tls-redirect-locations", "/open,/.well-known")];
    let paths =
        ["Prefix a.test/open app", "Prefix a.test/plain app", "Prefix a.test/.well-known/acme-challenge app"];
    let annotations = [&BASIC_AUTH[..], &[("force-ssl-redirect", "true")]].concat();
    let Some(engines) = start(&config, &[ingress("a", &annotations, &paths)]) else { return };
    engines.check(&[
        get("both", "a.test/open").backend("app"),
        get("only from authentication", "a.test/plain").status(308),
        get("only from the redirect", "a.test/.well-known/acme-challenge/t").status(401),
    ]);
}

#[test]
fn wildcards_have_and_are_aliases_and_their_tls_redirects_the_hosts_below() {
    let objects = [
        ingress("a", &[("server-alias", "*.alias.test, b.test")], &["Prefix a.test/ app"]),
        ingress("b", &[("server-alias", "c.test")], &["Prefix *.wild.test/ one"]),
        ingress("c", &[], &["Prefix *.tls.test/ app"]) + "  tls: [{hosts: ['*.tls.test']}]\n",
        ingress("d", &[], &["Prefix own.tls.test/ app"]),
        ingress("tenant/e", &[], &["Prefix *.tenant.test/ other"]) + "  tls: [{hosts: ['*.tenant.test']}]\n",
        ingress("f", &[], &["Prefix own.tenant.test/ app"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("a wildcard", "x.alias.test/").backend("app"),
        get("a name beside it", "b.test/").backend("app"),
        get("the alias of a wildcard", "c.test/").backend("one"),
        get("a host below a wildcard with TLS", "own.tls.test/").status(308),
        get("unless that is another namespace's", "own.tenant.test/").backend("app"),
    ]);
}
