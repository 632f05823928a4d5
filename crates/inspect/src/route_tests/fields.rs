//! Helpers for reading typed values from the YAML of a `portcullis test` file. Every error has the position and path of
//! its value.

use portcullis_api::{Diagnostic, spelling};
use portcullis_files::YamlValue;
use portcullis_files::rules::INVALID_TEST_FILE;

/// A value, or why it is invalid.
pub(super) type ParseResult<T> = Result<T, Box<Diagnostic>>;

pub(super) fn invalid(value: &YamlValue, message: impl Into<String>) -> Box<Diagnostic> {
    Box::new(Diagnostic::new(&INVALID_TEST_FILE, value.path().clone(), message).at(value.position()))
}

pub(super) fn invalid_with_hint(
    value: &YamlValue,
    message: impl Into<String>,
    hint: &str,
) -> Box<Diagnostic> {
    Box::new(invalid(value, message).with_hint(hint))
}

/// A scalar that is not empty.
pub(super) fn text(value: &YamlValue) -> ParseResult<String> {
    let text = value.text().filter(|text| !text.is_empty());
    text.map(str::to_owned).ok_or_else(|| invalid(value, "expected a single value that is not empty"))
}

/// The items of a list, or else the value itself.
pub(super) fn one_or_more(value: &YamlValue) -> Vec<YamlValue> {
    value.items().unwrap_or_else(|| vec![value.clone()])
}

/// An alternative `name` for a `field`. It is accepted in files, but error messages never suggest it.
pub(super) struct Alias {
    pub(super) name: &'static str,
    pub(super) field: &'static str,
}

impl Alias {
    /// Renames this alias to its field among a mapping's entries. It is an error if both are set.
    fn replace_in(&self, entries: &mut [(&str, YamlValue)]) -> ParseResult<()> {
        let Alias { name, field } = *self;
        let has_field = entries.iter().any(|(key, _)| *key == field);
        let Some((key, value)) = entries.iter_mut().find(|(key, _)| *key == name) else { return Ok(()) };
        if has_field {
            let message = format!("{name} is another name for {field}, which is also set");
            return Err(invalid_with_hint(value, message, &format!("keep only {field}")));
        }
        *key = field;
        Ok(())
    }
}

/// A mapping without unknown keys.
pub(super) struct Fields<'a> {
    mapping: &'a YamlValue,
    entries: Vec<(&'a str, YamlValue)>,
}

impl<'a> Fields<'a> {
    /// Reads a mapping that may have only the `known` keys.
    pub(super) fn new(mapping: &'a YamlValue, known: &[&str]) -> ParseResult<Self> {
        Self::with_aliases(mapping, known, &[])
    }

    pub(super) fn with_aliases(
        mapping: &'a YamlValue,
        known: &[&str],
        aliases: &[Alias],
    ) -> ParseResult<Self> {
        let Some(mut entries) = mapping.entries() else {
            return Err(invalid(mapping, format!("expected a mapping of {}", known.join(", "))));
        };
        for alias in aliases {
            alias.replace_in(&mut entries)?;
        }

        if let Some((key, value)) = entries.iter().find(|(key, _)| !known.contains(key)) {
            let hint = match spelling::nearest(key, known.iter().copied()) {
                Some(nearest) => format!("did you mean {nearest}?"),
                None => format!("the fields here are {}", known.join(", ")),
            };
            return Err(invalid_with_hint(value, format!("unknown field {key:?}"), &hint));
        }
        Ok(Fields { mapping, entries })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn get(&self, key: &str) -> Option<&YamlValue> {
        self.entries.iter().find(|(name, _)| *name == key).map(|(_, value)| value)
    }

    pub(super) fn required(&self, key: &str) -> ParseResult<&YamlValue> {
        self.get(key).ok_or_else(|| invalid(self.mapping, format!("{key} is missing")))
    }

    /// Parses a field if it is present. A key without a value is not treated as absent: it goes to `parse`, which
    /// rejects it. Otherwise a half-written expectation would be dropped unnoticed.
    pub(super) fn optional<T>(
        &self,
        key: &str,
        parse: impl Fn(&YamlValue) -> ParseResult<T>,
    ) -> ParseResult<Option<T>> {
        self.get(key).map(parse).transpose()
    }
}
