//! Normalizing a request's path before route matching, according to the listener's `PathOptions`.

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
    /// Normalizes a path, which must not include the query. The steps run in Envoy's order: handle escaped slashes,
    /// apply [`canonical_path`], and merge adjacent slashes. Unescaping turns `%5C`, a backslash, into a slash too.
    ///
    /// # Errors
    /// When [`canonical_path`] rejects the path.
    pub fn normalize<'p>(&self, path: &'p str) -> Result<NormalizedPath<'p>, PathError> {
        let has_escaped_slash = || ESCAPED_SLASHES.iter().any(|escape| path.contains(escape));
        if self.escaped_slashes == EscapedSlashes::KeepUnchanged || !has_escaped_slash() {
            return self.canonicalize_and_merge(path).map(NormalizedPath::Forward);
        }
        if self.escaped_slashes == EscapedSlashes::RejectRequest {
            return Ok(NormalizedPath::Reject);
        }

        let mut unescaped = path.to_owned();
        for escape in ESCAPED_SLASHES {
            unescaped = unescaped.replace(escape, "/");
        }
        let path = self.canonicalize_and_merge(&unescaped)?.into_owned();
        Ok(match self.escaped_slashes {
            // Keep only one leading slash. A client would read `Location: //example.com/` as a redirect to another host.
            EscapedSlashes::UnescapeAndRedirect => {
                NormalizedPath::Redirect(format!("/{}", path.trim_start_matches('/')))
            }
            _ => NormalizedPath::Forward(Cow::Owned(path)),
        })
    }

    /// The canonical path, with adjacent slashes merged if `merge_slashes` is set.
    fn canonicalize_and_merge<'p>(&self, path: &'p str) -> Result<Cow<'p, str>, PathError> {
        let path = canonical_path(path)?;
        if self.merge_slashes
            && let Some(merged) = with_merged_slashes(&path)
        {
            return Ok(Cow::Owned(merged));
        }
        Ok(path)
    }
}
