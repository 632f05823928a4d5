//! Writes the message for a *symptom*: something that is wrong with the requests of a *subject*, such as a route or a
//! port.

use std::collections::BTreeSet;
use std::time::Duration;

use portcullis_api::diagnostic::counter_with_separators as count;
use portcullis_model::Reason;
use portcullis_telemetry::{MissingFigure, TrafficCoverage};

use super::Subject;
use super::history::{Symptom, SymptomKind};
use crate::overview::BackendId;

/// The most services that a message names.
const MAX_SERVICES: usize = 3;

/// Says what happens to how many of a subject's requests, and for which reason.
pub(super) fn description(subject: &Subject, symptom: &Symptom, coverage: &TrafficCoverage) -> String {
    let scope = scope(subject);
    let noun = if subject.has_connections() { "connections" } else { "requests" };
    let affected = count(symptom.affected);
    let percent = u128::from(symptom.affected) * 100 / u128::from(symptom.requests.max(1));
    let share = format!("{percent}% of the {noun}{scope} ({affected} of {})", count(symptom.requests));
    let reason = reason(symptom, coverage);
    let seconds = symptom.duration.as_secs();

    if symptom.outage.is_some() {
        let ending = match symptom.kind {
            SymptomKind::Refusals => "have been refused by a limit",
            SymptomKind::Abandoned => "have got no response before their clients left",
            SymptomKind::Unmatched => "have matched no listener or rule",
            SymptomKind::Rejected => "have been rejected",
            _ => "have failed",
        };
        return format!("nothing succeeds: {affected} {noun}{scope} {ending}{reason}");
    }

    match symptom.kind {
        SymptomKind::Errors => format!("{share} fail{reason}"),
        SymptomKind::Refusals => format!("{share} are refused by a limit{reason}"),
        SymptomKind::Abandoned => format!("{share} get no response before their clients leave{reason}"),
        SymptomKind::Unmatched => format!("{share} match no listener or rule{reason}"),
        SymptomKind::Unchecked => format!("{share} pass unchecked{reason}"),
        SymptomKind::Rejected => format!("{share} are rejected{reason}"),
        SymptomKind::Hanging => {
            format!("{affected} requests{scope} are waiting for a response, the oldest for {seconds} s")
        }
        SymptomKind::Stalled => format!(
            "{affected} requests{scope} have got a part of their response, and nothing for {seconds} s"
        ),
        SymptomKind::Slow => {
            let usual = duration(symptom.usual.unwrap_or_default());
            format!("the requests{scope} take {}, and usually {usual}", duration(symptom.duration))
        }
    }
}

/// Says when a symptom began. An outage is still reported long after its last request, so for an outage this also says
/// when that was.
pub(super) fn period(symptom: &Symptom) -> String {
    let since = format!("since about {}", symptom.since.strftime("%F %T UTC"));
    match symptom.outage {
        Some(outage) => format!("{since}, and last at about {}", outage.last_failure.strftime("%F %T UTC")),
        None => since,
    }
}

/// The clause that names the services whose failure may be the cause.
/// It follows the reason, and is empty without a service.
pub(super) fn failing_services(services: &BTreeSet<&BackendId>) -> String {
    if services.is_empty() {
        return String::new();
    }
    let mut names: Vec<String> = services.iter().take(MAX_SERVICES).map(ToString::to_string).collect();
    if services.len() > MAX_SERVICES {
        names.push("another service".to_owned());
    }
    format!(", from calls to {}", names.join(" or "))
}

/// The clause that names a symptom's most frequent reason. Empty if it has none.
fn reason(symptom: &Symptom, coverage: &TrafficCoverage) -> String {
    let Some(reason) = symptom.reason.as_deref() else { return String::new() };
    if reason != Reason::Ok.as_str() {
        return format!(", mostly with the reason {reason}");
    }

    // The reason `ok` means that the proxy had no error of its own, so the status usually came from the backend. Do not
    // claim that in two cases: a proxy that reports no reasons may have sent the status itself, and a 4xx may come from
    // a script.
    let is_rejection = symptom.kind == SymptomKind::Rejected;
    let class = if is_rejection { "4xx" } else { "5xx" };
    if is_rejection || coverage.missing.contains(&MissingFigure::Reasons) {
        format!(" with a {class} status")
    } else {
        format!(", mostly with a {class} status from the backend itself")
    }
}

/// The words after "the requests" that narrow them down. Empty if the problem's object already says which they are.
fn scope(subject: &Subject) -> String {
    match subject {
        Subject::RouteBackend(_, backend) | Subject::Backend(backend) => format!(" to {backend}"),
        Subject::Listeners(_) => " in the filters of its listeners".to_owned(),
        Subject::Overflow => " of the routes beyond --limit metric-series".to_owned(),
        Subject::Unmatched { host: Some(host), .. } => format!(" for {host}"),
        Subject::Port { port: Some(port), host: Some(host), .. } => format!(" for {host} on port {port}"),
        Subject::Port { port: Some(port), .. } => format!(" on port {port}"),
        Subject::All
        | Subject::Route(_)
        | Subject::L4Route(_)
        | Subject::Unrouted(_)
        | Subject::Port { .. }
        | Subject::Unmatched { .. } => String::new(),
    }
}

fn duration(time: Duration) -> String {
    if time >= Duration::from_secs(1) {
        format!("{:.1} s", time.as_secs_f64())
    } else {
        format!("{:.1} ms", time.as_secs_f64() * 1e3)
    }
}
