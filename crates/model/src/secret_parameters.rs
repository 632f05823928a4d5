//! Query parameters that carry credentials, which access logs must not show.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::{ApiKeySource, Filter, Rule, TokenLocation};

/// The names of the query parameters that a rule's filters read credentials from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretParameters(BTreeSet<Arc<str>>);

impl SecretParameters {
    /// Those of a rule. `None` if it has none.
    #[must_use]
    pub fn of(rule: &Rule) -> Option<SecretParameters> {
        let mut names = BTreeSet::new();
        for filter in &rule.filters {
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
                // The authorization code of a callback (RFC 6749 §4.1.2).
                Filter::Oidc(_) => names.extend([Arc::from("code")]),
                _ => {}
            }
        }
        (!names.is_empty()).then_some(SecretParameters(names))
    }

    /// The names, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|name| &**name)
    }

    /// How many bytes of a path and query may be logged: all, or those before the first secret value.
    #[must_use]
    pub fn loggable_length(&self, target: &[u8]) -> usize {
        let mut length = 0;
        for part in target.split_inclusive(|byte| matches!(byte, b'?' | b'&')) {
            let is_named =
                |name: &&str| part.strip_prefix(name.as_bytes()).is_some_and(|rest| rest.starts_with(b"="));
            match self.names().find(is_named) {
                Some(name) => return length + name.len() + 1,
                None => length += part.len(),
            }
        }
        length
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logged_target_ends_before_the_first_secret_value() {
        let parameters = SecretParameters(["key".into(), "code".into()].into());
        for (target, logged) in [
            ("/a?key=1&b=2", "/a?key="),
            ("/a?b=2&code=3&key=1", "/a?b=2&code="),
            ("/key=1?monkey=1&keys=2&key", "/key=1?monkey=1&keys=2&key"),
        ] {
            assert_eq!(&target[..parameters.loggable_length(target.as_bytes())], logged);
        }
    }
}
