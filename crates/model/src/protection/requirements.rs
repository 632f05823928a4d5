//! The annotation `portcullis.dev/require`, which lists the categories of protection that an object's traffic must have.
//! It guards against mistakes, such as a deleted policy that would leave a route without authentication.
//!
//! An example of its value is `authorization; admin: authentication or client-certificate`. This requires authorization
//! for all traffic, and in addition authentication or a client certificate for the section `admin`.
//!
//! Semicolons or newlines separate *entries*. An entry has requirements with commas between them, and may begin with
//! the *sections* (named rules or listeners) that it applies to.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use super::{ProtectionCategory, list_items};

/// The longest value of the annotation, in bytes. Every rule is checked against the whole value, so this bounds the work.
const MAX_BYTES: usize = 8192;
/// The most characters of a user's text that an error repeats.
const MAX_QUOTED_CHARS: usize = 40;

/// The categories that can be required, by their names in the annotation.
const NAMES: [(&str, ProtectionCategory); 9] = [
    ("authentication", ProtectionCategory::Authentication),
    ("authorization", ProtectionCategory::Authorization),
    ("backend-tls", ProtectionCategory::BackendTls),
    ("body-limit", ProtectionCategory::BodyLimit),
    ("client-certificate", ProtectionCategory::ClientCertificate),
    ("csrf-check", ProtectionCategory::CsrfCheck),
    ("denial-by-default", ProtectionCategory::DenialByDefault),
    ("extension", ProtectionCategory::Extension),
    ("rate-limit", ProtectionCategory::RateLimit),
];

/// Alternative categories of protection, of which traffic must have at least one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requirement(BTreeSet<ProtectionCategory>);

/// What an object requires of all its traffic, and of its *sections*: its named rules or listeners.
///
/// The map's key is a section's name, or `None` for all traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requirements(BTreeMap<Option<Arc<str>>, BTreeSet<Requirement>>);

/// Why a text does not parse as [`Requirements`]. In the messages, "it" is the annotation's value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequirementError {
    /// The text, or one side of a colon, is empty. This can happen when a Helm template's value is missing.
    #[error("it has an empty list")]
    Empty,
    /// This is not the name of a category.
    #[error("{:?} is none of {}", .0, NAMES.map(|(name, _)| name).join(", "))]
    UnknownCategory(String),
    /// The text has over 8,192 bytes.
    #[error("it is longer than {MAX_BYTES} bytes")]
    TooLong,
}

impl Requirement {
    /// A requirement that only this category meets. `None` if the category cannot be required.
    #[must_use]
    pub fn of(category: ProtectionCategory) -> Option<Requirement> {
        let can_be_required = NAMES.iter().any(|(_, listed)| *listed == category);
        can_be_required.then(|| Requirement([category].into()))
    }

    /// Whether traffic that has protections of these categories meets the requirement.
    #[must_use]
    pub fn is_met_by(&self, categories: &BTreeSet<ProtectionCategory>) -> bool {
        !self.0.is_disjoint(categories)
    }

    /// Whether all traffic that meets this requirement meets `other` too.
    #[must_use]
    pub fn implies(&self, other: &Requirement) -> bool {
        self.0.is_subset(&other.0)
    }

    /// Parses names of categories with `or` between them.
    fn parse(text: &str) -> Result<Requirement, RequirementError> {
        let words: Vec<&str> = list_items(text).collect();
        let alternatives = words.split(|word| word.eq_ignore_ascii_case("or"));
        let categories = alternatives.map(parse_category).collect::<Result<_, _>>()?;
        Ok(Requirement(categories))
    }
}

/// Parses a category's name. Spaces may stand for hyphens, so that the names that `diff` prints, such as `backend TLS`,
/// are accepted too.
fn parse_category(words: &[&str]) -> Result<ProtectionCategory, RequirementError> {
    let written = words.join("-");
    if let Some((_, category)) = NAMES.iter().find(|(name, _)| name.eq_ignore_ascii_case(&written)) {
        return Ok(*category);
    }
    let quoted = words.join(" ").chars().take(MAX_QUOTED_CHARS).collect();
    Err(RequirementError::UnknownCategory(quoted))
}

impl Requirements {
    /// The requirements that apply to a section: its own, and those for all traffic. `None` is a section without a name.
    pub fn of_section(&self, section: Option<&str>) -> impl Iterator<Item = &Requirement> {
        let entries = self.0.iter().filter(move |(name, _)| name.is_none() || name.as_deref() == section);
        entries.flat_map(|(_, requirements)| requirements)
    }

    /// The names of the sections that have requirements of their own.
    pub fn sections(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.keys().flatten()
    }

    /// Whether nothing is required. A parsed annotation is never empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a requirement for one section, or for all traffic if `section` is `None`.
    pub fn insert(&mut self, section: Option<&str>, requirement: Requirement) {
        self.0.entry(section.map(Arc::from)).or_default().insert(requirement);
    }

    /// Removes a requirement from all sections.
    pub fn remove(&mut self, requirement: &Requirement) {
        for requirements in self.0.values_mut() {
            requirements.remove(requirement);
        }
        self.0.retain(|_, requirements| !requirements.is_empty());
    }

    /// Parses and adds one entry: `[SECTIONS:] REQUIREMENT, REQUIREMENT`.
    fn add_entry(&mut self, entry: &str) -> Result<(), RequirementError> {
        let (sections, list) = match entry.split_once(':') {
            Some((sections, list)) => (list_items(sections).map(Some).collect(), list),
            // An entry without sections applies to all traffic, whose key is `None`.
            None => (vec![None], entry),
        };
        let items = list.split(',').filter(|item| !item.trim().is_empty());
        let requirements = items.map(Requirement::parse).collect::<Result<BTreeSet<_>, _>>()?;
        if sections.is_empty() || requirements.is_empty() {
            return Err(RequirementError::Empty);
        }

        for section in sections {
            self.0.entry(section.map(Arc::from)).or_default().extend(requirements.iter().cloned());
        }
        Ok(())
    }
}

impl FromStr for Requirements {
    type Err = RequirementError;

    fn from_str(text: &str) -> Result<Requirements, RequirementError> {
        if text.len() > MAX_BYTES {
            return Err(RequirementError::TooLong);
        }

        let mut requirements = Requirements::default();
        let entries = super::exemptions::uncommented_lines(text).flat_map(|line| line.split(';'));
        for entry in entries.filter(|entry| !entry.trim().is_empty()) {
            requirements.add_entry(entry)?;
        }

        if requirements.is_empty() {
            return Err(RequirementError::Empty);
        }
        Ok(requirements)
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let alternatives = NAMES.iter().filter(|(_, category)| self.0.contains(category));
        let names: Vec<_> = alternatives.map(|(name, _)| *name).collect();
        f.write_str(&names.join(" or "))
    }
}

impl fmt::Display for Requirements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut entries = Vec::new();
        for (section, requirements) in &self.0 {
            let list = requirements.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            entries.push(match section {
                Some(section) => format!("{section}: {list}"),
                None => list,
            });
        }
        f.write_str(&entries.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_as_people_write_it_and_never_as_empty() {
        let unknown = |name: &str| Err(RequirementError::UnknownCategory(name.to_owned()));
        for (text, expected) in [
            ("authorization,Authentication,", Ok("authentication, authorization")),
            ("[\"backend TLS\", 'rate-limit']", Ok("backend-tls, rate-limit")),
            (
                "b, a: extension # why; not\r\n\r\ncsrf-check\r\n",
                Ok("csrf-check; a: extension; b: extension"),
            ),
            ("client-certificate OR authentication", Ok("authentication or client-certificate")),
            ("authentication authorization", unknown("authentication authorization")),
            ("authentication or", unknown("")),
            ("authorisation", unknown("authorisation")),
            ("snippet", unknown("snippet")),
            (" \n", Err(RequirementError::Empty)),
            ("admin:", Err(RequirementError::Empty)),
            (": authentication", Err(RequirementError::Empty)),
            (&"extension,".repeat(900), Err(RequirementError::TooLong)),
        ] {
            let read = text.parse::<Requirements>().map(|read| read.to_string());
            assert_eq!(read, expected.map(str::to_owned), "{text:?}");
        }
    }
}
