//! The oracle: finds the expected result of a request by comparing all listeners and all matches, without lookup
//! tables.

use std::sync::Arc;

use portcullis_e2e::files;
use portcullis_model::{Action, Listener, Model, Rule, Target, canonical_path, path_variants};

use crate::differential::oracle::{self, Asked};
use crate::differential::requests::Request;

/// The expected result of a request.
#[derive(Debug)]
pub(crate) enum Expected {
    /// No listener accepts its connection.
    Closed,
    /// No rule matches, and the response has this status.
    Status(u16),
    /// This rule matches.
    Rule {
        name: String,
        /// Whether it may end in an error response, which does not identify the rule.
        may_fail: bool,
    },
}

/// The resolved resources.
pub(crate) struct Resolved(Arc<Model>);

impl Resolved {
    pub(crate) fn of(resources: &str) -> Resolved {
        Resolved(files::model(resources))
    }

    /// `None` if rules are matched on a different request: the one that a preflight announces, or one modified by a
    /// listener filter.
    pub(crate) fn expected(&self, request: &Request) -> Option<Expected> {
        let asked = asked(request);
        let listener = self.listener(&asked.host, request.server_name.is_some());
        if let Some(name) = &request.server_name {
            let Some(connected) = self.listener(name, true) else { return Some(Expected::Closed) };
            if listener.is_some_and(|listener| listener.id != connected.id) {
                return Some(Expected::Status(421));
            }
        }
        let Some(listener) = listener else { return Some(Expected::Status(404)) };
        if request.is_preflight() || !listener.filters.is_empty() {
            return None;
        }
        let of_calls = Listener { routes: listener.grpc_routes.clone(), ..listener.clone() };
        let rule_for = |path: String| {
            let mut in_turn = request.is_call().then_some(&of_calls).into_iter().chain([listener]);
            let asked = Asked { path, ..self::asked(request) };
            in_turn.find_map(|listener| best(listener, &asked))
        };
        let Some(rule) = rule_for(asked.path.clone()) else { return Some(Expected::Status(404)) };
        let mut others = path_variants(&asked.path).unwrap().into_iter().filter_map(rule_for);
        if others.any(|other| rule.lacks_protection_of(other)) {
            return Some(Expected::Status(400));
        }
        let name = format!("{}/{}", rule.id.route.name, rule.id.index);
        Some(Expected::Rule { name, may_fail: may_fail(rule) })
    }

    fn listener(&self, host: &str, over_tls: bool) -> Option<&Listener> {
        let all = self.0.ports.values().flat_map(|port| &port.listeners).map(Arc::as_ref);
        all.filter(|one| one.protocol.tls().is_some() == over_tls && oracle::host_fits(&one.hostname, host))
            .max_by_key(|listener| listener.hostname.rank())
    }
}

fn best<'l>(listener: &'l Listener, asked: &Asked) -> Option<&'l Rule> {
    let ((_, name), index, _) = oracle::best(listener, asked)?;
    let route = listener.routes.iter().find(|route| *route.origin.name == name).unwrap();
    Some(&route.rules[index])
}

fn may_fail(rule: &Rule) -> bool {
    rule.auths().next().is_some()
        || match &rule.action {
            Action::Fail(_) => true,
            Action::Redirect(_) => false,
            Action::Forward(to) => to.backends.iter().any(|one| matches!(one.target, Target::Fail(_))),
        }
}

fn asked(request: &Request) -> Asked {
    let (path, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
    Asked {
        host: request.host.split(':').next().unwrap().trim_end_matches('.').to_ascii_lowercase(),
        path: canonical_path(path).unwrap().into_owned(),
        query: query.to_owned(),
        method: request.method.to_owned(),
        headers: request.headers.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
    }
}
