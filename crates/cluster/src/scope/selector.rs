//! [`NamespaceSelector`]: a label selector as kubectl's `--selector` takes it.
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

/// A part of a selector that is no requirement.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not one of KEY, !KEY, KEY=VALUE, KEY!=VALUE, KEY in (VALUES) and KEY notin (VALUES)")]
pub struct InvalidNamespaceSelector(String);

impl NamespaceSelector {
    pub(super) fn matches(&self, namespace: &ObjectMeta) -> bool {
        self.0.matches(namespace.labels.as_ref().unwrap_or(&BTreeMap::new())) == Ok(true)
    }
}

impl FromStr for NamespaceSelector {
    type Err = InvalidNamespaceSelector;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut is_in_list = false;
        let is_separator = |character| {
            is_in_list = character == '(' || is_in_list && character != ')';
            character == ',' && !is_in_list
        };
        let parse = |part: &str| requirement(part).ok_or_else(|| InvalidNamespaceSelector(part.to_owned()));
        let match_expressions =
            text.split(is_separator).map(str::trim).map(parse).collect::<Result<_, _>>()?;
        Ok(Self(LabelSelector { match_expressions, ..LabelSelector::default() }))
    }
}

fn requirement(text: &str) -> Option<LabelRequirement> {
    if let Some(key) = text.strip_prefix('!') {
        return checked(key.trim_start(), LabelOperator::DoesNotExist, []);
    }
    let (key, rest) = text.split_at(text.find(|character| !is_in_key(character)).unwrap_or(text.len()));
    let rest = rest.trim_start();
    if rest.is_empty() {
        return checked(key, LabelOperator::Exists, []);
    }
    if let Some(value) = rest.strip_prefix("!=") {
        return checked(key, LabelOperator::NotIn, [value]);
    }
    if let Some(value) = rest.strip_prefix("==").or_else(|| rest.strip_prefix('=')) {
        return checked(key, LabelOperator::In, [value]);
    }
    let (operator, values) = rest.strip_suffix(')')?.split_once('(')?;
    match operator.trim_end() {
        "in" => checked(key, LabelOperator::In, values.split(',')),
        "notin" => checked(key, LabelOperator::NotIn, values.split(',')),
        _ => None,
    }
}

/// `None` if the key or a value has a character that no label can have.
fn checked<'a>(
    key: &str,
    operator: LabelOperator,
    values: impl IntoIterator<Item = &'a str>,
) -> Option<LabelRequirement> {
    let values: Vec<Arc<str>> = values.into_iter().map(|value| value.trim().into()).collect();
    let is_key = !key.is_empty() && key.chars().all(is_in_key);
    let are_values = values.iter().all(|value| value.chars().all(is_in_value));
    (is_key && are_values).then(|| LabelRequirement { key: key.into(), operator, values })
}

fn is_in_key(character: char) -> bool {
    is_in_value(character) || character == '/'
}

fn is_in_value(character: char) -> bool {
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
