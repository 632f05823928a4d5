//! The filter kinds that a native proxy supports, announced in `Node.client_features` of its first request.

use portcullis_model::{FilterKind, FilterKinds};

/// A feature is this prefix and the name of a filter kind.
const FILTER_PREFIX: &str = "portcullis.dev/filter/";

/// The filters of the first release, whose proxies announce nothing.
pub const FIRST_RELEASE_FILTERS: FilterKinds = FilterKinds::of(&[
    FilterKind::RequestHeaders,
    FilterKind::ResponseHeaders,
    FilterKind::Rewrite,
    FilterKind::Cors,
    FilterKind::Mirror,
    FilterKind::Auth,
]);

/// The features that announce these kinds.
pub(crate) fn announce(kinds: FilterKinds) -> Vec<String> {
    kinds.iter().map(|kind| format!("{FILTER_PREFIX}{kind}")).collect()
}

/// The kinds that a proxy with these features supports. Those of a later release are ignored.
pub(crate) fn supported_filters(features: &[String]) -> FilterKinds {
    let mut names = features.iter().filter_map(|feature| feature.strip_prefix(FILTER_PREFIX)).peekable();
    if names.peek().is_none() {
        FIRST_RELEASE_FILTERS
    } else {
        names.filter_map(FilterKind::from_name).collect()
    }
}
