//! Routes that are in the manifests, but do not serve a host: their listener is not served, or the host is reserved for
//! other namespaces. A trace cannot match them, and lists them so that the user learns why they did not get the request.

use std::fmt;

use serde::Serialize;

/// A route that is meant for the request's host and port, but does not serve them.
#[derive(Clone, Debug, Serialize)]
pub struct UnservedRoute {
    pub(crate) route: String,
    pub(crate) message: String,
}

impl fmt::Display for UnservedRoute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.route, self.message)
    }
}
