//! The listeners and rules that protecting policies close.

use std::sync::Arc;

use portcullis_api::names::SectionName;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{Failure, FailureReason, TlsVersion};

use super::protection::{PROTECTING, Protection, versions};
use super::targets::{Selector, has_section, named, selectors};
use crate::listeners::{Declared, parent_of};
use crate::memo::{Dam, Query};
use crate::view::View;

/// A protecting policy on an object, or on one listener or rule of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Closure {
    /// Names the policy.
    pub(crate) message: Arc<str>,
    policy: Kind,
    section: Option<SectionName>,
    protection: Protection,
}

impl Closure {
    fn new(policy: &ObjectKey, section: Option<SectionName>, protection: Protection) -> Closure {
        let message = format!("{policy} cannot be enforced, so the traffic that it covers is refused").into();
        Closure { message, policy: policy.kind, section, protection }
    }

    /// Whether it closes the listener or rule of this name.
    pub(crate) fn covers(&self, name: Option<&SectionName>) -> bool {
        self.section.is_none() || self.section.as_ref() == name
    }

    /// Whether TLS handshakes must fail, since the policy is about them.
    pub(crate) fn fails_handshakes(&self) -> bool {
        self.protection != Protection::Everything
    }

    /// The response to requests. Proxies of every release know this reason: one that met a new reason would keep
    /// its previous, unprotected rule.
    pub(crate) fn failure(&self) -> Failure {
        Failure { status: 500, reason: FailureReason::FilterUnresolved, message: Arc::clone(&self.message) }
    }

    fn concerns(&self, listener: &Declared) -> bool {
        let floor = listener.tls.as_ref().map(|tls| tls.options.min_version);
        match self.protection {
            Protection::TlsFloor => floor.is_some_and(|floor| floor < TlsVersion::V1_3),
            Protection::ClientCertificates => floor.is_some(),
            Protection::Everything => true,
        }
    }
}

/// What closes a route or some of its rules.
pub(crate) fn of_route(view: &View<'_>, route: &ObjectKey) -> Vec<Closure> {
    of_object(view, route)
}

/// What closes a listener. A policy on a whole Gateway covers its ListenerSets too; one on a listener does not.
pub(crate) fn of_listener(view: &View<'_>, owner: &ObjectKey, listener: &Declared) -> Vec<Closure> {
    let mut closures = of_object(view, owner);
    closures.retain(|closure| closure.covers(Some(&listener.name)));
    if owner.kind == Kind::ListenerSet
        && let Some(gateway) = parent_of(view, owner)
    {
        let inherited = of_object(view, &gateway).into_iter().filter(|closure| closure.covers(None));
        // A ListenerSet's status names none of its Gateway's objects.
        closures.extend(inherited.map(|closure| {
            let message =
                format!("a {} of the Gateway cannot be enforced, so its traffic is refused", closure.policy);
            Closure { message: message.into(), ..closure }
        }));
    }
    closures.retain(|closure| closure.concerns(listener));
    closures
}

fn of_object(view: &View<'_>, target: &ObjectKey) -> Vec<Closure> {
    match *view.get(&AnyProtectingKind) {
        true => view.get(&ClosuresOf { target: target.clone() }).to_vec(),
        false => Vec::new(),
    }
}

/// Whether there is any policy of a kind that can protect. Without one, no route pays for a query of its own.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AnyProtectingKind;

impl Query for AnyProtectingKind {
    type Value = bool;

    fn dam(&self) -> Option<Dam> {
        Some(Dam::ProtectingKinds)
    }

    fn compute(&self, view: &View<'_>) -> bool {
        PROTECTING.into_iter().any(|kind| view.has_any(kind))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ClosuresOf {
    target: ObjectKey,
}

impl Query for ClosuresOf {
    type Value = Vec<Closure>;

    fn compute(&self, view: &View<'_>) -> Vec<Closure> {
        let target = &self.target;
        let Some(object) = view.object(target) else { return Vec::new() };
        let mut closures = Vec::new();
        let kinds = PROTECTING.into_iter().filter(|kind| kind.target_kinds().contains(&target.kind));
        for policy in kinds.flat_map(|kind| view.attached(kind, target)) {
            for version in versions(view, &policy) {
                let Some(protection) = version.protection else { continue };
                for named in named(&policy, version.spec).filter(|named| named.object == *target) {
                    // A section that does not exist may be a typo: the whole target is closed.
                    let section = named.section.filter(|section| has_section(object, section));
                    closures.push(Closure::new(&policy, section, protection));
                }
            }
        }
        let selectors =
            view.get(&SelectorsIn { kind: target.kind, namespace: Arc::clone(&target.namespace) });
        let selecting = selectors.iter().filter(|(selector, _)| selector.selects(view, target));
        closures.extend(
            selecting.map(|(selector, protection)| Closure::new(&selector.policy, None, *protection)),
        );
        closures.sort();
        closures.dedup();
        closures
    }
}

/// The selectors of protecting policies that look for objects of a kind in a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SelectorsIn {
    kind: Kind,
    namespace: Arc<str>,
}

impl Query for SelectorsIn {
    type Value = Vec<(Selector, Protection)>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let mut found = Vec::new();
        for policy in PROTECTING.into_iter().flat_map(|kind| view.selecting(kind, self.kind)) {
            for version in versions(view, &policy) {
                let Some(protection) = version.protection else { continue };
                let here = |selector: &Selector| {
                    selector.kind == self.kind && selector.reaches(view, &self.namespace)
                };
                found.extend(
                    selectors(&policy, version.spec).filter(here).map(|selector| (selector, protection)),
                );
            }
        }
        found
    }
}
