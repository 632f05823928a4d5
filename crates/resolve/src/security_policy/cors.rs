//! Converts a SecurityPolicy's `cors`.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::security_policy::cors as api;
use portcullis_model::{Cors, Filter, HeaderName, ListOrWildcard, OriginGlob, Origins};

use crate::policy_context::PolicyContext;

#[expect(clippy::unnecessary_wraps, reason = "every conversion of a SecurityPolicy has this signature")]
pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Cors) -> Option<Filter> {
    let header = |cx: &mut PolicyContext<'_>, path: &FieldPath, name: &Arc<str>| cx.header_name(path, name);
    let globs = source.allow_origins.iter().map(|origin| OriginGlob::new(origin.as_str()));
    Some(Filter::Cors(Cors {
        origins: Origins::Globs(globs.collect()),
        credentials: source.allow_credentials == Some(true),
        methods: listed(cx, &path.field("allowMethods"), &source.allow_methods, method),
        request_headers: listed(cx, &path.field("allowHeaders"), &source.allow_headers, header),
        exposed_headers: listed(cx, &path.field("exposeHeaders"), &source.expose_headers, header),
        max_age: source.max_age.map(|age| u32::try_from(age.get().as_secs()).unwrap_or(u32::MAX)),
    }))
}

fn listed<T>(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    items: &[Arc<str>],
    convert: impl FnMut(&mut PolicyContext<'_>, &FieldPath, &Arc<str>) -> Option<T>,
) -> ListOrWildcard<T> {
    if items.iter().any(|item| &**item == "*") {
        ListOrWildcard::All
    } else {
        ListOrWildcard::Only(cx.each(path, items, convert))
    }
}

/// A method is a token, like a header's name, but keeps its case (RFC 9110 §9.1).
fn method(cx: &mut PolicyContext<'_>, path: &FieldPath, name: &Arc<str>) -> Option<Arc<str>> {
    let valid = HeaderName::new(name).map(|_| Arc::clone(name));
    valid.or_else(|| cx.invalid(path, format_args!("{name:?} is not a valid method")))
}
