//! Cross-origin resource sharing (CORS).

use std::sync::Arc;

use crate::{duration::Duration, patterns::POLICY_ORIGIN, schema::object, text::text};

object! {
    /// Which cross-origin requests browsers may make.
    #[derive(Eq)]
    pub struct Cors {
        /// The allowed origins.
        pub allow_origins as "allowOrigins": Vec<Origin>,
        /// Further allowed origins, as regular expressions that match the whole origin.
        pub allow_origin_regexes as "allowOriginRegexes": Vec<Arc<str>> [.lengths(1, 1024)],
        /// The allowed methods; `*` means all.
        pub allow_methods as "allowMethods": Vec<Arc<str>>,
        /// The allowed request headers; `*` means all.
        pub allow_headers as "allowHeaders": Vec<Arc<str>>,
        /// The response headers that scripts may read; `*` means all.
        pub expose_headers as "exposeHeaders": Vec<Arc<str>>,
        /// How long a browser may cache the response to a preflight request.
        pub max_age as "maxAge": Option<Duration>,
        /// Whether requests may carry cookies and other credentials.
        pub allow_credentials as "allowCredentials": Option<bool>,
    }
    patterns |this| this.allow_origin_regexes.iter().map(|regex| &**regex);
}

text! {
    /// `*`, or a scheme, a host and an optional port. The host may be `*` or begin with `*.`.
    pub struct Origin { min_length: 1, max_length: 253, pattern: &POLICY_ORIGIN }
}
