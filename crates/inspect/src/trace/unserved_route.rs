//! Routes that a trace cannot find in the model.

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
