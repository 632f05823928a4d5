use super::*;
use crate::traffic::tests::{ports, summary};

const ROUTE: &str =
    r#"route_name="HTTPRoute/default/shop/0/0",upstream_cluster="http1:Backend/default/app?retries""#;

fn decode(text: &str) -> Result<TrafficReport, ReadError> {
    report(text, &FleetScope::new(ports(&["shop", "cart"]))).map(|report| report.traffic)
}

fn requests(route: &str, status: u16, flags: &str) -> String {
    format!("envoy_portcullis_rq_total{{{route},response_code=\"{status}\",response_flags=\"{flags}\"}} 3\n")
}

#[test]
fn flags_and_status_decide_the_reason() {
    let direct = r#"route_name="HTTPRoute/default/shop/0/0",upstream_cluster="""#;
    let unrouted = r#"route_name="",upstream_cluster="""#;
    for (route, status, flags, expected) in [
        (ROUTE, 503, "URX", Some("- shop app 5xx=3")),
        (ROUTE, 503, "UF,URX", Some("- shop app 5xx=3 failed:connect_failed=3")),
        (ROUTE, 200, "UC", Some("- shop app 2xx=3 failed:upstream_reset=3 failed-without-5xx=3")),
        (ROUTE, 0, "DC", Some("- shop app 0xx=3")),
        (ROUTE, 429, "-", Some("- shop app 4xx=3")),
        (ROUTE, 403, "UAEX", Some("- shop - 4xx=3")),
        (ROUTE, 503, "UAEX", Some("- shop - 5xx=3 failed:auth_failed=3")),
        (direct, 500, "-", Some("- shop - 5xx=3 failed:local_reply=3")),
        (unrouted, 503, "OM", Some("web - - 5xx=3 refused:overloaded=3 refused-with-5xx=3")),
        (unrouted, 404, "-", Some("- - unmatched=3")),
        (unrouted, 400, "DPE", None),
    ] {
        let report = decode(&requests(route, status, flags)).unwrap();
        assert_eq!(summary(&report), Vec::from_iter(expected), "{status} {flags}");
    }
}

#[test]
fn a_429_for_a_pool_is_a_refusal() {
    let text = requests(&ROUTE.replace("Backend/", "InferencePool/"), 429, "-");
    let mut statistics = Statistics::default();
    statistics.add_requests(&Sample::parse(text.trim()).unwrap(), 3);
    let refusals: Vec<_> = statistics.series.values().flat_map(|series| series.refusals.clone()).collect();
    assert_eq!(refusals, [("pool_overloaded".to_owned(), 3)]);
}

#[test]
fn rejections_that_can_be_an_outage_are_told_from_the_others() {
    let listener =
        |name: &str| format!("envoy_listener_ssl_{name}{{envoy_listener_address=\"0.0.0.0_443\"}} 3\n");
    for (text, expected) in [
        (requests(ROUTE, 404, "UAEX"), "auth_unexpected_status"),
        (requests(ROUTE, 302, "UAEX"), "auth_denied"),
        (requests(ROUTE, 400, "-"), "backend_bad_request"),
        (requests(ROUTE, 404, "-"), "backend_not_found"),
        (listener("fail_verify_error"), "client_certificate_invalid"),
        (listener("fail_verify_no_cert"), "client_certificate"),
    ] {
        let text = text + "envoy_server_uptime{} 1\n";
        let counts = report(&text, &FleetScope::new(ports(&["shop"]))).unwrap().counts;
        let counted = counts.values().flatten().filter(|(_, count)| **count > 0);
        assert_eq!(Vec::from_iter(counted), [(&expected.to_owned(), &3)]);
    }
}

#[test]
fn requests_in_flight_to_a_shared_backend_have_no_route() {
    let text = r#"envoy_server_uptime{} 1
envoy_cluster_upstream_rq_active{envoy_cluster_name="http1_Backend/default/app"} 1
envoy_cluster_upstream_rq_pending_active{envoy_cluster_name="http1_Backend/default/app?client=Secret/default/a"} 2
envoy_cluster_upstream_rq_active{envoy_cluster_name="http2_Service/default/collector_4317"} 4
"#;
    assert_eq!(summary(&decode(text).unwrap()), ["- - app in-flight=3"]);
}

#[test]
fn an_envoy_that_does_not_count_is_not_taken_for_an_idle_one() {
    let with_requests = |received: u64, active: u64| {
        format!(
            "envoy_server_uptime{{}} 1\nenvoy_http_downstream_rq_total{{}} {received}\n\
             envoy_http_downstream_rq_active{{}} {active}\n"
        )
    };
    assert!(matches!(decode(""), Err(ReadError::NotCounted)));
    assert!(matches!(decode(&with_requests(3, 2)), Err(ReadError::NotCounted)));
    assert_eq!(decode(&with_requests(2, 2)).unwrap().coverage.proxies, 1);
}

#[test]
fn limits_that_envoy_has_reached_are_in_the_coverage() {
    let overflow = "envoy_server_stats_overflow_counter{} 1\nenvoy_server_stats_overflow_histogram{} 1\n";
    let report = decode(&(requests(ROUTE, 200, "-") + overflow)).unwrap();
    assert_eq!(summary(&report), ["- shop app 2xx=3"]);
    assert!(report.coverage.missing.contains(&MissingFigure::Latency));
    let reason = "it has 10000 counters of requests, and adds none until it restarts";
    assert_eq!(report.coverage.unread[0].reason, reason);
}

#[test]
fn the_difference_of_two_histograms_has_exactly_the_new_requests() {
    let durations = |slow: u64| {
        let bucket =
            |le: &str, count| format!("envoy_portcullis_rq_time_bucket{{{ROUTE},le=\"{le}\"}} {count}\n");
        let buckets = [bucket("0.5", 5), bucket("99", 5), bucket("199", 5 + slow), bucket("+Inf", 5 + slow)];
        decode(&(requests(ROUTE, 200, "-") + &buckets.concat())).unwrap().series.remove(0).totals
    };
    for before in 0..20 {
        assert_eq!(durations(before + 1).since(&durations(before)).durations.count(), 1);
    }
    let added = durations(83).since(&durations(3)).durations;
    assert_eq!(added.quantile(0.5).unwrap().as_millis(), 155);
}

/// A tenant's pod writes the text.
#[test]
fn no_damage_to_the_statistics_gives_a_count_above_the_limit() {
    let cluster = r#"{envoy_cluster_name="http1:Backend/default/app?retries"} 3"#;
    let text = [
        requests(ROUTE, 503, "UF,URX"),
        format!("envoy_portcullis_rq_time_bucket{{{ROUTE},le=\"0.5\"}} 3\n"),
        format!("envoy_portcullis_rq_time_sum{{{ROUTE}}} 3.5\n"),
        format!("envoy_cluster_upstream_rq_active{cluster}\nenvoy_cluster_ext_authz_error{cluster}\n"),
    ]
    .concat();
    let scope = FleetScope::new(ports(&["shop"]));
    let largest = u64::MAX.to_string();
    for at in 0..text.len() {
        for replacement in ["", "\"", ",", "/", "{", "} ", "\n", "-", "é", "e999", &largest, &largest[1..]] {
            let damaged = [&text[..at], replacement, &text[at + 1..]].concat();
            for series in report(&damaged, &scope).map_or_default(|report| report.traffic.series) {
                let counts = series.totals.responses.into_iter().chain(series.failures.into_values());
                assert!(counts.chain([series.open.in_flight]).all(|count| count <= MAX_COUNT), "{damaged}");
            }
        }
    }
}
