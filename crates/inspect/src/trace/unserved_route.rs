//! Routes that are in the manifests, but not in the model of what the proxy serves, because their listener is not
//! served. A trace cannot match them, and lists them so that the user learns why they did not get the request.

use std::fmt;

use serde::Serialize;

/// A route that would be considered for the request, if its listener were served.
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
