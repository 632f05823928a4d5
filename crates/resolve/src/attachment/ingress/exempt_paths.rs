//! The paths that the ConfigMap exempts from authentication (`no-auth-locations`), or from the redirect to HTTPS
//! (`no-tls-redirect-locations`).

use portcullis_api::ingress::ConfigKey;

use super::paths::{has_alternatives, is_challenge_path};
use super::reader::AnnotationReader;

pub(super) enum ExemptPaths<'a> {
    /// The default: the paths of ACME challenges.
    Challenges,
    /// The paths whose text starts with one of these prefixes.
    Listed(Vec<&'a str>),
}

impl<'a> ExemptPaths<'a> {
    pub(super) fn read(reader: &AnnotationReader<'a>, key: ConfigKey) -> ExemptPaths<'a> {
        match reader.config(key) {
            Some(value) => ExemptPaths::Listed(value.items().collect()),
            None => ExemptPaths::Challenges,
        }
    }

    /// Whether a path is exempt. `path` is the text in the Ingress, which may be a regular expression.
    ///
    /// An expression with alternatives, such as `/open|/admin`, is never exempt, although ingress-nginx would exempt it.
    /// Otherwise an Ingress could exempt any path by putting an exempt prefix in front of it.
    pub(super) fn contains(&self, path: &str) -> bool {
        match self {
            ExemptPaths::Challenges => is_challenge_path(path),
            ExemptPaths::Listed(prefixes) => {
                prefixes.iter().any(|prefix| path.starts_with(prefix)) && !has_alternatives(path)
            }
        }
    }
}
