//! Forward authentication, as by nginx's `auth_request`.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, HeaderName, ProxyHeaders, Template};

/// Sends the client's headers to a URL. Any 2xx allows the request, 401 and 403 deny it, and all else gives 500.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ForwardAuth {
    /// The service.
    pub cluster: ClusterKey,
    /// The Host of the check request.
    pub authority: Arc<str>,
    /// Its method.
    pub method: Arc<str>,
    /// Its path and query.
    pub target: Template,
    /// Its headers, in place of the client's with these names.
    pub headers: ProxyHeaders,
    /// The headers of the service's response that the backend gets. The client's own are removed.
    pub response_headers: Vec<HeaderName>,
    /// The variables that are set to headers of the service's response.
    #[serde(default)]
    pub variables: Vec<(Arc<str>, HeaderName)>,
    /// Where a 401 redirects the client to.
    pub sign_in: Option<Template>,
}

impl ForwardAuth {
    /// How long the service may take, including connecting. It is nginx's default `proxy_read_timeout`.
    pub const TIMEOUT: Duration = Duration::from_secs(60);
}
