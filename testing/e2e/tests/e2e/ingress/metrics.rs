//! The `nginx_ingress_controller_*` metrics.

use portcullis_e2e::manifests::{gateway, http_gateway, ingress, ingress_class, policy};
use portcullis_e2e::{Case, Engine, Engines, TestCa, ports};
use portcullis_testkit::eventually;

use super::{backends, get};

const OPT_IN: &str = "portcullis.dev/nginx-metrics: 'true', portcullis.dev/config-map";

fn class() -> String {
    ingress_class(&[]).replace("portcullis.dev/config-map", OPT_IN)
}

fn start_native(yaml: &str, options: &[&str]) -> Engines {
    let manifests = |_, port| http_gateway(port) + &backends() + yaml;
    Engines::start_each(&[Engine::Native], |_| options.to_vec(), manifests).unwrap()
}

fn page(engines: &Engines) -> String {
    engines.process(Engine::Native).admin_get("/metrics").unwrap().text()
}

/// The series of a metric, each as the values of its labels and its own. The labels `controller_*` are left out.
fn series(engines: &Engines, name: &str) -> Vec<String> {
    let prefix = format!("nginx_ingress_controller_{name}{{");
    let shorten = |line: &str| {
        let (labels, value) = line.strip_prefix(&prefix)?.rsplit_once("} ")?;
        let own = labels.split(',').filter(|label| !label.starts_with("controller_"));
        let values: Vec<&str> = own.filter_map(|label| label.split('"').nth(1)).collect();
        Some(format!("{} {value}", values.join(",")).trim().to_owned())
    };
    page(engines).lines().filter_map(shorten).collect()
}

/// Waits for exactly these series, because a request is counted just after its response is sent.
#[track_caller]
fn expect(engines: &Engines, name: &str, expected: &[&str]) {
    eventually(|| {
        let found = series(engines, name);
        if found == expected { Ok(()) } else { Err(format!("{name} is {found:#?}")) }
    });
}

#[test]
fn a_request_has_the_labels_of_its_main_ingress_and_none_that_a_client_invents() {
    let yaml = class()
        + &ingress("a", &[], &["Prefix a.test/shop app"])
        + &ingress("a2", &[("canary", "true"), ("canary-by-header", "x-new")], &["Prefix a.test/shop one"])
        + &ingress("b", &[], &["Prefix *.b.test/ two"])
        + &policy("BackendTrafficPolicy", "Gateway", "web", "timeout: {http: {requestTimeout: 30s}}");
    let engines = start_native(&yaml, &["--workers", "2"]);
    engines.check(&[
        get("the main backend", "a.test/shop/1").backend("app"),
        get("the main backend", "a.test/shop/2").backend("app"),
        get("the canary", "a.test/shop").header("x-new", "always").backend("one"),
        get("no path", "a.test/other").status(404),
        get("no Ingress", "unknown.test/").status(404),
        Case::new("an unusual method", "PURGE", "/").header("host", "x.b.test").backend("two"),
    ]);
    let requests = [
        "default,a,a.test,/,,,GET,404 1",
        "default,a,a.test,/shop,app,,GET,200 2",
        "default,a,a.test,/shop,app,default-one-80,GET,200 1",
        "default,b,*.b.test,/,two,,OTHER,200 1",
    ];
    for name in ["requests", "request_duration_seconds_count", "request_size_count", "response_size_count"] {
        expect(&engines, name, &requests);
    }
    let forwarded = ["default,a,a.test,/,,,GET,404 0", requests[1], requests[2], requests[3]];
    expect(&engines, "response_duration_seconds_count", &forwarded);
    let labels = r#"namespace="default",ingress="a",host="a.test",path="/shop",service="app",canary="",method="GET",status="200""#;
    assert!(page(&engines).contains(labels));
    let bounds = |name: &str| {
        let buckets = series(&engines, name);
        let bounds =
            buckets.iter().filter_map(|line| line.strip_prefix("default,b,*.b.test,/,two,,OTHER,200,"));
        bounds.filter_map(|rest| rest.split(' ').next()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(
        bounds("request_duration_seconds_bucket"),
        "0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 5 10 +Inf"
    );
    assert_eq!(bounds("response_size_bucket"), "10 20 30 40 50 60 70 80 90 100 +Inf");
}

#[test]
fn counts_survive_a_change_of_the_ingress_and_end_with_the_annotation() {
    let yaml = class() + &ingress("a", &[("proxy-body-size", "8m")], &["Prefix a.test/ app"]);
    let engines = start_native(&yaml, &[]);
    engines.check(&[get("valid", "a.test/").status(200)]);
    expect(&engines, "config_last_reload_successful", &["1"]);

    engines.replace_in_manifests("proxy-body-size", "allowlist-source-range");
    expect(&engines, "config_last_reload_successful", &["0"]);
    engines.check(&[get("invalid", "a.test/").status(500)]);
    expect(&engines, "requests", &["default,a,a.test,/,app,,GET,200 1", "default,a,a.test,/,app,,GET,500 1"]);

    engines.replace_in_manifests("nginx-metrics: 'true'", "nginx-metrics: 'false'");
    portcullis_testkit::wait_for("the metrics to end", || !page(&engines).contains("nginx_"));
}

#[test]
fn requests_beyond_the_limit_keep_their_status_class() {
    let yaml = class() + &ingress("a", &[], &["Prefix a.test/shop app"]);
    let engines = start_native(&yaml, &["--limit", "metric-series=1"]);
    engines.check(&[get("the first", "a.test/shop").status(200), get("the second", "a.test/").status(404)]);
    let overflow = "overflow,overflow,overflow,overflow,overflow,overflow,4xx 1";
    expect(&engines, "requests", &["default,a,a.test,/shop,app,,GET,200 1", overflow]);
}

#[test]
fn each_host_has_the_expiry_of_its_certificate() {
    let ca = TestCa::default();
    let yaml = backends()
        + &class()
        + "---\n"
        + &ca.issue(&["other.test"]).secret("fallback")
        + "---\n"
        + &ca.issue(&["a.test"]).secret("site")
        + &ingress("a", &[], &["Prefix a.test/ app"])
        + "  tls: [{secretName: site}]\n"
        + &ingress("b", &[], &["Prefix other.test/ app", "Prefix without.test/ app"]);
    let listener = format!(
        "{{name: https, protocol: HTTPS, port: {}, tls: {{certificateRefs: [{{name: fallback}}]}}}}",
        ports::free()
    );
    let engines =
        Engines::start_each(&[Engine::Native], |_| Vec::new(), |_, _| gateway(&listener) + &yaml).unwrap();
    let page = page(&engines);
    let expiry = |secret: &str| {
        let own = format!(
            "portcullis_certificate_expiry_timestamp_seconds{{namespace=\"default\",secret=\"{secret}\"}} "
        );
        page.lines().find_map(|line| line.strip_prefix(&own)).unwrap().to_owned()
    };
    let of_listener = format!("k8s.io/ingress-nginx,_,default,fallback {}", expiry("fallback"));
    let of_host = format!("k8s.io/ingress-nginx,a.test,default,site {}", expiry("site"));
    let named_by_listener = of_listener.replace('_', "other.test");
    expect(&engines, "ssl_expire_time_seconds", &[&of_listener, &of_host, &named_by_listener]);
}

#[test]
fn with_envoy_the_annotation_is_a_warning() {
    let yaml = backends() + &class() + &ingress("a", &[], &["Prefix a.test/ app"]);
    let manifests = |_, port| http_gateway(port) + &yaml;
    let Some(engines) = Engines::start_each(&[Engine::Envoy], |_| Vec::new(), manifests) else { return };
    engines.wait_for_log(Engine::Envoy, "only the native engine has these metrics");
    engines.check(&[get("it is served", "a.test/").backend("app")]);
}
