//! `backendTLS`: what is offered to backends that have TLS, where nothing nearer says it.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_model::BackendTlsDefaults;

use crate::causes::{BACKEND_ALPN_ALWAYS, LISTENER_OPTION_DROPPED, PROXY_VALUE};
use crate::engine::Capabilities;
use crate::finding::Finding;
use crate::tls_options::{OptionFault, of_backend, parse_for_backends};

/// The defaults of the Gateways that an EnvoyProxy governs; none if it sets no option, or is rejected by [`findings`].
pub(super) fn defaults(spec: &EnvoyProxySpec, engine: &Capabilities) -> Option<Arc<BackendTlsDefaults>> {
    let tls = spec.backend_tls.as_ref()?;
    let written = of_backend::of_proxy(tls);
    let alpn = tls.alpn_protocols.as_deref().map(|listed| of_backend::protocols(listed).0);
    let options = parse_for_backends(&written, engine).ok()?.options;
    (!written.is_empty() || alpn.is_some()).then(|| Arc::new(BackendTlsDefaults { options, alpn }))
}

/// What is wrong with it, and what the engine lacks.
pub(super) fn findings(spec: &EnvoyProxySpec, engine: &Capabilities) -> Vec<Finding> {
    let Some(tls) = &spec.backend_tls else { return Vec::new() };
    let place = FieldPath::of("spec").field("backendTLS");
    let at = |option: &str| place.field(of_backend::field_of(option).unwrap_or_default());
    let dropped = |path: FieldPath, what: &str| {
        let message = format!("{path}: left out, since the engine lacks it: {what}");
        Finding::new(&LISTENER_OPTION_DROPPED, path, message)
    };
    let wrong = |path: FieldPath, why: &str| {
        let message = format!("{path}: {why}");
        Finding::new(&PROXY_VALUE, path, message)
    };
    let mut findings: Vec<Finding> = match parse_for_backends(&of_backend::of_proxy(tls), engine) {
        Ok(read) => read.dropped.iter().map(|one| dropped(at(&one.key), &one.value)).collect(),
        Err(faults) => faults.iter().map(|OptionFault { key, why }| wrong(at(key), why)).collect(),
    };
    let Some(listed) = &tls.alpn_protocols else { return findings };
    let (spoken, others) = of_backend::protocols(listed);
    let path = place.field("alpnProtocols");
    match (others.is_empty(), spoken.is_empty()) {
        (true, true) if !engine.omits_alpn => findings.push(Finding::plain(&BACKEND_ALPN_ALWAYS, path)),
        (true, _) => {}
        (false, true) => findings.push(wrong(path, &format!("nothing of {} is spoken", others.join(", ")))),
        (false, false) => findings.push(dropped(path, &others.join(", "))),
    }
    findings
}
