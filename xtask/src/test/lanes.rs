//! Runs steps in order, and those that mostly wait at the same time.

use std::thread;

use super::report::{Report, StepResult, Verdict};
use super::steps::Step;

/// Which steps a step may run beside. Neighbours in the table that are not [`Lane::Exclusive`] start together, and
/// those of one lane run in order.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Lane {
    /// It uses every core, or compares latencies.
    Exclusive,
    /// The upstream suites, which mostly wait for their own clusters.
    Suite,
    /// The cluster tests, which do the same.
    Cluster,
    /// It only compiles, so it takes the CPU time that the other lanes leave.
    Background,
}

/// Runs the steps, and tells `run` whether another lane runs beside the step. Unless `keep_going`, a failure ends its
/// lane and leaves out what follows the lanes that have started.
pub(super) fn run_steps(
    steps: &[&Step],
    keep_going: bool,
    run: impl Fn(&Step, bool) -> StepResult + Sync,
) -> Report {
    let mut report = Report::default();
    for group in steps.chunk_by(|one, next| one.lane != Lane::Exclusive && next.lane != Lane::Exclusive) {
        let lanes: Vec<&[&Step]> = group.chunk_by(|one, next| one.lane == next.lane).collect();
        let has_failed = !report.failed_steps().is_empty();
        let run_lane = |lane: &[&Step]| {
            let mut has_failed = has_failed;
            let results = lane.iter().map(|step| {
                let result = (keep_going || !has_failed).then(|| run(step, lanes.len() > 1));
                has_failed |= result.as_ref().is_some_and(|one| one.outcome.verdict() == Verdict::Failed);
                (step.name, result)
            });
            results.collect::<Vec<_>>()
        };
        thread::scope(|scope| {
            let threads: Vec<_> = lanes.iter().map(|lane| scope.spawn(|| run_lane(lane))).collect();
            for thread in threads {
                report.steps.extend(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
        });
    }
    report
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, Mutex};

    use super::super::report::{Outcome, Resumed};
    use super::super::steps::STEPS;
    use super::*;

    fn steps(names: &str) -> Vec<&'static Step> {
        STEPS.iter().filter(|step| names.split(' ').any(|name| name == step.name)).collect()
    }

    fn result(passes: bool) -> StepResult {
        let outcome = if passes { Outcome::Passed } else { Outcome::Failed("broken".into()) };
        StepResult { outcome, seconds: 0, resumed: Resumed::No }
    }

    #[test]
    fn a_failure_ends_its_lane_and_all_later_steps_unless_the_run_keeps_going() {
        let all = "format envoy-gateway-native envoy-gateway-envoy cluster extended";
        for (failing, keep_going, expected) in [
            ("format", false, "format"),
            ("format", true, all),
            ("envoy-gateway-native", false, "format envoy-gateway-native cluster"),
            ("envoy-gateway-native", true, all),
        ] {
            let report = run_steps(&steps(all), keep_going, |step, _| result(step.name != failing));
            let run = report.steps.iter().filter(|(_, result)| result.is_some()).map(|(name, _)| *name);
            assert_eq!(run.collect::<Vec<_>>().join(" "), expected);
            assert_eq!(report.failed_steps(), [failing]);
        }
    }

    #[test]
    fn lanes_overlap_each_other_but_no_exclusive_step() {
        let (all_started, events) = (Barrier::new(3), Mutex::new(Vec::new()));
        let chosen = steps("dist envoy-gateway-envoy cluster macos extended");
        run_steps(&chosen, true, |_, is_concurrent| {
            if is_concurrent {
                all_started.wait();
            }
            events.lock().unwrap().push(is_concurrent);
            result(true)
        });
        assert_eq!(*events.lock().unwrap(), [false, true, true, true, false]);
    }

    #[test]
    fn a_lane_without_a_neighbour_is_not_concurrent() {
        let report = run_steps(&steps("packages macos"), true, |_, is_concurrent| result(!is_concurrent));
        assert_eq!(report.failed_steps(), [""; 0]);
    }
}
