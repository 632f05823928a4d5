//! Forward authentication, as by nginx's `auth_request`.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, HeaderName, ProxyHeaders, Template};

/// Authorizes each request by sending the client's headers to a URL, in a *check request*. If the service responds with
/// any 2xx, the request is allowed. 401 and 403 deny it. For any other response, the client gets 500.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ForwardAuth {
    /// The service.
    pub cluster: ClusterKey,
    /// The Host of the check request.
    pub authority: Arc<str>,
    /// The method of the check request.
    pub method: Arc<str>,
    /// The path and query of the check request.
    pub target: Template,
    /// The headers that are set on the check request, in place of the client's headers with these names.
    pub headers: ProxyHeaders,
    /// The headers of the service's response that the backend gets. The client's headers with these names are removed.
    pub response_headers: Vec<HeaderName>,
    /// The nginx variables that are set from the service's response, each with the header that supplies its value.
    #[serde(default)]
    pub variables: Vec<(Arc<str>, HeaderName)>,
    /// The URL to which the client is redirected if the service responds with 401.
    pub sign_in: Option<Template>,
}

impl ForwardAuth {
    /// How long the service may take, including connecting. It is nginx's default `proxy_read_timeout`.
    pub const TIMEOUT: Duration = Duration::from_secs(60);
}
