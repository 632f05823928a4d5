//! Header changes whose values may have Envoy's command operators, such as `%REQ(x-user)%`.
//!
//! This module also works out what is certain about a header after such changes, without seeing the message.

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{FormatString, HeaderName, Part, StringMatch};

/// Header changes as Envoy Gateway's own resources describe them. They are applied in the order of the fields.
///
/// Unlike in a [`HeaderModifier`](crate::HeaderModifier), `%OPERATOR%` is expanded in values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HeaderMutations {
    /// Changes that are applied one after another. The operators of each see the result of the changes before it.
    #[serde(skip_serializing_if = "is_default")]
    pub ordered: Vec<HeaderMutation>,
    /// Adds a header, and keeps any existing ones with this name.
    #[serde(skip_serializing_if = "is_default")]
    pub add: Vec<(HeaderName, FormatString)>,
    /// Replaces all headers with this name.
    #[serde(skip_serializing_if = "is_default")]
    pub set: Vec<(HeaderName, FormatString)>,
    /// Adds a header unless one has this name.
    #[serde(skip_serializing_if = "is_default")]
    pub add_if_absent: Vec<(HeaderName, FormatString)>,
    /// Removes all headers with this name.
    #[serde(skip_serializing_if = "is_default")]
    pub remove: Vec<HeaderName>,
    /// Removes all headers whose lower-case name matches.
    #[serde(skip_serializing_if = "is_default")]
    pub remove_matching: Vec<StringMatch>,
}

impl HeaderMutations {
    /// Whether there are no changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        is_default(self)
    }

    /// The headers that the changes may add or replace, with their values.
    pub fn written(&self) -> impl Iterator<Item = (&HeaderName, &FormatString)> {
        let ordered = self.ordered.iter().filter_map(|mutation| match mutation {
            HeaderMutation::Write(write) => Some((&write.name, &write.value)),
            HeaderMutation::Remove(_) | HeaderMutation::RemoveMatching(_) => None,
        });
        let unordered = self.add.iter().chain(&self.set).chain(&self.add_if_absent);
        ordered.chain(unordered.map(|(name, value)| (name, value)))
    }

    /// The value that a header is certain to have after these changes, whatever the message had. `name` must be in
    /// lower case.
    ///
    /// `None` if the header is removed, may have several values, or depends on the message.
    #[must_use]
    pub fn constant(&self, name: &str) -> Option<&str> {
        // Later changes override earlier ones, so the fields are checked from the last to the first. `add_if_absent`
        // needs no check: it cannot change a header that is already certain to have a value.
        let is_removed = self.remove.iter().any(|header| header.as_str() == name)
            || self.remove_matching.iter().any(|pattern| pattern.matches(name.as_bytes()));
        if is_removed {
            return None;
        }
        if let Some((_, value)) = self.set.iter().rfind(|(header, _)| header.as_str() == name) {
            return literal_text(value);
        }
        if self.add.iter().any(|(header, _)| header.as_str() == name) {
            return None;
        }

        let mut state = HeaderState::Unknown;
        for mutation in &self.ordered {
            state = mutation.apply(name, state);
        }
        match state {
            HeaderState::Constant(value) => Some(value),
            HeaderState::Unknown | HeaderState::Absent => None,
        }
    }
}

/// One of [`HeaderMutations::ordered`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HeaderMutation {
    /// Adds or replaces a header.
    Write(HeaderWrite),
    /// Removes all headers with this name.
    Remove(HeaderName),
    /// Removes all headers whose lower-case name matches.
    RemoveMatching(StringMatch),
}

/// A header to add or replace.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HeaderWrite {
    /// The header's name.
    pub name: HeaderName,
    /// The header's value.
    pub value: FormatString,
    /// What happens to existing headers with this name.
    pub action: HeaderWriteAction,
    /// Whether the header is written even if its value expands to nothing. If not, an empty value changes nothing.
    pub keeps_empty: bool,
}

/// How a header is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HeaderWriteAction {
    /// The header is added, and any existing ones with its name are kept.
    Add,
    /// The header replaces all existing ones with its name.
    Set,
    /// The header is added only if there is none with its name.
    AddIfAbsent,
    /// The header replaces all existing ones with its name, but is not added if there is none.
    SetIfExists,
}

/// What is known of a header without seeing the message.
#[derive(Clone, Copy)]
enum HeaderState<'m> {
    /// The header depends on the message.
    Unknown,
    /// The header is certain to be absent.
    Absent,
    /// The header is certain to have only this value.
    Constant(&'m str),
}

impl HeaderMutation {
    /// Whether this change is certain to discard the message's own values of a header. `name` must be in lower case.
    pub(crate) fn discards(&self, name: &str) -> bool {
        match self {
            Self::Write(write) => {
                let replaces =
                    matches!(write.action, HeaderWriteAction::Set | HeaderWriteAction::SetIfExists);

                // A value with operators may copy the old value, or expand to nothing and leave it in place.
                replaces && write.name.as_str() == name && literal_text(&write.value).is_some()
            }
            Self::Remove(header) => header.as_str() == name,
            Self::RemoveMatching(pattern) => pattern.matches(name.as_bytes()),
        }
    }

    /// What is known of the header `name` after this change.
    fn apply<'m>(&'m self, name: &str, before: HeaderState<'m>) -> HeaderState<'m> {
        match self {
            Self::Write(write) if write.name.as_str() == name => write.apply(before),
            Self::Remove(_) | Self::RemoveMatching(_) if self.discards(name) => HeaderState::Absent,
            _ => before,
        }
    }
}

impl HeaderWrite {
    /// What is known of the written header afterwards.
    fn apply<'m>(&'m self, before: HeaderState<'m>) -> HeaderState<'m> {
        use HeaderWriteAction::{Add, AddIfAbsent, Set, SetIfExists};
        match (self.action, before) {
            // The written value ends up as the only one.
            (Set, _) | (Add | AddIfAbsent, HeaderState::Absent) | (SetIfExists, HeaderState::Constant(_)) => {
                literal_text(&self.value).map_or(HeaderState::Unknown, HeaderState::Constant)
            }

            // The written value may join other values.
            (Add, _) => HeaderState::Unknown,
            // Either nothing is written, or the state was unknown and stays so.
            (AddIfAbsent | SetIfExists, _) => before,
        }
    }
}

/// The text of a value without operators. `None` if the value has an operator, or is empty.
fn literal_text(value: &FormatString) -> Option<&str> {
    match value.parts() {
        [Part::Literal(text)] => Some(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::HeaderWriteAction::{Add, AddIfAbsent, Set, SetIfExists};
    use super::*;

    fn write(action: HeaderWriteAction, value: &str) -> HeaderMutation {
        let name = HeaderName::new("x-a").unwrap();
        HeaderMutation::Write(HeaderWrite {
            name,
            value: FormatString::new(value).unwrap(),
            action,
            keeps_empty: false,
        })
    }

    fn remove() -> HeaderMutation {
        HeaderMutation::RemoveMatching(StringMatch::Prefix("x-".into()))
    }

    #[test]
    fn a_header_is_constant_only_if_the_message_has_no_say_in_it() {
        for (ordered, expected) in [
            (vec![write(Set, "1")], Some("1")),
            (vec![write(Set, "%REQ(x-b)%")], None),
            (vec![write(Add, "1")], None),
            (vec![write(SetIfExists, "1")], None),
            (vec![remove(), write(Add, "1")], Some("1")),
            (vec![write(Set, "1"), write(Add, "2")], None),
            (vec![write(Set, "1"), write(AddIfAbsent, "2")], Some("1")),
            (vec![write(Set, "1"), write(SetIfExists, "2")], Some("2")),
            (vec![write(Set, "1"), remove()], None),
        ] {
            let mutations = HeaderMutations { ordered, ..HeaderMutations::default() };
            assert_eq!(mutations.constant("x-a"), expected, "{mutations:?}");
        }
    }

    #[test]
    fn only_removals_and_constant_replacements_discard_a_header() {
        let discarding = [remove(), write(Set, "1"), write(SetIfExists, "1")];
        assert_eq!(discarding.map(|mutation| mutation.discards("x-a")), [true; 3]);
        let keeping = [write(Add, "1"), write(AddIfAbsent, "1"), write(Set, "%REQ(x-b)%")];
        assert_eq!(keeping.map(|mutation| mutation.discards("x-a")), [false; 3]);
    }
}
