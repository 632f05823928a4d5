//! Runs the cases against manifests.

use std::collections::BTreeSet;
use std::path::PathBuf;

use portcullis_api::{Diagnostic, Kind, ObjectKey, Position};
use portcullis_controller_core::FatalError;
use portcullis_files::rules::{MISSING, NAMESPACE_MISSING, NOT_CHECKED, PROTECTION_NOT_CHECKED};

use super::coverage::{Coverage, ReachedRules};
use super::expectation::{Difference, Expectation, names_rule};
use super::file::{TestCase, TestSuite};
use crate::offline::{ForCluster, ManifestInput, Offline, ResolvedInput};
use crate::trace::{Candidate, Cause, Detail, Explainer, Explanation, Outcome};

/// How many failed cases get notes on their cause. Finding it visits every rule for the request's host.
const MAX_EXPLAINED_FAILURES: usize = 50;
/// The most notes on one case.
const MAX_NOTES: usize = 5;

/// The configuration under test.
pub struct Manifests {
    offline: Offline,
    /// The errors of files and objects that could not be loaded.
    errors: Vec<Diagnostic>,
}

impl Manifests {
    /// Reads the manifests. If they are a checkout that is not rendered, see [`unchecked`](Self::unchecked).
    ///
    /// # Errors
    /// A usage error if a path does not exist, or there is no Gateway. Also if no placeholder certificate can be generated
    /// for a cluster.
    pub fn read(input: ManifestInput<'_>) -> Result<Self, FatalError> {
        match input.resolve()? {
            ResolvedInput::Files(offline) => Self::new(offline.admission.clone(), *offline),
            ResolvedInput::Cluster(cluster) => Self::of_cluster(*cluster),
        }
    }

    /// The variables, patches and encrypted files, for which a cluster may behave otherwise than the cases show.
    pub fn unchecked(&self) -> impl Iterator<Item = &Diagnostic> {
        self.offline
            .admission
            .iter()
            .filter(|found| [&NOT_CHECKED, &PROTECTION_NOT_CHECKED].contains(&found.rule))
    }

    /// The warnings about rendered objects whose namespace is not known.
    #[doc(hidden)]
    pub fn missing_namespaces(&self) -> impl Iterator<Item = &Diagnostic> {
        self.offline.admission.iter().filter(|found| found.rule == &NAMESPACE_MISSING)
    }

    fn of_cluster(cluster: ForCluster) -> Result<Self, FatalError> {
        Self::new(cluster.adjust(cluster.offline.admission.clone()), cluster.offline)
    }

    /// Without a Gateway every request is rejected, so that cases which expect just that would pass.
    fn new(mut errors: Vec<Diagnostic>, offline: Offline) -> Result<Self, FatalError> {
        errors.retain(Diagnostic::is_error);
        if let Some(position) =
            errors.iter().filter(|error| error.rule == &MISSING).find_map(|error| error.position.as_ref())
        {
            return Err(FatalError::usage(format!("{}: no such file or directory", position.file.display())));
        }
        let has = |kind| offline.store.list(kind).next().is_some();
        let has_parent =
            has(Kind::Gateway) || (has(Kind::Service) && offline.resolver.engine().mesh.is_some());
        if errors.is_empty() && !has_parent {
            return Err(FatalError::usage("the manifests have no Gateway").hint(
                "pass the Gateway and the routes with --from; the default is the test file's directory",
            ));
        }
        Ok(Self { offline, errors })
    }
}

/// The results of all cases.
#[derive(Debug)]
pub struct TestReport {
    pub(super) suites: Vec<SuiteResult>,
    pub(super) manifest_errors: Vec<Diagnostic>,
    pub(super) coverage: Coverage,
    /// Whether a rule that no case reaches is a failure.
    pub(super) requires_coverage: bool,
}

#[derive(Debug)]
pub(super) struct SuiteResult {
    pub(super) file: PathBuf,
    pub(super) cases: Vec<CaseResult>,
}

#[derive(Debug)]
pub(super) struct CaseResult {
    pub(super) name: Option<String>,
    pub(super) position: Position,
    pub(super) request_line: String,
    /// Empty if the case passed.
    pub(super) differences: Vec<Difference>,
    /// What may have caused them.
    pub(super) notes: Vec<String>,
}

impl CaseResult {
    pub(super) fn has_failed(&self) -> bool {
        !self.differences.is_empty()
    }

    pub(super) fn title(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.request_line)
    }
}

impl TestReport {
    /// Runs every case. With `requires_coverage`, a rule that none of them reaches is a failure.
    pub fn run(suites: &[TestSuite], manifests: &Manifests, requires_coverage: bool) -> TestReport {
        let offline = &manifests.offline;
        let explainer =
            Explainer::new(&offline.resolver.resolved().model).for_engine(offline.resolver.engine());
        let mut runner = Runner { offline, explainer, reached: ReachedRules::default(), failures: 0 };
        let run_suite = |suite: &TestSuite| SuiteResult {
            file: suite.file.clone(),
            cases: suite.cases.iter().map(|case| runner.run(case)).collect(),
        };
        TestReport {
            suites: suites.iter().map(run_suite).collect(),
            manifest_errors: manifests.errors.clone(),
            coverage: runner.reached.coverage(offline),
            requires_coverage,
        }
    }

    /// Whether every case passed, all manifests were loaded and, if that is required, every rule was reached.
    pub fn has_passed(&self) -> bool {
        self.manifest_errors.is_empty() && !self.lacks_coverage() && !self.cases().any(CaseResult::has_failed)
    }

    pub(super) fn lacks_coverage(&self) -> bool {
        self.requires_coverage && !self.coverage.unreached.is_empty()
    }

    pub(super) fn cases(&self) -> impl Iterator<Item = &CaseResult> {
        self.suites.iter().flat_map(|suite| &suite.cases)
    }
}

struct Runner<'a> {
    offline: &'a Offline,
    explainer: Explainer,
    reached: ReachedRules,
    failures: usize,
}

impl Runner<'_> {
    fn run(&mut self, case: &TestCase) -> CaseResult {
        let (differences, notes) = match self.unknown_gateway(case).or_else(|| self.ambiguous_gateway(case)) {
            Some(difference) => {
                (vec![difference], vec!["set gateway in the request, or for the whole file".to_owned()])
            }
            None => self.compare(case),
        };
        let (name, position, request_line) =
            (case.name.clone(), case.position.clone(), case.request_line.clone());
        CaseResult { name, position, request_line, differences, notes }
    }

    /// A misspelt Gateway rejects every request, which a case may expect.
    fn unknown_gateway(&self, case: &TestCase) -> Option<Difference> {
        let (namespace, name) = case.query.gateway.as_ref()?;
        let key = ObjectKey::new(Kind::Gateway, namespace.as_str(), name.as_str());
        self.offline.store.get(&key).is_none().then(|| Difference {
            field: "gateway",
            expected: format!("{namespace}/{name}"),
            actual: "none: the manifests have no such Gateway".to_owned(),
        })
    }

    /// Which of several Gateways a client reaches is up to DNS, so the case has to say.
    fn ambiguous_gateway(&self, case: &TestCase) -> Option<Difference> {
        let gateways = self.explainer.gateways(&case.query);
        (gateways.len() > 1 && case.query.client.is_none()).then(|| Difference {
            field: "gateway",
            expected: "one that serves the host and port".to_owned(),
            actual: gateways.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        })
    }

    fn explain(&self, case: &TestCase, detail: Detail) -> Explanation {
        let mut explanation = match &case.query.client {
            Some(client) => self.offline.mesh().request(client, &case.query, detail),
            None => self.explainer.explain_in(&case.query, detail),
        };
        explanation.unjudged.retain(|unjudged| !case.ignored.contains(&unjudged.cause));
        explanation
    }

    fn compare(&mut self, case: &TestCase) -> (Vec<Difference>, Vec<String>) {
        let differences = |got: &Explanation| -> Vec<Difference> {
            case.expectations.iter().filter_map(|expectation| expectation.difference(got)).collect()
        };
        let got = self.explain(case, Detail::Evaluation);
        self.reached.add(self.offline, &got);
        let found = differences(&got);
        self.failures += usize::from(!found.is_empty());
        if found.is_empty() || self.failures > MAX_EXPLAINED_FAILURES {
            return (found, remedies(case, &got));
        }
        let mut got = self.explain(case, Detail::Alternatives);
        got.not_served = self.offline.unserved_routes(&got.request.host, case.query.listener_port());
        let found = differences(&got);
        let remedies = remedies(case, &got);
        let notes = if remedies.is_empty() { notes(case, &got, &found) } else { remedies };
        (found, notes)
    }
}

/// What to add to a case so that its expectations can be judged.
fn remedies(case: &TestCase, got: &Explanation) -> Vec<String> {
    let matters = |unjudged| case.expectations.iter().any(|expectation| expectation.depends_on(unjudged));
    let causes: BTreeSet<Cause> =
        got.unjudged.iter().filter(|unjudged| matters(*unjudged)).map(|unjudged| unjudged.cause).collect();
    let remedy = |cause: Cause| match cause {
        Cause::ClientAddress => "add clientAddress to the request, or for the whole file".to_owned(),
        Cause::Granted => {
            "add granted to the request, with the headers that its protections set, or {}".to_owned()
        }
        other => {
            format!("to test the rest without it, add `ignore: {}` to the case or the file", other.name())
        }
    };
    causes.into_iter().map(remedy).collect()
}

/// Why the expected rule lost, what nearly matched, and why a forwarded request has no status.
fn notes(case: &TestCase, got: &Explanation, differences: &[Difference]) -> Vec<String> {
    let differs = |field| differences.iter().any(|difference| difference.field == field);
    let is_expected = |candidate: &&Candidate| {
        case.expectations.iter().all(|expectation| match expectation {
            Expectation::Route(route) => route.matches(&candidate.route, None),
            Expectation::Rule(rule) => names_rule(rule, &candidate.rule),
            _ => true,
        })
    };
    let lost = got.candidates.iter().filter(|_| differs("route") || differs("rule")).filter(is_expected);
    let mut notes: Vec<String> =
        lost.take(MAX_NOTES).map(|lost| format!("{}, {}: {}", lost.route, lost.rule, lost.detail)).collect();
    if notes.is_empty() {
        notes.extend(got.nearest.iter().cloned());
    }
    notes.extend(got.not_served.iter().map(|route| format!("not served: {route}")));
    notes.truncate(MAX_NOTES);
    if differs("status") && got.outcome == Outcome::Forward {
        notes.push(
            "backends and authentication are not run, so their statuses are unknown: expect backend or protectedBy"
                .to_owned(),
        );
    }
    notes
}
