//! Header changes whose values may contain Envoy's command operators, such as `%REQ(x-user)%`.
//!
//! They are used for a listener's early request headers and late response headers, and for custom responses.

use portcullis_http1::{Fields, ResponseHead};
use portcullis_model::{
    HeaderMutation, HeaderMutations, HeaderName, HeaderValue, HeaderWriteAction, StringMatch,
};

use crate::header_edits::{HeaderAction, HeaderEdits};
use crate::host::Formatter;

/// [`HeaderMutations`] with their values expanded for one request. Expanding and applying are separate steps, because expanding
/// borrows the headers that applying changes.
#[derive(Debug)]
pub struct ExpandedMutations<'m> {
    edits: HeaderEdits,
    remove_matching: &'m [StringMatch],
}

impl<'m> ExpandedMutations<'m> {
    /// Expands the values of the lists `add`, `set` and `add_if_absent`. Those of [`HeaderMutations::ordered`] are left to
    /// `single`. As in Envoy, a header is skipped if its value turns out empty. It is also skipped if the value is invalid.
    #[must_use]
    pub fn new(
        mutations: &'m HeaderMutations,
        formatter: &dyn Formatter,
        response: Option<&ResponseHead>,
    ) -> ExpandedMutations<'m> {
        let mut edits = HeaderEdits::default();
        for (action, headers) in [
            (HeaderAction::Append, &mutations.add),
            (HeaderAction::Set, &mutations.set),
            (HeaderAction::AddIfAbsent, &mutations.add_if_absent),
        ] {
            for (name, format) in headers.iter().filter(|(name, _)| is_mutable(name)) {
                let value = HeaderValue::new(formatter.expand(format, response, "").as_bytes());
                if let Some(value) = value.filter(|value| !value.as_bytes().is_empty()) {
                    edits.push(action, name.as_str().as_bytes(), value.as_bytes());
                }
            }
        }

        for name in mutations.remove.iter().filter(|name| is_mutable(name)) {
            edits.remove(name.as_str().as_bytes());
        }
        ExpandedMutations { edits, remove_matching: &mutations.remove_matching }
    }

    /// Expands one of [`HeaderMutations::ordered`], after those before it have been applied.
    #[must_use]
    pub fn single(
        mutation: &'m HeaderMutation,
        formatter: &dyn Formatter,
        response: Option<&ResponseHead>,
    ) -> ExpandedMutations<'m> {
        let mut expanded = ExpandedMutations { edits: HeaderEdits::default(), remove_matching: &[] };
        match mutation {
            HeaderMutation::Write(write) if is_mutable(&write.name) => {
                let value = HeaderValue::new(formatter.expand(&write.value, response, "").as_bytes());
                if let Some(value) = value.filter(|value| write.keeps_empty || !value.as_bytes().is_empty()) {
                    let name = write.name.as_str().as_bytes();
                    expanded.edits.push(action(write.action), name, value.as_bytes());
                }
            }
            HeaderMutation::Remove(name) if is_mutable(name) => {
                expanded.edits.remove(name.as_str().as_bytes());
            }
            HeaderMutation::RemoveMatching(names) => expanded.remove_matching = std::slice::from_ref(names),
            HeaderMutation::Write(_) | HeaderMutation::Remove(_) => {}
        }
        expanded
    }

    /// Changes the headers.
    pub fn apply(&self, fields: &mut Fields) {
        self.edits.apply(fields);
        if self.remove_matching.is_empty() {
            return;
        }

        // The names are collected first, because the fields cannot change while they are read.
        let names = fields.iter().filter_map(|(name, ..)| HeaderName::new(str::from_utf8(name).ok()?));
        let removed: Vec<_> =
            names.filter(|name| is_mutable(name) && self.is_removed_by_pattern(name)).collect();
        for name in removed {
            fields.remove(name.as_str().as_bytes());
        }
    }

    fn is_removed_by_pattern(&self, name: &HeaderName) -> bool {
        self.remove_matching.iter().any(|pattern| pattern.matches(name.as_str().as_bytes()))
    }
}

/// Applies a listener's late response headers.
pub fn mutate_response(mutations: &HeaderMutations, formatter: &dyn Formatter, response: &mut ResponseHead) {
    for mutation in &mutations.ordered {
        ExpandedMutations::single(mutation, formatter, Some(response)).apply(&mut response.fields);
    }
    ExpandedMutations::new(mutations, formatter, Some(response)).apply(&mut response.fields);
}

fn action(action: HeaderWriteAction) -> HeaderAction {
    match action {
        HeaderWriteAction::Add => HeaderAction::Append,
        HeaderWriteAction::Set => HeaderAction::Set,
        HeaderWriteAction::AddIfAbsent => HeaderAction::AddIfAbsent,
        HeaderWriteAction::SetIfExists => HeaderAction::SetIfPresent,
    }
}

/// Whether a configured mutation may change a header. `Host` must keep agreeing with the authority that the request is routed by.
/// Hop-by-hop and framing headers are managed by the proxy itself.
pub(crate) fn is_mutable(name: &HeaderName) -> bool {
    name.as_str() != "host" && !name.is_hop_by_hop_or_framing()
}
