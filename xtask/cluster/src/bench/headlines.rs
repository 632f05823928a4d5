//! The headline figures, for the README and the top of the performance page. They all come from one [`HeadlineRun`],
//! which is recorded whole or not at all.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use xtask::process::Failure;

use super::case::{CADDY, ENVOY, HAPROXY, NGINX, OTHER_BUILD, TRAEFIK};
use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome};
use super::provenance::{Binary, Provenance};
use super::statistics::Summary;
use super::table::{number, table};

pub(super) const PEERS: [&str; 5] = [NGINX, HAPROXY, ENVOY, TRAEFIK, CADDY];

/// A row of the table, and the case that it comes from.
struct Source {
    title: &'static str,
    scenario: &'static str,
    case: &'static str,
    cost: Cost,
}

#[derive(Clone, Copy)]
pub(super) enum Cost {
    Cpu,
    Memory,
    MemoryPerConnection,
}

const SOURCES: [Source; 8] = [
    Source { title: "Browser request, HTTP/1.1", scenario: "browser", case: "HTTP/1.1", cost: Cost::Cpu },
    Source {
        title: "Browser request, HTTP/2 and TLS",
        scenario: "browser",
        case: "HTTP/2 over TLS",
        cost: Cost::Cpu,
    },
    Source { title: "gRPC call", scenario: "grpc", case: "unary", cost: Cost::Cpu },
    Source { title: "TLS handshake", scenario: "tls", case: "full handshake, P-256", cost: Cost::Cpu },
    Source { title: "64 KiB response", scenario: "http1", case: "GET 64 KiB", cost: Cost::Cpu },
    Source { title: "1 MiB upload", scenario: "http1", case: "POST 1 MiB", cost: Cost::Cpu },
    Source { title: "Proxy under browsers' load", scenario: "browser", case: "HTTP/1.1", cost: Cost::Memory },
    Source {
        title: "Idle HTTP/1.1 connection",
        scenario: "idle",
        case: "HTTP/1.1",
        cost: Cost::MemoryPerConnection,
    },
];

/// The headline cases of one run of the benchmarks.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct HeadlineRun {
    pub(super) provenance: Provenance,
    /// The build of `cargo install`, if it ran beside the measured one.
    pub(super) installed: Option<Binary>,
    pub(super) outcomes: Vec<Outcome>,
}

/// One workload's cost, and its ratio to that of each peer.
#[derive(Clone)]
pub(super) struct Headline {
    pub(super) title: &'static str,
    scenario: &'static str,
    pub(super) cost: Cost,
    own: f64,
    /// In the order of [`PEERS`].
    pub(super) ratios: Vec<Ratio>,
    /// The cost of the `cargo install` build, divided by this one.
    installed: Option<Summary>,
}

/// The ratio to a peer's best build.
#[derive(Clone)]
pub(super) struct Ratio {
    pub(super) summary: Summary,
    version: Option<String>,
}

/// Whether the table has a row from this case.
pub(super) fn includes(scenario: &str, case: &str) -> bool {
    SOURCES.iter().any(|source| source.scenario == scenario && source.case == case)
}

impl Cost {
    pub(super) fn name(self) -> &'static str {
        match self {
            Cost::Cpu => "CPU",
            Cost::Memory | Cost::MemoryPerConnection => "memory",
        }
    }

    fn metric(self) -> Metric {
        match self {
            Cost::Cpu => Metric::Cpu,
            Cost::Memory => Metric::Resident,
            Cost::MemoryPerConnection => Metric::Connection,
        }
    }

    fn unit(self) -> &'static str {
        match self {
            Cost::Cpu => "µs",
            Cost::Memory => "MB",
            Cost::MemoryPerConnection => "KB",
        }
    }
}

impl HeadlineRun {
    /// Keeps the headline cases of `outcomes`.
    pub(super) fn new(
        provenance: Provenance,
        installed: Option<Binary>,
        outcomes: &[Outcome],
    ) -> HeadlineRun {
        let mut outcomes = outcomes.to_vec();
        for Outcome { scenario, cases, .. } in &mut outcomes {
            cases.retain(|case| includes(scenario, &case.name));
        }
        outcomes.retain(|outcome| !outcome.cases.is_empty());
        HeadlineRun { provenance, installed, outcomes }
    }

    /// Fails unless every row has a valid result against every peer, so that none can be left out.
    pub(super) fn headlines(&self) -> Result<Vec<Headline>, Failure> {
        let headline = |source: &Source| {
            let missing =
                || format!("{}: {} has no valid result for every proxy", source.scenario, source.case);
            self.headline(source).ok_or_else(|| Failure::Other(missing()))
        };
        SOURCES.iter().map(headline).collect()
    }

    fn headline(&self, source: &Source) -> Option<Headline> {
        let outcome = self.outcomes.iter().find(|outcome| outcome.scenario == source.scenario)?;
        let case = outcome.cases.iter().find(|case| case.name == source.case && case.is_valid())?;
        let metric = source.cost.metric();
        Some(Headline {
            title: source.title,
            scenario: source.scenario,
            cost: source.cost,
            own: case.summary(metric, None)?.median,
            ratios: PEERS.iter().map(|peer| Ratio::to(peer, case, metric)).collect::<Option<_>>()?,
            installed: case.summary(metric, Some(OTHER_BUILD)).map(Summary::reciprocal),
        })
    }
}

impl Ratio {
    fn to(peer: &str, case: &CaseOutcome, metric: Metric) -> Option<Ratio> {
        let build = case.best_build(peer, metric)?;
        Some(Ratio { summary: *build.ratios.get(&metric)?, version: build.version.clone() })
    }
}

impl Headline {
    /// Whether the README repeats this row. Its table has only the figures that a user decides by.
    pub(super) fn is_in_readme(&self) -> bool {
        self.scenario == "browser"
    }

    /// The first two cells of its row. The title links to the scenario on `page`.
    fn names(&self, page: &str) -> Vec<String> {
        vec![format!("[{}]({page}#{})", self.title, self.scenario), self.cost.name().to_owned()]
    }
}

/// The header and a row per headline, which links to its scenario on `page`. `cell` is [`median`] or [`with_interval`].
pub(super) fn rows(headlines: &[Headline], page: &str, cell: fn(Summary) -> String) -> Vec<Vec<String>> {
    let mut head = ["workload", "cost", "Portcullis"].map(String::from).to_vec();
    for (index, peer) in PEERS.iter().enumerate() {
        let versions: BTreeSet<&str> =
            headlines.iter().filter_map(|it| it.ratios.get(index)?.version.as_deref()).collect();
        head.push(format!("÷ {peer} {}", Vec::from_iter(versions).join(" or ")).trim_end().to_owned());
    }
    let mut rows = vec![head];
    for headline in headlines {
        let mut row = headline.names(page);
        row.push(format!("{} {}", number(headline.own), headline.cost.unit()));
        row.extend(headline.ratios.iter().map(|ratio| cell(ratio.summary)));
        rows.push(row);
    }
    rows
}

/// A row per headline, with the cost of the `cargo install` build.
pub(super) fn render_installed(headlines: &[Headline]) -> String {
    let mut rows = vec![["workload", "cost", "`cargo install` ÷ release"].map(String::from).to_vec()];
    for headline in headlines {
        let mut row = headline.names("");
        row.push(headline.installed.map_or_default(with_interval));
        rows.push(row);
    }
    table(&rows, 2)
}

pub(super) fn median(ratio: Summary) -> String {
    number(ratio.median)
}

pub(super) fn with_interval(ratio: Summary) -> String {
    let [low, high] = ratio.bounds().map(number);
    if low == high { median(ratio) } else { format!("{} ({low} to {high})", median(ratio)) }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::bench::case::{Case, NGINX_MAINLINE};
    use crate::bench::metric::Sample;
    use crate::bench::outcome::Validity;
    use crate::bench::scenarios;

    /// Portcullis costs 10 of everything, nginx's current release 8, the other build 11, and the others 20.
    fn measured(case: Case) -> CaseOutcome {
        let case = case.with_build(Path::new("installed"));
        let runs = case.proxies().map(|under_test| {
            let value = match under_test.label {
                "Portcullis" => 10.0,
                NGINX_MAINLINE => 8.0,
                OTHER_BUILD => 11.0,
                _ => 20.0,
            };
            vec![Sample::from([Metric::Cpu, Metric::Resident, Metric::Connection].map(|it| (it, value)))]
        });
        let mut outcome = CaseOutcome::new(&case, &runs.collect::<Vec<_>>());
        for row in outcome.rows.iter_mut().filter(|row| row.label == NGINX_MAINLINE) {
            row.version = Some("1.31.1".to_owned());
        }
        outcome
    }

    fn run_of_all_scenarios() -> HeadlineRun {
        let outcomes = scenarios::all().into_iter().map(|scenario| Outcome {
            scenario: scenario.name.to_owned(),
            cases: scenario.cases.into_iter().map(measured).collect(),
            ..Outcome::default()
        });
        HeadlineRun::new(Provenance::default(), None, &outcomes.collect::<Vec<_>>())
    }

    #[test]
    fn a_row_has_the_own_cost_and_the_ratio_to_each_peers_best_build() {
        let headlines = run_of_all_scenarios().headlines().unwrap();
        let table = "\
| workload               | cost | Portcullis | ÷ nginx 1.31.1 | ÷ HAProxy | ÷ Envoy | ÷ Traefik | ÷ Caddy |
| ---------------------- | ---- | ---------: | -------------: | --------: | ------: | --------: | ------: |
| [gRPC call](a.md#grpc) | CPU  |    10.0 µs |           1.25 |      0.50 |    0.50 |      0.50 |    0.50 |
";
        assert_eq!(super::table(&rows(&headlines[2..3], "a.md", median), 2), table);
    }

    #[test]
    fn the_installed_build_is_divided_by_the_release() {
        let headlines = run_of_all_scenarios().headlines().unwrap();
        let table = "\
| workload           | cost | `cargo install` ÷ release |
| ------------------ | ---- | ------------------------: |
| [gRPC call](#grpc) | CPU  |                      1.10 |
";
        assert_eq!(render_installed(&headlines[2..3]), table);
    }

    #[test]
    fn a_run_that_lacks_a_case_or_a_peer_has_no_table() {
        let edits: [fn(&mut Vec<CaseOutcome>); 3] = [
            Vec::clear,
            |cases| cases[0].validity = Validity::Invalid(String::new()),
            |cases| cases[0].rows.retain(|row| row.label != CADDY),
        ];
        for edit in edits {
            let mut run = run_of_all_scenarios();
            edit(&mut run.outcomes.iter_mut().find(|it| it.scenario == "grpc").unwrap().cases);
            let failure = run.headlines().err().unwrap().to_string();
            assert_eq!(failure, "grpc: unary has no valid result for every proxy");
        }
    }

    /// Otherwise the peers without a target would run three times, which gives no confidence interval.
    #[test]
    fn every_proxy_of_a_headline_runs_equally_often() {
        for scenario in scenarios::all() {
            for case in scenario.cases.iter().filter(|case| includes(scenario.name, &case.name)) {
                assert!(case.rounds.is_some(), "{}: {}", scenario.name, case.name);
            }
        }
    }
}
