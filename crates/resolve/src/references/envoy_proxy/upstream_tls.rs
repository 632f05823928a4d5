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

/// Returns the defaults for backend TLS. Returns `None` if the EnvoyProxy sets no option, or sets one that
/// [`findings`] rejects.
pub(super) fn defaults(spec: &EnvoyProxySpec, engine: &Capabilities) -> Option<Arc<BackendTlsDefaults>> {
    let tls = spec.backend_tls.as_ref()?;
    let configured = of_backend::from_envoy_proxy(tls);
    let alpn = tls.alpn_protocols.as_deref().map(|listed| {
        let (supported, _unsupported) = of_backend::protocols(listed);
        supported
    });
    let options = parse_for_backends(&configured, engine).ok()?.options;

    if configured.is_empty() && alpn.is_none() {
        return None;
    }
    Some(Arc::new(BackendTlsDefaults { options, alpn }))
}

/// Reports invalid values, and those that the engine does not support.
pub(super) fn findings(spec: &EnvoyProxySpec, engine: &Capabilities) -> Vec<Finding> {
    let Some(tls) = &spec.backend_tls else { return Vec::new() };
    let base_path = FieldPath::of("spec").field("backendTLS");
    let path_of_option = |option: &str| base_path.field(of_backend::field_of(option).unwrap_or_default());
    let mut findings: Vec<Finding> = match parse_for_backends(&of_backend::from_envoy_proxy(tls), engine) {
        Ok(parsed) => parsed
            .dropped
            .iter()
            .map(|option| ignored_value_warning(path_of_option(&option.key), &option.value))
            .collect(),
        Err(errors) => errors
            .iter()
            .map(|OptionError { key, why }| invalid_value_error(path_of_option(key), why))
            .collect(),
    };

    if let Some(listed) = &tls.alpn_protocols {
        findings.extend(alpn_finding(listed, base_path.field("alpnProtocols"), engine));
    }
    findings
}

/// Reports ALPN protocols that are not supported, or an empty list if the engine cannot leave ALPN out.
fn alpn_finding(listed: &[Arc<str>], path: FieldPath, engine: &Capabilities) -> Option<Finding> {
    let (supported, unsupported) = of_backend::protocols(listed);
    if unsupported.is_empty() {
        if supported.is_empty() && !engine.omits_alpn {
            return Some(Finding::from_cause(&ALPN_CANNOT_BE_DISABLED, path));
        }
        return None;
    }

    let unsupported = unsupported.join(", ");
    if supported.is_empty() {
        return Some(invalid_value_error(
            path,
            &format!("none of these protocols is supported: {unsupported}"),
        ));
    }
    Some(ignored_value_warning(path, &unsupported))
}

/// A warning that `value` is ignored.
fn ignored_value_warning(path: FieldPath, value: &str) -> Finding {
    let message = format!("{path}: ignored, because the engine does not support it: {value}");
    Finding::new(&TLS_OPTION_IGNORED, path, message)
}

/// An error that makes the EnvoyProxy invalid.
fn invalid_value_error(path: FieldPath, why: &str) -> Finding {
    let message = format!("{path}: {why}");
    Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message)
}
