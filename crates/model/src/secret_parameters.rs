//! Query parameters that carry credentials, which access logs must not show.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::{Action, ApiKeySource, Filter, Rule, TokenLocation};

/// The query parameters in which a rule's clients may send credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretParameters {
    /// Those with these names, and those whose names have a percent-escape, since filters decode names.
    Named(BTreeSet<Arc<str>>),
    /// Any, because their names are not known.
    All,
}

impl SecretParameters {
    /// Those of a rule. `None` if it has none.
    #[must_use]
    pub fn of(rule: &Rule) -> Option<SecretParameters> {
        // A rule that fails has lost the filters that would name them, but its clients still send credentials.
        if matches!(rule.action, Action::Fail(_)) {
            return Some(SecretParameters::All);
        }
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
        (!names.is_empty()).then_some(SecretParameters::Named(names))
    }

    /// How many bytes of a path and query may be logged: all, or those before the first secret value.
    #[must_use]
    pub fn loggable_length(&self, target: &[u8]) -> usize {
        let SecretParameters::Named(names) = self else {
            return target.iter().position(|byte| *byte == b'?').map_or(target.len(), |at| at + 1);
        };
        let is_secret =
            |name: &&[u8]| name.contains(&b'%') || names.iter().any(|one| one.as_bytes() == *name);
        let mut parts = target.split_inclusive(|byte| matches!(byte, b'?' | b'&'));
        let mut length = parts.next().map_or(0, <[u8]>::len);
        for part in parts {
            let name = part.iter().position(|byte| *byte == b'=').and_then(|at| part.get(..at));
            match name.filter(is_secret) {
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
