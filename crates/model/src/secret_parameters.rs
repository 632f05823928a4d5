//! Query parameters that carry credentials, which access logs must not show.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::{Action, ApiKeySource, Filter, Rule, TokenLocation};

/// The query parameters in which a rule's clients may send credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretParameters {
    /// The parameters with these names. Any name with a percent-escape is treated as secret too. Filters decode names, so
    /// it could be another spelling of a secret name.
    Named(BTreeSet<Arc<str>>),
    /// Every parameter, because the names of the secret ones are not known.
    All,
}

impl SecretParameters {
    /// The secret parameters of a rule. `None` if it has none.
    #[must_use]
    pub fn of(rule: &Rule) -> Option<SecretParameters> {
        // A broken rule that only responds with an error no longer has its filters, so we cannot tell which parameters
        // are secret. Its clients still send their credentials, so we hide all parameters.
        if matches!(rule.action, Action::Fail(_)) {
            return Some(SecretParameters::All);
        }

        let mut names = BTreeSet::new();
        for filter in &rule.filters {
            add_secret_names(filter, &mut names);
        }
        if names.is_empty() { None } else { Some(SecretParameters::Named(names)) }
    }

    /// How many bytes of a request target (path and query) may be logged. The target is cut off where its first secret
    /// value begins. Without a secret value, this is its whole length.
    #[must_use]
    pub fn loggable_length(&self, target: &[u8]) -> usize {
        let SecretParameters::Named(names) = self else {
            // Every parameter is secret, so the target is cut off after the `?`.
            let question_mark = target.iter().position(|byte| *byte == b'?');
            return question_mark.map_or(target.len(), |index| index + 1);
        };

        // The first part is the path, and each other is a parameter. Each includes the separator after it.
        let mut parts = target.split_inclusive(|byte| matches!(byte, b'?' | b'&'));
        let mut length = parts.next().map_or(0, <[u8]>::len);
        for parameter in parts {
            if let Some(name) = parameter_name(parameter)
                && is_secret(name, names)
            {
                return length + name.len() + "=".len();
            }
            length += parameter.len();
        }
        length
    }
}

/// Adds the names of the query parameters from which a filter reads credentials.
fn add_secret_names(filter: &Filter, names: &mut BTreeSet<Arc<str>>) {
    match filter {
        Filter::Jwt(jwt) => {
            let locations = jwt.providers.iter().flat_map(|provider| &provider.locations);
            names.extend(locations.filter_map(|location| match location {
                TokenLocation::QueryParameter(name) => Some(Arc::clone(name)),
                TokenLocation::Header { .. } | TokenLocation::Cookie(_) => None,
            }));
        }
        Filter::ApiKeyAuth(auth) => {
            names.extend(auth.sources.iter().filter_map(|source| match source {
                ApiKeySource::Query(name) => Some(Arc::clone(name)),
                ApiKeySource::Header(_) | ApiKeySource::Cookie(_) => None,
            }));
        }
        Filter::Oidc(_) => {
            // The authorization code of a callback (RFC 6749 §4.1.2).
            names.insert(Arc::from("code"));
        }
        _ => {}
    }
}

/// What precedes a parameter's `=`. `None` if the parameter has no value.
fn parameter_name(parameter: &[u8]) -> Option<&[u8]> {
    let equals_sign = parameter.iter().position(|byte| *byte == b'=')?;
    parameter.get(..equals_sign)
}

/// Whether a name is one of `secret_names`, or might be once its escapes are decoded.
fn is_secret(name: &[u8], secret_names: &BTreeSet<Arc<str>>) -> bool {
    name.contains(&b'%') || secret_names.iter().any(|secret| secret.as_bytes() == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logged_target_ends_before_the_first_secret_value() {
        let named = SecretParameters::Named(["key".into(), "code".into()].into());
        for (parameters, target, logged) in [
            (&named, "/a?key=1&b=2", "/a?key="),
            (&named, "/a?b=2&code=3&key=1", "/a?b=2&code="),
            (&named, "/key=1?monkey=1&keys=2&key", "/key=1?monkey=1&keys=2&key"),
            (&named, "/%20=?a=%20&k%65y=1", "/%20=?a=%20&k%65y="),
            (&SecretParameters::All, "/a?b=2?c", "/a?"),
            (&SecretParameters::All, "/a&b=2", "/a&b=2"),
        ] {
            assert_eq!(&target[..parameters.loggable_length(target.as_bytes())], logged);
        }
    }
}
