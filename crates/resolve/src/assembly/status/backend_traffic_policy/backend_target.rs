//! Warns when a BackendTrafficPolicy that targets a backend, rather than a route or Gateway, has no effect.

use portcullis_api::{FieldPath, ObjectKey};

use crate::assembly::attached_routes::AttachedRouteOf;
use crate::base::causes::BACKEND_POLICY_NOT_MERGED;
use crate::base::finding::Finding;
use crate::base::origin::origin;
use crate::base::view::View;

/// A warning for the policy on this backend, in two cases: no rule forwards to the backend, or some rule has cluster
/// settings of its own that take precedence over the policy's.
pub(super) fn findings(view: &View<'_>, backend: &ObjectKey) -> Option<Finding> {
    let backend_origin = origin(backend);
    let mut is_used = false;
    // Several routes may override the policy. The message names the one that sorts first, so that it does not depend on
    // the order in which we visit them.
    let mut first_overriding = None;

    let kinds = &view.engine().capabilities.route_kinds;
    for route in kinds.iter().flat_map(|kind| view.referring(*kind, backend)) {
        let attached = view.get(&AttachedRouteOf { route: route.clone() });

        // A route without variants has no policies, not even on its backends.
        let Some(variants) = &attached.variants else { continue };
        for policy_use in
            variants.backend_policies.iter().filter(|policy_use| policy_use.backend == backend_origin)
        {
            is_used = true;
            if policy_use.is_overridden && first_overriding.as_ref().is_none_or(|first| route < *first) {
                first_overriding = Some(route.clone());
            }
        }
    }

    let message = match first_overriding {
        Some(route) => format!("{route} has its own cluster settings for {backend}, which take precedence"),
        None if is_used => return None,
        None => format!("no rule forwards to {backend}; a filter's service takes backendSettings instead"),
    };
    Some(Finding::new(&BACKEND_POLICY_NOT_MERGED, FieldPath::of("spec").field("targetRefs"), message))
}
