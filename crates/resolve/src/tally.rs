//! What the thousands of objects that attach to some parents come to together, kept up at the cost of those that change.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::SharedMap;

use crate::engine::Engine;
use crate::memo::{Changes, Query};
use crate::view::View;

/// What one object adds to a tally.
type Share<T> = <<T as Tally>::Part as Query>::Value;

/// A sum over objects; [`Total`] is the query for it.
pub(crate) trait Tally: Clone + Eq + Hash + Debug + Send + Sync + 'static {
    /// What is asked of each object.
    type Part: Query;
    /// It is copied for every change, so what is large in it is shared.
    type Sum: Clone + Default + Send + Sync;

    /// Whether the parents have shares too.
    const WITH_PARENTS: bool = false;

    fn parents(&self) -> &[ObjectKey];

    /// The kinds of children that have shares.
    fn kinds(_: &Engine) -> Vec<Kind> {
        vec![Kind::ListenerSet]
    }

    fn part(object: ObjectKey) -> Self::Part;

    fn object(part: &Self::Part) -> &ObjectKey;

    /// Takes an object's old share out and puts its new one in. The sum must not depend on the order of objects.
    fn exchange(&self, sum: &mut Self::Sum, old: Option<&Share<Self>>, new: Option<&Share<Self>>);
}

/// The sum of a tally.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Total<T>(pub(crate) T);

pub(crate) struct Tallied<T: Tally> {
    pub(crate) sum: T::Sum,
    shares: SharedMap<ObjectKey, Arc<Share<T>>>,
}

impl<T: Tally> PartialEq for Tallied<T> {
    /// The sum follows from the shares.
    fn eq(&self, other: &Self) -> bool {
        self.shares == other.shares
    }
}

impl<T: Tally> Total<T> {
    fn set(
        &self,
        Tallied { sum, shares }: &mut Tallied<T>,
        object: &ObjectKey,
        share: Option<Arc<Share<T>>>,
    ) {
        shares.update(object.clone(), |old| {
            self.0.exchange(sum, old.map(Arc::as_ref), share.as_deref());
            share
        });
    }
}

impl<T: Tally> Query for Total<T> {
    type Value = Tallied<T>;

    const REVISES: bool = true;

    fn compute(&self, view: &View<'_>) -> Tallied<T> {
        let mut tallied = Tallied { sum: T::Sum::default(), shares: SharedMap::default() };
        let kinds = T::kinds(view.engine());
        for parent in self.0.parents() {
            for object in T::WITH_PARENTS.then_some(parent).into_iter().chain(view.children(&kinds, parent)) {
                self.set(&mut tallied, object, Some(view.get(&T::part(object.clone()))));
            }
        }
        tallied
    }

    fn revise(&self, view: &View<'_>, old: &Tallied<T>, changed: &Changes) -> Option<Tallied<T>> {
        let mut tallied = Tallied { sum: old.sum.clone(), shares: old.shares.clone() };
        let edited = changed.only::<T::Part>()?.into_iter().map(|part| (T::object(part), true));
        let is_child = |object| self.0.parents().iter().any(|parent| view.is_child(object, parent));
        let mut counts: BTreeMap<&ObjectKey, bool> = edited.collect();
        counts.extend(changed.moved.iter().map(|object| (object, is_child(object))));
        for (object, counts) in counts {
            let part = T::part(object.clone());
            if !counts {
                view.forget(&part);
            }
            self.set(&mut tallied, object, counts.then(|| view.get(&part)));
        }
        Some(tallied)
    }
}
