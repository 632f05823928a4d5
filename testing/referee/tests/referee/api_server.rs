//! portcullis-api agrees with dry runs against a real API server, for an object on each side of every CRD
//! constraint and for mutated manifests. Only one rule depends on an object's previous state.

mod requests;
mod validate;

use std::{collections::HashSet, env, fs, mem, path::Path};

use portcullis_cluster_testing::{Cluster, Options, is_possible};
use portcullis_referee::{
    Referee, Verdict,
    agreement::assert_agreement,
    cases,
    coverage::{Coverage, TestCase},
    crd::{self, Version},
    limits::{self, Size},
    mutations,
};
use serde_json::{Value, json};
use validate::{ApiServer, object_for_version};

/// Only one in this many mutated manifests is sent, because each takes several milliseconds. `PORTCULLIS_ONE_IN=1`
/// sends all.
const ONE_IN: usize = 8;

#[tokio::test]
async fn admission_agrees_with_a_real_api_server() {
    let Some(referee) = Referee::find().filter(|_| is_possible()) else { return };
    let versions = crd::versions(&referee);
    let cluster = Cluster::start(Options::default()).await.unwrap();
    // The cluster already has the CRDs of the Gateway API.
    for definition in
        referee.crds().iter().filter(|file| !file.to_string_lossy().contains("/gateway.networking."))
    {
        cluster.apply(&fs::read_to_string(definition).unwrap()).unwrap();
    }
    cluster.wait_for_crds().unwrap();
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/referee/api_server/stored.yaml");
    let stored: Vec<_> = referee.read(&[stored]).into_iter().map(|document| document.object).collect();
    let api_server = ApiServer::start(cluster.client().await.unwrap(), &versions, &stored).await;

    let populated = cases::populated_objects(&referee);
    let mut dry_runs = DryRuns {
        api_server: &api_server,
        versions: &versions,
        stored: &stored,
        test_cases: Vec::new(),
        verdicts: Vec::new(),
    };
    dry_runs.cover_every_constraint(&referee, &populated).await;
    let one_in = env::var("PORTCULLIS_ONE_IN").map_or(ONE_IN, |one_in| one_in.parse().unwrap());
    let mutants = mutations::test_cases(&versions, &populated, &mutations::seeds(&referee, &versions));
    dry_runs.submit(mutants.into_iter().step_by(one_in)).await;
    let DryRuns { test_cases, verdicts, .. } = dry_runs;
    let rejected = verdicts.iter().filter(|verdict| !verdict.allowed).count();
    println!("{} test cases, {rejected} refused, {} dry runs", test_cases.len(), api_server.request_count());
    assert_agreement(&test_cases, &verdicts);
    assert_controller_name_is_immutable(&api_server, &versions).await;
}

/// The test cases sent to an API server, and its verdicts.
struct DryRuns<'a> {
    api_server: &'a ApiServer,
    versions: &'a [Version],
    /// The objects that it has stored.
    stored: &'a [Value],
    test_cases: Vec<TestCase>,
    verdicts: Vec<Verdict>,
}

impl DryRuns<'_> {
    async fn submit(&mut self, test_cases: impl IntoIterator<Item = TestCase>) {
        let parts: Vec<TestCase> = test_cases.into_iter().flat_map(|case| self.parts(case)).collect();
        self.verdicts.extend(self.api_server.validate(parts.iter().map(|case| &case.object)).await);
        self.test_cases.extend(parts);
    }

    /// Splits a test case in two, because an API server ignores the status on creation and the spec in a status update.
    /// A test case about only one of them gives one part.
    fn parts(&self, case: TestCase) -> impl Iterator<Item = TestCase> {
        let version = &self.versions[case.version];
        let is_about_status =
            case.expectation.site().map(|site| version.sites[site].path.starts_with("status"));
        let (mut spec_case, mut status_case) = (case.clone(), case);
        let status = spec_case.object.as_object_mut().unwrap().remove("status");
        if let Some(namespace) = spec_case.object["metadata"].get_mut("namespace") {
            // No other namespace exists in the cluster, and the API server checks that first.
            *namespace = json!("default");
        }
        let status_case = status.map(|status| {
            status_case.object = object_for_version(version, self.stored);
            status_case.object["status"] = status;
            status_case
        });
        let spec_case = (is_about_status != Some(true)).then_some(spec_case);
        spec_case.into_iter().chain(status_case.filter(|_| is_about_status != Some(false)))
    }

    /// Sends all hand-written cases, and only as many generated ones as it takes to cover each constraint on both
    /// sides.
    async fn cover_every_constraint(&mut self, referee: &Referee, populated: &[Value]) {
        let versions = self.versions;
        self.submit(cases::test_cases(referee, versions, populated)).await;
        for size in [Size::Minimal, Size::Populated] {
            let coverage = self.coverage();
            let mut pool =
                limits::test_cases(versions, populated, size, |version, site| coverage.lacks(version, site));
            while !pool.is_empty() {
                let coverage = self.coverage();
                pool.retain(|case| coverage.wants(case));
                let mut covered = HashSet::new();
                let side = |case: &TestCase| {
                    (case.version, case.expectation.site(), mem::discriminant(&case.expectation))
                };
                let round = pool.extract_if(.., |case| covered.insert(side(case)));
                let round: Vec<TestCase> = round.collect();
                self.submit(round).await;
            }
        }
        let gaps = self.coverage().gaps(versions);
        assert!(gaps.is_empty(), "{} sites without a case on both sides:\n{}", gaps.len(), gaps.join("\n"));
    }

    fn coverage(&self) -> Coverage {
        Coverage::of(self.versions, &self.test_cases, &self.verdicts)
    }
}

/// This is the only transition rule, so tools that see no old version, such as `check`, can match the API server on
/// everything else.
async fn assert_controller_name_is_immutable(api_server: &ApiServer, versions: &[Version]) {
    let mut with_transition_rule = Vec::new();
    for version in versions {
        for (path, schema) in crd::properties(&version.schema) {
            let rules = schema["x-kubernetes-validations"].as_array().into_iter().flatten();
            let transition_rules = rules.filter(|rule| rule["rule"].to_string().contains("oldSelf"));
            with_transition_rule.extend(transition_rules.map(|_| format!("{} {path}", version.api_version)));
        }
    }
    let group = "gateway.networking.k8s.io";
    let field = "spec.controllerName";
    assert_eq!(with_transition_rule, [format!("{group}/v1 {field}"), format!("{group}/v1beta1 {field}")]);

    for version in ["v1", "v1beta1"] {
        let class = |controller: &str| {
            let spec = json!({"controllerName": controller, "description": "Another"});
            json!({"apiVersion": format!("{group}/{version}"), "kind": "GatewayClass", "spec": spec})
        };
        assert_eq!(api_server.replace(&class("example.com/controller")).await, [""; 0]);
        assert_eq!(api_server.replace(&class("example.com/another")).await, [field]);
    }
}
