//! Converts a SecurityPolicy's `cors`.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::cors as api;
use portcullis_model::{Cors, Filter, OriginGlob, Origins, Pattern};

use crate::policy_kinds::conversion::PolicyContext;
use crate::references::filter_builders::cors;

#[expect(clippy::unnecessary_wraps, reason = "every conversion of a SecurityPolicy has this signature")]
pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Cors) -> Option<Filter> {
    let api::Cors {
        allow_origins,
        allow_origin_regexes,
        allow_methods,
        allow_headers,
        expose_headers,
        max_age,
        allow_credentials,
    } = source;

    let globs = allow_origins.iter().map(api::Origin::as_str);
    let regexes = cx.each(&path.field("allowOriginRegexes"), allow_origin_regexes, |cx, path, text| {
        origin_regex(cx, path, text)
    });
    let origins = if regexes.is_empty() {
        cors::origins(globs)
    } else {
        Origins::GlobsAndRegexes { globs: globs.map(OriginGlob::new).collect(), regexes }
    };

    Some(Filter::Cors(Cors {
        origins,
        credentials: *allow_credentials == Some(true),
        methods: cors::methods(cx, &path.field("allowMethods"), allow_methods),
        request_headers: cors::headers(cx, &path.field("allowHeaders"), allow_headers),
        exposed_headers: cors::headers(cx, &path.field("exposeHeaders"), expose_headers),
        max_age: max_age.map(|age| u32::try_from(age.get().as_secs()).unwrap_or(u32::MAX)),
    }))
}

/// Converts an entry of `allowOriginRegexes`. An expression that matches every origin, such as `.*`, is rejected as a
/// mistake. As in Envoy Gateway, we detect that by testing whether it matches the text `*`, which is no real origin.
fn origin_regex(cx: &mut PolicyContext<'_>, path: &FieldPath, text: &str) -> Option<Pattern> {
    let regex = cx.pattern(path, text)?;
    if regex.matches(b"*") {
        return cx.invalid(path, "must not match \"*\"; to allow every origin, put \"*\" in allowOrigins");
    }
    Some(regex)
}
