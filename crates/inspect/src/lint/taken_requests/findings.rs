//! One diagnostic for each pair of a protected rule and a rule that takes its requests, on however many listeners.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey, Rule};
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Origin, PathSource, ProtectionCategory, ProtectionLoss};
use portcullis_resolve::{SHADOWED_RULE, ingress_path_field};
use portcullis_store::Store;

use super::contenders::Contender;
use crate::lint::rules::{PATH_EXEMPTED, REQUESTS_NOT_SEARCHED, REQUESTS_TAKEN, TAKEN_BY_NAMESPACE_CODE};

/// A rule, as its author knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Party<'m> {
    route: &'m Origin,
    part: Part<'m>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part<'m> {
    /// An L4 route.
    Whole,
    Rule(usize),
    /// The rules of an Ingress are not those that are written, and differ between HTTP and HTTPS. The path is empty for
    /// a default backend or a snippet.
    IngressPath(&'m HostPattern, &'m str),
}

impl<'m> Party<'m> {
    pub(super) fn whole(route: &'m Origin) -> Party<'m> {
        Party { route, part: Part::Whole }
    }

    pub(super) fn of(contender: &Contender<'m>) -> Party<'m> {
        let rule = contender.ordered.rule;
        let route = contender.ordered.route;
        // An alias repeats the findings of its host.
        let host = route.key().1.unwrap_or(contender.hostname);
        let part = match rule.path_rank().map(|rank| &rank.source) {
            None => Part::Rule(rule.id.index),
            Some(PathSource::Path(Reverse(path))) => Part::IngressPath(host, path),
            Some(_) => Part::IngressPath(host, ""),
        };
        Party { route: &route.origin, part }
    }

    fn field(&self) -> FieldPath {
        match self.part {
            Part::Whole => FieldPath::of("spec"),
            Part::Rule(index) => FieldPath::of("spec").field("rules").index(index),
            Part::IngressPath(..) => FieldPath::of("spec").field("rules"),
        }
    }

    /// The field that has no other party in it. `route` is its object.
    fn written_field(&self, route: Option<&Object>) -> Option<FieldPath> {
        match (self.part, route?) {
            (Part::IngressPath(_, ""), _) => None,
            (Part::IngressPath(host, path), Object::Ingress(ingress)) => {
                ingress_path_field(ingress, host, path)
            }
            _ => Some(self.field()),
        }
    }

    fn diagnostic(&self, rule: &'static Rule, message: String) -> Diagnostic {
        Diagnostic { object: object_key(self.route), ..Diagnostic::new(rule, self.field(), message) }
    }
}

impl fmt::Display for Party<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.part {
            Part::Whole => write!(f, "{}", self.route),
            Part::Rule(index) => write!(f, "{} rule {index}", self.route),
            Part::IngressPath(host, path) => write!(f, "{} ({host}{path})", self.route),
        }
    }
}

/// What one request loses.
pub(super) struct Taking {
    pub(super) is_deliberate: bool,
    pub(super) loss: ProtectionLoss,
    /// The request, in words.
    pub(super) sample: String,
}

impl Taking {
    /// The greater is the one to report.
    fn gravity(&self) -> (bool, bool) {
        let mut categories = self.loss.lost.iter().chain(&self.loss.weakened);
        (!self.is_deliberate, categories.any(|category| category.decides_access()))
    }

    fn loss_text(&self) -> String {
        let mut parts = Vec::new();
        if !self.loss.lost.is_empty() {
            parts.push(format!("without its {}", names(&self.loss.lost)));
        }
        if !self.loss.weakened.is_empty() {
            parts.push(format!("with weaker {}", names(&self.loss.weakened)));
        }
        parts.join(" and ")
    }
}

fn names(categories: &[ProtectionCategory]) -> String {
    // Without authorization there is no default of it either.
    let is_implied = |category: &&ProtectionCategory| {
        **category == ProtectionCategory::DenialByDefault
            && categories.contains(&ProtectionCategory::Authorization)
    };
    let names: Vec<&str> = categories.iter().filter(|it| !is_implied(it)).map(|it| it.as_str()).collect();
    names.join(" and ")
}

/// A host whose requests were not all judged.
struct Undecided<'m> {
    protected: Party<'m>,
    /// Whether the listener's further hosts were left out too.
    is_exhausted: bool,
}

/// What the search has found.
#[derive(Default)]
pub(in crate::lint) struct Findings<'m> {
    /// By the protected rule, and the one that takes its requests.
    takings: BTreeMap<(Party<'m>, Party<'m>), Taking>,
    undecided: BTreeMap<HostPattern, Undecided<'m>>,
}

impl<'m> Findings<'m> {
    pub(super) fn add(&mut self, protected: Party<'m>, taker: Party<'m>, taking: Taking) {
        match self.takings.entry((protected, taker)) {
            Entry::Vacant(entry) => drop(entry.insert(taking)),
            Entry::Occupied(mut entry) if taking.gravity() > entry.get().gravity() => {
                entry.insert(taking);
            }
            Entry::Occupied(_) => {}
        }
    }

    pub(super) fn is_undecided(&self, host: &HostPattern) -> bool {
        self.undecided.contains_key(host)
    }

    pub(super) fn add_undecided(&mut self, host: &HostPattern, protected: Party<'m>) {
        self.undecided.insert(host.clone(), Undecided { protected, is_exhausted: false });
    }

    /// Records that the search of a listener ended at this undecided host.
    pub(super) fn set_exhausted(&mut self, host: &HostPattern) {
        if let Some(undecided) = self.undecided.get_mut(host) {
            undecided.is_exhausted = true;
        }
    }

    /// Removes resolution's warnings that a rule loses requests, where one of these says so and names the protections.
    pub(in crate::lint) fn remove_superseded(&self, known: &mut Vec<Diagnostic>, store: &Store) {
        let mut superseded: BTreeMap<(ObjectKey, &str), BTreeSet<FieldPath>> = BTreeMap::new();
        for ((protected, taker), _) in self.takings.iter().filter(|(_, taking)| !taking.is_deliberate) {
            let Some(key) = object_key(protected.route) else { continue };
            let Some(field) = protected.written_field(store.get(&key)) else { continue };
            let mut supersede =
                |code| superseded.entry((key.clone(), code)).or_default().insert(field.clone());
            if taker.route.namespace != protected.route.namespace {
                supersede(TAKEN_BY_NAMESPACE_CODE);
                supersede(SHADOWED_RULE.code);
            } else if key.kind == Kind::Ingress {
                supersede(SHADOWED_RULE.code);
            }
        }
        known.retain(|found| {
            let fields = found.object.clone().and_then(|key| superseded.get(&(key, found.rule.code)));
            !fields.is_some_and(|fields| fields.iter().any(|field| found.path.is_within(field)))
        });
    }

    pub(in crate::lint) fn diagnostics(&self) -> Vec<Diagnostic> {
        let mut found = Vec::new();
        for ((protected, taker), taking) in &self.takings {
            let rule = if taking.is_deliberate { &PATH_EXEMPTED } else { &REQUESTS_TAKEN };
            let traffic = if protected.part == Part::Whole { "connections" } else { "requests" };
            let loss = taking.loss_text();
            let message =
                format!("{taker} takes {traffic} from {protected} {loss}, such as {}", taking.sample);
            found.push(protected.diagnostic(rule, message));
        }
        for (host, Undecided { protected, is_exhausted }) in &self.undecided {
            let further = if *is_exhausted { " and further hosts of its listener" } else { "" };
            let message = format!(
                "not all requests for {host}{further} could be examined, so a rule may take some from {protected} \
                 or from another protected rule"
            );
            found.push(protected.diagnostic(&REQUESTS_NOT_SEARCHED, message));
        }
        found
    }
}
