//! Which requests a rate limit rule counts, and under which values.
//!
//! A `Distinct` condition accepts any value and counts each one separately, for example one bucket per client address.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::{ClientSelector, Invertible, PathMatch, ValueMatch, ValueSelector};
use portcullis_routing::query_parameter;

use crate::context::ChainScope;

/// The values of a selector's `Distinct` conditions: headers, then query parameters, then the client's address.
pub(super) type DistinctValues<'r> = Vec<Cow<'r, [u8]>>;

/// The values that a request is counted under. `None` if the selector does not select the request.
pub(super) fn select<'r>(
    selector: &ClientSelector,
    request: &'r RequestHead,
    client: IpAddr,
) -> Option<DistinctValues<'r>> {
    let client = client.to_canonical();
    let is_selected = method_holds(selector, request)
        && selector
            .path
            .as_ref()
            .is_none_or(|expected| holds(expected, |path| path.matches(as_text(request.path()))))
        && selector.source.is_none_or(|source| source.network.contains(&client) != source.invert);
    if !is_selected {
        return None;
    }

    let mut distinct = DistinctValues::new();
    for (name, expected) in &selector.headers {
        let mut values = request.fields.get_all(name.as_str().as_bytes()).map(Cow::Borrowed);
        match expected {
            // Only the header's first value counts, as in Envoy. Otherwise a client could get a new bucket by repeating
            // the header. A request without the header is not selected.
            ValueSelector::Distinct => distinct.push(values.next()?),
            ValueSelector::Match(expected) => {
                let joined = values.reduce(|list, next| [&*list, b",", &*next].concat().into());
                if !value_holds(expected, joined.as_deref()) {
                    return None;
                }
            }
        }
    }

    for (name, expected) in &selector.query {
        let value = query_parameter(as_text(request.query().unwrap_or_default()), name);
        match expected {
            ValueSelector::Distinct => distinct.push(value?.into()),
            ValueSelector::Match(expected) => {
                if !value_holds(expected, value.as_deref()) {
                    return None;
                }
            }
        }
    }

    if selector.source.is_some_and(|source| source.distinct) {
        distinct.push(client.to_string().into_bytes().into());
    }
    Some(distinct)
}

/// Whether the request meets any of the selector's method conditions, or the selector has none.
fn method_holds(selector: &ClientSelector, request: &RequestHead) -> bool {
    let mut conditions = selector.methods.iter();
    selector.methods.is_empty()
        || conditions.any(|expected| holds(expected, |name| name.as_bytes() == request.method_name()))
}

/// A path or a query as text. It is empty if it is not UTF-8.
fn as_text(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_default()
}

/// The namespace whose CPU budget pays for matching these selectors. `None` if they have no regular expressions, and so
/// are cheap to match.
pub(super) fn metered_namespace<'s>(
    mut selectors: impl Iterator<Item = &'s ClientSelector>,
    scope: ChainScope<'_>,
) -> Option<Arc<str>> {
    selectors.any(has_regex).then(|| scope.namespace())
}

fn has_regex(selector: &ClientSelector) -> bool {
    let is_regex = |value: &ValueSelector| {
        matches!(value, ValueSelector::Match(Invertible { condition: ValueMatch::Regex(_), .. }))
    };
    matches!(selector.path, Some(Invertible { condition: PathMatch::Regex(_), .. }))
        || selector.headers.iter().any(|(_, value)| is_regex(value))
        || selector.query.iter().any(|(_, value)| is_regex(value))
}

/// Tests a condition, and inverts the result if the condition says so.
fn holds<T>(expected: &Invertible<T>, test: impl FnOnce(&T) -> bool) -> bool {
    test(&expected.condition) != expected.invert
}

/// An absent value matches nothing, so it meets only an inverted condition.
fn value_holds(expected: &Invertible<ValueMatch>, value: Option<&[u8]>) -> bool {
    holds(expected, |condition| value.is_some_and(|value| condition.matches(value)))
}
