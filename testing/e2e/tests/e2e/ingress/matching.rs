//! Which path of which Ingress or route gets a request.

use portcullis_e2e::manifests::{ingress, ingress_class, route_with_rules, with_envoy_proxy};
use portcullis_e2e::{Engine, Engines};

use super::{BASIC_AUTH, backends, get, start};

const DEFAULT_BACKEND: &str = "  defaultBackend: {service: {name: two, port: {number: 80}}}\n";

#[test]
fn paths_and_hosts_match_as_in_ingress_nginx() {
    let paths = [
        "Exact a.test/exact app",
        "Prefix a.test/pre app",
        "Exact a.test/pre one",
        "ImplementationSpecific a.test/text app",
        "Prefix a.test/text/deep one",
        "Prefix a.test/slash/ app",
        "Prefix a.test/gone absent",
        "Prefix *.wild.test/ one",
        "Prefix named.wild.test/only app",
    ];
    let objects = [
        ingress("a", &[], &paths),
        ingress("b", &[], &["Exact a.test/exact two", "Prefix a.test/merged two"]),
        ingress("own", &[("server-alias", "alias.test, a.test")], &["Prefix own.test/x app"])
            + DEFAULT_BACKEND,
        ingress("own-admin", &BASIC_AUTH, &["Prefix own.test/x/admin app"]),
        ingress("unknown", &[], &[]) + DEFAULT_BACKEND,
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("the oldest has a repeated path", "a.test/exact").backend("app"),
        get("an exact path has no slash", "a.test/exact/").status(404),
        get("case counts", "a.test/EXACT").status(404),
        get("exact before prefix", "a.test/pre").backend("one"),
        get("a prefix", "a.test/pre/x").backend("app"),
        get("of whole segments", "a.test/prex").status(404),
        get("ImplementationSpecific is a prefix", "a.test/text/x").backend("app"),
        get("of whole segments too", "a.test/textual").status(404),
        get("the longer of two kinds", "a.test/text/deep/x").backend("one"),
        get("a missing slash", "a.test/slash?a=1")
            .status(301)
            .response_header("location", &format!("http://a.test:{}/slash/?a=1", engines.port)),
        get("no Service", "a.test/gone").status(503),
        get("Ingresses merge", "a.test/merged").backend("two"),
        get("one label", "X.wild.test:80/").backend("one"),
        get("not two", "x.y.wild.test/").backend("two"),
        get("a named host does not fall through", "named.wild.test/").status(404),
        get("a host's default backend", "own.test/y").backend("two"),
        get("an alias", "alias.test/x").backend("app"),
        get("has the paths of all Ingresses", "alias.test/x/admin").status(401),
        get("and takes no named host", "a.test/x").status(404),
    ]);
}

#[test]
fn a_rewrite_makes_all_paths_of_its_host_regular_expressions() {
    let objects = [
        ingress(
            "a",
            &[("rewrite-target", "/$2"), ("x-forwarded-prefix", "/api")],
            &["ImplementationSpecific a.test/api(/|$)(.*) app"],
        ),
        ingress("b", &[], &["Exact a.test/exact one", "Exact b.test/exact one"]),
        ingress("c", &[("rewrite-target", "/$1")], &["Prefix a.test/all app"]),
        ingress("d", &[("use-regex", "true")], &["Prefix a.test/v[0-9] one", "Prefix a.test/v1/long two"]),
        ingress("tenant/e", &[("use-regex", "true")], &["Prefix b.test/t[0-9] other"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("groups", "a.test/API/x/y?q=1")
            .backend_target("/x/y?q=1")
            .backend_header("x-forwarded-prefix", "/api"),
        get("empty groups", "a.test/api").backend_target("/"),
        get("the whole path, and a missing group", "a.test/all/deep").backend_target("/"),
        get("another Ingress of the host", "a.test/EXACTly").backend("one"),
        get("the longer text", "a.test/v1/long").backend("two"),
        get("the shorter text", "a.test/v2/long").backend("one"),
        get("another namespace changes its own paths", "b.test/T1").backend("other"),
        get("and no others", "b.test/EXACTly").status(404),
    ]);
}

#[test]
fn an_httproute_wins_a_tie_and_loses_to_a_longer_path() {
    let rule =
        "{matches: [{path: {value: /same}}, {path: {value: /}}], backendRefs: [{name: one, port: 80}]}";
    let route = route_with_rules("z", rule).replace("rules:", "hostnames: [a.test], rules:");
    let paths = ["ImplementationSpecific a.test/same app", "Prefix a.test/same/deep app"];
    let Some(engines) = start(&[], &[route, ingress("a", &[], &paths)]) else { return };
    engines.check(&[
        get("a tie", "a.test/same/x").backend("one").no_backend_header("x-real-ip"),
        get("longer", "a.test/same/deep").backend("app"),
        get("another segment", "a.test/samey").backend("one"),
        get("the route has the rest", "a.test/rest").backend("one"),
    ]);
}

#[test]
fn preserve_route_order_does_not_reorder_ingresses() {
    let yaml = backends()
        + &ingress_class(&[])
        + &ingress("a", &[], &["Prefix a.test/ app"])
        + &ingress("b", &BASIC_AUTH, &["Prefix a.test/admin app"]);
    let manifests = |_, port| with_envoy_proxy(port, "preserveRouteOrder: true") + &yaml;
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    engines.check(&[
        get("the longer path", "a.test/admin").status(401),
        get("the root", "a.test/").backend("app"),
    ]);
}

#[test]
fn a_canary_is_chosen_by_header_then_cookie_then_weight() {
    let canary = |name, annotations: &[(&str, &str)], path| {
        ingress(name, &[&[("canary", "true")], annotations].concat(), &[path])
    };
    let header = ("canary-by-header", "x-try");
    let paths = [
        "Prefix a.test/all app",
        "Prefix a.test/value app",
        "Prefix a.test/pattern app",
        "Prefix a.test/own app",
    ];
    let objects = [
        ingress("main", &[("upstream-vhost", "inner")], &paths),
        canary(
            "a",
            &[header, ("canary-by-cookie", "try"), ("canary-weight", "500"), ("canary-weight-total", "500")],
            "Prefix a.test/all one",
        ),
        canary("b", &[header, ("canary-by-header-value", "yes")], "Prefix a.test/value one"),
        canary("c", &[header, ("canary-by-header-pattern", "^v[0-9]")], "Prefix a.test/pattern one"),
        canary("d", &[("canary-weight", "100")], "Prefix a.test/alone one"),
        canary("tenant/e", &[("canary-weight", "100")], "Prefix a.test/own other"),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("the weight, with the main settings", "a.test/all")
            .backend("one")
            .backend_header("host", "inner"),
        get("the cookie before it", "a.test/all").header("cookie", "try=never").backend("app"),
        get("the header before that", "a.test/all")
            .header("cookie", "try=never")
            .header("x-try", "always")
            .backend("one"),
        get("a value", "a.test/value").header("x-try", "yes").backend("one"),
        get("in place of always", "a.test/value").header("x-try", "always").backend("app"),
        get("a pattern", "a.test/pattern").header("x-try", "v2.1").backend("one"),
        get("with its anchor", "a.test/pattern").header("x-try", "xv2").backend("app"),
        get("nothing without a main Ingress", "a.test/alone").status(404),
        get("nothing from another namespace", "a.test/own").backend("app"),
    ]);
}
