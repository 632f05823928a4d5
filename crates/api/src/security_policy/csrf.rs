//! Protection against cross-site request forgery (CSRF).

use crate::{http_filter::Fraction, schema::object, security_policy::cors::Origin};

object! {
    /// Requires mutating requests to come from an allowed origin.
    #[derive(Eq)]
    pub struct Csrf {
        /// The origins that are allowed besides the request's own host.
        pub additional_origins as "additionalOrigins": Vec<Origin> [.max_items(16)],
        /// The fraction of requests that are checked but never rejected.
        pub shadow_fraction as "shadowFraction": Option<Fraction>,
    }
}
