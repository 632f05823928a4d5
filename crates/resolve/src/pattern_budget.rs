//! The memory budget for the regular expressions of routes.
//!
//! An expression's compiled size is proportional to its text, except for counted repetitions. An expression is
//! *large* if repetitions add more than [`Pattern::FREE_REPETITION_BYTES`]. Large expressions share
//! [`PATTERN_BUDGET_BYTES`]; all others are always compiled, and their routes do not depend on the budget. Sizes
//! are estimated from the text, so the outcome depends only on the objects.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Age, Pattern, PatternError};
use portcullis_store::each_regular_expression;

use crate::age::age;
use crate::causes::{Cause, PATTERN_BUDGET_EXCEEDED, UNSUPPORTED_RULE_VALUE};
use crate::finding::Finding;
use crate::memo::Query;
use crate::view::View;

/// Estimated bytes that counted repetitions may add to the large regular expressions of all routes together.
pub const PATTERN_BUDGET_BYTES: usize = 128 << 20;

/// The most that one expression is charged, since compilation stops at its own size limit.
const MAX_CHARGE: usize = 4 * Pattern::MAX_BYTES;

/// What an expression costs, if it is large.
fn charge(text: &str) -> Option<usize> {
    let bytes = Pattern::repetition_bytes(text);
    (bytes > Pattern::FREE_REPETITION_BYTES).then_some(bytes.min(MAX_CHARGE))
}

/// Compiles the expressions of one rule.
pub(crate) struct PatternCompiler<'a> {
    view: &'a View<'a>,
    route: &'a ObjectKey,
    /// Why expressions were replaced by cheaper ones.
    replaced: RefCell<Vec<(&'static Cause, String)>>,
}

impl<'a> PatternCompiler<'a> {
    pub(crate) fn new(view: &'a View<'a>, route: &'a ObjectKey) -> Self {
        Self { view, route, replaced: RefCell::default() }
    }

    /// Compiles an expression. One that is too large or over the budget becomes a cheap superset, so that its
    /// requests do not fall through to another rule; [`Self::findings`] then fails the rule.
    pub(crate) fn compile(&self, text: &str) -> Result<Pattern, String> {
        let describe = |error: &PatternError| format!("regular expression {text:?}: {error}");
        let reason = if charge(text).is_some() && !*self.view.get(&IsWithinBudget(self.route.clone())) {
            let budget = PATTERN_BUDGET_BYTES >> 20;
            let message =
                format!("regular expression {text:?} exceeds the namespace's share of {budget} MiB");
            (&PATTERN_BUDGET_EXCEEDED, message)
        } else {
            match Pattern::new(text) {
                Err(error) if error.is_too_large() => (&UNSUPPORTED_RULE_VALUE, describe(&error)),
                compiled => return compiled.map_err(|error| describe(&error)),
            }
        };
        let superset = Pattern::superset(text).map_err(|error| describe(&error))?;
        self.replaced.borrow_mut().push(reason);
        Ok(superset)
    }

    /// The first replaced expression, which makes the rule invalid although its matches were resolved.
    pub(crate) fn findings(self, rule: &FieldPath) -> Option<Finding> {
        let (cause, message) = self.replaced.into_inner().into_iter().next()?;
        Some(Finding::new(cause, rule.field("matches"), message))
    }
}

/// Query: whether the large expressions of a route are compiled. This query shields unaffected routes from budget
/// changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct IsWithinBudget(ObjectKey);

impl Query for IsWithinBudget {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        view.get(&RoutesWithinBudget).contains(&self.0)
    }
}

/// Query: the cost of a route's large expressions. `None` if it has none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PatternCostOf(ObjectKey);

#[derive(Debug, PartialEq)]
struct PatternCost {
    age: Age,
    /// The estimated bytes of each large expression, by its text.
    charges: BTreeMap<Arc<str>, usize>,
}

impl Query for PatternCostOf {
    type Value = Option<PatternCost>;

    fn compute(&self, view: &View<'_>) -> Option<PatternCost> {
        let route = view.object(&self.0)?;
        let mut charges = BTreeMap::new();
        each_regular_expression(route, &mut |text| {
            if !charges.contains_key(text) {
                charges.extend(charge(text).map(|bytes| (Arc::from(text), bytes)));
            }
        });
        (!charges.is_empty()).then(|| PatternCost { age: age(route.metadata()), charges })
    }
}

/// Query: the routes whose large expressions are compiled.
///
/// Namespaces share the budget by max-min fairness: one that needs no more than an equal share gets all that it needs,
/// whatever the others ask for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RoutesWithinBudget;

impl Query for RoutesWithinBudget {
    type Value = BTreeSet<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> BTreeSet<ObjectKey> {
        let keys =
            [Kind::HttpRoute, Kind::GrpcRoute].into_iter().flat_map(|kind| view.with_repetitions(kind));
        let costs: Vec<_> = keys.map(|key| (view.get(&PatternCostOf(key.clone())), key)).collect();
        let mut by_namespace: BTreeMap<&str, Vec<(&ObjectKey, &PatternCost)>> = BTreeMap::new();
        for (cost, key) in &costs {
            if let Some(cost) = &**cost {
                by_namespace.entry(&key.namespace).or_default().push((key, cost));
            }
        }
        let mut namespaces: Vec<_> = by_namespace.into_values().collect();
        // Smallest first, so that what a namespace leaves of its equal share goes to the larger ones.
        namespaces.sort_by_cached_key(|routes| total(routes));
        let (mut left, mut within) = (PATTERN_BUDGET_BYTES, BTreeSet::new());
        let count = namespaces.len();
        for (index, routes) in namespaces.into_iter().enumerate() {
            left -= allocate(routes, left / (count - index), &mut within);
        }
        within
    }
}

/// The total cost of a namespace's routes. An expression used by several counts once.
fn total(routes: &[(&ObjectKey, &PatternCost)]) -> usize {
    let distinct: BTreeMap<_, _> = routes.iter().flat_map(|(_, cost)| &cost.charges).collect();
    distinct.into_values().sum()
}

/// Distributes a namespace's share to its routes, oldest first and then smallest first. Returns the bytes used.
fn allocate(
    mut routes: Vec<(&ObjectKey, &PatternCost)>,
    share: usize,
    within: &mut BTreeSet<ObjectKey>,
) -> usize {
    routes.sort_by_cached_key(|(key, cost)| (cost.age, cost.charges.values().sum::<usize>(), *key));
    let (mut used, mut compiled) = (0, BTreeSet::new());
    for (key, cost) in routes {
        let new = cost.charges.iter().filter(|(text, _)| !compiled.contains(text));
        let needed: usize = new.map(|(_, bytes)| bytes).sum();
        if used + needed <= share {
            used += needed;
            compiled.extend(cost.charges.keys());
            within.insert(key.clone());
        }
    }
    used
}
