//! Header changes that are decided first and applied later.

use portcullis_http1::{Fields, Known};

/// What an edit does with existing headers of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderAction {
    /// Adds another line.
    Append,
    /// Adds the value to the existing line, after a comma.
    Join,
    /// Replaces them, or adds the header.
    Set,
    /// Adds the header only if there is none.
    AddIfAbsent,
    /// Replaces them only if there are any.
    SetIfPresent,
    /// Removes them.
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

/// An ordered list of header changes.
#[derive(Debug, Default)]
pub(crate) struct HeaderEdits {
    /// One per line of `headers`.
    actions: Vec<HeaderAction>,
    headers: Fields,
}

impl HeaderEdits {
    pub(crate) fn push(&mut self, action: HeaderAction, name: &[u8], value: &[u8]) {
        self.actions.push(action);
        self.headers.push(name, value);
    }

    pub(crate) fn remove(&mut self, name: &[u8]) {
        self.push(HeaderAction::Remove, name, b"");
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.actions.is_empty()
    }

    pub(crate) fn apply(&self, fields: &mut Fields) {
        for (action, (name, value, _)) in self.actions.iter().zip(self.headers.iter()) {
            action.apply(fields, name, value);
        }
    }
}

/// Joining is equivalent to adding a line (RFC 9110 §5.3), but also works for recipients that read only one line.
/// Set-Cookie is the exception: it cannot be joined.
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
