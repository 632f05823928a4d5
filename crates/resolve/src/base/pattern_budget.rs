//! Limits the memory for the compiled regular expressions of routes, policies and HTTPRouteFilters, so that one tenant
//! cannot exhaust it.
//!
//! An expression's compiled size is proportional to its text, except for counted repetitions such as `{1,1000}`. An
//! expression is *large* if its repetitions add more than [`Pattern::FREE_REPETITION_BYTES`]. Large expressions are
//! *charged* to a common budget, [`PATTERN_BUDGET_BYTES`]. All others are always compiled.
//!
//! Sizes are estimated from the text and not measured, so the same objects always give the same outcome. The patterns
//! in one CEL expression are charged together, and with their whole size.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::indexed::IndexedValue;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Age, CelCondition, Pattern, PatternError};

use crate::base::age::age;
use crate::base::causes::{Cause, PATTERN_BUDGET_EXCEEDED, UNSUPPORTED_RULE_VALUE};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;

/// Estimated bytes that counted repetitions may add to the large regular expressions of all objects together.
pub const PATTERN_BUDGET_BYTES: usize = 128 << 20;

/// The kinds whose expressions share the budget.
const KINDS: [Kind; 6] = [
    Kind::HttpRoute,
    Kind::GrpcRoute,
    Kind::HttpRouteFilter,
    Kind::BackendTrafficPolicy,
    Kind::ClientTrafficPolicy,
    Kind::SecurityPolicy,
];

/// The most that one expression is charged, since compilation stops at its own size limit.
const MAX_CHARGE: usize = 4 * Pattern::MAX_BYTES;
/// The most that one CEL expression is charged. It compiles to at most two automata of 1 MiB, and their allocations may
/// be up to twice as large.
const MAX_CONDITION_CHARGE: usize = 4 << 20;

/// The bytes that a regular expression is charged. `None` unless it is large.
fn charge(text: &str) -> Option<usize> {
    let bytes = Pattern::repetition_bytes(text);
    (bytes > Pattern::FREE_REPETITION_BYTES).then_some(bytes.min(MAX_CHARGE))
}

/// The bytes that the patterns of a CEL expression are charged. `None` unless they are large.
fn condition_charge(source: &str) -> Option<usize> {
    let bytes = CelCondition::pattern_bytes(source);
    (bytes > Pattern::FREE_REPETITION_BYTES).then_some(bytes.min(MAX_CONDITION_CHARGE))
}

/// Checks that the CEL expression `source` may be compiled. It comes from one of `objects`. If it is large, an object that
/// has it must be within the budget.
pub(crate) fn check_condition_budget(
    view: &View<'_>,
    objects: &[ObjectKey],
    source: &str,
) -> Result<(), String> {
    let mut charged_objects = objects.iter().filter(|object| is_charged(view, object, source)).peekable();
    let is_free = charged_objects.peek().is_none();
    if is_free || charged_objects.any(|object| *view.get(&IsWithinBudget(object.clone()))) {
        return Ok(());
    }
    Err(format!(
        "the size of its patterns exceeds the namespace's share of {} MiB",
        PATTERN_BUDGET_BYTES >> 20
    ))
}

/// Whether `text` is one of an object's large expressions.
fn is_charged(view: &View<'_>, object: &ObjectKey, text: &str) -> bool {
    let cost = view.get(&PatternCostOf(object.clone()));
    Option::as_ref(&cost).is_some_and(|cost| cost.charges.contains_key(text))
}

/// Checks that the regular expression `text` may be compiled. It comes from one of `objects`. If it is large, an object
/// that has it must be within the budget.
pub(crate) fn check_budget(view: &View<'_>, objects: &[ObjectKey], text: &str) -> Result<(), String> {
    if is_within_budget(view, objects, text) {
        Ok(())
    } else {
        Err(over_budget_message(&describe_expression(text)))
    }
}

fn is_within_budget(view: &View<'_>, objects: &[ObjectKey], text: &str) -> bool {
    if charge(text).is_none() {
        return true;
    }
    objects.iter().any(|object| is_charged(view, object, text) && *view.get(&IsWithinBudget(object.clone())))
}

fn describe_expression(text: &str) -> String {
    format!("regular expression {text:?}")
}

fn over_budget_message(subject: &str) -> String {
    format!("{subject} exceeds the namespace's share of {} MiB", PATTERN_BUDGET_BYTES >> 20)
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

    /// Compiles an expression.
    ///
    /// If it is too large or over the budget, the result is a cheap pattern that matches at least the same texts.
    /// [`Self::findings`] then makes the rule invalid. The rule thus responds with an error, and its requests do not fall
    /// through to another rule.
    pub(crate) fn compile(&self, text: &str) -> Result<Pattern, String> {
        self.compile_as(text, || describe_expression(text))
    }

    /// Compiles the expression for the value of the header or query parameter `name`, as `compile` does. The value may be a
    /// credential, so errors do not quote it.
    pub(crate) fn compile_value(&self, name: &str, text: &str) -> Result<Pattern, String> {
        self.compile_as(text, || format!("regular expression for {name}"))
    }

    /// Compiles an expression, which messages call `subject`.
    fn compile_as(&self, text: &str, subject: impl Fn() -> String) -> Result<Pattern, String> {
        let describe = |error: &PatternError| format!("{}: {error}", subject());
        let replacement_cause = if is_within_budget(self.view, std::slice::from_ref(self.route), text) {
            match Pattern::new(text) {
                Ok(pattern) => return Ok(pattern),
                Err(error) if error.is_too_large() => (&UNSUPPORTED_RULE_VALUE, describe(&error)),
                Err(error) => return Err(describe(&error)),
            }
        } else {
            (&PATTERN_BUDGET_EXCEEDED, over_budget_message(&subject()))
        };

        let superset = Pattern::superset(text).map_err(|error| describe(&error))?;
        self.replaced.borrow_mut().push(replacement_cause);
        Ok(superset)
    }

    /// The error for the first expression that `compile` had to replace, if any. It makes the rule invalid.
    pub(crate) fn findings(self, rule: &FieldPath) -> Option<Finding> {
        let (cause, message) = self.replaced.into_inner().into_iter().next()?;
        Some(Finding::new(cause, rule.field("matches"), message))
    }
}

/// Query: whether the large expressions of an object are compiled. Objects read this and not the whole result of
/// `ObjectsWithinBudget`, so they are resolved again only if their own result changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct IsWithinBudget(ObjectKey);

impl Query for IsWithinBudget {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        view.get(&ObjectsWithinBudget).contains(&self.0)
    }
}

/// Query: the cost of an object's large expressions. `None` if it has none.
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
        let object = view.object(&self.0)?;
        let mut charges = BTreeMap::new();
        object.visit_indexed(&mut |value| {
            let (text, bytes) = match value {
                IndexedValue::Pattern(text) if !charges.contains_key(text) => (text, charge(text)),
                IndexedValue::Condition(source) if !charges.contains_key(source) => {
                    (source, condition_charge(source))
                }
                IndexedValue::Pattern(_)
                | IndexedValue::Condition(_)
                | IndexedValue::Parent(_)
                | IndexedValue::Reference(_) => return,
            };
            if let Some(bytes) = bytes {
                charges.insert(Arc::from(text), bytes);
            }
        });

        if charges.is_empty() {
            return None;
        }
        Some(PatternCost { age: age(object.metadata()), charges })
    }
}

/// Query: the objects whose large expressions are compiled.
///
/// Namespaces share the budget by max-min fairness: one that needs no more than an equal share gets all that it needs,
/// whatever the others ask for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ObjectsWithinBudget;

impl Query for ObjectsWithinBudget {
    type Value = BTreeSet<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> BTreeSet<ObjectKey> {
        let keys = KINDS.into_iter().flat_map(|kind| view.with_repetitions(kind));
        let costs: Vec<_> = keys.map(|key| (view.get(&PatternCostOf(key.clone())), key)).collect();
        let mut by_namespace: BTreeMap<&str, Vec<(&ObjectKey, &PatternCost)>> = BTreeMap::new();
        for (cost, key) in &costs {
            if let Some(cost) = &**cost {
                by_namespace.entry(&key.namespace).or_default().push((key, cost));
            }
        }

        let mut namespaces: Vec<_> = by_namespace.into_values().collect();
        // Smallest first, so that what a namespace leaves of its equal share goes to the larger ones.
        namespaces.sort_by_cached_key(|objects| total_cost(objects));

        let namespace_count = namespaces.len();
        let mut remaining_bytes = PATTERN_BUDGET_BYTES;
        let mut within_budget = BTreeSet::new();
        for (index, objects) in namespaces.into_iter().enumerate() {
            let equal_share = remaining_bytes / (namespace_count - index);
            remaining_bytes -= allocate(objects, equal_share, &mut within_budget);
        }
        within_budget
    }
}

/// Identifies a compiled expression, so that it is charged only once: its owner, and its text. Equal texts normally share
/// one compiled form, and have no owner. An HTTPRouteFilter compiles its own rewrites, so it owns its expressions.
type CompiledId<'a> = (Option<&'a ObjectKey>, &'a str);

/// The large expressions of an object, and their estimated bytes.
fn charges<'a>(key: &'a ObjectKey, cost: &'a PatternCost) -> impl Iterator<Item = (CompiledId<'a>, usize)> {
    let owner = (key.kind == Kind::HttpRouteFilter).then_some(key);
    cost.charges.iter().map(move |(text, bytes)| ((owner, &**text), *bytes))
}

/// The total cost of a namespace's objects. An expression used by several counts once.
fn total_cost(objects: &[(&ObjectKey, &PatternCost)]) -> usize {
    let distinct: BTreeMap<_, _> = objects.iter().flat_map(|(key, cost)| charges(key, cost)).collect();
    distinct.into_values().sum()
}

/// Distributes a namespace's `share` to its objects, oldest first and then smallest first, and adds those that fit to
/// `within_budget`. Returns the bytes used.
fn allocate(
    mut objects: Vec<(&ObjectKey, &PatternCost)>,
    share: usize,
    within_budget: &mut BTreeSet<ObjectKey>,
) -> usize {
    objects.sort_by_cached_key(|(key, cost)| (cost.age, cost.charges.values().sum::<usize>(), *key));

    let mut used = 0;
    let mut compiled = BTreeSet::new();
    for (key, cost) in objects {
        let not_yet_compiled = charges(key, cost).filter(|(id, _)| !compiled.contains(id));
        let needed: usize = not_yet_compiled.map(|(_, bytes)| bytes).sum();
        if used + needed <= share {
            used += needed;
            compiled.extend(charges(key, cost).map(|(id, _)| id));
            within_budget.insert(key.clone());
        }
    }
    used
}
