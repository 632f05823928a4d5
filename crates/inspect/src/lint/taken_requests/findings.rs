//! Collects the results of the search for rules that take requests away from a protected rule, and turns them into
//! diagnostics.
//!
//! Each such case is a *taking*, and the rule that wins the requests is the *taker*. The same two rules can meet on
//! many listeners and for many requests, but they get only one diagnostic.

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

/// A rule that takes or loses requests, named as its author wrote it.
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
    /// A host and a path of an Ingress. An Ingress's rule cannot be named by its index, because the generated rules do
    /// not correspond to those in the manifest, and differ between HTTP and HTTPS. The path is empty for a default
    /// backend or a snippet.
    IngressPath(&'m HostPattern, &'m str),
}

impl<'m> Party<'m> {
    pub(super) fn whole(route: &'m Origin) -> Party<'m> {
        Party { route, part: Part::Whole }
    }

    pub(super) fn for_contender(contender: &Contender<'m>) -> Party<'m> {
        let rule = contender.ordered.rule;
        let route = contender.ordered.route;
        // For an Ingress, use the host that it declares (from the route's key), and not one of that host's aliases.
        // Otherwise each alias would repeat the same findings.
        let host = route.key().1.unwrap_or(contender.hostname);
        let part = match rule.path_rank().map(|rank| &rank.source) {
            None => Part::Rule(rule.id.index),
            Some(PathSource::Path(Reverse(path))) => Part::IngressPath(host, path),
            Some(_) => Part::IngressPath(host, ""),
        };
        Party { route: &route.origin, part }
    }

    /// The field that a diagnostic about this party points to.
    fn field(&self) -> FieldPath {
        match self.part {
            Part::Whole => FieldPath::of("spec"),
            Part::Rule(index) => FieldPath::of("spec").field("rules").index(index),
            Part::IngressPath(..) => FieldPath::of("spec").field("rules"),
        }
    }

    /// The field of the manifest that defines exactly this party. `route` is the party's object. `None` if there is no
    /// such field, as for an Ingress's default backend.
    fn manifest_field(&self, route: Option<&Object>) -> Option<FieldPath> {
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

/// What a request loses because another rule takes it.
pub(super) struct Taking {
    /// Whether the taker seems intended to exempt these requests, as `/admin/health` from `/admin`. The diagnostic is
    /// then a note instead of a warning.
    pub(super) is_deliberate: bool,
    pub(super) loss: ProtectionLoss,
    /// The request, in words.
    pub(super) sample: String,
}

impl Taking {
    /// A sort key for how serious the taking is. An accidental taking is more serious than a deliberate one. After
    /// that, losing access control is more serious than losing any other protection.
    fn seriousness(&self) -> (bool, bool) {
        let mut categories = self.loss.lost.iter().chain(&self.loss.weakened);
        let concerns_access = categories.any(|category| category.decides_access());
        (!self.is_deliberate, concerns_access)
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

/// The names of the categories, joined by "and".
fn names(categories: &[ProtectionCategory]) -> String {
    let has_authorization = categories.contains(&ProtectionCategory::Authorization);
    let mut names = Vec::new();
    for category in categories {
        // Denial by default is a part of authorization, so it is left out if authorization is named.
        let is_implied = has_authorization && *category == ProtectionCategory::DenialByDefault;
        if !is_implied {
            names.push(category.as_str());
        }
    }
    names.join(" and ")
}

/// A host that is *undecided*: it was too costly to search completely.
struct Undecided<'m> {
    /// The first protected rule that may lose such requests.
    protected: Party<'m>,
    /// Whether the search budget ran out here, so that the listener's remaining hosts were not searched either.
    is_exhausted: bool,
}

/// What the search has found.
#[derive(Default)]
pub(in crate::lint) struct Findings<'m> {
    /// The most serious taking for each pair of a protected rule and the rule that takes its requests.
    takings: BTreeMap<(Party<'m>, Party<'m>), Taking>,
    undecided: BTreeMap<HostPattern, Undecided<'m>>,
}

impl<'m> Findings<'m> {
    pub(super) fn add(&mut self, protected: Party<'m>, taker: Party<'m>, taking: Taking) {
        match self.takings.entry((protected, taker)) {
            Entry::Vacant(entry) => {
                entry.insert(taking);
            }
            Entry::Occupied(mut entry) if taking.seriousness() > entry.get().seriousness() => {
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

    /// Avoids duplicate warnings. `existing` may already have warnings that a rule is shadowed, or loses requests to
    /// another namespace. Such a warning is removed if one of these findings says the same, since the finding also
    /// names the protections. Within one namespace, only the warning about a shadowed Ingress path is removed.
    pub(in crate::lint) fn remove_superseded(&self, existing: &mut Vec<Diagnostic>, store: &Store) {
        // For each object and code, the fields within which such a warning is superseded.
        let mut superseded: BTreeMap<(ObjectKey, &str), BTreeSet<FieldPath>> = BTreeMap::new();
        for ((protected, taker), _) in self.takings.iter().filter(|(_, taking)| !taking.is_deliberate) {
            let Some(key) = object_key(protected.route) else { continue };
            let Some(field) = protected.manifest_field(store.get(&key)) else { continue };
            let codes: &[&str] = if taker.route.namespace != protected.route.namespace {
                &[TAKEN_BY_NAMESPACE_CODE, SHADOWED_RULE.code]
            } else if key.kind == Kind::Ingress {
                &[SHADOWED_RULE.code]
            } else {
                &[]
            };
            for &code in codes {
                superseded.entry((key.clone(), code)).or_default().insert(field.clone());
            }
        }

        existing.retain(|diagnostic| {
            let Some(key) = diagnostic.object.clone() else { return true };
            let Some(fields) = superseded.get(&(key, diagnostic.rule.code)) else { return true };
            !fields.iter().any(|field| diagnostic.path.is_within(field))
        });
    }

    pub(in crate::lint) fn diagnostics(&self) -> Vec<Diagnostic> {
        let mut diagnostics = Vec::new();
        for ((protected, taker), taking) in &self.takings {
            let rule = if taking.is_deliberate { &PATH_EXEMPTED } else { &REQUESTS_TAKEN };
            let traffic = if protected.part == Part::Whole { "connections" } else { "requests" };
            let loss = taking.loss_text();
            let message =
                format!("{taker} takes {traffic} from {protected} {loss}, such as {}", taking.sample);
            diagnostics.push(protected.diagnostic(rule, message));
        }

        for (host, Undecided { protected, is_exhausted }) in &self.undecided {
            let further = if *is_exhausted { " and further hosts of its listener" } else { "" };
            let message = format!(
                "not all requests for {host}{further} could be examined, so a rule may take some from {protected} \
                 or from another protected rule"
            );
            diagnostics.push(protected.diagnostic(&REQUESTS_NOT_SEARCHED, message));
        }
        diagnostics
    }
}
