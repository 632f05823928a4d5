//! The requests that are matched differently because of an Ingress.

use std::sync::Arc;

use portcullis_model::{INGRESS_PROBE_PATH, Rule, ingress_path};

use crate::{HeaderSource, ListenerTable, Request};

impl<T> ListenerTable<T> {
    /// The path that a request must go on with, if `matched` is the rule of an Ingress and its [`ingress_path`] matches
    /// another rule or none. So `//admin` meets the rule for `/admin`, and `/fetch/https://a.test` stays as it is.
    #[inline]
    #[must_use]
    pub fn normalized_path<H: HeaderSource + ?Sized>(
        &self,
        request: &Request<'_, H>,
        matched: &Arc<Rule>,
    ) -> Option<String> {
        // One pass that rules out nearly every path, where searching a short one for a substring takes several.
        let is_plain = || request.path.as_bytes().windows(2).all(|pair| pair != b"//" && pair != b"%2");
        if !matched.handling().merges_slashes || is_plain() {
            return None;
        }
        let path = ingress_path(request.path)?;
        let other = self.lookup(&request.with_path(&path));
        let is_same_rule = other.is_some_and(|other| Arc::ptr_eq(other.entry().rule(), matched));
        (!is_same_rule).then_some(path)
    }

    /// Whether a request for this path gets 200 if no rule matches it: see [`INGRESS_PROBE_PATH`].
    #[must_use]
    pub fn is_probe(&self, path: &str) -> bool {
        self.responds_to_probes() && path == INGRESS_PROBE_PATH
    }
}
