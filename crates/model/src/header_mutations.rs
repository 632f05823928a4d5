//! Header changes whose values may have command operators.

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{FormatString, HeaderName, Part, StringMatch};

/// Header changes of Envoy Gateway's own kinds. Unlike in a [`HeaderModifier`](crate::HeaderModifier), `%OPERATOR%` is
/// expanded in values. They are applied in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HeaderMutations {
    /// Changes in sequence. The operators of each see the result of those before it.
    #[serde(skip_serializing_if = "is_default")]
    pub ordered: Vec<HeaderMutation>,
    /// Adds a header, beside any with this name.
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
    /// Whether it changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        is_default(self)
    }

    /// The headers that it may add or replace, with their values.
    pub fn written(&self) -> impl Iterator<Item = (&HeaderName, &FormatString)> {
        let ordered = self.ordered.iter().filter_map(|mutation| match mutation {
            HeaderMutation::Write(write) => Some((&write.name, &write.value)),
            HeaderMutation::Remove(_) | HeaderMutation::RemoveMatching(_) => None,
        });
        let listed = self.add.iter().chain(&self.set).chain(&self.add_if_absent);
        ordered.chain(listed.map(|(name, value)| (name, value)))
    }

    /// The only value that the header with this lower-case name ends up with, whatever the message had.
    #[must_use]
    pub fn constant(&self, name: &str) -> Option<&str> {
        let is_it = |header: &HeaderName| header.as_str() == name;
        if self.remove.iter().any(is_it) || self.remove_matching.iter().any(|it| it.matches(name.as_bytes()))
        {
            return None;
        }
        if let Some((_, value)) = self.set.iter().rfind(|(header, _)| is_it(header)) {
            return literal(value);
        }
        let is_appended = self.add.iter().any(|(header, _)| is_it(header));
        match self.ordered.iter().fold(Outcome::Unknown, |outcome, mutation| mutation.apply(name, outcome)) {
            Outcome::Constant(value) if !is_appended => Some(value),
            _ => None,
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
    /// Its name.
    pub name: HeaderName,
    /// Its value.
    pub value: FormatString,
    /// What happens to existing headers with this name.
    pub action: HeaderWriteAction,
    /// Whether it is written even if its value expands to nothing. Otherwise nothing changes then.
    pub keeps_empty: bool,
}

/// How a header is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HeaderWriteAction {
    /// Beside any with its name.
    Add,
    /// In place of any with its name.
    Set,
    /// Only if there is none with its name.
    AddIfAbsent,
    /// In place of those with its name, and only if there are any.
    SetIfExists,
}

/// What is known of a header without seeing the message.
#[derive(Clone, Copy)]
enum Outcome<'m> {
    Unknown,
    Absent,
    Constant(&'m str),
}

impl HeaderMutation {
    /// Whether the message's own values of the header with this lower-case name are certain to be gone afterwards.
    pub(crate) fn discards(&self, name: &str) -> bool {
        match self {
            Self::Write(write) => {
                let replaces =
                    matches!(write.action, HeaderWriteAction::Set | HeaderWriteAction::SetIfExists);
                replaces && write.name.as_str() == name && literal(&write.value).is_some()
            }
            Self::Remove(header) => header.as_str() == name,
            Self::RemoveMatching(names) => names.matches(name.as_bytes()),
        }
    }

    fn apply<'m>(&'m self, name: &str, before: Outcome<'m>) -> Outcome<'m> {
        match self {
            Self::Write(write) if write.name.as_str() == name => write.apply(before),
            Self::Remove(_) | Self::RemoveMatching(_) if self.discards(name) => Outcome::Absent,
            _ => before,
        }
    }
}

impl HeaderWrite {
    fn apply<'m>(&'m self, before: Outcome<'m>) -> Outcome<'m> {
        use HeaderWriteAction::{Add, AddIfAbsent, Set, SetIfExists};
        match (self.action, before) {
            (Set, _) | (Add | AddIfAbsent, Outcome::Absent) | (SetIfExists, Outcome::Constant(_)) => {
                literal(&self.value).map_or(Outcome::Unknown, Outcome::Constant)
            }
            (Add, _) => Outcome::Unknown,
            (AddIfAbsent | SetIfExists, _) => before,
        }
    }
}

/// The text of a value without operators.
fn literal(value: &FormatString) -> Option<&str> {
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
