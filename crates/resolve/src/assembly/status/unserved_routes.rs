//! Routes that are attached to listeners which are not served.
//!
//! Such a route stays `Accepted=True` and counts in `attachedRoutes` (docs/reference/semantics.md §2),
//! so the condition's message must say that it is not served.

use portcullis_api::FieldPath;

use super::unserved_listeners::{UnservedListener, UnservedListeners};
use crate::attachment::route_attachment::Attachment;
use crate::base::causes::{Cause, ROUTE_NOT_SERVED, ROUTE_PARTLY_SERVED};
use crate::base::finding::Finding;
use crate::base::view::View;

/// The most listeners that a message names.
const MAX_NAMED_LISTENERS: usize = 3;

/// Describes the unserved listeners of one parent of a route.
pub(super) struct UnservedRoute {
    cause: &'static Cause,
    message: String,
    /// Whether the engine has already logged why each of these listeners is not served. The route then gets no
    /// diagnostic, which would only repeat that in the log once for every route.
    is_logged_by_engine: bool,
}

/// Describes the listeners of one attachment that are not served. `None` if the route is not attached, or if all its
/// listeners there are served.
pub(super) fn resolve(view: &View<'_>, attachment: &Attachment) -> Option<UnservedRoute> {
    let attached = attachment.listeners.as_ref().ok()?;
    let all_unserved = view.get(&UnservedListeners { owner: attachment.parent.key().clone() });
    let unserved: Vec<&UnservedListener> =
        all_unserved.iter().filter(|entry| attached.contains(&entry.listener)).collect();
    if unserved.is_empty() {
        return None;
    }

    let mut reasons: Vec<String> = unserved
        .iter()
        .take(MAX_NAMED_LISTENERS)
        .map(|entry| format!("listener {}: {}", entry.listener, entry.why))
        .collect();
    if unserved.len() > MAX_NAMED_LISTENERS {
        reasons.push(format!("and {} more", unserved.len() - MAX_NAMED_LISTENERS));
    }

    // `extent` begins the sentence "… the route through KIND NAMESPACE/NAME (REASONS)".
    let (cause, extent) = if unserved.len() == attached.len() {
        (&ROUTE_NOT_SERVED, "nothing serves")
    } else {
        (&ROUTE_PARTLY_SERVED, "only some listeners serve")
    };
    let parent = attachment.parent.key();
    let reasons = reasons.join("; ");
    let message = format!(
        "{extent} the route through {} {}/{} ({reasons})",
        parent.kind, parent.namespace, parent.name
    );
    let is_logged_by_engine = unserved.iter().all(|entry| entry.is_logged_by_engine);
    Some(UnservedRoute { cause, message, is_logged_by_engine })
}

impl UnservedRoute {
    /// The message of `Accepted=True`.
    pub(super) fn accepted_message(&self) -> String {
        format!("the route is accepted, but {}", self.message)
    }

    /// The finding at the route's `parentRef`. `None` if the engine has already logged every cause.
    pub(super) fn finding(&self, path: FieldPath) -> Option<Finding> {
        if self.is_logged_by_engine {
            return None;
        }
        Some(Finding::new(self.cause, path, self.message.as_str()))
    }
}
