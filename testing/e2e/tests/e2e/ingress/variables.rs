//! Variables and directives that protect nothing, and so close nothing; the `http-snippet`; what a class allows.

use portcullis_e2e::Engine::{Envoy, Native};
use portcullis_e2e::manifests::{config_map, ingress};

use super::{SNIPPETS, get, start};

const CONFIG_MAP: &str = "portcullis.dev/config-map:";

fn with_snippet(name: &str, snippet: &str) -> String {
    ingress(name, &[("configuration-snippet", snippet)], &[&format!("Prefix a.test/{name} app")])
}

#[test]
fn variables_name_the_service_of_each_path() {
    let vhost = ("upstream-vhost", "$service_name.$namespace.svc");
    let snippet = "proxy_set_header X-To $ingress_name/$service_name:$service_port/$server_port;";
    let objects = [
        ingress("a", &[vhost], &["Prefix a.test/ app"]),
        ingress(
            "b",
            &[vhost, ("configuration-snippet", snippet)],
            &["Prefix b.test/1 one", "Prefix b.test/2 two"],
        ),
        ingress("c", &[("upstream-vhost", "$http_x_site")], &["Prefix c.test/ app"]),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&[
        get("one Service", "a.test/").backend_header("host", "app.default.svc"),
        get("the first", "b.test/1")
            .backend_header("host", "one.default.svc")
            .backend_header("x-to", "b/one:80/80"),
        get("the second, whatever the client sends", "b.test/2")
            .header("x-upstream-vhost", "forged.test")
            .backend_header("host", "two.default.svc"),
        get("it chooses no endpoint", "c.test/")
            .header("x-site", "b.test")
            .backend("app")
            .backend_header("host", "b.test"),
    ]);
}

#[test]
fn redirects_and_rewrites_have_variables() {
    let prefix = [("rewrite-target", "/$2"), ("x-forwarded-prefix", "/$1")];
    let objects = [
        ingress("a", &[("app-root", "/$namespace$1")], &["Prefix a.test/ app"]),
        ingress("b", &[("app-root", "/ui$is_args$args")], &["Prefix b.test/ app"]),
        ingress("c", &[("rewrite-target", "/$rest")], &["Prefix c.test/api(/|$)(?<rest>.*) app"]),
        ingress("d", &prefix, &["Prefix d.test/(v1|v2)/(.*) app"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("app-root", "a.test/").status(302).response_header("location", "http://a.test/default"),
        get("the query", "b.test/?q")
            .only(Native)
            .status(302)
            .response_header("location", "http://b.test/ui?q"),
        get("only a warning", "b.test/?q").only(Envoy).backend("app"),
        get("a named group", "c.test/api/x").backend_target("/x"),
        get("a group in the prefix", "d.test/v2/x")
            .only(Native)
            .backend_target("/x")
            .backend_header("x-forwarded-prefix", "/v2"),
    ]);
}

#[test]
fn the_headers_of_the_config_map_have_variables() {
    let objects = [
        config_map("response", &[("X-Seen", "$http_x_sent")]),
        config_map("request", &[("X-Request-Start", "t=${msec}")]),
        ingress("a", &[("rewrite-target", "/b")], &["Prefix a.test/a app"]),
    ];
    let config = [("add-headers", "default/response"), ("proxy-set-headers", "default/request")];
    let Some(engines) = start(&config, &objects) else { return };
    engines.check(&[get("served", "a.test/a")
        .header("x-sent", "1")
        .header("x-request-start", "forged")
        .backend_target("/b")
        .no_backend_header("x-request-start")
        .response_header("x-seen", "1")]);
}

#[test]
fn an_http_snippet_closes_only_the_users_of_what_cannot_be_evaluated() {
    let http = r"
        proxy_cache_path /tmp/cache keys_zone=static:1m;
        more_set_headers 'X-Edge: 1';
        map $http_x_plan $tier { default none; ~^g(.*) first-$1; ~^go second; GOLD exact; ~^$ never; }
        geo $inside { default 0; 127.0.0.0/8 1; 127.128.0.0/9 0; }
        map $inside $outside { 1 0; default 1; }
        map $host $site { hostnames; *.test 1; }";
    let cache = "charset utf-8; proxy_cache static; proxy_cache_valid 200 1m; add_header X-Cache $upstream_cache_status;";
    let objects = [
        with_snippet("cache", cache),
        with_snippet("map", "proxy_set_header X-Tier $tier;"),
        with_snippet("in", "if ($outside) { return 403; }"),
        with_snippet("out", "if ($inside) { return 403; }"),
        with_snippet("site", "if ($site) { return 403; }"),
    ];
    let Some(engines) = start(&[SNIPPETS, ("http-snippet", http)], &objects) else { return };
    let plan = |rule, plan| get(rule, "a.test/map").only(Native).header("x-plan", plan);
    engines.check(&[
        get("no cache", "a.test/cache")
            .backend("app")
            .response_header("x-edge", "1")
            .no_response_header("x-cache"),
        plan("a text, in any case", "gold").backend_header("x-tier", "exact"),
        plan("the first expression", "good").backend_header("x-tier", "first-ood"),
        plan("the default", "tin").backend_header("x-tier", "none"),
        get("no expression sees an empty value", "a.test/map").only(Native).backend_header("x-tier", "none"),
        get("a map of a geo", "a.test/in").only(Native).backend("app"),
        get("a geo", "a.test/out").only(Native).status(403),
        get("not supported", "a.test/in").only(Envoy).status(500),
        get("not evaluated", "a.test/site").status(500),
    ]);
}

#[test]
fn an_ingress_above_the_risk_level_is_closed() {
    let objects = [
        ingress("open", &[], &["Prefix a.test/ app", "Prefix b.test/ app"]),
        with_snippet("snippet", "add_header X-A b;"),
        ingress("word", &[("upstream-vhost", "internal.test")], &["Prefix a.test/word app"]),
        ingress("hash", &[("upstream-hash-by", "$remote_addr")], &["Prefix a.test/hash app"]),
        ingress("server", &[("server-snippet", "add_header X-A b;")], &["Prefix b.test/b app"]),
    ];
    let words = ("annotation-value-word-blocklist", "secret, internal");
    let Some(engines) = start(&[SNIPPETS, ("annotations-risk-level", "High"), words], &objects) else {
        return;
    };
    engines.check(&[
        get("a forbidden word", "a.test/word").status(500),
        get("above the level", "a.test/snippet").status(500),
        get("at the level", "a.test/hash").backend("app"),
        get("what a server snippet would cover", "b.test/").status(500),
    ]);
    engines.replace_in_manifests("High", "medium");
    engines.eventually(&get("above the level", "a.test/hash").status(500));
    engines.check(&[get("another Ingress", "a.test/").backend("app")]);
}

#[test]
fn a_class_waives_only_modsecurity_and_passthrough() {
    let foreign = |name, key| {
        ingress(name, &[("auth-url", "users")], &[&format!("Prefix a.test/{name} app")])
            .replace("nginx.ingress.kubernetes.io/auth-url", key)
    };
    let objects = [
        ingress("waf", &[("enable-modsecurity", "true")], &["Prefix a.test/waf app"]),
        ingress("limit", &[("global-rate-limit", "5")], &["Prefix a.test/limit app"]),
        ingress("through", &[("ssl-passthrough", "true")], &["Prefix b.test/ app"]),
        foreign("f5", "nginx.org/basic-auth-secret"),
        foreign("haproxy", "haproxy-ingress.github.io/auth-url"),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("closed", "a.test/waf").status(500),
        get("closed", "b.test/").status(500),
        get("another controller's", "a.test/f5").backend("app"),
        get("another controller's", "a.test/haproxy").backend("app"),
    ]);
    let waivers = "portcullis.dev/external-waf: 'true', portcullis.dev/ssl-passthrough: 'false'";
    engines.replace_in_manifests(CONFIG_MAP, &format!("{waivers}, {CONFIG_MAP}"));
    engines.eventually(&get("left to the WAF", "a.test/waf").backend("app"));
    engines.check(&[get("terminated", "b.test/").backend("app"), get("closed", "a.test/limit").status(500)]);
}

#[test]
fn a_blocked_user_agent_gets_no_redirect() {
    let objects = [ingress("a", &[("permanent-redirect", "https://b.test/")], &["Prefix a.test/ app"])];
    let Some(engines) = start(&[("block-user-agents", "crawler")], &objects) else { return };
    engines.check(&[
        get("blocked", "a.test/").header("user-agent", "crawler").status(403),
        get("others", "a.test/").status(301),
    ]);
}

#[test]
fn a_denial_by_uri_covers_what_clients_encode() {
    let http = "map $uri $denied { '/map/a b' 1; /map/é 1; /map/5% 1; } map $uri $unknown { '~a b' 1; }";
    let objects = [
        with_snippet("map", "if ($denied) { return 403; }"),
        with_snippet("if", "if ($uri = '/if/5%') { return 403; }"),
        with_snippet("regex", "if ($unknown) { return 403; }"),
    ];
    let Some(engines) = start(&[SNIPPETS, ("http-snippet", http)], &objects) else { return };
    let cases = [
        ("map/a%20b", 403),
        ("map/%c3%a9", 403),
        ("map/5%25", 403),
        ("map/a%2520b", 200),
        ("if/5%25", 403),
        ("if/5", 200),
        ("regex", 500),
    ];
    engines.check(&cases.map(|(path, status)| {
        get("as nginx decodes it", &format!("a.test/{path}")).only(Native).status(status)
    }));
}
