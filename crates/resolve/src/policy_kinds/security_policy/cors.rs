//! Converts a SecurityPolicy's `cors`.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::cors as api;
use portcullis_model::{Cors, Filter};

use crate::policy_kinds::conversion::PolicyContext;
use crate::references::filter_builders::cors;

#[expect(clippy::unnecessary_wraps, reason = "every conversion of a SecurityPolicy has this signature")]
pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Cors) -> Option<Filter> {
    let api::Cors { allow_origins, allow_methods, allow_headers, expose_headers, max_age, allow_credentials } =
        source;
    Some(Filter::Cors(Cors {
        origins: cors::origins(allow_origins.iter().map(api::Origin::as_str)),
        credentials: *allow_credentials == Some(true),
        methods: cors::methods(cx, &path.field("allowMethods"), allow_methods),
        request_headers: cors::headers(cx, &path.field("allowHeaders"), allow_headers),
        exposed_headers: cors::headers(cx, &path.field("exposeHeaders"), expose_headers),
        max_age: max_age.map(|age| u32::try_from(age.get().as_secs()).unwrap_or(u32::MAX)),
    }))
}
