//! ListenerSets: whether they attach to their Gateway, and their precedence.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};

use super::decisions::IsServed;
use crate::attachment::gateways::{AllowedSets, ManagedGateway, parent_of};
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

/// The precedence of an object's listeners: all Gateways before all ListenerSets, then oldest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) is_set: bool,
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
            let rank = Rank { is_set: false, creation_order, gateway: owner() };
            return view.get(&IsServed { gateway: owner() }).then(|| Arc::new(rank));
        }
        let SetAttachment::Attached(gateway) =
            SetAttachment::clone(&view.get(&SetAttachmentOf { set: owner() }))
        else {
            return None;
        };
        let creation_order = CreationOrder::new(&self.owner, &view.listener_set(&self.owner)?.metadata);
        Some(Arc::new(Rank { is_set: true, creation_order, gateway }))
    }
}
