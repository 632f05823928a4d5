//! Traces a request to its listener, route, rule, filters and endpoints, and says why other rules lost.
//!
//! Nothing is decided here: listeners and rules are looked up in the proxy's own tables, the filter order is the
//! model's, and redirects and rewrites are computed by the proxy's own functions.
//!
//! Read in this order: `report` (the entry point), `query` (the request), `listeners` (port and listener), `action`
//! (filters and backends), `candidates` (the other rules), `nearest` (near misses), `admin` (live endpoint states),
//! `text` (rendering), and `l4` (the same for connections and datagrams).

mod action;
mod admin;
mod candidates;
mod explanation;
mod l4;
mod listeners;
mod nearest;
mod query;
mod report;
#[cfg(test)]
mod tests;
mod text;

use portcullis_model::{Action, ListenerFilters, Model};
use portcullis_proxy::Reason;
use portcullis_routing::{AmbiguousPath, ListenerTable, Matched, Preflight, Request, Scheme};

use explanation::{Answer, Refused};
pub use l4::Question as ConnectionQuery;
use listeners::Entrance;
pub use query::{Question, QuestionError};
pub use report::{Query, Report};
use text::text;

/// Explains what happens to a request.
fn explain(model: &Model, question: &Question) -> Answer {
    let mut answer = Answer::to(question);
    match follow(model, question, &mut answer) {
        Ok(()) if question.is_grpc() => answer.tell_in_grpc(),
        Ok(()) => {}
        Err(refused) => {
            if refused.may_be_a_slip() {
                answer.nearest = nearest::misses(model, question, &answer);
            }
            answer.refuse(refused, question.is_grpc());
        }
    }
    answer
}

/// Follows the request's path and records each step.
fn follow(model: &Model, question: &Question, answer: &mut Answer) -> Result<(), Refused> {
    let entrance = Entrance::find(model, question)?;
    answer.address = Some(entrance.address.to_string());
    let connection = entrance.connect(question, answer)?;
    let host = question.host()?;
    let path = question.canonical_path()?;
    answer.request.path = path.clone().into_owned();
    let table = entrance.listener(question, connection.as_deref(), &host, answer)?;
    let listener = table.listener();
    answer.meet_listener(listener);
    let filtered;
    let question = match &listener.filters {
        ListenerFilters::Fail(failure) => {
            let message = failure.message.as_ref().to_owned();
            return Err(Refused::with(failure.status, failure.reason.into(), message));
        }
        ListenerFilters::Ask(asked) if asked.is_empty() => question,
        ListenerFilters::Ask(asked) => {
            answer.listener_filters = asked.iter().map(|auth| action::view_of_auth(auth, &path)).collect();
            filtered = question.filtered(asked);
            &filtered
        }
    };
    let asked = || Request::new(&host, &path, question.query(), &question.method, &question.headers[..]);
    let preflight = Preflight::of(&question.method, &question.headers[..])
        .filter(|preflight| table.lookup(&asked().announced(*preflight)).is_some_and(answers_preflight));
    let request = preflight.map_or_else(asked, |preflight| asked().announced(preflight));
    let traced = table.lookup_traced(&request);
    answer.candidates = candidates::of(&traced, table, &request);
    let matched = traced.matched.ok_or_else(|| no_rule(table, answer.candidates.len()))?;
    if preflight.is_none() {
        let ambiguous = |why: AmbiguousPath| Refused::with(400, Reason::AmbiguousPath, why.to_string());
        table.check_path(&request, matched.entry().rule()).map_err(ambiguous)?;
    }
    answer.meet_rule(&matched);
    action::note(model, question, listener, &matched, &request, answer);
    if preflight.is_some() {
        action::note_preflight(question, matched.entry().rule(), answer);
    }
    Ok(())
}

/// Whether a rule responds to CORS preflight requests itself.
fn answers_preflight(matched: Matched<'_, ()>) -> bool {
    let rule = matched.entry().rule();
    rule.cors().is_some() && !matches!(rule.action, Action::Fail(_))
}

fn no_rule(table: &ListenerTable<()>, rules: usize) -> Refused {
    let listener = table.listener();
    let message = match (listener.routes.len() + listener.grpc_routes.len(), rules) {
        (0, _) => format!("no route is attached to listener {}", listener.id),
        (_, 0) => format!("no route of listener {} has a hostname that takes the host", listener.id),
        (_, _) => format!("no rule of listener {} takes the request", listener.id),
    };
    Refused::with(404, Reason::NoRule, message)
}

/// The name of a scheme in URLs.
fn scheme_name(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::Http => "http",
        Scheme::Https => "https",
    }
}
