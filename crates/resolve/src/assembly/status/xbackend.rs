//! The status and diagnostics of an XBackend.

use portcullis_api::{FieldPath, ObjectKey};

use crate::attachment::policy_attachment::{is_backend_used, xbackend_status};
use crate::base::causes::XBACKEND_NO_SERVICE;
use crate::base::engine::Source;
use crate::base::finding::{Conditions, Finding, condition, messages};
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::backend_tls::XBackendTlsOf;
use crate::references::backends::{ResolvedXBackend, XBackendOf};

/// The status of an XBackend, with an entry for each managed Gateway that uses it.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let resolved = view.get(&XBackendOf { key: key.clone() });
    let (Some(backend), Some(resolved)) = (view.xbackend(key), resolved.as_ref()) else {
        return Outcome::default();
    };
    let tls = view.get(&XBackendTlsOf { backend: key.clone() });
    let mut conditions = Conditions::for_generation(backend.metadata.generation.unwrap_or(1));

    let errors: Vec<&Finding> = resolved.error().into_iter().chain(&tls.errors).collect();
    if errors.is_empty() {
        conditions.set_true(condition::ACCEPTED, "Accepted", "the backend is accepted");
    } else {
        conditions.set_false(condition::ACCEPTED, "Invalid", messages(errors.iter().copied()));
    }

    let resolved_message = "all references are resolved";
    let unresolved: Vec<Finding> =
        tls.unresolved.iter().cloned().chain(pending_service_finding(view, key, resolved)).collect();
    conditions.set_true_unless(condition::RESOLVED_REFS, "ResolvedRefs", resolved_message, &unresolved);

    let findings: Vec<Finding> =
        errors.into_iter().chain(&unresolved).chain(&resolved.notes).cloned().collect();
    Outcome::new(key, Some(Status::Policy(xbackend_status(view, key, &conditions.finish()))), &findings)
}

/// For an XBackend with an `endpointSelector`, the controller creates a Service. This is the finding while that Service
/// is missing. Normally it is missing only briefly, unless the API server refuses it. No Service is expected when
/// objects come from files, or while no route uses the XBackend.
fn pending_service_finding(view: &View<'_>, key: &ObjectKey, resolved: &ResolvedXBackend) -> Option<Finding> {
    if !resolved.is_pending() || view.engine().source == Source::Files || !is_backend_used(view, key) {
        return None;
    }
    let path = FieldPath::of("spec").field("endpointSelector");
    Some(Finding::new(&XBACKEND_NO_SERVICE, path, "the controller has not created its Service yet"))
}
