//! Scenarios for startup, reloads and idling with large configurations.

use super::{HTTP1, HTTPS, RESIDENT_AT_10_000};
use crate::bench::case::{Case, Scenario};
use crate::bench::metric::Metric::{Busy, Cpu, Growth, Longest, Mean, Resident, Start, Wrong};
use crate::bench::site::Routes::{ListenerSets, Prefixes, Services};
use crate::bench::workload::{Connections, Workload};

pub(super) fn churn() -> Scenario {
    let among = |name, others, workload| {
        Case::new(name, HTTP1.routed(Prefixes(others)), workload).at_most(Wrong, 0.0)
    };
    let timed =
        |name, others| among(name, others, Workload::Changes).at_most(Mean, 2.0).at_most(Longest, 10.0);
    Scenario {
        name: "churn",
        about: "A route in a file of its own changes, and its answers tell its version; none may fail or go back to an older one.\n\
                Times run from the file's rename to the first new answer, so they include the 0.5 ms for which the watcher\n\
                waits for further events. \"An hour's worth\" is 12,000 changes in a minute under 5,000 requests a second, each of\n\
                which also replaces a route, host, Service and EndpointSlice with ones of new names; late growth is that of RSS\n\
                over the second half. Changes that come faster than they are taken in are served as one.",
        cases: vec![
            timed("one change, no other routes", 0),
            timed("one change among 10,000", 10_000).quick(),
            among("every 5 ms among 10,000, saturated", 10_000, Workload::Churn).quick(),
            // A small leak shows sooner in a small process.
            among("an hour's worth, no other routes", 0, Workload::Endurance).at_most(Growth, 2.0),
            among("an hour's worth among 10,000", 10_000, Workload::Endurance)
                .at_most(Growth, 2.0)
                .at_most(Resident, RESIDENT_AT_10_000),
        ],
    }
}

pub(super) fn start() -> Scenario {
    let case = Case::new("5,000 routes", HTTP1.routed(Services(5000)), Workload::Cold);
    Scenario {
        name: "start",
        about: "From the start of the process, on one core, until `/readyz` answers 200; each route has a host, a Service and an\n\
                EndpointSlice. Then 100 routes are asked for at once, the last first: none may be missing.",
        cases: vec![case.at_most(Start, 1.0).at_most(Wrong, 0.0).quick()],
    }
}

pub(super) fn control() -> Scenario {
    const ONE: &str = "one ListenerSet";
    let among = |name, workload| {
        Case::new(name, HTTPS.routed(ListenerSets(2500)), workload)
            .beside(ONE, |it| it.site = HTTPS.routed(ListenerSets(1)))
    };
    Scenario {
        name: "control",
        about: "2,500 ListenerSets on one port, each with a host, a certificate and 16 routes: 40,000 routes. Handshakes are for all\n\
                hosts in random order; that they cost what they do with one shows that choosing by name does not grow. A change\n\
                is timed as in `churn`; [instructions.md](instructions.md) judges its work.",
        cases: vec![
            among("handshakes", Workload::Client(Connections::New))
                .at_most_times(Cpu, 1.1, ONE)
                .at_most(Resident, 250.0)
                .quick(),
            among("one change", Workload::Changes).at_most(Wrong, 0.0),
        ],
    }
}

pub(super) fn at_rest() -> Scenario {
    Scenario {
        name: "at-rest",
        about: "Controller and data plane in one process, in a cluster with a real API server, for 20 seconds after all statuses are\n\
                written. Each route has a Service and an EndpointSlice with one endpoint, which is all that Portcullis sees of a pod.",
        cases: vec![
            Case::new("5,000 routes", HTTP1, Workload::Rest(5000))
                .at_most(Resident, 120.0)
                .at_most(Busy, 0.5),
        ],
    }
}
