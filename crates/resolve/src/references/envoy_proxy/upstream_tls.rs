//! An EnvoyProxy's `backendTLS`: default TLS settings for backends, which a policy or Backend can override. Its
//! fields are converted to the key-value form of a BackendTLSPolicy's `options`, so that one parser reads both.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_model::BackendTlsDefaults;

use crate::base::causes::{ALPN_CANNOT_BE_DISABLED, INVALID_ENVOY_PROXY_VALUE, TLS_OPTION_IGNORED};
use crate::base::engine::Capabilities;
use crate::base::finding::Finding;
use crate::base::tls_options::{OptionError, of_backend, parse_for_backends};

/// The backend TLS defaults. `None` if the EnvoyProxy sets no option, or [`findings`] rejects it.
pub(super) fn defaults(spec: &EnvoyProxySpec, engine: &Capabilities) -> Option<Arc<BackendTlsDefaults>> {
    let tls = spec.backend_tls.as_ref()?;
    let configured = of_backend::from_envoy_proxy(tls);
    // `protocols` splits the list into supported and unsupported ALPN names.
    let alpn = tls.alpn_protocols.as_deref().map(|listed| of_backend::protocols(listed).0);
    let options = parse_for_backends(&configured, engine).ok()?.options;
    (!configured.is_empty() || alpn.is_some()).then(|| Arc::new(BackendTlsDefaults { options, alpn }))
}

/// Reports invalid values, and those that the engine does not support.
pub(super) fn findings(spec: &EnvoyProxySpec, engine: &Capabilities) -> Vec<Finding> {
    let Some(tls) = &spec.backend_tls else { return Vec::new() };
    let base_path = FieldPath::of("spec").field("backendTLS");
    let path_of_option = |option: &str| base_path.field(of_backend::field_of(option).unwrap_or_default());
    let dropped = |path: FieldPath, what: &str| {
        let message = format!("{path}: ignored, because the engine does not support it: {what}");
        Finding::new(&TLS_OPTION_IGNORED, path, message)
    };
    let invalid = |path: FieldPath, why: &str| {
        let message = format!("{path}: {why}");
        Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message)
    };
    let mut findings: Vec<Finding> = match parse_for_backends(&of_backend::from_envoy_proxy(tls), engine) {
        Ok(parsed) => {
            parsed.dropped.iter().map(|option| dropped(path_of_option(&option.key), &option.value)).collect()
        }
        Err(errors) => {
            errors.iter().map(|OptionError { key, why }| invalid(path_of_option(key), why)).collect()
        }
    };
    let Some(listed) = &tls.alpn_protocols else { return findings };
    let (supported, unsupported) = of_backend::protocols(listed);
    let path = base_path.field("alpnProtocols");
    match (unsupported.is_empty(), supported.is_empty()) {
        (true, true) if !engine.omits_alpn => {
            findings.push(Finding::from_cause(&ALPN_CANNOT_BE_DISABLED, path));
        }
        (true, _) => {}
        (false, true) => findings.push(invalid(
            path,
            &format!("none of these protocols is supported: {}", unsupported.join(", ")),
        )),
        (false, false) => findings.push(dropped(path, &unsupported.join(", "))),
    }
    findings
}
