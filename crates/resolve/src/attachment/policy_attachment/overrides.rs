//! Finds the targets to name in a policy's `Overridden` and `Merged` conditions.
//!
//! A policy on a *wider* target, such as a Gateway, is replaced by or merged with the policies on more specific ones,
//! such as its listeners and routes. A Gateway may have thousands of such routes, so they are aggregated
//! incrementally.

use std::collections::BTreeMap;
use std::fmt;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::SharedMap;

use crate::attachment::listener_acceptance::{SetAttachment, SetAttachmentOf};
use crate::attachment::policy_hierarchy::{
    AttachedPolicy, ROUTE_POLICY_KINDS, any_exists, has_merge_type, listener_policies,
};
use crate::attachment::route_attachment::Attachments;
use crate::base::aggregate::{Aggregate, AggregateOf};
use crate::base::engine::Engine;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::policy_targets::{Target, sections, winner};

/// The first few of a list of targets, for a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TargetList {
    listed: Vec<Target>,
    /// The number of all targets, listed or not.
    count: usize,
}

impl TargetList {
    /// The most targets that a message lists by name.
    const MAX_LISTED: usize = 5;

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Adds `count` targets, of which `first` yields the first few or all.
    pub(super) fn add(&mut self, first: impl IntoIterator<Item = Target>, count: usize) {
        let room = Self::MAX_LISTED.saturating_sub(self.listed.len());
        self.listed.extend(first.into_iter().take(room));
        self.count += count;
    }

    pub(super) fn append(&mut self, other: &TargetList) {
        self.add(other.listed.iter().cloned(), other.count);
    }
}

impl fmt::Display for TargetList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.listed.iter().map(Target::to_string).collect();
        f.write_str(&names.join(", "))?;
        match self.count - self.listed.len() {
            0 => Ok(()),
            more => write!(f, ", and {more} more"),
        }
    }
}

/// The targets below a policy's own that have other policies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Overrides {
    pub(super) replacing: TargetList,
    pub(super) merging: TargetList,
}

impl Overrides {
    /// The policies that override `wider`. For a whole Gateway, these include those in its ListenerSets.
    pub(super) fn of(view: &View<'_>, wider: &AttachedPolicy) -> Overrides {
        let Target { object, section } = &wider.target;
        let query = OverridesIn { wider: wider.clone(), object: object.clone() };
        if object.kind.is_route() {
            // A route has few rules, so caching the result would only cost memory.
            return query.compute(view);
        }
        let mut overrides = Overrides::clone(&view.get(&query));
        if object.kind == Kind::Gateway && section.is_none() {
            for set in view.attached(Kind::ListenerSet, object) {
                let in_set = view.get(&OverridesIn { wider: wider.clone(), object: set });
                overrides.replacing.append(&in_set.replacing);
                overrides.merging.append(&in_set.merging);
            }
        }
        overrides
    }
}

/// Query: the overrides of a policy on one object, on its sections and on the routes of its listeners.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OverridesIn {
    wider: AttachedPolicy,
    object: ObjectKey,
}

impl Query for OverridesIn {
    type Value = Overrides;

    fn compute(&self, view: &View<'_>) -> Overrides {
        let OverridesIn { wider, object } = self;
        let mut overrides = Overrides::default();
        let is_attached =
            || matches!(*view.get(&SetAttachmentOf { set: object.clone() }), SetAttachment::Attached(_));
        if *object != wider.target.object && !is_attached() {
            return overrides;
        }
        if wider.target.section.is_none() {
            let others =
                policies_on(view, wider.policy.kind, object).filter(|other| other.policy != wider.policy);
            others.for_each(|other| overrides.replacing.add([other.target], 1));
        }
        if !object.kind.is_route() && ROUTE_POLICY_KINDS.contains(&wider.policy.kind) {
            let routes = view.get(&AggregateOf(OverridingRoutes { owner: object.clone() }));
            for (merges, list) in [(false, &mut overrides.replacing), (true, &mut overrides.merging)] {
                let Some(routes) = routes.combined.get(&(wider.clone(), merges)) else { continue };
                list.add(routes.keys().map(|route| Target::new(route.clone(), None)), routes.len());
            }
        }
        overrides
    }
}

/// The winning policies of a kind on an object and on each of its sections.
fn policies_on(view: &View<'_>, kind: Kind, object: &ObjectKey) -> impl Iterator<Item = AttachedPolicy> {
    let sections = view.object(object).map(sections).unwrap_or_default();
    let targets = [None].into_iter().chain(sections.into_iter().filter(Option::is_some));
    targets.filter_map(move |section| {
        let target = Target::new(object.clone(), section);
        Some(AttachedPolicy { policy: winner(view, kind, target.clone())?, target })
    })
}

/// A listener's policy, and whether a route's policy is merged into it or else replaces it.
type Relation = (AttachedPolicy, bool);

/// Query: how a route's own policies relate to those of its listeners.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RelationsOf {
    route: ObjectKey,
}

#[derive(Debug, PartialEq, Eq)]
struct RouteRelations {
    route: ObjectKey,
    /// Each with the owner of the listener.
    relations: Vec<(ObjectKey, Relation)>,
}

impl Query for RelationsOf {
    type Value = RouteRelations;

    fn compute(&self, view: &View<'_>) -> RouteRelations {
        // For each listener owner and listener policy: whether the route merges into that policy.
        let mut relations: BTreeMap<(ObjectKey, AttachedPolicy), bool> = BTreeMap::new();
        for kind in ROUTE_POLICY_KINDS.into_iter().filter(|kind| any_exists(view, *kind)) {
            let own: Vec<ObjectKey> = policies_on(view, kind, &self.route).map(|own| own.policy).collect();
            if own.is_empty() {
                continue;
            }
            let merges = own.iter().any(|policy| has_merge_type(view, policy));
            for attachment in view.get(&Attachments { route: self.route.clone() }).iter() {
                for name in attachment.listeners.iter().flatten() {
                    // The first is the policy in effect on the listener. A route can merge only into that one.
                    let wider = listener_policies(view, kind, attachment.parent.key(), name);
                    for (index, wider) in
                        wider.iter().enumerate().filter(|(_, wider)| !own.contains(&wider.policy))
                    {
                        // A route that merges on any listener does not count as replacing.
                        *relations.entry((attachment.parent.key().clone(), wider.clone())).or_default() |=
                            merges && index == 0;
                    }
                }
            }
        }
        let relations = relations.into_iter().map(|((owner, wider), merges)| (owner, (wider, merges)));
        RouteRelations { route: self.route.clone(), relations: relations.collect() }
    }
}

/// The routes of a Gateway's or ListenerSet's own listeners that have policies, by their relation to wider ones.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OverridingRoutes {
    owner: ObjectKey,
}

impl Aggregate for OverridingRoutes {
    type Part = RelationsOf;
    type Combined = BTreeMap<Relation, SharedMap<ObjectKey, ()>>;

    fn parents(&self) -> &[ObjectKey] {
        std::slice::from_ref(&self.owner)
    }

    fn kinds(engine: &Engine) -> Vec<Kind> {
        engine.capabilities.route_kinds.iter().copied().collect()
    }

    fn part(route: ObjectKey) -> RelationsOf {
        RelationsOf { route }
    }

    fn object(part: &RelationsOf) -> &ObjectKey {
        &part.route
    }

    fn replace(
        &self,
        combined: &mut Self::Combined,
        old: Option<&RouteRelations>,
        new: Option<&RouteRelations>,
    ) {
        for (contribution, is_present) in [(old, false), (new, true)] {
            let Some(RouteRelations { route, relations }) = contribution else { continue };
            for (_, relation) in relations.iter().filter(|(owner, _)| *owner == self.owner) {
                let routes = combined.entry(relation.clone()).or_default();
                routes.update(route.clone(), |_| is_present.then_some(()));
            }
        }
        combined.retain(|_, routes| !routes.is_empty());
    }
}
