//! Load balancing algorithms, endpoint overrides, slow start and zones.
//!
//! `shares(proxy, n)` sends `n` requests, and counts the responses from each of the endpoints `a`, `b` and `c`.

use std::sync::Mutex;

use portcullis_model::{
    BackendUtilization, Endpoint, EndpointAddress, Locality, OutOfBandReports, ZoneAwareness,
};

use super::*;
use crate::support::http2_backend::Http2Backend;

fn balanced_by(load_balancer: LoadBalancer) -> TrafficPolicy {
    TrafficPolicy { load_balancer, ..TrafficPolicy::default() }
}

#[track_caller]
fn assert_near(actual: [usize; 3], expected: [usize; 3], tolerance: usize) {
    let is_near =
        actual.iter().zip(expected).all(|(actual, expected)| actual.abs_diff(expected) <= tolerance);
    assert!(is_near, "{actual:?} is not {expected:?}");
}

#[test]
fn round_robin_takes_turns_and_random_does_not() {
    let backends = NAMES.map(Backend::named);
    let gateway = http(&backends.each_ref().map(|backend| backend.address));
    let rounds = |balancer| {
        let (running, _) = start_with_clock(&gateway, &balanced_by(balancer));
        (0..30).map(|_| shares(&running, 3)).collect::<Vec<_>>()
    };
    assert_eq!(rounds(LoadBalancer::RoundRobin), [[1; 3]; 30]);
    let random = rounds(LoadBalancer::Random);
    assert_ne!(random, [[1; 3]; 30]);
    assert!((0..3).all(|index| random.iter().any(|round| round[index] > 0)));
}

#[test]
fn least_request_avoids_an_endpoint_that_is_busy_on_any_worker() {
    let backends = ["a", "b"].map(|name| {
        Backend::scripted(move |connection| {
            while let Some(head) = connection.request() {
                let length = if head.starts_with("GET /unfinished") { 2 } else { 1 };
                connection.write(format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{name}"));
            }
        })
    });
    let running =
        start(&http(&backends.each_ref().map(|one| one.address)), &balanced_by(LoadBalancer::LeastRequest));
    let mut unfinished = running.client();
    unfinished.send("GET /unfinished HTTP/1.1\r\nHost: a\r\n\r\n");
    unfinished.head();
    let expected = if unfinished.read_exactly(1) == "a" { [0, 20, 0] } else { [20, 0, 0] };
    assert_eq!(shares(&running, 20), expected);
}

#[test]
fn least_request_compares_all_endpoints_of_a_small_cluster() {
    let backends = NAMES.map(|name| {
        Backend::scripted(move |connection| {
            connection.write(name);
            connection.read_rest();
        })
    });
    let running =
        start(&tcp(&backends.each_ref().map(|one| one.address)), &balanced_by(LoadBalancer::LeastRequest));
    let mut open = Vec::new();
    for _ in 0..20 {
        let round = [(); 3].map(|()| {
            open.push(running.client());
            open.last_mut().unwrap().read_exactly(1)
        });
        assert_eq!(distinct(&round), NAMES);
    }
}

#[test]
fn least_request_counts_open_tcp_connections() {
    let backends = NAMES.map(|name| {
        Backend::scripted(move |connection| {
            connection.write(name);
            connection.read_rest();
        })
    });
    let running =
        start(&tcp(&[backends[0].address, backends[1].address]), &balanced_by(LoadBalancer::LeastRequest));
    let mut open = Vec::new();
    for _ in 0..10 {
        let pair = [(); 2].map(|()| {
            open.push(running.client());
            open.last_mut().unwrap().read_exactly(1)
        });
        assert_eq!(distinct(&pair), ["a", "b"]);
    }
}

#[test]
fn a_header_may_name_an_endpoint_of_the_cluster_and_no_other_address() {
    let ([a, b, outsider], header) = (NAMES.map(Backend::named), HeaderName::new("x-endpoint").unwrap());
    let policy = TrafficPolicy { endpoint_override: vec![header], ..TrafficPolicy::default() };
    let closed = closed_port();
    let (running, _) = start_with_clock(&http(&[a.address, b.address, closed]), &policy);
    let names = |value: String| [(); 4].map(|()| get_with(&running, &format!("X-Endpoint: {value}")).body);
    assert_eq!(names(a.address.to_string()), ["a"; 4]);
    assert_eq!(names(format!("{}, nonsense, {}", outsider.address, b.address)), ["b"; 4]);
    assert_eq!(names(format!("{closed},{}", a.address)), ["a"; 4], "a retry takes the next address");
    assert_eq!(distinct(&names(outsider.address.to_string())), ["a", "b"]);
    assert_eq!(outsider.connections(), 0);
}

#[test]
fn the_slow_start_of_a_policy_replaces_the_limit() {
    let [a, b, _] = NAMES.map(Backend::named);
    let policy = TrafficPolicy { slow_start: Some(Duration::from_secs(100)), ..TrafficPolicy::default() };
    let (mut running, clock) = start_with_clock(&http(&[a.address]), &policy);
    running.apply(&model(&http(&[a.address, b.address]), &policy));
    clock.advance(Duration::from_secs(50));
    assert_near(shares(&running, 200), [150, 50, 0], 2);
    clock.advance(Duration::from_secs(50));
    assert_eq!(shares(&running, 20), [10, 10, 0]);
}

/// `a` is in the zone `east`, and `b` and `c` are in `west`.
fn zone_shares(local_zone: &str, zones: ZoneAwareness, requests: usize) -> [usize; 3] {
    let backends = NAMES.map(Backend::named);
    let endpoints = backends.iter().zip(["east", "west", "west"]).map(|(backend, zone)| Endpoint {
        zone: Some(zone.into()),
        ..Endpoint::ready(EndpointAddress::Socket(backend.address))
    });
    let gateway = http(&[]).instances("web", endpoints.collect());
    let (running, _) =
        start_with_clock(&gateway, &TrafficPolicy { zones: Some(zones), ..TrafficPolicy::default() });
    running.proxy.locate(Locality { zone: Some(local_zone.into()), node: None });
    shares(&running, requests)
}

#[test]
fn the_zone_from_the_controller_applies_unless_the_proxy_knows_its_own() {
    let backends = NAMES.map(Backend::named);
    let endpoints = backends.iter().zip(["east", "west", "west"]).map(|(backend, zone)| Endpoint {
        zone: Some(zone.into()),
        ..Endpoint::ready(EndpointAddress::Socket(backend.address))
    });
    let in_zone = |zone: &str| Locality { zone: Some(zone.into()), node: None };
    let zones = ZoneAwareness::PreferLocal { min_endpoints: 1, percent: 100, force_from: Some(1) };
    let model = model_with(&http(&[]).instances("web", endpoints.collect()), |cluster| {
        cluster.policy = Arc::new(TrafficPolicy { zones: Some(zones.clone()), ..TrafficPolicy::default() });
        cluster.proxy_locality = Some(Arc::new(in_zone("east")));
    });
    let running = start_model(&model, options(1));
    assert_eq!(shares(&running, 10), [10, 0, 0]);
    running.proxy.locate(in_zone("west"));
    assert_eq!(shares(&running, 10), [0, 5, 5]);
}

#[test]
fn the_local_zone_gets_the_requests_that_it_has_endpoints_for() {
    let prefer = |min_endpoints, percent, force_from| ZoneAwareness::PreferLocal {
        min_endpoints,
        percent,
        force_from,
    };
    assert_eq!(zone_shares("west", prefer(3, 100, None), 30), [0, 15, 15]);
    assert_eq!(zone_shares("east", prefer(3, 100, Some(1)), 30), [30, 0, 0]);
    assert_near(zone_shares("east", prefer(3, 100, None), 900), [600, 150, 150], 80);
    assert_eq!(zone_shares("west", prefer(4, 100, None), 30), [10; 3], "too few endpoints");
    assert_eq!(zone_shares("west", prefer(3, 0, None), 30), [10; 3]);
    assert_eq!(zone_shares("north", prefer(3, 100, None), 30), [10; 3]);
}

#[test]
fn zones_share_requests_by_their_weights() {
    let east = |weight| ZoneAwareness::Weighted([("east".into(), weight)].into());
    assert_eq!(zone_shares("east", east(0), 30), [0, 15, 15]);
    assert_near(zone_shares("west", east(4), 900), [720, 90, 90], 70);
}

fn utilization() -> BackendUtilization {
    BackendUtilization {
        blackout_period: Duration::from_secs(10),
        expiration_period: Duration::from_secs(60),
        update_period: Duration::from_secs(1),
        error_penalty_percent: 0,
        metric_names: Vec::new(),
        keep_response_headers: false,
        out_of_band: None,
    }
}

#[test]
fn reported_load_sets_the_weights_between_blackout_and_expiry() {
    let backends = [("a", 0.2), ("b", 0.8)].map(|(name, load)| {
        Backend::scripted(move |connection| {
            while connection.request().is_some() {
                let report = format!("endpoint-load-metrics: TEXT cpu_utilization={load}, rps_fractional=10");
                connection.write(format!("HTTP/1.1 200 OK\r\n{report}\r\nContent-Length: 1\r\n\r\n{name}"));
            }
        })
    });
    let gateway = http(&backends.each_ref().map(|backend| backend.address));
    let policy = |config| balanced_by(LoadBalancer::BackendUtilization(Box::new(config)));
    let (mut running, clock) = start_with_clock(&gateway, &policy(utilization()));
    for (seconds, expected) in [(0, [50, 50, 0]), (9, [50, 50, 0]), (1, [80, 20, 0]), (60, [50, 50, 0])] {
        clock.advance(Duration::from_secs(seconds));
        assert_near(shares(&running, 100), expected, 2);
    }
    assert_eq!(running.client().get("a", "/").header("endpoint-load-metrics"), None);
    running.apply(&model(
        &gateway,
        &policy(BackendUtilization { keep_response_headers: true, ..utilization() }),
    ));
    assert!(running.client().get("a", "/").header("endpoint-load-metrics").is_some());
}

#[test]
fn load_reports_are_streamed_from_each_endpoint() {
    let calls = Arc::new(Mutex::new(BTreeSet::new()));
    let backends = [("a", 0.2f64), ("b", 0.8)].map(|(name, load)| {
        let calls = Arc::clone(&calls);
        Http2Backend::handling(&h2::server::Builder::new(), move |mut incoming| {
            let calls = Arc::clone(&calls);
            async move {
                if incoming.request.uri().path() == "/" {
                    return incoming.respond(name);
                }
                let call = (incoming.request.uri().to_string(), incoming.body().await);
                calls.lock().unwrap().insert(call);
                // A gRPC message of 18 bytes: field 1 (`cpu_utilization`) and field 6 (`rps_fractional`).
                incoming.respond(
                    [&[0, 0, 0, 0, 18, 0x09][..], &load.to_le_bytes(), &[0x31], &10f64.to_le_bytes()]
                        .concat(),
                );
            }
        })
    });
    let gateway = Gateway::new().http("", Rules::new().to("/", "web-h2c"));
    let gateway = gateway.backend("web-h2c", &backends.each_ref().map(|backend| backend.address));
    let reports =
        OutOfBandReports { period: Duration::from_secs(7), port: None, authority: Some("load.test".into()) };
    let (blackout_period, update_period) = (Duration::ZERO, Duration::ZERO);
    let config =
        BackendUtilization { blackout_period, update_period, out_of_band: Some(reports), ..utilization() };
    let (running, _) =
        start_with_clock(&gateway, &balanced_by(LoadBalancer::BackendUtilization(Box::new(config))));
    eventually(|| (shares(&running, 20)[0] >= 15).then_some(()));
    assert_near(shares(&running, 100), [80, 20, 0], 2);
    let uri = "http://load.test/xds.service.orca.v3.OpenRcaService/StreamCoreMetrics";
    let seven_seconds = vec![0, 0, 0, 0, 4, 0x0a, 2, 0x08, 7];
    assert_eq!(*calls.lock().unwrap(), [(uri.to_owned(), seven_seconds)].into());
}
