//! The table of the cases in which a peer does better than Portcullis.

use super::headlines::PEERS;
use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome};
use super::table::{number, table};

/// A smaller ratio is printed as 1.00.
const SMALLEST_LOSS: f64 = 1.005;

/// Compares each case's main figure and tail latency. Resident memory is much the same in all cases, so only the first
/// case's is compared.
pub(super) fn render(outcomes: &[Outcome]) -> String {
    let mut rows = vec![["case", "figure", "peer", "ratio", "interval"].map(String::from).to_vec()];
    let cases = outcomes.iter().flat_map(|outcome| outcome.cases.iter().map(move |case| (outcome, case)));
    for (index, (Outcome { scenario, .. }, case)) in cases.filter(|(_, case)| case.is_valid()).enumerate() {
        let name = format!("[{scenario}](#{scenario}): {}", case.name);
        let tail = Some(Metric::P99).filter(|&tail| case.main_metric() != Some(tail));
        for metric in
            [case.main_metric(), tail, (index == 0).then_some(Metric::Resident)].into_iter().flatten()
        {
            rows.extend(PEERS.iter().filter_map(|peer| row(&name, case, metric, peer)));
        }
    }
    if rows.len() > 1 { table(&rows, 3) } else { "None does in the recorded results.\n".to_owned() }
}

fn row(name: &str, case: &CaseOutcome, metric: Metric, peer: &str) -> Option<Vec<String>> {
    let build = case.best_build(peer, metric)?;
    let ratio = build.ratios.get(&metric).filter(|it| metric.cost_ratio(it.median) >= SMALLEST_LOSS)?;
    let [low, high] = ratio.bounds().map(number);
    let interval = if low == high { String::new() } else { format!("{low} to {high}") };
    Some(vec![name.to_owned(), metric.title().to_owned(), build.title(), number(ratio.median), interval])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::outcome::tests::{case_with_builds_at, case_with_nginx_at};

    #[test]
    fn only_a_better_peer_is_listed() {
        let cases = vec![case_with_nginx_at(8.0), case_with_nginx_at(10.0), case_with_builds_at(20.0, 5.0)];
        let table = "\
| case                   | figure | peer         | ratio |     interval |
| ---------------------- | ------ | ------------ | ----: | -----------: |
| [http1](#http1): small | CPU µs | nginx        |  1.25 | 1.12 to 1.38 |
| [http1](#http1): small | CPU µs | nginx 1.31.1 |  2.00 |              |
";
        assert_eq!(render(&[Outcome { scenario: "http1".into(), cases, ..Outcome::default() }]), table);
    }
}
