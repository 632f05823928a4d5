//! Lists of header changes that are decided first and applied later. For example, a filter decides while it handles the request
//! which headers the response is to get.

use portcullis_http1::{Fields, Known};

/// What an edit does with existing headers of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderAction {
    /// Adds another line.
    Append,
    /// Adds the value to the existing line, after a comma.
    Join,
    /// Replaces the existing headers, or adds the header.
    Set,
    /// Adds the header only if there is none.
    AddIfAbsent,
    /// Replaces the existing headers, and does nothing if there are none.
    SetIfPresent,
    /// Removes the existing headers.
    Remove,
}

impl HeaderAction {
    pub(crate) fn apply(self, fields: &mut Fields, name: &[u8], value: &[u8]) {
        match self {
            HeaderAction::Append => fields.push(name, value),
            HeaderAction::Join => join(fields, name, value),
            HeaderAction::Set => fields.set(name, value),
            HeaderAction::AddIfAbsent if fields.get(name).is_none() => fields.push(name, value),
            HeaderAction::SetIfPresent if fields.get(name).is_some() => fields.set(name, value),
            HeaderAction::AddIfAbsent | HeaderAction::SetIfPresent => {}
            HeaderAction::Remove => {
                fields.remove(name);
            }
        }
    }
}

/// Room for the usual edits, those of a rate limit or of CORS, so that the buffers need not grow.
const INITIAL_TEXT_BYTES: usize = 256;

/// An ordered list of header changes.
#[derive(Debug, Default)]
pub(crate) struct HeaderEdits {
    edits: Vec<Edit>,
    /// The names and values of all edits, one after the other.
    text: Vec<u8>,
}

/// An action, with the lengths of its name and value in the text of its list.
#[derive(Clone, Copy, Debug)]
struct Edit {
    action: HeaderAction,
    name_len: usize,
    value_len: usize,
}

impl HeaderEdits {
    pub(crate) fn push(&mut self, action: HeaderAction, name: &[u8], value: &[u8]) {
        if self.is_empty() {
            self.text.reserve(INITIAL_TEXT_BYTES);
        }
        self.edits.push(Edit { action, name_len: name.len(), value_len: value.len() });
        self.text.extend_from_slice(name);
        self.text.extend_from_slice(value);
    }

    pub(crate) fn remove(&mut self, name: &[u8]) {
        self.push(HeaderAction::Remove, name, b"");
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.edits.is_empty()
    }

    pub(crate) fn apply(&self, fields: &mut Fields) {
        let mut text = self.text.as_slice();
        for edit in &self.edits {
            let name = text.split_off(..edit.name_len).unwrap_or_default();
            let value = text.split_off(..edit.value_len).unwrap_or_default();
            edit.action.apply(fields, name, value);
        }
    }
}

/// Adds a value to a header's line, after a comma. That is equivalent to adding a line (RFC 9110 §5.3), but also works
/// for recipients that read only one line. Set-Cookie is the exception: it cannot be joined.
fn join(fields: &mut Fields, name: &[u8], value: &[u8]) {
    if Known::from_name(name) == Some(Known::SetCookie) {
        return fields.push(name, value);
    }

    let mut joined = Vec::new();
    for present in fields.get_all(name) {
        joined.extend_from_slice(present);
        joined.push(b',');
    }
    if joined.is_empty() {
        return fields.push(name, value);
    }
    joined.extend_from_slice(value);
    fields.set(name, &joined);
}
