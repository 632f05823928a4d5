//! portcullis-api agrees with the API server's validation code, for an object on each side of every CRD constraint
//! and for thousands of mutated manifests.

use portcullis_referee::{
    Referee, Verdict,
    agreement::assert_agreement,
    cases,
    coverage::{Coverage, TestCase},
    crd::{self, Version},
    limits::{self, Size},
    mutations,
};

#[test]
fn admission_agrees_on_both_sides_of_every_constraint() {
    let Some(referee) = Referee::find() else { return };
    let versions = crd::versions(&referee);
    let populated = cases::populated_objects(&referee);
    let validate = |test_cases: &[TestCase]| referee.validate(test_cases.iter().map(|case| &case.object));

    let mut test_cases = cases::test_cases(&referee, &versions, &populated);
    test_cases.extend(limits::test_cases(&versions, &populated, Size::Minimal, |_, _| true));
    let mut verdicts = validate(&test_cases);
    let coverage = Coverage::of(&versions, &test_cases, &verdicts);
    let extra_cases = limits::test_cases(&versions, &populated, Size::Populated, |version, site| {
        coverage.lacks(version, site)
    });
    verdicts.extend(validate(&extra_cases));
    test_cases.extend(extra_cases);

    let unmet = unmet_expectations(&versions, &test_cases, &verdicts);
    assert!(unmet.is_empty(), "expectations of the tables that do not hold:\n{}", unmet.join("\n"));
    let coverage = Coverage::of(&versions, &test_cases, &verdicts);
    println!("{}\n{} test cases", coverage.report(&versions), test_cases.len());
    let gaps = coverage.gaps(&versions);
    assert!(gaps.is_empty(), "{} sites without a case on both sides:\n{}", gaps.len(), gaps.join("\n"));
    assert_agreement(&test_cases, &verdicts);
}

#[test]
fn admission_agrees_on_mutated_upstream_manifests() {
    let Some(referee) = Referee::find() else { return };
    let versions = crd::versions(&referee);
    let populated = cases::populated_objects(&referee);
    let seeds = mutations::seeds(&referee, &versions);
    println!("{} manifests", seeds.len());
    let test_cases = mutations::test_cases(&versions, &populated, &seeds);
    let verdicts = referee.validate(test_cases.iter().map(|case| &case.object));
    let rejected = verdicts.iter().filter(|verdict| !verdict.allowed).count();
    println!("{} objects, {rejected} refused", test_cases.len());
    if crd::selected_kind().is_none() {
        assert!(test_cases.len() > 5000);
        assert!(rejected > test_cases.len() / 4 && rejected < test_cases.len() * 3 / 4);
    }
    assert_agreement(&test_cases, &verdicts);
}

fn unmet_expectations(versions: &[Version], test_cases: &[TestCase], verdicts: &[Verdict]) -> Vec<String> {
    let hand_written = test_cases.iter().zip(verdicts).filter(|(case, _)| case.hand_written);
    hand_written
        .filter(|(case, verdict)| !case.holds(&versions[case.version], verdict))
        .map(|(case, verdict)| format!("{}\n    {:?}\n    {:?}", case.name, case.expectation, verdict.causes))
        .collect()
}
