//! Routes and their rules.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_model::{
    Action, Failure, FailureReason, Forward, L4Route, Route, Rule, Target, WeightedBackend,
};

use super::build::kept;
use super::held::{Held, Lacking};
use super::upstreams::Upstreams;
use crate::body::{Carries, Reference, RouteBody};

/// A route of the model.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Attached {
    Requests(Arc<Route>),
    Calls(Arc<Route>),
    Connections(Arc<L4Route>),
}

/// Builds the routes that are attached to listeners.
pub(super) struct Routes<'a> {
    held: &'a Held,
    before: Option<&'a HashMap<Reference, Attached>>,
    attached: HashMap<Reference, Attached>,
}

/// The routes attached to each listener.
pub(super) fn of_listeners(held: &Held) -> HashMap<&str, Vec<&Reference>> {
    let mut attached: HashMap<&str, Vec<&Reference>> = HashMap::new();
    for (name, route) in held.routes.iter() {
        for listener in &route.listeners {
            attached.entry(listener).or_default().push(name);
        }
    }
    attached
}

/// The response to requests for a cluster that this proxy cannot use.
pub(super) fn failure() -> Failure {
    Failure {
        status: 500,
        reason: FailureReason::BackendInvalid,
        message: "this proxy does not understand how to speak to the backend".into(),
    }
}

impl<'a> Routes<'a> {
    pub(super) fn new(held: &'a Held, before: Option<&'a HashMap<Reference, Attached>>) -> Routes<'a> {
        Routes { held, before, attached: HashMap::new() }
    }

    pub(super) fn attached(self) -> HashMap<Reference, Attached> {
        self.attached
    }

    /// The route with this name. `None` if it was rejected.
    pub(super) fn get(
        &mut self,
        name: &Reference,
        upstreams: &mut Upstreams<'_>,
    ) -> Result<Option<Attached>, Lacking> {
        if let Some(known) = self.attached.get(name) {
            return Ok(Some(known.clone()));
        }
        let Some(body) = self.held.routes.get(ResourceType::NativeRoute, name)? else { return Ok(None) };
        let before = self.before.and_then(|before| before.get(name));
        let attached = match &body.carries {
            Carries::Requests(rules) => {
                let before = before.and_then(Attached::requests);
                Attached::Requests(kept(before, self.route(name, body, *rules, upstreams)?))
            }
            Carries::Calls(rules) => {
                let before = before.and_then(Attached::calls);
                Attached::Calls(kept(before, self.route(name, body, *rules, upstreams)?))
            }
            Carries::Connections(backends) => {
                let before = before.and_then(Attached::connections);
                let backends = usable(backends, upstreams)?;
                let (origin, hostnames) = (body.origin.clone(), body.hostnames.clone());
                Attached::Connections(kept(before, L4Route { origin, age: body.age, hostnames, backends }))
            }
        };
        self.attached.insert(Arc::clone(name), attached.clone());
        Ok(Some(attached))
    }

    fn route(
        &self,
        name: &str,
        body: &RouteBody,
        needed: usize,
        upstreams: &mut Upstreams<'_>,
    ) -> Result<Route, Lacking> {
        let (mut rules, mut came) = (Vec::with_capacity(needed.min(64)), 0);
        for rule in self.held.rules.beginning(&format!("{name}#")) {
            came += 1;
            if let Some(rule) = rule {
                rules.push(self::rule(rule, upstreams)?);
            }
        }
        if came < needed {
            return Err(Lacking::Rule(name.into()));
        }
        rules.sort_by_key(|rule| rule.id.index);
        let (origin, hostnames) = (body.origin.clone(), body.hostnames.clone());
        Ok(Route { origin, age: body.age, hostnames, rules })
    }
}

impl Attached {
    fn requests(&self) -> Option<&Arc<Route>> {
        if let Attached::Requests(route) = self { Some(route) } else { None }
    }

    fn calls(&self) -> Option<&Arc<Route>> {
        if let Attached::Calls(route) = self { Some(route) } else { None }
    }

    fn connections(&self) -> Option<&Arc<L4Route>> {
        if let Attached::Connections(route) = self { Some(route) } else { None }
    }
}

/// The rule as this proxy can serve it. If the cluster of one of its filters is unusable, it responds 500.
fn rule(rule: &Arc<Rule>, upstreams: &mut Upstreams<'_>) -> Result<Arc<Rule>, Lacking> {
    let mut all = true;
    for cluster in rule.clusters() {
        all &= upstreams.cluster(cluster)?.is_some();
    }
    if all {
        return Ok(Arc::clone(rule));
    }
    for cluster in beside(rule) {
        if upstreams.cluster(cluster)?.is_none() {
            let action = Action::Fail(failure());
            return Ok(Arc::new(Rule { filters: Vec::new(), action, ..(**rule).clone() }));
        }
    }
    let Action::Forward(forward) = &rule.action else { return Ok(Arc::clone(rule)) };
    let backends = usable(&forward.backends, upstreams)?;
    Ok(Arc::new(Rule { action: Action::Forward(Forward { backends }), ..(**rule).clone() }))
}

/// The clusters that the rule's filters use.
fn beside(rule: &Rule) -> impl Iterator<Item = &portcullis_model::ClusterKey> {
    rule.mirrors().map(|mirror| &mirror.cluster).chain(rule.auths().map(|auth| &auth.cluster))
}

/// The backends, with 500 in place of those whose cluster is unusable.
fn usable(
    backends: &[WeightedBackend],
    upstreams: &mut Upstreams<'_>,
) -> Result<Vec<WeightedBackend>, Lacking> {
    let mut usable = backends.to_vec();
    for backend in &mut usable {
        let Some(cluster) = backend.cluster() else { continue };
        if upstreams.cluster(cluster)?.is_none() {
            backend.target = Target::Fail(failure());
        }
    }
    Ok(usable)
}
