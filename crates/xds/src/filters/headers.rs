//! RequestHeaderModifier and ResponseHeaderModifier.
//!
//! A rule may have several of these filters, which apply one after the other. An Envoy route has only one list of names to
//! remove and one list of values to add. So the filters are first combined into a single change for each header name.
//!
//! A value with command operators goes through `redacting`, so that it never shows an `Authorization` header that the
//! proxy has injected, and so that its expansion has a bounded size.

use std::collections::BTreeMap;

use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::core::v3::{HeaderValue, HeaderValueOption};
use portcullis_model::{HeaderModifier, HeaderName, ProxyHeaders};

use super::credential::redacting;
use super::{HeaderSettings, Translate};
use crate::routes::header_with_operators;

/// RequestHeaderModifier.
pub(super) struct RequestHeaders<'f>(pub(super) &'f HeaderModifier);

/// ResponseHeaderModifier.
pub(super) struct ResponseHeaders<'f>(pub(super) &'f HeaderModifier);

impl Translate for RequestHeaders<'_> {
    fn modify_headers(&self, headers: &mut HeaderSettings) {
        headers.request.extend(self.0, headers.expands_operators);
    }
}

impl Translate for ResponseHeaders<'_> {
    fn modify_headers(&self, headers: &mut HeaderSettings) {
        headers.response.extend(self.0, headers.expands_operators);
    }
}

impl Translate for &ProxyHeaders {
    fn modify_headers(&self, headers: &mut HeaderSettings) {
        for (name, template) in &self.0 {
            // An empty template only removes the header.
            let mut values = Vec::new();
            if !template.0.is_empty()
                && let Some(format) = template.to_format()
            {
                // A value that turns out empty must still replace the client's.
                values.push(HeaderValueOption {
                    keep_empty_value: true,
                    ..header_with_operators(name.as_str(), &redacting(&format))
                });
            }
            headers.request.0.insert(name.as_str().to_owned(), Change { replaces: true, values });
        }
    }
}

/// The combined changes, by header name.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeaderChanges(BTreeMap<String, Change>);

/// The combined change of one header.
#[derive(Clone, Debug, Default)]
struct Change {
    /// Whether existing values are removed.
    replaces: bool,
    /// The values that are added.
    values: Vec<HeaderValueOption>,
}

impl HeaderChanges {
    /// Applies a modifier after the earlier ones.
    fn extend(&mut self, modifier: &HeaderModifier, expands_operators: bool) {
        for (name, value) in &modifier.set {
            let values = vec![added_header(name, value, expands_operators)];
            self.0.insert(name.as_str().to_owned(), Change { replaces: true, values });
        }
        for (name, value) in &modifier.add {
            let change = self.0.entry(name.as_str().to_owned()).or_default();
            change.values.push(added_header(name, value, expands_operators));
        }
        for name in &modifier.remove {
            self.0.insert(name.as_str().to_owned(), Change { replaces: true, values: Vec::new() });
        }
    }

    /// Leaves out Host, which Envoy does not allow among header changes.
    pub(super) fn remove_host(&mut self) {
        self.0.remove("host");
    }

    /// Values to add, in the order of names.
    pub(crate) fn to_add(&self) -> Vec<HeaderValueOption> {
        self.0.values().flat_map(additions).collect()
    }

    /// Names to remove.
    pub(crate) fn to_remove(&self) -> Vec<String> {
        let removed = self.0.iter().filter(|(_, change)| change.replaces && change.values.is_empty());
        removed.map(|(name, _)| name.clone()).collect()
    }
}

/// A header that a modifier sets or adds. Its value is literal, unless the rule `expands_operators` and the value has
/// command operators such as `%REQ(name)%`.
fn added_header(
    name: &HeaderName,
    value: &portcullis_model::HeaderValue,
    expands_operators: bool,
) -> HeaderValueOption {
    if expands_operators && let Some(format) = HeaderModifier::format(value) {
        return header_with_operators(name.as_str(), &redacting(&format));
    }
    literal_header(name.as_str(), value.as_bytes(), HeaderAppendAction::default())
}

/// The values of a change. If it replaces the header, the first value overwrites, and the others are appended to it.
fn additions(change: &Change) -> impl Iterator<Item = HeaderValueOption> {
    change.values.iter().enumerate().map(move |(index, value)| {
        let action = if change.replaces && index == 0 {
            HeaderAppendAction::OverwriteIfExistsOrAdd
        } else {
            HeaderAppendAction::AppendIfExistsOrAdd
        };
        HeaderValueOption { append_action: action.into(), ..value.clone() }
    })
}

/// Escapes `%`, which starts a command operator in Envoy.
pub(super) fn escape_operators(text: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(text.len());
    for &byte in text {
        if byte == b'%' {
            escaped.push(b'%');
        }
        escaped.push(byte);
    }
    escaped
}

/// A header with a literal value.
pub(super) fn literal_header(name: &str, value: &[u8], action: HeaderAppendAction) -> HeaderValueOption {
    // The field `value` can hold only UTF-8, so any other value goes in `raw_value`.
    let (value, raw_value) = match String::from_utf8(escape_operators(value)) {
        Ok(text) => (text, Vec::new()),
        Err(error) => (String::new(), error.into_bytes()),
    };
    HeaderValueOption {
        header: Some(HeaderValue { key: name.to_owned(), value, raw_value }),
        append_action: action.into(),
        keep_empty_value: true,
        ..HeaderValueOption::default()
    }
}
