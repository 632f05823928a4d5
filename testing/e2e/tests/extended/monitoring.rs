//! A real Prometheus scrapes a proxy and a controller, and evaluates the alerts and the Grafana dashboard of
//! `deploy/monitoring`.

mod prometheus;

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use portcullis_e2e::manifests::{gateway, policy, route, route_with_rules, secured_route, service};
use portcullis_e2e::{Backend, Portcullis, files, http, ports};
use portcullis_testkit::{CertificateBuilder, wait_within, workspace};
use prometheus::Prometheus;
use serde_json::{Value, json};

/// Prometheus starts to scrape after five seconds, and a rate needs two samples.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The path of each route and its status. There is room for a series for all but the last: the first needs none, and the
/// second two.
const REQUESTS: [(&str, u16); 8] = [
    ("/nothing", 404),
    ("/busy", 429),
    ("/healthy", 200),
    ("/dead", 503),
    ("/auth", 403),
    ("/limited", 500),
    ("/slow", 200),
    ("/extra", 200),
];

/// The alerts that the faults must fire, with the values of [`LABELS`].
const FIRING: [&str; 13] = [
    "PortcullisAuthErrors proxy HTTPRoute/default/auth",
    "PortcullisCertificateExpiring proxy expired",
    "PortcullisConfigurationRejected proxy HTTPRoute",
    "PortcullisConfigurationUnreadable controller",
    "PortcullisConfigurationUnreadable proxy",
    "PortcullisMetricSeriesOverflow proxy",
    "PortcullisNoLeader controller",
    "PortcullisRateLimitErrors proxy HTTPRoute/default/limited",
    "PortcullisRouteErrors proxy HTTPRoute/default/dead Service/default/dead:80",
    "PortcullisRouteErrors proxy HTTPRoute/default/limited none",
    "PortcullisRouteRefusals proxy HTTPRoute/default/busy",
    "PortcullisRouteSlow proxy HTTPRoute/default/slow Service/default/app:80",
    "PortcullisUnmatchedRequests proxy",
];
const LABELS: [&str; 6] = ["alertname", "job", "route", "backend", "secret", "kind"];

/// The alerts that `monitoring/cluster_alerts.yaml` fires, each with the series that it reads.
const UNIT_TESTED: [(&str, &str); 6] = [
    ("PortcullisNoController", "portcullis_leader"),
    ("PortcullisRouteWaiting", r#"portcullis_http_requests_overdue{route="HTTPRoute/default/healthy"}"#),
    ("PortcullisIoFailing", r#"portcullis_io_failures{job="proxy",operation="read_manifests"}"#),
    (
        "PortcullisOverloaded",
        r#"portcullis_overload_actions_total{job="proxy",resource="memory",action="reject_request"}"#,
    ),
    ("PortcullisStatusWritesFailing", r#"portcullis_status_writes_total{result="failed"}"#),
    ("PortcullisWatchStale", "portcullis_cluster_staleness_seconds"),
];

/// That file fires this alert too. `envoy_overload` checks that Envoy has its series.
const ENVOY_ALERT: &str = "PortcullisEnvoyOverloaded";

/// And these. The cluster tests `fleet_acks` and `fleet_rollouts` check that fleets have their series.
const FLEET_ALERTS: [&str; 3] =
    ["PortcullisProxyWithoutController", "PortcullisFleetOutdated", "PortcullisFleetRolloutStalled"];

/// And these. The tests in `dashboard::outcomes` check that a proxy has their series.
const OUTCOME_ALERTS: [&str; 5] = [
    "PortcullisConnectionErrors",
    "PortcullisEndpointSlow",
    "PortcullisRequestsUnchecked",
    "PortcullisResponseErrors",
    "PortcullisResponsesStalled",
];

fn shipped(file: &str) -> Value {
    let text = fs::read_to_string(workspace::root().join("deploy/monitoring").join(file)).unwrap();
    serde_saphyr::from_str(&text).unwrap()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Manifests with a healthy route, and a fault for each alert. Nothing listens at the port `closed`.
fn faults(port: u16, app: &Backend, closed: u16) -> String {
    let https = "name: https, protocol: HTTPS, tls: {certificateRefs: [{name: expired}, {name: valid}]}";
    let expired = CertificateBuilder::new(&["a.test"]).not_before(2020, 1, 1).not_after(2021, 1, 1);
    let valid = CertificateBuilder::new(&["b.test"]).not_after(2999, 1, 1);
    let dead =
        "{matches: [{path: {value: /dead}}], backendRefs: [{name: dead, port: 80}], retry: {attempts: 1}}";
    let traffic_policy =
        |name, settings| route(name, "") + &policy("BackendTrafficPolicy", "HTTPRoute", name, settings);
    [
        gateway(&format!(
            "{{name: http, protocol: HTTP, port: {port}}}, {{{https}, port: {}}}",
            ports::free()
        )),
        format!("---\n{}", expired.self_signed().secret("expired")),
        format!("---\n{}", valid.self_signed().secret("valid")),
        service("app", app.address.port()),
        service("dead", closed),
        route("healthy", ""),
        route("extra", ""),
        route_with_rules("dead", dead),
        route("invalid", "").replace("name: app", "name: missing"),
        secured_route("auth", "extAuth: {http: {backendRefs: [{name: dead, port: 80}]}}"),
        traffic_policy("limited", "rateLimit: {global: {rules: [{limit: {requests: 1, unit: Hour}}]}}"),
        traffic_policy("busy", "rateLimit: {local: {rules: [{limit: {requests: 1, unit: Hour}}]}}"),
        traffic_policy("slow", "faultInjection: {delay: {fixedDelay: 1100ms}}"),
    ]
    .concat()
}

fn start_proxy(folder: &Path, manifests: &str, closed: u16) -> Portcullis {
    let folder = folder.join("manifests");
    fs::create_dir(&folder).unwrap();
    files::replace(&folder.join("site.yaml"), manifests);
    let limit = format!("--limit=metric-series={}", REQUESTS.len() - 1);
    let service = format!("--rate-limit-service=127.0.0.1:{closed}");
    let proxy = Portcullis::run(&folder, [limit.as_str(), &service, "--rate-limit-fail-closed"]);
    files::replace(&folder.join("broken.yaml"), "kind: [");
    proxy
}

/// A controller whose API server is down.
fn start_controller(folder: &Path, closed: u16) -> Portcullis {
    let kubeconfig = json!({
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "clusters": [{"name": "test", "cluster": {"server": format!("http://127.0.0.1:{closed}")}}],
        "users": [{"name": "test", "user": {}}],
    });
    let path = folder.join("kubeconfig");
    fs::write(&path, kubeconfig.to_string()).unwrap();
    Portcullis::begin(&folder.join("controller.log"), ["controller", "--kubeconfig", path.to_str().unwrap()])
}

/// The shipped rules, firing at once.
fn rules_without_delay() -> Value {
    let mut rules = shipped("alerts.yaml");
    for group in rules["groups"].as_array_mut().unwrap() {
        group["rules"].as_array_mut().unwrap().iter_mut().for_each(|rule| rule["for"] = "0s".into());
    }
    rules
}

fn firing(prometheus: &Prometheus) -> BTreeSet<String> {
    let alerts = prometheus.api("alerts");
    let describe = |alert: &Value| {
        assert!(!alert["annotations"].to_string().contains("error expanding template"), "{alert}");
        LABELS.iter().filter_map(|label| alert["labels"][label].as_str()).collect::<Vec<_>>().join(" ")
    };
    items(&alerts["alerts"]).filter(|alert| alert["state"] == "firing").map(describe).collect()
}

/// The queries of the dashboard's panels and variables, as Grafana sends them when every variable is "All".
fn dashboard_queries() -> Vec<String> {
    let dashboard = shipped("grafana-dashboard.json");
    let targets = items(&dashboard["panels"]).flat_map(|panel| items(&panel["targets"]));
    let mut queries: Vec<String> =
        targets.map(|target| target["expr"].as_str().unwrap().to_owned()).collect();
    let mut values = vec![("$__rate_interval".to_owned(), "1m")];
    for variable in items(&dashboard["templating"]["list"]).filter(|variable| variable["type"] == "query") {
        let arguments = variable["query"].as_str().unwrap().strip_prefix("label_values(").unwrap();
        let (selector, label) = arguments.strip_suffix(')').unwrap().rsplit_once(", ").unwrap();
        queries.push(format!("count by ({label}) ({selector}) unless on ({label}) vector(1)")); // it has the label
        values.push((
            format!("${}", variable["name"].as_str().unwrap()),
            variable["allValue"].as_str().unwrap(),
        ));
    }
    let substitute =
        |query: String| values.iter().fold(query, |query, (name, value)| query.replace(name, value));
    queries.into_iter().map(substitute).collect()
}

#[test]
fn staged_faults_fire_exactly_their_alerts_and_every_dashboard_query_has_data() {
    let (folder, app) = (tempfile::tempdir().unwrap(), Backend::named("app"));
    let (port, closed) = (ports::free(), ports::free());
    let manifests = faults(port, &app, closed);
    let (proxy, controller) =
        (start_proxy(folder.path(), &manifests, closed), start_controller(folder.path(), closed));
    let jobs = [("proxy", proxy.admin), ("controller", controller.admin)];
    let prometheus = Prometheus::start(folder.path(), &jobs, &rules_without_delay());
    let queries = dashboard_queries();
    assert_eq!(queries.len(), 27);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    assert_eq!(http::get(address, "a.test", "/busy").unwrap().status, 200);
    let mut round = 0;
    wait_within(TIMEOUT, "the alerts fire and the queries have data", || {
        for (path, status) in REQUESTS {
            let response = http::get(address, "a.test", path).unwrap();
            assert_eq!(response.status, status, "{path}");
        }
        round += 1; // an edit, so that there is a reconcile time
        files::replace(&folder.path().join("manifests/edited.yaml"), &route(&format!("round-{round}"), ""));
        let firing = firing(&prometheus);
        let empty: Vec<&String> = queries.iter().filter(|query| prometheus.query(query).is_empty()).collect();
        match firing.iter().eq(FIRING) && empty.is_empty() {
            true => Ok(()),
            false => Err(format!("firing: {firing:#?}\nwithout data: {empty:#?}")),
        }
    });
    let rules = prometheus.api("rules");
    for rule in items(&rules["groups"]).flat_map(|group| items(&group["rules"])) {
        let is_tested = rule["state"] == "firing"
            || rule["name"] == ENVOY_ALERT
            || FLEET_ALERTS.iter().chain(&OUTCOME_ALERTS).any(|name| rule["name"] == *name)
            || UNIT_TESTED.iter().any(|(name, _)| rule["name"] == *name);
        assert!(rule["health"] == "ok" && is_tested, "{rule}");
    }
    for (_, series) in UNIT_TESTED {
        assert_eq!(prometheus.query(series).len(), 1, "{series}");
    }
}

/// This also loads the rules unchanged.
#[test]
fn only_lasting_faults_of_the_api_server_fire_alerts() {
    let test = workspace::root().join("testing/e2e/tests/extended/monitoring/cluster_alerts.yaml");
    let output =
        Command::new("promtool").args(["test", "rules"]).arg(test).output().expect("promtool is installed");
    assert!(output.status.success(), "{output:?}");
}
