//! The two ways in which rules from an Ingress are matched as in ingress-nginx: merged slashes, and the probe path.

use std::sync::Arc;

use portcullis_model::{INGRESS_PROBE_PATH, Rule, ingress_path};

use crate::{HeaderSource, ListenerTable, Request};

impl<T> ListenerTable<T> {
    /// The normalised path with which a request must be routed again. `None` if the request keeps its path.
    ///
    /// A path is replaced only if `matched` merges slashes, as the rule of an Ingress does, and its [`ingress_path`]
    /// matches another rule or none. So `//admin` meets the rule for `/admin`, and `/fetch/https://a.test` stays as it
    /// is.
    #[inline]
    #[must_use]
    pub fn normalized_path<H: HeaderSource + ?Sized>(
        &self,
        request: &Request<'_, H>,
        matched: &Arc<Rule>,
    ) -> Option<String> {
        if !matched.handling().merges_slashes {
            return None;
        }

        let normalized = ingress_path(request.path)?;
        let new_match = self.lookup(&request.with_path(&normalized));
        let is_same_rule = new_match.is_some_and(|new_match| Arc::ptr_eq(new_match.entry().rule(), matched));
        if is_same_rule { None } else { Some(normalized) }
    }

    /// Whether a request for this path gets 200 if no rule matches it: see [`INGRESS_PROBE_PATH`].
    #[must_use]
    pub fn is_probe(&self, path: &str) -> bool {
        self.responds_to_probes() && path == INGRESS_PROBE_PATH
    }
}
