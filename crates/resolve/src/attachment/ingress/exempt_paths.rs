//! `no-auth-locations` and `no-tls-redirect-locations`: the paths that the ConfigMap exempts from a check.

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

    /// Whether a path, as its Ingress has it, is exempt. An expression such as `/open|/admin` is not, although it is in
    /// ingress-nginx: it would let an Ingress exempt any path.
    pub(super) fn contains(&self, path: &str) -> bool {
        match self {
            ExemptPaths::Challenges => is_challenge_path(path),
            ExemptPaths::Listed(prefixes) => {
                prefixes.iter().any(|prefix| path.starts_with(prefix)) && !has_alternatives(path)
            }
        }
    }
}
