//! A pod's inputs from the API server: Secrets, ConfigMaps and service account tokens.

mod named;
mod tokens;
mod watching;

use std::{collections::BTreeMap, fmt, sync::Arc};

pub(crate) use named::{referenced, token_specs};
pub(crate) use tokens::request_tokens;
pub(crate) use watching::watch;

/// A Secret or ConfigMap in the pod's namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Secret(String),
    ConfigMap(String),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secret(name) => write!(f, "secret {name:?}"),
            Self::ConfigMap(name) => write!(f, "configmap {name:?}"),
        }
    }
}

/// A service account token that a pod requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TokenSpec {
    /// `None` means the API server's own audience.
    pub(crate) audience: Option<String>,
    /// Lifetime in seconds.
    pub(crate) seconds: i64,
}

/// The entries of a Secret or ConfigMap.
pub(crate) type Entries = BTreeMap<String, Vec<u8>>;

/// The current contents of everything that a pod references.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inputs {
    /// A missing entry has not been read yet; `None` means that the object does not exist.
    pub(crate) sources: BTreeMap<Source, Option<Arc<Entries>>>,
    /// Tokens that were issued.
    pub(crate) tokens: BTreeMap<TokenSpec, String>,
}

/// The input that a pod or container is waiting for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MissingInput {
    #[error("{0} is not read yet")]
    Unread(Source),
    #[error("{0} not found")]
    Source(Source),
    #[error("{0} has no key {1:?}")]
    Key(Source, String),
    #[error("no token is issued yet")]
    Token,
}

impl Inputs {
    /// The entries of a Secret or ConfigMap; `None` if it is optional and does not exist.
    pub(crate) fn entries(&self, source: &Source, optional: bool) -> Result<Option<&Entries>, MissingInput> {
        match self.sources.get(source) {
            None => Err(MissingInput::Unread(source.clone())),
            Some(Some(entries)) => Ok(Some(entries)),
            Some(None) if optional => Ok(None),
            Some(None) => Err(MissingInput::Source(source.clone())),
        }
    }

    /// One entry; None where it is optional and does not exist.
    pub(crate) fn entry(
        &self,
        source: &Source,
        key: &str,
        optional: bool,
    ) -> Result<Option<&[u8]>, MissingInput> {
        let entry = self.entries(source, optional)?.and_then(|entries| entries.get(key));
        match entry {
            Some(value) => Ok(Some(value)),
            None if optional => Ok(None),
            None => Err(MissingInput::Key(source.clone(), key.to_owned())),
        }
    }
}
