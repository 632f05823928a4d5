//! The benchmark scenarios. Each is a list of cases, whose targets are limits on the measured figures.

mod connections;
mod isolation;
mod lifecycle;
mod requests;
mod routing;
mod traffic;

use super::case::{Case, Scenario};
use super::site::{Key, Protocol, Site};
use super::workload::Workload;

const HTTP1: Site = Site::new(Protocol::Http1);
const HTTPS: Site = HTTP1.with_tls(Key::P256);
const HTTP2_OVER_TLS: Site = Site::new(Protocol::Http2).with_tls(Key::P256);

/// Resident MB with 10,000 routes, before changes and after.
const RESIDENT_AT_10_000: f64 = 80.0;

/// In the order of a run and of the page.
pub(super) fn all() -> Vec<Scenario> {
    vec![
        traffic::browser(),
        traffic::policies(),
        traffic::compression(),
        traffic::balancing(),
        traffic::transfers(),
        traffic::workers(),
        traffic::metrics(),
        requests::http1(),
        connections::http1_close(),
        connections::tls(),
        requests::http2(),
        requests::grpc(),
        requests::http3(),
        routing::routes(),
        routing::envoy_routes(),
        routing::filters(),
        connections::tcp(),
        connections::udp(),
        connections::tls_passthrough(),
        requests::websocket(),
        connections::idle(),
        isolation::tenants(),
        routing::ingress(),
        lifecycle::churn(),
        lifecycle::start(),
        lifecycle::control(),
        lifecycle::at_rest(),
    ]
}

/// A short case that shows whether the machine is disturbed, and the name of its scenario.
pub(super) fn reference() -> (&'static str, Case) {
    ("http1", Case::new("GET 12 B", HTTP1, Workload::Wrk).with_nginx())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise it would have no baseline, and never find a disturbance.
    #[test]
    fn the_reference_is_a_case_of_its_scenario() {
        let (name, reference) = reference();
        let mut cases = all().into_iter().filter(|it| it.name == name).flat_map(|it| it.cases);
        assert!(cases.any(|case| case.name == reference.name));
    }

    #[test]
    fn a_target_names_exactly_one_proxy() {
        for case in all().iter().flat_map(|scenario| &scenario.cases) {
            for label in case.targets.iter().filter_map(|target| target.compared_with) {
                assert_eq!(case.proxies().filter(|it| it.label == label).count(), 1, "{}", case.name);
            }
        }
    }
}
