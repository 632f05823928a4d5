//! The status and diagnostics of a Backend.

use portcullis_api::backend::{AppProtocol, Backend, BackendStatus, BackendType};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::EndpointAddress;

use crate::attachment::policy_attachment::is_backend_used;
use crate::base::causes::{
    BACKEND_ADDRESS_BLOCKED, BACKEND_ENDPOINT_IGNORED, BACKEND_LOOPBACK, BACKEND_NOT_FOUND,
    BACKEND_TLS_INVALID, BACKEND_WSS_NO_EFFECT, DYNAMIC_RESOLVER_UNRESTRICTED,
};
use crate::base::finding::{Conditions, Finding, condition, messages};
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::backend_addresses::address;
use crate::references::backend_tls::{BackendTls, InlineTlsOf};
use crate::references::backends::{
    describe_address, has_only_blocked_addresses, is_address_allowed, service_error,
};

/// The status and diagnostics of a Backend. We write a status only while one of our Gateways uses the Backend. That
/// status has no separate entry for each controller, so writing it for any other Backend could overwrite another
/// controller's.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(backend) = view.backend(key) else { return Outcome::default() };
    let spec = FieldPath::of("spec");
    let mut findings = Vec::new();

    if backend.spec.backend_type == BackendType::DynamicResolver {
        findings.push(Finding::from_cause(&DYNAMIC_RESOLVER_UNRESTRICTED, spec.field("type")));
    }
    findings.extend(endpoint_findings(view, &backend, &spec.field("endpoints")));
    if let Some(error) = service_error(view, key, &backend) {
        findings.push(Finding::new(&BACKEND_NOT_FOUND, spec.field("kubernetesService"), error.message));
    }

    let protocols = &backend.spec.app_protocols;
    let has_wss_among_others = protocols.contains(&AppProtocol::Wss)
        && protocols.iter().any(|protocol| *protocol != AppProtocol::Wss);

    // `wss` in a list with other protocols does not turn on TLS by itself.
    if has_wss_among_others && view.get(&BackendTls { backend: key.clone(), port: None }).is_none() {
        findings.push(Finding::from_cause(&BACKEND_WSS_NO_EFFECT, spec.field("appProtocols")));
    }
    if let Some(inline_tls) = &*view.get(&InlineTlsOf { backend: key.clone() }) {
        findings.extend(inline_tls.findings.iter().cloned());
    }

    let status = is_backend_used(view, key).then(|| Status::Backend(status(view, &backend, &findings)));
    Outcome::new(key, status, &findings)
}

/// A Backend is accepted unless its TLS settings or its Service cannot be used, or all of its addresses are blocked.
fn status(view: &View<'_>, backend: &Backend, findings: &[Finding]) -> BackendStatus {
    let are_all_blocked = has_only_blocked_addresses(view, backend);
    let fatal = findings.iter().filter(|finding| {
        finding.cause == &BACKEND_TLS_INVALID
            || finding.cause == &BACKEND_NOT_FOUND
            || (are_all_blocked && finding.cause == &BACKEND_ADDRESS_BLOCKED)
    });
    let errors = messages(fatal);

    let mut conditions = Conditions::for_generation(backend.metadata.generation.unwrap_or(1));
    if errors.is_empty() {
        conditions.set_true(condition::ACCEPTED, "Accepted", "the backend is accepted");
    } else {
        conditions.set_false(condition::ACCEPTED, "Invalid", errors);
    }
    BackendStatus { conditions: conditions.finish() }
}

/// A finding for each endpoint whose address is blocked, loopback or missing.
fn endpoint_findings(view: &View<'_>, backend: &Backend, path: &FieldPath) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, endpoint) in backend.spec.endpoints.iter().enumerate() {
        match address(endpoint) {
            Some(address) if !is_address_allowed(view, &address) => {
                let message = format!("backends are not allowed {}", describe_address(&address));
                findings.push(Finding::new(&BACKEND_ADDRESS_BLOCKED, path.index(index), message));
            }
            Some(EndpointAddress::Socket(socket)) if socket.ip().is_loopback() => {
                let message = format!("{socket} is a loopback address");
                findings.push(Finding::new(&BACKEND_LOOPBACK, path.index(index), message));
            }
            Some(_) => {}
            None => findings.push(Finding::from_cause(&BACKEND_ENDPOINT_IGNORED, path.index(index))),
        }
    }
    findings
}
