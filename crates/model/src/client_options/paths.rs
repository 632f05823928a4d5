//! Applying a listener's path options.

use std::borrow::Cow;

use super::{EscapedSlashes, PathOptions};
use crate::path_variants::with_merged_slashes;
use crate::{PathError, canonical_path};

/// The spellings of an escaped slash or backslash.
const ESCAPED_SLASHES: [&str; 4] = ["%2F", "%2f", "%5C", "%5c"];

/// What a listener does with a request's path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NormalizedPath<'p> {
    /// This canonical path is matched and forwarded.
    Forward(Cow<'p, str>),
    /// The client is redirected to this path.
    Redirect(String),
    /// The request gets 400.
    Reject,
}

impl PathOptions {
    /// Normalizes a path without its query, in Envoy's order: escaped slashes, then [`canonical_path`], then merging.
    /// An unescaped `%5C` becomes a slash.
    ///
    /// # Errors
    /// When [`canonical_path`] rejects the path.
    pub fn normalize<'p>(&self, path: &'p str) -> Result<NormalizedPath<'p>, PathError> {
        let has_escapes = || ESCAPED_SLASHES.iter().any(|escape| path.contains(escape));
        if self.escaped_slashes == EscapedSlashes::KeepUnchanged || !has_escapes() {
            return self.canonical(path).map(NormalizedPath::Forward);
        }
        if self.escaped_slashes == EscapedSlashes::RejectRequest {
            return Ok(NormalizedPath::Reject);
        }

        let mut unescaped = path.to_owned();
        for escape in ESCAPED_SLASHES {
            unescaped = unescaped.replace(escape, "/");
        }
        let path = self.canonical(&unescaped)?.into_owned();
        Ok(match self.escaped_slashes {
            // A client would read what follows two leading slashes as a host.
            EscapedSlashes::UnescapeAndRedirect => {
                NormalizedPath::Redirect(format!("/{}", path.trim_start_matches('/')))
            }
            _ => NormalizedPath::Forward(Cow::Owned(path)),
        })
    }

    /// The canonical path, with adjacent slashes merged if `merge_slashes` is set.
    fn canonical<'p>(&self, path: &'p str) -> Result<Cow<'p, str>, PathError> {
        let path = canonical_path(path)?;
        if self.merge_slashes
            && let Some(merged) = with_merged_slashes(&path)
        {
            return Ok(Cow::Owned(merged));
        }
        Ok(path)
    }
}
