//! ListenerSets: whether their Gateway takes them, in which order, and what is said about them.

mod status;

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};

use crate::age::Seniority;
use crate::gateways::{AllowedSets, IsServed, OurGateway};
use crate::listeners::parent_of;
use crate::memo::Query;
use crate::tally::Tally;
use crate::view::View;
use status::IsGood;
pub(crate) use status::outcome;

/// Where a ListenerSet stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// Its parent is absent, of another kind or not ours: nothing is said about it.
    Nowhere,
    /// Its Gateway does not take it.
    NotAllowed(ObjectKey),
    /// Its Gateway is not accepted.
    ParentNotAccepted(ObjectKey),
    /// Its entries count among the listeners of this Gateway.
    Attached(ObjectKey),
}

/// Where a ListenerSet stands.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PlaceOf {
    pub(crate) set: ObjectKey,
}

impl Query for PlaceOf {
    type Value = Place;

    /// Source: GEP-1713, `Gateway.spec.allowedListeners`.
    fn compute(&self, view: &View<'_>) -> Place {
        let Some(gateway) = parent_of(view, &self.set) else { return Place::Nowhere };
        if view.get(&OurGateway { key: gateway.clone() }).is_none() {
            return Place::Nowhere;
        }
        if !view.get(&AllowedSets { gateway: gateway.clone() }).admits(view, &self.set.namespace) {
            Place::NotAllowed(gateway)
        } else if *view.get(&IsServed { gateway: gateway.clone() }) {
            Place::Attached(gateway)
        } else {
            Place::ParentNotAccepted(gateway)
        }
    }
}

/// Where the listeners of an object stand in the merged order: those of all Gateways before those of ListenerSets, and
/// the older first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) is_set: bool,
    pub(crate) seniority: Seniority,
    pub(crate) gateway: ObjectKey,
}

/// The rank of a Gateway that is served, or of a ListenerSet that is attached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RankOf {
    pub(crate) owner: ObjectKey,
}

impl Query for RankOf {
    type Value = Option<Arc<Rank>>;

    fn compute(&self, view: &View<'_>) -> Option<Arc<Rank>> {
        let owner = || self.owner.clone();
        if self.owner.kind == Kind::Gateway {
            let seniority = view.get(&OurGateway { key: owner() }).as_ref().as_ref()?.seniority.clone();
            let rank = Rank { is_set: false, seniority, gateway: owner() };
            return view.get(&IsServed { gateway: owner() }).then(|| Arc::new(rank));
        }
        let Place::Attached(gateway) = Place::clone(&view.get(&PlaceOf { set: owner() })) else {
            return None;
        };
        let seniority = Seniority::of(&self.owner, &view.listener_set(&self.owner)?.metadata);
        Some(Arc::new(Rank { is_set: true, seniority, gateway }))
    }
}

/// How many ListenerSets of a Gateway count as attached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct GoodSets {
    pub(crate) gateway: ObjectKey,
}

impl Tally for GoodSets {
    type Part = IsGood;
    type Sum = i32;

    fn parents(&self) -> &[ObjectKey] {
        std::slice::from_ref(&self.gateway)
    }

    fn part(set: ObjectKey) -> IsGood {
        IsGood { set }
    }

    fn object(part: &IsGood) -> &ObjectKey {
        &part.set
    }

    fn exchange(&self, sum: &mut i32, old: Option<&bool>, new: Option<&bool>) {
        *sum += i32::from(new == Some(&true)) - i32::from(old == Some(&true));
    }
}
