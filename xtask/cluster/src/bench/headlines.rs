//! The headline ratios: the table and the chart's data, for the performance page and the README.

use std::collections::BTreeSet;

use super::case::{ENVOY, HAPROXY, NGINX};
use super::metric::Metric::{self, Connection, Cpu, SlowShare, Transfer};
use super::outcome::Outcome;
use super::statistics::Summary;
use super::table::{number, table};

pub(super) const PEERS: [&str; 3] = [NGINX, HAPROXY, ENVOY];

/// Title, scenario, case and metric.
const HEADLINES: [(&str, &str, &str, Metric); 16] = [
    ("Browser with access log, HTTP/1.1", "browser", "HTTP/1.1", Cpu),
    ("Browser with access log, HTTP/2 and TLS", "browser", "HTTP/2 over TLS", Cpu),
    ("JWT, allow list, rate limit and log", "policies", "JWT, allow list, rate limit, log", Cpu),
    ("gzip", "compression", "gzip", Cpu),
    ("Brotli", "compression", "Brotli", Cpu),
    ("Zstandard", "compression", "Zstandard", Cpu),
    ("Least request, one slow endpoint", "balancing", "one slow endpoint", SlowShare),
    ("HTTP/2 upload, 100 ms round trip", "transfers", "HTTP/2 upload of 64 MiB", Transfer),
    ("HTTP/3 download, 100 ms round trip", "transfers", "HTTP/3 download of 128 MiB", Transfer),
    ("Minimal request", "http1", "GET 12 B", Cpu),
    ("64 KiB response", "http1", "GET 64 KiB", Cpu),
    ("gRPC call", "grpc", "unary", Cpu),
    ("TLS handshake", "tls", "full handshake, P-256", Cpu),
    ("New TCP connection", "tcp", "new connections", Cpu),
    ("Idle HTTP/1.1 connection", "idle", "HTTP/1.1", Connection),
    ("Idle HTTP/2 connection over TLS", "idle", "HTTP/2 over TLS", Connection),
];

/// One workload's cost, divided by that of each peer.
pub(super) struct Headline {
    pub(super) title: &'static str,
    pub(super) scenario: &'static str,
    /// What kind of cost it is.
    pub(super) cost: &'static str,
    /// In the order of [`PEERS`].
    pub(super) ratios: [Option<Summary>; 3],
    /// The version that each ratio is taken against.
    versions: [Option<String>; 3],
}

/// The headlines that have a valid result.
pub(super) fn collect(outcomes: &[Outcome]) -> Vec<Headline> {
    let headline = |(title, scenario, name, metric)| {
        let outcome = outcomes.iter().find(|outcome| outcome.scenario == scenario)?;
        let case = outcome.cases.iter().find(|case| case.name == name && case.is_valid())?;
        let cost = match metric {
            SlowShare => "its share",
            Transfer => "duration",
            Connection => "memory",
            _ => "CPU",
        };
        let ratios = PEERS.map(|peer| case.summary(metric, Some(peer)));
        let versions = PEERS.map(|peer| case.best_build(peer, metric)?.version.clone());
        Some(Headline { title, scenario, cost, ratios, versions })
    };
    HEADLINES.into_iter().filter_map(headline).collect()
}

/// A row per headline, which links to its scenario on `page`.
pub(super) fn render(headlines: &[Headline], page: &str) -> String {
    let row = |Headline { title, scenario, cost, ratios, .. }: &Headline| {
        let ratios = ratios.map(|ratio| ratio.map(|it| number(it.median)).unwrap_or_default());
        [format!("[{title}]({page}#{scenario})"), (*cost).to_owned()].into_iter().chain(ratios).collect()
    };
    let column = |(index, peer): (usize, _)| {
        let versions: BTreeSet<&str> =
            headlines.iter().filter_map(|it| it.versions.get(index)?.as_deref()).collect();
        format!("÷ {peer} {}", Vec::from_iter(versions).join(" or ")).trim_end().to_owned()
    };
    let head = ["workload", "cost"].map(String::from).into_iter().chain(PEERS.iter().enumerate().map(column));
    let rows: Vec<Vec<String>> = std::iter::once(head.collect()).chain(headlines.iter().map(row)).collect();
    table(&rows, 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::outcome::tests::{case_with_builds_at, case_with_nginx_at};
    use crate::bench::outcome::{CaseOutcome, Validity};
    use crate::bench::scenarios;

    #[test]
    fn every_headline_names_a_case() {
        let all = scenarios::all();
        for (_, scenario, name, _) in HEADLINES {
            let mut cases = all.iter().filter(|it| it.name == scenario).flat_map(|it| &it.cases);
            assert!(cases.any(|case| case.name == name), "{scenario}: {name}");
        }
    }

    #[test]
    fn the_table_names_the_versions_of_the_faster_builds() {
        let case =
            |name: &str, mainline| CaseOutcome { name: name.into(), ..case_with_builds_at(20.0, mainline) };
        let cases = vec![case("gzip", 40.0), case("Brotli", 12.5)];
        let outcome = Outcome { scenario: "compression".into(), cases, ..Outcome::default() };
        let table = "\
| workload               | cost | ÷ nginx 1.22.1 or 1.31.1 | ÷ HAProxy | ÷ Envoy |
| ---------------------- | ---- | -----------------------: | --------: | ------: |
| [gzip](#compression)   | CPU  |                     0.50 |           |         |
| [Brotli](#compression) | CPU  |                     0.80 |           |         |
";
        assert_eq!(render(&collect(&[outcome]), ""), table);
    }

    #[test]
    fn only_valid_cases_are_headlines() {
        let case =
            |name: &str, validity| CaseOutcome { name: name.into(), validity, ..case_with_nginx_at(20.0) };
        let cases = vec![case("gzip", Validity::Valid), case("Brotli", Validity::Invalid(String::new()))];
        let outcome = Outcome { scenario: "compression".into(), cases, ..Outcome::default() };
        let table = "\
| workload                 | cost | ÷ nginx | ÷ HAProxy | ÷ Envoy |
| ------------------------ | ---- | ------: | --------: | ------: |
| [gzip](a.md#compression) | CPU  |    0.50 |           |         |
";
        assert_eq!(render(&collect(&[outcome]), "a.md"), table);
    }
}
