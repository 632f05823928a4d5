//! Passes the traffic problems of a running process to the `status` and `check` commands.
//!
//! Only the running process has the request statistics. It serves its problems as JSON on the admin address, and the
//! commands fetch them.

use std::net::SocketAddr;

use jiff::Timestamp;
use portcullis_api::{Diagnostic, FieldPath, Rule};
use portcullis_controller_core::object_key;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::TrafficProblem;
use crate::RunningView;
use crate::lint::RULES;
use crate::origin::parse_origin;
use crate::overview::{Health, Problem};

/// A problem in the body of [`RunningView::TRAFFIC_FORMAT`], which is a list.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReportedProblem {
    code: String,
    failing: bool,
    /// As `KIND/NAMESPACE/NAME`.
    object: Option<String>,
    message: String,
    hint: String,
    since: Timestamp,
}

/// The problems as the running process serves them.
pub(crate) fn json(problems: &[TrafficProblem]) -> Value {
    let reported = problems.iter().map(|TrafficProblem { problem, since, .. }| ReportedProblem {
        code: problem.code.to_owned(),
        failing: problem.health == Health::Failing,
        object: problem.object.as_ref().map(ToString::to_string),
        message: problem.message.clone(),
        hint: problem.hint.clone(),
        since: *since,
    });
    serde_json::to_value(Vec::from_iter(reported)).unwrap_or_default()
}

/// Fetches the traffic problems of the process with this admin address. Empty if that fails, as it does for an earlier
/// release and for a process without a dashboard.
pub(crate) fn fetch(admin: SocketAddr) -> Vec<TrafficProblem> {
    let body =
        RunningView::Status.fetch(admin, &[("format", RunningView::TRAFFIC_FORMAT)]).unwrap_or_default();
    let reported: Vec<ReportedProblem> = serde_json::from_value(body).unwrap_or_default();
    reported.into_iter().filter_map(ReportedProblem::into_problem).collect()
}

impl ReportedProblem {
    /// `None` for a code that this release does not know.
    fn into_problem(self) -> Option<TrafficProblem> {
        let rule = rule_with_code(&self.code)?;
        let problem = Problem {
            health: if self.failing { Health::Failing } else { Health::Degraded },
            object: self.object.as_deref().and_then(parse_origin),
            hint: self.hint,
            ..Problem::from_diagnostic(&Diagnostic::new(rule, FieldPath::ROOT, self.message))
        };
        let advice = problem.hint.clone();
        Some(TrafficProblem { problem, advice, since: self.since, backend: None, tap_filter: Vec::new() })
    }
}

/// Like `fetch`, but returns the problems as diagnostics, for a command that prints diagnostics and not health.
pub(crate) fn diagnostics(admin: SocketAddr) -> Vec<Diagnostic> {
    let problems = fetch(admin).into_iter();
    let diagnostics = problems.filter_map(|TrafficProblem { problem, .. }| {
        let diagnostic = Diagnostic::new(rule_with_code(problem.code)?, FieldPath::ROOT, problem.message);
        let object = problem.object.as_ref().and_then(object_key);
        Some(Diagnostic { object, ..diagnostic.with_hint(problem.hint) })
    });
    diagnostics.collect()
}

fn rule_with_code(code: &str) -> Option<&'static Rule> {
    RULES.iter().copied().find(|rule| rule.code == code)
}
