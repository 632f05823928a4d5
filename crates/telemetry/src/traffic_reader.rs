//! A handle to a proxy's traffic counts. It hides the proxy behind a closure, so that code which displays the counts
//! need not depend on the proxy's crate.

use std::fmt;
use std::sync::Arc;

use crate::Traffic;

/// Reads the traffic of a proxy in this process.
#[derive(Clone)]
pub struct TrafficReader(Arc<dyn Fn() -> Vec<Traffic> + Send + Sync>);

impl TrafficReader {
    /// A reader that calls `read`, which must not keep the proxy alive.
    pub fn new(read: impl Fn() -> Vec<Traffic> + Send + Sync + 'static) -> Self {
        Self(Arc::new(read))
    }

    /// The counts of each Gateway, route and backend that has had a request, in the order of their keys. Empty once the
    /// proxy has stopped.
    #[must_use]
    pub fn read(&self) -> Vec<Traffic> {
        self.0()
    }
}

impl fmt::Debug for TrafficReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TrafficReader").finish_non_exhaustive()
    }
}
