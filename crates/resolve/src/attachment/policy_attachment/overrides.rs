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

    /// Adds `count` targets. `first_targets` need only yield the first few, since no more than `MAX_LISTED` are kept.
    pub(super) fn add(&mut self, first_targets: impl IntoIterator<Item = Target>, count: usize) {
        let room = Self::MAX_LISTED.saturating_sub(self.listed.len());
        self.listed.extend(first_targets.into_iter().take(room));
        self.count += count;
    }

    fn add_routes(&mut self, routes: &RouteSet) {
        self.add(routes.keys().map(|route| Target::new(route.clone(), None)), routes.len());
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

/// The more specific targets that have policies of their own, which either replace the wider policy or merge with it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Overrides {
    pub(super) replacing: TargetList,
    pub(super) merging: TargetList,
}

impl Overrides {
    /// The targets whose policies override `wider`. For a whole Gateway, these include those in its ListenerSets.
    pub(super) fn find(view: &View<'_>, wider: &AttachedPolicy) -> Overrides {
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

/// Query: what overrides the policy `wider` within one object: policies on the object, on its sections, and on the routes
/// of its listeners. `object` is the policy's target, or a ListenerSet of that target.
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
        let is_listener_set_of_target = *object != wider.target.object;
        if is_listener_set_of_target
            && !matches!(*view.get(&SetAttachmentOf { set: object.clone() }), SetAttachment::Attached(_))
        {
            return overrides;
        }

        if wider.target.section.is_none() {
            for other in policies_on(view, wider.policy.kind, object) {
                if other.policy != wider.policy {
                    overrides.replacing.add([other.target], 1);
                }
            }
        }

        if !object.kind.is_route() && ROUTE_POLICY_KINDS.contains(&wider.policy.kind) {
            let routes = view.get(&AggregateOf(OverridingRoutes { owner: object.clone() }));
            if let Some(replacing) =
                routes.combined.get(&PolicyRelation { wider: wider.clone(), merges: false })
            {
                overrides.replacing.add_routes(replacing);
            }
            if let Some(merging) = routes.combined.get(&PolicyRelation { wider: wider.clone(), merges: true })
            {
                overrides.merging.add_routes(merging);
            }
        }
        overrides
    }
}

/// The winning policies of a kind on an object and on each of its sections.
fn policies_on(view: &View<'_>, kind: Kind, object: &ObjectKey) -> impl Iterator<Item = AttachedPolicy> {
    let sections = view.object(object).map_or_default(sections);
    // `None` stands for the whole object, and also for a rule without a name, which no policy can target.
    let named_sections = sections.into_iter().filter(Option::is_some);
    std::iter::once(None).chain(named_sections).filter_map(move |section| {
        let target = Target::new(object.clone(), section);
        let policy = winner(view, kind, target.clone())?;
        Some(AttachedPolicy { policy, target })
    })
}

/// How a route's policy relates to a wider one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PolicyRelation {
    /// The policy of one of the route's listeners.
    wider: AttachedPolicy,
    /// Whether the route's policy is merged into `wider`. Otherwise it replaces `wider`.
    merges: bool,
}

type RouteSet = SharedMap<ObjectKey, ()>;

/// Query: how a route's own policies relate to those of its listeners.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RelationsOf {
    route: ObjectKey,
}

#[derive(Debug, PartialEq, Eq)]
struct RouteRelations {
    route: ObjectKey,
    /// The relations, each with the Gateway or ListenerSet that has the listener.
    relations: Vec<(ObjectKey, PolicyRelation)>,
}

impl RouteRelations {
    /// The relations to the policies of one Gateway's or ListenerSet's listeners.
    fn on_listeners_of(&self, owner: &ObjectKey) -> impl Iterator<Item = &PolicyRelation> {
        self.relations
            .iter()
            .filter(move |(listener_owner, _)| listener_owner == owner)
            .map(|(_, relation)| relation)
    }
}

impl Query for RelationsOf {
    type Value = RouteRelations;

    fn compute(&self, view: &View<'_>) -> RouteRelations {
        // For each listener owner and listener policy: whether the route merges into that policy.
        let mut relations: BTreeMap<(ObjectKey, AttachedPolicy), bool> = BTreeMap::new();
        for kind in ROUTE_POLICY_KINDS.into_iter().filter(|kind| any_exists(view, *kind)) {
            let route_policies: Vec<ObjectKey> =
                policies_on(view, kind, &self.route).map(|attached| attached.policy).collect();
            if route_policies.is_empty() {
                continue;
            }
            let merges = route_policies.iter().any(|policy| has_merge_type(view, policy));

            for attachment in view.get(&Attachments { route: self.route.clone() }).iter() {
                let Ok(listener_names) = &attachment.listeners else { continue };
                let owner = attachment.parent.key();
                for name in listener_names {
                    for (index, wider) in listener_policies(view, kind, owner, name).iter().enumerate() {
                        if route_policies.contains(&wider.policy) {
                            continue;
                        }
                        // The first is the policy in effect on the listener. A route can merge only into that one.
                        let merges_here = merges && index == 0;
                        // A route that merges on any listener does not count as replacing.
                        *relations.entry((owner.clone(), wider.clone())).or_default() |= merges_here;
                    }
                }
            }
        }

        let relations =
            relations.into_iter().map(|((owner, wider), merges)| (owner, PolicyRelation { wider, merges }));
        RouteRelations { route: self.route.clone(), relations: relations.collect() }
    }
}

/// An index of the routes with policies of their own on a Gateway's or ListenerSet's listeners, by the wider policy that
/// they replace or merge with. As an `Aggregate`, it is updated in place when one route changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OverridingRoutes {
    owner: ObjectKey,
}

impl Aggregate for OverridingRoutes {
    type Part = RelationsOf;
    type Combined = BTreeMap<PolicyRelation, RouteSet>;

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
        if let Some(old) = old {
            // `None` removes the route from the set, and `Some(())` below adds it.
            for relation in old.on_listeners_of(&self.owner) {
                combined.entry(relation.clone()).or_default().update(old.route.clone(), |_| None);
            }
        }
        if let Some(new) = new {
            for relation in new.on_listeners_of(&self.owner) {
                combined.entry(relation.clone()).or_default().update(new.route.clone(), |_| Some(()));
            }
        }
        combined.retain(|_, routes| !routes.is_empty());
    }
}
