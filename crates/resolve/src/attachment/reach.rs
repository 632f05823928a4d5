//! A route's meaning together with where it attaches.

use std::sync::Arc;

use portcullis_api::ObjectKey;

use super::{Attachment, Attachments};
use crate::memo::Query;
use crate::routes::{Meaning, RouteMeaning, ServedRoute};
use crate::view::View;

/// What both a route's status and its listeners are made from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ReachOf {
    pub(crate) route: ObjectKey,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reach {
    pub(crate) meaning: Arc<Option<RouteMeaning>>,
    pub(crate) attachments: Vec<Attachment>,
}

impl Query for ReachOf {
    type Value = Reach;

    fn compute(&self, view: &View<'_>) -> Reach {
        Reach {
            meaning: view.get(&Meaning { route: self.route.clone() }),
            // Not through the memo: only policies ask for these alone, and a node would cost every route.
            attachments: Attachments { route: self.route.clone() }.compute(view),
        }
    }
}

impl Reach {
    /// Whether the route counts as attached where a listener takes it.
    pub(super) fn is_accepted(&self) -> bool {
        self.meaning.as_ref().as_ref().is_some_and(RouteMeaning::is_accepted)
    }

    /// The route, if a listener takes it. One that is invalid keeps its matches, or they would go to a broader route.
    pub(crate) fn served(&self) -> Option<&ServedRoute> {
        let meaning = self.meaning.as_ref().as_ref()?;
        if let ServedRoute::Http(route) | ServedRoute::Grpc(route) = &meaning.route
            && route.rules.is_empty()
            && !meaning.is_accepted()
        {
            return None;
        }
        self.attachments.iter().any(|attachment| attachment.listeners.is_ok()).then_some(&meaning.route)
    }

    /// The listeners of a parent that serve the route, some of them more than once.
    pub(super) fn listeners(&self, parent: &ObjectKey) -> impl Iterator<Item = &Arc<str>> {
        let attachments = self.served().map_or(&[][..], |_| &self.attachments);
        let here = attachments.iter().filter(move |attachment| attachment.parent == *parent);
        here.flat_map(|attachment| attachment.listeners.iter().flatten())
    }
}
