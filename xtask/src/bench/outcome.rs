//! The results of a scenario, from which the terminal output, the JSON and the page are rendered.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::case::{Case, ProxyUnderTest, Target};
use super::metric::{Metric, Sample};
use super::statistics::Summary;
use crate::process::Failure;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) scenario: String,
    pub(super) date: String,
    /// The machine type.
    pub(super) machine: String,
    pub(super) command: String,
    pub(super) cases: Vec<CaseOutcome>,
}

/// The result of one case. Its subject is the proxy that the targets apply to; the others are for comparison.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct CaseOutcome {
    pub(super) name: String,
    pub(super) validity: Validity,
    /// The subject's row comes first.
    pub(super) rows: Vec<Row>,
    pub(super) results: Vec<TargetResult>,
}

/// Whether the figures of a case are valid.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Validity {
    Valid,
    /// A peer has no baseline on this machine type.
    Unchecked,
    /// A peer was far from its baseline.
    Invalid(String),
    Failed(String),
}

/// The summarised runs of one proxy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) label: String,
    /// Whether this is a third-party proxy, whose figures are checked against a recorded baseline.
    pub(super) peer: bool,
    pub(super) runs: usize,
    pub(super) figures: BTreeMap<Metric, Summary>,
    /// The subject's figures divided by these, pair by pair.
    pub(super) ratios: BTreeMap<Metric, Summary>,
}

/// A target and its measured value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct TargetResult {
    pub(super) metric: Metric,
    /// The label of another row, if `limit` and `measured` are ratios to that row. Otherwise they are absolute.
    pub(super) compared_with: Option<String>,
    pub(super) limit: f64,
    /// `None` if there is no such figure, which counts as a miss.
    pub(super) measured: Option<f64>,
    pub(super) met: bool,
}

impl CaseOutcome {
    /// Summarises the runs of each proxy, given in the case's order.
    pub(super) fn new(case: &Case, runs: &[Vec<Sample>]) -> CaseOutcome {
        let row = |(index, (under_test, samples)): (usize, (_, &Vec<Sample>))| {
            let subject = runs.first().filter(|_| index > 0);
            Row::new(under_test, samples, subject.map(Vec::as_slice).unwrap_or_default())
        };
        let rows: Vec<Row> = case.proxies().zip(runs).enumerate().map(row).collect();
        let results = case.targets.iter().map(|target| TargetResult::new(target, &rows)).collect();
        CaseOutcome { name: case.name.clone(), validity: Validity::Valid, rows, results }
    }

    pub(super) fn failed(case: &Case, failure: &Failure) -> CaseOutcome {
        let one_line = failure.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
        CaseOutcome { validity: Validity::Failed(one_line), ..CaseOutcome::new(case, &[]) }
    }

    pub(super) fn passes(&self) -> bool {
        matches!(self.validity, Validity::Valid | Validity::Unchecked) && self.results.iter().all(|it| it.met)
    }
}

impl Row {
    /// `subject` holds the subject's runs, for the ratios. It is empty for the subject's own row.
    fn new(under_test: &ProxyUnderTest, samples: &[Sample], subject: &[Sample]) -> Row {
        let (mut figures, mut ratios) = (BTreeMap::new(), BTreeMap::new());
        for &metric in samples.iter().take(1).flat_map(Sample::keys) {
            let values =
                |runs: &[Sample]| runs.iter().filter_map(|it| it.get(&metric).copied()).collect::<Vec<_>>();
            figures.extend(Summary::of(&values(samples)).map(|it| (metric, it)));
            ratios.extend(Summary::of_ratios(&values(subject), &values(samples)).map(|it| (metric, it)));
        }
        Row {
            label: under_test.label.to_owned(),
            peer: under_test.proxy.is_peer(),
            runs: samples.len(),
            figures,
            ratios,
        }
    }
}

impl TargetResult {
    fn new(&Target { metric, limit, compared_with }: &Target, rows: &[Row]) -> TargetResult {
        let summaries = match compared_with {
            None => rows.first().map(|row| &row.figures),
            Some(label) => rows.iter().find(|row| row.label == label).map(|row| &row.ratios),
        };
        let measured =
            summaries.and_then(|all| all.get(&metric)).map(|summary| metric.representative(*summary));
        let met = measured.is_some_and(|measured| measured <= limit);
        TargetResult { metric, compared_with: compared_with.map(str::to_owned), limit, measured, met }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::bench::case::NGINX;
    use crate::bench::site::{Protocol, Site};
    use crate::bench::workload::Workload;

    fn case() -> Case {
        Case::new("small", Site::new(Protocol::Http1), Workload::Wrk)
    }

    fn runs(metric: Metric, values: [f64; 3]) -> Vec<Sample> {
        values.map(|value| [(metric, value)].into()).into()
    }

    /// A case where Portcullis takes 10 µs, nginx takes `peer`, and the target ratio is 0.95.
    pub(in crate::bench) fn case_with_nginx_at(peer: f64) -> CaseOutcome {
        let case = case().with_nginx().at_most_times(Metric::Cpu, 0.95, NGINX);
        CaseOutcome::new(&case, &[runs(Metric::Cpu, [9.0, 10.0, 11.0]), runs(Metric::Cpu, [peer; 3])])
    }

    #[test]
    fn a_ratio_is_compared_with_its_limit() {
        assert!(case_with_nginx_at(11.0).passes());
        assert!(!case_with_nginx_at(10.0).passes());
    }

    #[test]
    fn one_wrong_response_in_one_run_misses_the_target() {
        let case = case().at_most(Metric::Incorrect, 0.0);
        assert!(CaseOutcome::new(&case, &[runs(Metric::Incorrect, [0.0; 3])]).passes());
        assert!(!CaseOutcome::new(&case, &[runs(Metric::Incorrect, [0.0, 1.0, 0.0])]).passes());
    }

    #[test]
    fn an_unmeasured_target_does_not_pass() {
        assert!(
            !CaseOutcome::new(&case().at_most(Metric::P99, 5.0), &[runs(Metric::Cpu, [1.0; 3])]).passes()
        );
        assert!(!CaseOutcome::failed(&case(), &Failure::other("no")).passes());
    }
}
