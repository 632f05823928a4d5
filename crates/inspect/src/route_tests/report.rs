//! Runs the cases of `portcullis test` against manifests, and collects the results.
//!
//! Each case's request is traced through the configuration, and the result is compared with the case's expectations. If
//! an expectation depends on something that a trace cannot evaluate, such as a script, it is *unjudged* and the case
//! fails, unless the case lists that cause under `ignore`.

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

/// How many failed cases get notes on their cause. Finding the cause is costly, since it visits every rule for the
/// request's host.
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
    /// Reads the manifests. If they have not been rendered yet, [`unchecked`](Self::unchecked) lists what the tests
    /// cannot cover.
    ///
    /// # Errors
    /// A usage error if a path does not exist, or there is no Gateway. Also if no placeholder certificate can be generated
    /// for a cluster.
    pub fn read(input: ManifestInput<'_>) -> Result<Self, FatalError> {
        match input.resolve()? {
            ResolvedInput::Files(offline) => Self::new(offline.admission.clone(), *offline),
            ResolvedInput::Cluster(cluster) => Self::from_cluster(*cluster),
        }
    }

    /// The variables, patches and encrypted files in the manifests. Because of those, a cluster may behave differently
    /// from the tests.
    pub fn unchecked(&self) -> impl Iterator<Item = &Diagnostic> {
        self.offline
            .admission
            .iter()
            .filter(|diagnostic| [&NOT_CHECKED, &PROTECTION_NOT_CHECKED].contains(&diagnostic.rule))
    }

    /// The warnings about rendered objects whose namespace is not known.
    #[doc(hidden)]
    pub fn missing_namespaces(&self) -> impl Iterator<Item = &Diagnostic> {
        self.offline.admission.iter().filter(|diagnostic| diagnostic.rule == &NAMESPACE_MISSING)
    }

    fn from_cluster(cluster: ForCluster) -> Result<Self, FatalError> {
        Self::new(cluster.adjust(cluster.offline.admission.clone()), cluster.offline)
    }

    /// Keeps the errors among `diagnostics`. Fails if a path is missing. Also fails if nothing could serve a request, unless
    /// there are errors, which the report then shows.
    fn new(diagnostics: Vec<Diagnostic>, offline: Offline) -> Result<Self, FatalError> {
        let errors: Vec<Diagnostic> = diagnostics.into_iter().filter(Diagnostic::is_error).collect();
        if let Some(position) =
            errors.iter().filter(|error| error.rule == &MISSING).find_map(|error| error.position.as_ref())
        {
            return Err(FatalError::usage(format!("{}: no such file or directory", position.file.display())));
        }

        // Without a Gateway every request is rejected, so cases that expect just that would pass by accident.
        let has_gateway = offline.store.list(Kind::Gateway).next().is_some();
        let has_mesh_service =
            offline.resolver.engine().mesh.is_some() && offline.store.list(Kind::Service).next().is_some();
        if errors.is_empty() && !has_gateway && !has_mesh_service {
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
    /// What may have caused the differences.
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

        let mut results = Vec::new();
        for suite in suites {
            let cases = suite.cases.iter().map(|case| runner.run(case)).collect();
            results.push(SuiteResult { file: suite.file.clone(), cases });
        }

        TestReport {
            suites: results,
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
    /// How many cases have failed so far, for `MAX_EXPLAINED_FAILURES`.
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
        CaseResult {
            name: case.name.clone(),
            position: case.position.clone(),
            request_line: case.request_line.clone(),
            differences,
            notes,
        }
    }

    /// Fails a case that names a Gateway which does not exist. Its request would be rejected, so a case that expects a
    /// rejection would otherwise pass by accident.
    fn unknown_gateway(&self, case: &TestCase) -> Option<Difference> {
        let (namespace, name) = case.query.gateway.as_ref()?;
        let key = ObjectKey::new(Kind::Gateway, namespace.as_str(), name.as_str());
        if self.offline.store.get(&key).is_some() {
            return None;
        }
        Some(Difference {
            field: "gateway",
            expected: format!("{namespace}/{name}"),
            actual: "none: the manifests have no such Gateway".to_owned(),
        })
    }

    /// Fails a case whose request several Gateways could get. In reality DNS decides which one a client reaches, so the
    /// case must name it.
    fn ambiguous_gateway(&self, case: &TestCase) -> Option<Difference> {
        let gateways = self.explainer.gateways(&case.query);
        let is_mesh_call = case.query.client.is_some();
        if gateways.len() <= 1 || is_mesh_call {
            return None;
        }
        Some(Difference {
            field: "gateway",
            expected: "one that serves the host and port".to_owned(),
            actual: gateways.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        })
    }

    /// Traces a case's request. What the case ignores does not count as unjudged.
    fn explain(&self, case: &TestCase, detail: Detail) -> Explanation {
        let mut explanation = match &case.query.client {
            Some(client) => self.offline.mesh().request(client, &case.query, detail),
            None => self.explainer.explain_with_detail(&case.query, detail),
        };
        explanation.unjudged.retain(|unjudged| !case.ignored.contains(&unjudged.cause));
        explanation
    }

    /// The expectations of a case that are not met, and notes on the cause.
    fn compare(&mut self, case: &TestCase) -> (Vec<Difference>, Vec<String>) {
        let explanation = self.explain(case, Detail::Evaluation);
        self.reached.add(self.offline, &explanation);

        let differences = unmet_expectations(case, &explanation);
        if !differences.is_empty() {
            self.failures += 1;
            if self.failures <= MAX_EXPLAINED_FAILURES {
                return self.explain_failure(case);
            }
        }
        (differences, remedies(case, &explanation))
    }

    /// Like `compare`, with a costlier trace that also finds the rules which lost or nearly matched.
    fn explain_failure(&self, case: &TestCase) -> (Vec<Difference>, Vec<String>) {
        let mut explanation = self.explain(case, Detail::Alternatives);
        explanation.not_served =
            self.offline.unserved_routes(&explanation.request.host, case.query.listener_port());

        let differences = unmet_expectations(case, &explanation);
        let remedies = remedies(case, &explanation);
        let notes = if remedies.is_empty() { notes(case, &explanation, &differences) } else { remedies };
        (differences, notes)
    }
}

fn unmet_expectations(case: &TestCase, explanation: &Explanation) -> Vec<Difference> {
    case.expectations.iter().filter_map(|expectation| expectation.difference(explanation)).collect()
}

/// What to add to a case so that its expectations can be judged.
fn remedies(case: &TestCase, explanation: &Explanation) -> Vec<String> {
    let mut causes = BTreeSet::new();
    for unjudged in &explanation.unjudged {
        if case.expectations.iter().any(|expectation| expectation.depends_on(unjudged)) {
            causes.insert(unjudged.cause);
        }
    }
    causes.into_iter().map(remedy).collect()
}

fn remedy(cause: Cause) -> String {
    match cause {
        Cause::ClientAddress => "add clientAddress to the request, or for the whole file".to_owned(),
        Cause::Granted => {
            "add granted to the request, with the headers that its protections set, or {}".to_owned()
        }
        other => {
            format!("to test the rest without it, add `ignore: {}` to the case or the file", other.name())
        }
    }
}

/// Notes that help to understand a failure: why the expected rule was not chosen, which rules nearly matched, which
/// routes are not served, and why a forwarded request has no status.
fn notes(case: &TestCase, explanation: &Explanation, differences: &[Difference]) -> Vec<String> {
    let differs = |field| differences.iter().any(|difference| difference.field == field);

    let mut notes = Vec::new();
    if differs("route") || differs("rule") {
        let expected_losers =
            explanation.candidates.iter().filter(|candidate| is_expected_rule(case, candidate));
        for loser in expected_losers.take(MAX_NOTES) {
            notes.push(format!("{}, {}: {}", loser.route, loser.rule, loser.detail));
        }
    }
    if notes.is_empty() {
        notes.extend(explanation.nearest.iter().cloned());
    }
    notes.extend(explanation.not_served.iter().map(|route| format!("not served: {route}")));
    notes.truncate(MAX_NOTES);

    if differs("status") && explanation.outcome == Outcome::Forward {
        notes.push(
            "backends and authentication are not run, so their statuses are unknown: expect backend or protectedBy"
                .to_owned(),
        );
    }
    notes
}

/// Whether a rule that was not chosen has the route and the name or index that the case expects.
fn is_expected_rule(case: &TestCase, candidate: &Candidate) -> bool {
    case.expectations.iter().all(|expectation| match expectation {
        Expectation::Route(route) => route.matches(&candidate.route, None),
        Expectation::Rule(rule) => names_rule(rule, &candidate.rule),
        _ => true,
    })
}
