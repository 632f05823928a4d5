//! The results of a scenario, from which the terminal output, the JSON and the page are rendered.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xtask::process::Failure;

use super::case::{Case, ProxyUnderTest, Target, product};
use super::metric::{Metric, Sample};
use super::statistics::Summary;

/// The lowest compression ratio, as a share of a peer's, at which their CPU times are compared.
const EQUAL_COMPRESSION: f64 = 0.97;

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
    /// A peer was far from its baseline, or did more work.
    Invalid(String),
    Failed(String),
}

/// The summarised runs of one proxy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) label: String,
    /// Whether this is a third-party proxy, whose figures are checked against a recorded baseline.
    pub(super) peer: bool,
    /// A peer's version. Older results have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<String>,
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
    /// Whether the verdict is [`Verdict::Met`], for readers of the JSON.
    pub(super) met: bool,
}

/// Where a figure's confidence interval lies.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Verdict {
    /// All of it is within the limit.
    Met,
    /// The limit is inside it.
    Inconclusive,
    /// All of it is beyond the limit, or nothing was measured.
    Missed,
}

impl CaseOutcome {
    /// Summarises the runs of each proxy, given in the case's order.
    pub(super) fn new(case: &Case, runs: &[Vec<Sample>]) -> CaseOutcome {
        let row = |(index, (under_test, samples)): (usize, (_, &Vec<Sample>))| {
            let subject = runs.first().filter(|_| index > 0);
            Row::new(under_test, samples, subject.map_or_default(Vec::as_slice))
        };
        let rows: Vec<Row> = case.proxies().zip(runs).enumerate().map(row).collect();
        let results = case.targets.iter().map(TargetResult::unmeasured).collect();
        CaseOutcome { name: case.name.clone(), validity: equal_work(&rows), rows, results }.judged()
    }

    pub(super) fn failed(case: &Case, failure: &Failure) -> CaseOutcome {
        let one_line = failure.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
        CaseOutcome { validity: Validity::Failed(one_line), ..CaseOutcome::new(case, &[]) }
    }

    /// The case as it is recorded: without figures, unless it is valid.
    pub(super) fn published(mut self) -> CaseOutcome {
        if !self.is_valid() {
            self.rows.clear();
        }
        self.judged()
    }

    /// Fills in the results from the rows.
    fn judged(self) -> CaseOutcome {
        let judge = |result: &TargetResult| TargetResult {
            measured: self.summary_for(result).map(|summary| result.metric.representative(summary)),
            met: self.verdict(result) == Verdict::Met,
            ..result.clone()
        };
        CaseOutcome { results: self.results.iter().map(judge).collect(), ..self }
    }

    /// The first metric that the case measured.
    pub(super) fn main_metric(&self) -> Option<Metric> {
        self.rows.first()?.figures.keys().next().copied()
    }

    pub(super) fn is_valid(&self) -> bool {
        matches!(self.validity, Validity::Valid | Validity::Unchecked)
    }

    pub(super) fn passes(&self) -> bool {
        self.is_valid() && self.results.iter().all(|result| self.verdict(result) == Verdict::Met)
    }

    /// The subject's figure, or its ratio to the proxy `compared_with`.
    pub(super) fn summary(&self, metric: Metric, compared_with: Option<&str>) -> Option<Summary> {
        let summaries = match compared_with {
            None => &self.rows.first()?.figures,
            Some(name) => &self.best_build(name, metric)?.ratios,
        };
        summaries.get(&metric).copied()
    }

    /// Of a proxy's builds, the one against which the subject does worst.
    pub(super) fn best_build(&self, name: &str, metric: Metric) -> Option<&Row> {
        let cost = |row: &Row| Some(metric.cost_ratio(row.ratios.get(&metric)?.median));
        let builds = self.rows.iter().filter(|row| product(&row.label) == name);
        let measured = builds.filter_map(|row| Some((row, cost(row)?)));
        measured.max_by(|(_, one), (_, other)| one.total_cmp(other)).map(|(row, _)| row)
    }

    fn summary_for(&self, result: &TargetResult) -> Option<Summary> {
        self.summary(result.metric, result.compared_with.as_deref())
    }

    /// The interval that is compared with the target's limit.
    pub(super) fn bounds(&self, result: &TargetResult) -> Option<[f64; 2]> {
        self.summary_for(result).map(|summary| result.metric.bounds(summary))
    }

    pub(super) fn verdict(&self, result: &TargetResult) -> Verdict {
        let is_within = |value| {
            if result.metric.is_higher_better() { value >= result.limit } else { value <= result.limit }
        };
        match self.bounds(result).map(|ends| ends.map(is_within)) {
            Some([true, true]) => Verdict::Met,
            Some([false, false]) | None => Verdict::Missed,
            Some(_) => Verdict::Inconclusive,
        }
    }
}

/// CPU time is only comparable if the subject compresses about as well as every other proxy.
fn equal_work(rows: &[Row]) -> Validity {
    let unequal = |row: &Row| {
        let ratio = row.ratios.get(&Metric::Compression)?.median;
        (ratio < EQUAL_COMPRESSION).then(|| format!("the compression ratio is {ratio:.2} of {}'s", row.label))
    };
    rows.iter().find_map(unequal).map_or(Validity::Valid, Validity::Invalid)
}

impl Row {
    /// The label, or a peer's name and version.
    pub(super) fn title(&self) -> String {
        match &self.version {
            Some(version) => format!("{} {version}", product(&self.label)),
            None => self.label.clone(),
        }
    }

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
            version: None,
            runs: samples.len(),
            figures,
            ratios,
        }
    }
}

impl TargetResult {
    fn unmeasured(&Target { metric, limit, compared_with }: &Target) -> TargetResult {
        TargetResult {
            metric,
            compared_with: compared_with.map(str::to_owned),
            limit,
            measured: None,
            met: false,
        }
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

    /// Like [`case_with_nginx_at`], with both builds.
    pub(in crate::bench) fn case_with_builds_at(debian: f64, mainline: f64) -> CaseOutcome {
        let case = case().with_nginx().at_most_times(Metric::Cpu, 0.95, NGINX);
        let mut outcome =
            CaseOutcome::new(&case, &[10.0, debian, mainline].map(|cpu| runs(Metric::Cpu, [cpu; 3])));
        for (row, version) in outcome.rows.iter_mut().skip(1).zip(["1.22.1", "1.31.1"]) {
            row.version = Some(version.to_owned());
        }
        outcome
    }

    #[test]
    fn a_target_is_compared_with_the_faster_build() {
        let measured = |debian, mainline| case_with_builds_at(debian, mainline).results[0].measured;
        assert_eq!([measured(20.0, 8.0), measured(12.5, 20.0)], [Some(1.25), Some(0.8)]);
    }

    fn verdict(outcome: &CaseOutcome) -> Verdict {
        outcome.verdict(&outcome.results[0])
    }

    #[test]
    fn a_target_is_met_only_if_the_whole_interval_is_within_it() {
        let outcomes = [12.0, 11.0, 10.0, 9.0].map(case_with_nginx_at);
        let verdicts = [Verdict::Met, Verdict::Inconclusive, Verdict::Inconclusive, Verdict::Missed];
        assert_eq!(outcomes.each_ref().map(verdict), verdicts);
        assert_eq!(outcomes.each_ref().map(CaseOutcome::passes), [true, false, false, false]);
    }

    #[test]
    fn nine_runs_tolerate_one_outlier() {
        let with_outliers = |count| {
            let cpu = |run| Sample::from([(Metric::Cpu, if run < count { 50.0 } else { 5.0 })]);
            verdict(&CaseOutcome::new(&case().at_most(Metric::Cpu, 10.0), &[(0..9).map(cpu).collect()]))
        };
        let verdicts = [Verdict::Met, Verdict::Inconclusive, Verdict::Inconclusive, Verdict::Missed];
        assert_eq!([1, 2, 7, 8].map(with_outliers), verdicts);
    }

    #[test]
    fn throughput_has_a_lower_limit() {
        let at_least = |limit| {
            let case = case().at_least(Metric::Throughput, limit);
            verdict(&CaseOutcome::new(&case, &[runs(Metric::Throughput, [9.0, 10.0, 11.0])]))
        };
        assert_eq!([9.0, 10.0, 12.0].map(at_least), [Verdict::Met, Verdict::Inconclusive, Verdict::Missed]);
    }

    #[test]
    fn worse_compression_is_invalid_and_its_figures_are_not_published() {
        let against = |peer| {
            let runs = [runs(Metric::Compression, [5.0; 3]), runs(Metric::Compression, [peer; 3])];
            let outcome = CaseOutcome::new(&case().with_nginx(), &runs).published();
            (outcome.validity, outcome.rows.len())
        };
        assert_eq!(against(5.1), (Validity::Valid, 2));
        assert_eq!(against(5.3), (Validity::Invalid("the compression ratio is 0.94 of nginx's".into()), 0));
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
