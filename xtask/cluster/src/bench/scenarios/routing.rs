//! Scenarios for large route tables and for rules with filters.

use super::{HTTP1, RESIDENT_AT_10_000};
use crate::bench::case::{Case, NGINX, Proxy, Scenario};
use crate::bench::metric::Metric::{Cpu, Incorrect, Mean, Resident, Start};
use crate::bench::site::Routes;
use crate::bench::workload::Workload;

const ONE_ROUTE: &str = "one route";

/// Adds a comparison with a single route that gets the same requests, so that only the configuration differs.
fn with_one_route(case: Case) -> Case {
    case.compared_with(ONE_ROUTE, |it| it.site.routes = Routes::One)
}

fn table(name: &str, routes: Routes) -> Case {
    Case::new(name, HTTP1.with_routes(routes), Workload::Wrk)
}

pub(super) fn routes() -> Scenario {
    let case = |name, routes| with_one_route(table(name, routes));
    let with_targets = |name, routes| {
        case(name, routes)
            .with_nginx()
            .at_most_times(Cpu, 1.05, ONE_ROUTE)
            .at_most(Resident, RESIDENT_AT_10_000)
            .quick()
    };
    Scenario {
        name: "routes",
        description: "One HTTPRoute per prefix, host, header value or expression. wrk requests all of them in random order.\n\
                \"One route\" is Portcullis with a single route that matches the same requests.",
        cases: vec![
            case("100 prefixes", Routes::Prefixes(100)),
            case("1,000 prefixes", Routes::Prefixes(1000)),
            with_targets("10,000 prefixes", Routes::Prefixes(10_000)),
            with_targets("10,000 hosts", Routes::Hosts(10_000)),
            case("1,000 values of a header", Routes::Headers(1000)),
            case("1,000 regular expressions", Routes::Expressions(1000)).with_nginx(),
        ],
    }
}

pub(super) fn envoy_routes() -> Scenario {
    let mut case = table("10,000 prefixes", Routes::PackedPrefixes(10_000));
    (case.subject.label, case.subject.proxy) = ("managed Envoy", Proxy::ManagedEnvoy);
    Scenario {
        name: "envoy-routes",
        description: "Envoy under `portcullis run --envoy`, with 625 routes of 16 rules on one host, compared with one route.\n\
                CPU and memory are the sum of both processes.",
        cases: vec![with_one_route(case).at_most_times(Cpu, 1.3, ONE_ROUTE).quick()],
    }
}

pub(super) fn filters() -> Scenario {
    let case = table("four filters", Routes::Filtered).compared_with("no filters", |it| it.site = HTTP1);
    Scenario {
        name: "filters",
        description: "A rule that sets ten request headers, rewrites the path, allows an origin (CORS) and mirrors 1 % of requests.",
        cases: vec![case.with_nginx().quick()],
    }
}

pub(super) fn ingress() -> Scenario {
    let many = |name, workload| {
        Case::new(name, HTTP1.with_routes(Routes::Ingresses(5000)), workload).at_most(Incorrect, 0.0)
    };
    Scenario {
        name: "ingress",
        description: "Ingresses with default settings, each with a host, a Service and an EndpointSlice. nginx sets the same headers, and\n\
                runs none of ingress-nginx's Lua. Starts and changes are measured as in `start` and `churn`. The change edits\n\
                a response header in a snippet. An edit that may remove a protection would wait a second.",
        cases: vec![
            table("one Ingress", Routes::Ingresses(1)).with_nginx().at_most_times(Cpu, 0.8, NGINX).quick(),
            many("start with 5,000", Workload::Cold).at_most(Start, 3.0).at_most(Resident, 150.0),
            many("one change among 5,000", Workload::Changes).at_most(Mean, 10.0),
        ],
    }
}
