//! Builds the filter for external authorization. For each request, it sends a *check request* to an authorization service,
//! whose response decides whether the request may go on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_model::{AuthProtocol, ExtAuthOptions, ExternalAuth, Filter, HeaderName};

use crate::base::validator::Validator;
use crate::references::backends::ServiceCluster;

/// Envoy Gateway's defaults.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_STATUS_ON_ERROR: u16 = 403;

/// What a check request carries.
pub(crate) struct CheckRequest {
    pub(crate) protocol: AuthProtocol,
    pub(crate) headers: Vec<HeaderName>,
    /// How many bytes of the client's body are sent at most. With 0, the body is not sent.
    pub(crate) body_limit: u32,
}

pub(crate) fn filter(service: ServiceCluster, request: CheckRequest, options: ExtAuthOptions) -> Filter {
    Filter::Auth(ExternalAuth {
        origin: service.origin,
        port: service.port,
        cluster: service.cluster,
        protocol: request.protocol,
        request_headers: request.headers,
        body_limit: request.body_limit,
        options: Some(Arc::new(options)),
    })
}

/// The default options. With them, a request is denied if the service cannot be reached, and a check is not retried.
pub(crate) fn default_options(service: &ServiceCluster) -> ExtAuthOptions {
    ExtAuthOptions {
        timeout: DEFAULT_TIMEOUT,
        fail_open: false,
        status_on_error: DEFAULT_STATUS_ON_ERROR,
        recompute_route: false,
        path_override: None,
        authority: Arc::clone(&service.authority),
        context_extensions: BTreeMap::new(),
        route_metadata: None,
        pack_as_bytes: false,
        retry: None,
    }
}

/// Returns the time limit of a check. A configured zero is reported and replaced by the default.
pub(crate) fn timeout(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    written: Option<Duration>,
) -> Duration {
    if written == Some(Duration::ZERO) {
        validator.ignored(path, "a check needs a time limit, so it has the default of 10s");
        return DEFAULT_TIMEOUT;
    }
    written.unwrap_or(DEFAULT_TIMEOUT)
}

/// Validates a path, possibly with a query, that is sent to the service as written. Returns `None` if it is absent or
/// empty, or after reporting that it is invalid.
pub(crate) fn request_target(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    text: Option<&Arc<str>>,
) -> Option<Arc<str>> {
    let text = text.filter(|text| !text.is_empty())?;
    if !text.starts_with('/') || !text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#') {
        return validator
            .invalid(path, "it must start with /, and have only printable ASCII other than spaces and #");
    }
    Some(Arc::clone(text))
}
