//! ListenerSets: whether they attach to their Gateway, and their precedence.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};

use super::decisions::IsServed;
use crate::attachment::gateways::{AllowedListenerSets, ManagedGateway, parent_of};
use crate::attachment::host_owners::has_host_owners;
use crate::attachment::listeners::DeclaredListeners;
use crate::base::age::CreationOrder;
use crate::base::memo::Query;
use crate::base::view::View;

/// Whether a ListenerSet is attached to its Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SetAttachment {
    /// The set's parent is missing, of another kind or managed by another controller. The set gets no status.
    NoParent,
    /// The Gateway's `allowedListeners` excludes the set.
    NotAllowed(ObjectKey),
    /// The set's Gateway is not served: its settings are invalid, or it has no accepted listener of its own (`IsServed`).
    ParentNotAccepted(ObjectKey),
    /// The set's listeners are merged into this Gateway's.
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

        if !view.get(&AllowedListenerSets { gateway: gateway.clone() }).admits(view, &self.set.namespace) {
            SetAttachment::NotAllowed(gateway)
        } else if *view.get(&IsServed { gateway: gateway.clone() }) {
            SetAttachment::Attached(gateway)
        } else {
            SetAttachment::ParentNotAccepted(gateway)
        }
    }
}

/// The first criterion of precedence, before age. Earlier variants win.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    Gateway,
    /// A set with a listener for a hostname that the Gateway reserves for the set's namespace. It comes before other sets.
    /// Otherwise an older set of another namespace could block that hostname, by holding the port with a conflicting
    /// protocol or other settings.
    SetWithListedHost,
    Set,
}

/// The precedence of a Gateway's or ListenerSet's listeners in a conflict. The smaller rank wins: first by tier, and then
/// the older object.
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
        if self.owner.kind == Kind::Gateway {
            gateway_rank(view, &self.owner).map(Arc::new)
        } else {
            set_rank(view, &self.owner).map(Arc::new)
        }
    }
}

/// The rank of a Gateway. `None` unless it is served.
fn gateway_rank(view: &View<'_>, gateway: &ObjectKey) -> Option<Rank> {
    let info = view.get(&ManagedGateway { key: gateway.clone() });
    let creation_order = Option::as_ref(&info)?.creation_order.clone();
    if !*view.get(&IsServed { gateway: gateway.clone() }) {
        return None;
    }
    Some(Rank { tier: Tier::Gateway, creation_order, gateway: gateway.clone() })
}

/// The rank of a ListenerSet. `None` unless it is attached.
fn set_rank(view: &View<'_>, set: &ObjectKey) -> Option<Rank> {
    let attachment = view.get(&SetAttachmentOf { set: set.clone() });
    let SetAttachment::Attached(gateway) = &*attachment else { return None };
    let creation_order = CreationOrder::new(set, &view.listener_set(set)?.metadata);

    let serves_listed_host = has_host_owners(view, gateway)
        && view
            .get(&DeclaredListeners { owner: set.clone() })
            .iter()
            .any(|listener| listener.serves_listed_host);
    let tier = if serves_listed_host { Tier::SetWithListedHost } else { Tier::Set };
    Some(Rank { tier, creation_order, gateway: gateway.clone() })
}
