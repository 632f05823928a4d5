//! Scenarios for startup, reloads and idling with large configurations.

use super::{HTTP1, HTTPS, RESIDENT_AT_10_000};
use crate::bench::case::{Case, Scenario};
use crate::bench::metric::Metric::{Busy, Cpu, Growth, Incorrect, Longest, Mean, Resident, Start};
use crate::bench::site::Routes::{ListenerSets, Prefixes, Services};
use crate::bench::workload::{Connections, Workload};

pub(super) fn churn() -> Scenario {
    let case_with = |name, others, workload| {
        Case::new(name, HTTP1.with_routes(Prefixes(others)), workload).at_most(Incorrect, 0.0)
    };
    let timed =
        |name, others| case_with(name, others, Workload::Changes).at_most(Mean, 2.0).at_most(Longest, 10.0);
    Scenario {
        name: "churn",
        description: "Hot reload of one route in its own file. Responses carry the route's version; none may fail or revert to an older\n\
                one. Times run from the file's rename to the first new response, including the watcher's 0.5 ms debounce.\n\
                Changes that arrive faster than they are applied are coalesced.\n\n\
                \"Endurance\" is 12,000 changes in a minute under 5,000 requests per second. Each also replaces a route, host,\n\
                Service and EndpointSlice with newly named ones. Late growth is RSS growth in the second half.",
        cases: vec![
            timed("one change, no other routes", 0),
            timed("one change among 10,000", 10_000).quick(),
            case_with("every 5 ms among 10,000, saturated", 10_000, Workload::Churn).quick(),
            // A small leak shows sooner in a small process.
            case_with("endurance, no other routes", 0, Workload::Endurance).at_most(Growth, 2.0),
            case_with("endurance among 10,000", 10_000, Workload::Endurance)
                .at_most(Growth, 2.0)
                .at_most(Resident, RESIDENT_AT_10_000),
        ],
    }
}

pub(super) fn start() -> Scenario {
    let case = Case::new("5,000 routes", HTTP1.with_routes(Services(5000)), Workload::Cold);
    Scenario {
        name: "start",
        description: "Time from process start, on one core, until `/readyz` returns 200. Each route has a host, a Service and an\n\
                EndpointSlice. Then 100 routes are requested at once, last first, and all must respond.",
        cases: vec![case.at_most(Start, 1.0).at_most(Incorrect, 0.0).quick()],
    }
}

pub(super) fn control() -> Scenario {
    const ONE_LISTENER_SET: &str = "one ListenerSet";
    let case_with = |name, workload| {
        Case::new(name, HTTPS.with_routes(ListenerSets(2500)), workload)
            .compared_with(ONE_LISTENER_SET, |it| it.site = HTTPS.with_routes(ListenerSets(1)))
    };
    Scenario {
        name: "control",
        description: "2,500 ListenerSets on one port, each with a host, a certificate and 16 routes: 40,000 routes. Handshakes use all\n\
                hosts in random order, to show that SNI lookup does not slow down. A change is timed as in `churn`.",
        cases: vec![
            case_with("handshakes", Workload::Client(Connections::New))
                .at_most_times(Cpu, 1.1, ONE_LISTENER_SET)
                .at_most(Resident, 250.0)
                .quick(),
            case_with("one change", Workload::Changes).at_most(Incorrect, 0.0),
        ],
    }
}

pub(super) fn at_rest() -> Scenario {
    Scenario {
        name: "at-rest",
        description: "An idle embedded controller with a real API server, for 20 seconds after all statuses are written. Each route has\n\
                a Service and an EndpointSlice with one endpoint.",
        cases: vec![
            Case::new("5,000 routes", HTTP1, Workload::IdleCluster(5000))
                .at_most(Resident, 120.0)
                .at_most(Busy, 0.5),
        ],
    }
}
