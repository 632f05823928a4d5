//! [`NamespaceSelector`]: a label selector in the syntax of kubectl's `--selector`.
//!
//! Source: Kubernetes, "Labels and Selectors", the section on label selectors.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::label_selector::{LabelOperator, LabelRequirement, LabelSelector};

/// Selects namespaces by their labels, as in `team=shop,tier in (web,api),!legacy`. It has at least one requirement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceSelector(LabelSelector);

/// The error for a comma-separated part of a selector that cannot be parsed. It holds the text of that part.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not one of KEY, !KEY, KEY=VALUE, KEY!=VALUE, KEY in (VALUES) and KEY notin (VALUES)")]
pub struct InvalidNamespaceSelector(String);

impl NamespaceSelector {
    /// Whether a Namespace's labels meet all requirements.
    pub(super) fn matches(&self, namespace: &ObjectMeta) -> bool {
        self.0.matches(namespace.labels.as_ref().unwrap_or(&BTreeMap::new())) == Ok(true)
    }
}

impl FromStr for NamespaceSelector {
    type Err = InvalidNamespaceSelector;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut match_expressions = Vec::new();
        for part in split_requirements(text) {
            let part = part.trim();
            let requirement =
                parse_requirement(part).ok_or_else(|| InvalidNamespaceSelector(part.to_owned()))?;
            match_expressions.push(requirement);
        }
        Ok(Self(LabelSelector { match_expressions, ..LabelSelector::default() }))
    }
}

/// Splits a selector at each comma that is not inside the parentheses of a list of values.
fn split_requirements(text: &str) -> impl Iterator<Item = &str> {
    let mut is_in_list = false;
    text.split(move |character| {
        match character {
            '(' => is_in_list = true,
            ')' => is_in_list = false,
            _ => {}
        }
        character == ',' && !is_in_list
    })
}

/// Parses one requirement. `None` if it has none of the known forms.
fn parse_requirement(text: &str) -> Option<LabelRequirement> {
    if let Some(key) = text.strip_prefix('!') {
        return checked_requirement(key.trim_start(), LabelOperator::DoesNotExist, []);
    }

    let key_length = text.find(|character| !is_key_character(character)).unwrap_or(text.len());
    let (key, rest) = text.split_at(key_length);
    let rest = rest.trim_start();
    if rest.is_empty() {
        return checked_requirement(key, LabelOperator::Exists, []);
    }
    if let Some(value) = rest.strip_prefix("!=") {
        return checked_requirement(key, LabelOperator::NotIn, [value]);
    }
    if let Some(value) = rest.strip_prefix("==").or_else(|| rest.strip_prefix('=')) {
        return checked_requirement(key, LabelOperator::In, [value]);
    }

    let (operator, values) = rest.strip_suffix(')')?.split_once('(')?;
    match operator.trim_end() {
        "in" => checked_requirement(key, LabelOperator::In, values.split(',')),
        "notin" => checked_requirement(key, LabelOperator::NotIn, values.split(',')),
        _ => None,
    }
}

/// Builds a requirement. `None` if the key is empty, or the key or a value has a character that no label can have.
fn checked_requirement<'a>(
    key: &str,
    operator: LabelOperator,
    values: impl IntoIterator<Item = &'a str>,
) -> Option<LabelRequirement> {
    let values: Vec<Arc<str>> = values.into_iter().map(|value| value.trim().into()).collect();
    let is_valid_key = !key.is_empty() && key.chars().all(is_key_character);
    let are_valid_values = values.iter().all(|value| value.chars().all(is_value_character));
    (is_valid_key && are_valid_values).then(|| LabelRequirement { key: key.into(), operator, values })
}

fn is_key_character(character: char) -> bool {
    is_value_character(character) || character == '/'
}

fn is_value_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '.')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn all_requirements_must_hold() {
        let labels = json!({"labels": {"team": "shop", "example.com/tier": "web", "empty": ""}});
        let namespace = serde_json::from_value(labels).unwrap();
        for (text, expected) in [
            ("team", true),
            ("!team", false),
            ("! legacy", true),
            ("team=shop", true),
            ("team == shop", true),
            ("team=blog", false),
            ("team!=shop", false),
            ("legacy!=true", true),
            ("empty=", true),
            ("example.com/tier in (api, web),team", true),
            ("team, example.com/tier notin(api,web)", false),
        ] {
            assert_eq!(text.parse::<NamespaceSelector>().unwrap().matches(&namespace), expected, "{text}");
        }
    }

    /// An empty selector would select everything, which an unset shell variable must not do.
    #[test]
    fn the_part_that_is_no_requirement_is_named() {
        for (text, part) in [
            ("", ""),
            ("team,", ""),
            ("=shop", "=shop"),
            ("a,team: shop", "team: shop"),
            ("team=a b", "team=a b"),
            ("!team=shop", "!team=shop"),
            ("team in (a,b", "team in (a,b"),
            ("team of (a)", "team of (a)"),
        ] {
            assert_eq!(text.parse::<NamespaceSelector>(), Err(InvalidNamespaceSelector(part.to_owned())));
        }
    }
}
