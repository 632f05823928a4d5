//! From resources to a model, on the proxy's side.

mod build;
mod held;
mod routes;
mod upstreams;

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_ads::{Received, Refused, ResourceType};
use portcullis_model::{Listener, Model};

use super::body::Reference;
use build::Builder;
use held::{Held, Lacking};
use routes::Attached;
use upstreams::Asked;

/// Puts together what comes, in whatever order and however much at once.
///
/// What cannot be understood is refused alone, and the version before it serves on. Where there is none, it harms itself: a
/// rule, a route or a listener is not there, a certificate is not shown, who is to be admitted by authorities is not, and
/// what leads to a cluster fails.
#[derive(Default)]
pub struct Assembly {
    held: Held,
    /// Whether something came for which the model has to be made anew.
    changed: bool,
    complete: Option<Complete>,
    lacking: Option<Lacking>,
}

/// The last model that lacked nothing, and what it was made of.
#[derive(Default)]
struct Complete {
    model: Arc<Model>,
    listeners: HashMap<Reference, Arc<Listener>>,
    routes: HashMap<Reference, Attached>,
    asked: Asked,
}

impl Complete {
    /// Follows a change of these resources, where that takes no walk through all routes; says whether it did.
    ///
    /// Most responses are such: endpoints move, and backends come before a rule leads to them and go after none does.
    fn follow(&mut self, kind: ResourceType, names: &[String], held: &Held) -> bool {
        let mut names = names.iter().map(String::as_str);
        match kind {
            ResourceType::NativeCluster => !names.any(|name| self.asked.clusters.contains(name)),
            ResourceType::NativeEndpoints => {
                for name in names.filter(|name| self.asked.endpoints.contains(*name)) {
                    let Ok(Some(now)) = held.endpoints.get(kind, name) else { return false };
                    if self.model.endpoints.get(&now.key) != Some(now) {
                        let endpoints = &mut Arc::make_mut(&mut self.model).endpoints;
                        Arc::make_mut(endpoints).insert(now.key.clone(), Arc::clone(now));
                    }
                }
                true
            }
            _ => false,
        }
    }
}

impl Assembly {
    /// Begins with nothing.
    #[must_use]
    pub fn new() -> Assembly {
        Assembly::default()
    }

    /// Takes one response, which is of one type; returns what of it cannot be used. Types of other engines have nothing that
    /// can.
    pub fn apply(&mut self, kind: ResourceType, changed: Vec<Received>, removed: &[String]) -> Vec<Refused> {
        let is_current = !self.changed && self.lacking.is_none() && !self.held.is_partly_outdated();
        let names: Vec<String> = changed.iter().map(|one| &one.name).chain(removed).cloned().collect();
        let refused = self.held.apply(kind, changed, removed);
        let current = self.complete.as_mut().filter(|_| is_current);
        self.changed = !current.is_some_and(|complete| complete.follow(kind, &names, &self.held));
        refused
    }

    /// The model that the resources make. None before all types have come and every reference leads somewhere; while a later
    /// change is half there, the last such model stays, but for its endpoints, which wait for nothing.
    ///
    /// What did not change is the same allocation as in the model before.
    pub fn model(&mut self) -> Option<Arc<Model>> {
        if std::mem::take(&mut self.changed) {
            match Builder::new(&self.held, self.complete.as_ref()).build() {
                Ok(complete) => {
                    self.complete = Some(complete);
                    self.lacking = None;
                }
                Err(lacking) => {
                    self.lacking = Some(lacking);
                    if let Some(complete) = &mut self.complete {
                        upstreams::move_endpoints(&mut complete.model, &self.held);
                    }
                }
            }
        }
        self.complete.as_ref().map(|complete| Arc::clone(&complete.model))
    }

    /// What kept the last model that was asked for from being newer, in words.
    #[must_use]
    pub fn awaits(&self) -> Option<String> {
        self.lacking.as_ref().map(ToString::to_string)
    }
}
