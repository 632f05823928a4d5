//! ListenerSets: whether they attach to their Gateway, and their precedence.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};

use super::decisions::IsServed;
use crate::attachment::gateways::{AllowedSets, ManagedGateway, parent_of};
use crate::attachment::host_owners::has_host_owners;
use crate::attachment::listeners::DeclaredListeners;
use crate::base::age::CreationOrder;
use crate::base::memo::Query;
use crate::base::view::View;

/// Whether a ListenerSet is attached to its Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SetAttachment {
    /// Its parent is missing, of another kind or managed by another controller. It gets no status.
    NoParent,
    /// The Gateway's `allowedListeners` excludes it.
    NotAllowed(ObjectKey),
    /// Its Gateway is not accepted.
    ParentNotAccepted(ObjectKey),
    /// Its listeners are merged into this Gateway's.
    Attached(ObjectKey),
}

/// Query: decides whether a ListenerSet is attached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SetAttachmentOf {
    pub(crate) set: ObjectKey,
}

impl Query for SetAttachmentOf {
    type Value = SetAttachment;

    /// Source: GEP-1713, `Gateway.spec.allowedListeners`.
    fn compute(&self, view: &View<'_>) -> SetAttachment {
        let Some(gateway) = parent_of(view, &self.set) else { return SetAttachment::NoParent };
        if view.get(&ManagedGateway { key: gateway.clone() }).is_none() {
            return SetAttachment::NoParent;
        }
        if !view.get(&AllowedSets { gateway: gateway.clone() }).admits(view, &self.set.namespace) {
            SetAttachment::NotAllowed(gateway)
        } else if *view.get(&IsServed { gateway: gateway.clone() }) {
            SetAttachment::Attached(gateway)
        } else {
            SetAttachment::ParentNotAccepted(gateway)
        }
    }
}

/// What decides precedence before age does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    Gateway,
    /// Otherwise an older set could close the host, by holding its port with another protocol or other settings.
    SetWithListedHost,
    Set,
}

/// The precedence of an object's listeners: all Gateways before all ListenerSets, among those the ones that serve a
/// host with owners, then oldest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) tier: Tier,
    pub(crate) creation_order: CreationOrder,
    pub(crate) gateway: ObjectKey,
}

/// Query: the rank of a Gateway that is served, or of a ListenerSet that is attached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RankOf {
    pub(crate) owner: ObjectKey,
}

impl Query for RankOf {
    type Value = Option<Arc<Rank>>;

    fn compute(&self, view: &View<'_>) -> Option<Arc<Rank>> {
        let owner = || self.owner.clone();
        if self.owner.kind == Kind::Gateway {
            let creation_order =
                view.get(&ManagedGateway { key: owner() }).as_ref().as_ref()?.creation_order.clone();
            let rank = Rank { tier: Tier::Gateway, creation_order, gateway: owner() };
            return view.get(&IsServed { gateway: owner() }).then(|| Arc::new(rank));
        }
        let SetAttachment::Attached(gateway) =
            SetAttachment::clone(&view.get(&SetAttachmentOf { set: owner() }))
        else {
            return None;
        };
        let creation_order = CreationOrder::new(&self.owner, &view.listener_set(&self.owner)?.metadata);
        let serves_listed_host = has_host_owners(view, &gateway)
            && view.get(&DeclaredListeners { owner: owner() }).iter().any(|one| one.serves_listed_host);
        let tier = if serves_listed_host { Tier::SetWithListedHost } else { Tier::Set };
        Some(Arc::new(Rank { tier, creation_order, gateway }))
    }
}
