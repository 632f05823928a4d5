//! Combines the results for many objects into one value, and keeps that value up to date cheaply.
//!
//! A parent, such as a Gateway, may have thousands of *children*: the ListenerSets or routes attached to it. An ordinary
//! query over them would process them all whenever one changes. An *aggregate* processes only those that changed.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::SharedMap;

use crate::base::engine::Engine;
use crate::base::memo::{Changes, Query};
use crate::base::view::View;

/// One object's contribution to an aggregate.
type Contribution<T> = <<T as Aggregate>::Part as Query>::Value;

/// Combines the contributions of many objects into one value. [`AggregateOf`] is the memoised query that computes
/// it.
pub(crate) trait Aggregate: Clone + Eq + Hash + Debug + Send + Sync + 'static {
    /// The query for one object's contribution.
    type Part: Query;
    /// The combined value. It is cloned on every change, so large parts of it should be shared.
    type Combined: Clone + Default + Send + Sync;

    /// Whether the parents contribute too.
    const WITH_PARENTS: bool = false;

    /// The objects whose children contribute.
    fn parents(&self) -> &[ObjectKey];

    /// The kinds of children that contribute.
    fn kinds(_: &Engine) -> Vec<Kind> {
        vec![Kind::ListenerSet]
    }

    /// The query for the contribution of `object`.
    fn part(object: ObjectKey) -> Self::Part;

    /// The inverse of `part`.
    fn object(part: &Self::Part) -> &ObjectKey;

    /// Replaces an object's old contribution with its new one. The result must not depend on the order of objects.
    fn replace(
        &self,
        combined: &mut Self::Combined,
        old: Option<&Contribution<Self>>,
        new: Option<&Contribution<Self>>,
    );
}

/// Query: computes an aggregate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AggregateOf<T>(pub(crate) T);

pub(crate) struct AggregateValue<T: Aggregate> {
    pub(crate) combined: T::Combined,
    /// Each object's last contribution, kept so that it can be taken out of `combined` again.
    contributions: SharedMap<ObjectKey, Arc<Contribution<T>>>,
}

impl<T: Aggregate> PartialEq for AggregateValue<T> {
    /// Compares only the contributions. They determine the combined value, which therefore needs no `PartialEq`.
    fn eq(&self, other: &Self) -> bool {
        self.contributions == other.contributions
    }
}

impl<T: Aggregate> AggregateOf<T> {
    /// Replaces an object's contribution, or removes it if `None`.
    fn set_contribution(
        &self,
        AggregateValue { combined, contributions }: &mut AggregateValue<T>,
        object: &ObjectKey,
        contribution: Option<Arc<Contribution<T>>>,
    ) {
        contributions.update(object.clone(), |old| {
            self.0.replace(combined, old.map(Arc::as_ref), contribution.as_deref());
            contribution
        });
    }
}

impl<T: Aggregate> Query for AggregateOf<T> {
    type Value = AggregateValue<T>;

    const INCREMENTAL: bool = true;

    fn compute(&self, view: &View<'_>) -> AggregateValue<T> {
        let mut aggregated =
            AggregateValue { combined: T::Combined::default(), contributions: SharedMap::default() };
        let kinds = T::kinds(view.engine());
        for parent in self.0.parents() {
            let children = view.children(&kinds, parent);
            if T::WITH_PARENTS {
                self.set_contribution(&mut aggregated, parent, Some(view.get(&T::part(parent.clone()))));
            }
            for child in children {
                self.set_contribution(&mut aggregated, child, Some(view.get(&T::part(child.clone()))));
            }
        }
        aggregated
    }

    fn update_incrementally(
        &self,
        view: &View<'_>,
        old: &AggregateValue<T>,
        changed: &Changes,
    ) -> Option<AggregateValue<T>> {
        // If an input other than the contributions and the lists of children has changed, return `None`, so that the
        // aggregate is computed from scratch.
        let changed_parts = changed.only::<T::Part>()?;

        // For each changed object, whether it contributes now.
        let mut changed_objects: BTreeMap<&ObjectKey, bool> =
            changed_parts.into_iter().map(|part| (T::object(part), true)).collect();
        // `changed.moved` lists the objects that may have joined or left a parent.
        for object in &changed.moved {
            let is_child = self.0.parents().iter().any(|parent| view.is_child(object, parent));
            changed_objects.insert(object, is_child);
        }

        let mut aggregated =
            AggregateValue { combined: old.combined.clone(), contributions: old.contributions.clone() };
        for (object, contributes) in changed_objects {
            let part = T::part(object.clone());
            if contributes {
                self.set_contribution(&mut aggregated, object, Some(view.get(&part)));
            } else {
                // The object has left. Drop the dependency on it, so that its later changes do not affect this aggregate.
                view.forget(&part);
                self.set_contribution(&mut aggregated, object, None);
            }
        }
        Some(aggregated)
    }
}
