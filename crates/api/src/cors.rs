//! The CORS filter. Source: GEP-1767.

use serde_json::json;

use crate::{
    cel::filters,
    header::HeaderName,
    patterns::CORS_ORIGIN,
    schema::{object, open_enum},
    text::text,
};

object! {
    /// A cross-origin resource sharing policy.
    #[derive(Eq)]
    pub struct Cors {
        /// The allowed origins.
        pub allow_origins as "allowOrigins": Vec<CorsOrigin> [
            .max_items(64).unique_items().rules(&[&filters::WILDCARD_ALONE])
        ],
        /// Whether credentials are allowed.
        pub allow_credentials as "allowCredentials": Option<bool>,
        /// The allowed methods.
        pub allow_methods as "allowMethods": Vec<CorsMethod> [
            .max_items(9).unique_items().rules(&[&filters::WILDCARD_ALONE])
        ],
        /// The allowed request headers.
        pub allow_headers as "allowHeaders": Vec<HeaderName> [
            .max_items(64).unique_items().rules(&[&filters::WILDCARD_ALONE])
        ],
        /// Response headers that scripts may see.
        pub expose_headers as "exposeHeaders": Vec<HeaderName> [.max_items(64).unique_items()],
        /// How long browsers may cache a preflight response, in seconds: at least 1, and 5 by default.
        pub max_age as "maxAge": u32 [.min(1)] = json!(5),
    }
}

text! {
    /// An origin such as `https://example.com:8443`. Its host may begin with `*.`, and `*` alone stands for any origin.
    pub struct CorsOrigin { min_length: 1, max_length: 253, pattern: &CORS_ORIGIN }
}

open_enum! {
    /// An allowed method, or all of them.
    pub enum CorsMethod {
        /// GET.
        Get = "GET",
        /// HEAD.
        Head = "HEAD",
        /// POST.
        Post = "POST",
        /// PUT.
        Put = "PUT",
        /// DELETE.
        Delete = "DELETE",
        /// CONNECT.
        Connect = "CONNECT",
        /// OPTIONS.
        Options = "OPTIONS",
        /// TRACE.
        Trace = "TRACE",
        /// PATCH.
        Patch = "PATCH",
        /// Every method.
        Any = "*",
    }
}
