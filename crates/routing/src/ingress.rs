//! Two behaviours of ingress-nginx that rules from an Ingress keep: repeated slashes in a path are merged for matching,
//! and a cloud load balancer's health probe gets 200 without a rule for it.

use std::sync::Arc;

use portcullis_model::{INGRESS_PROBE_PATH, Rule, ingress_path};

use crate::{HeaderSource, ListenerTable, Request};

impl<T> ListenerTable<T> {
    /// The normalised path with which a request must be routed again. `None` if the request keeps its path.
    ///
    /// `matched_rule` is the rule for the path as it was sent. The path is replaced only if both of these hold:
    ///
    /// - `matched_rule` merges slashes, as the rule of an Ingress does.
    /// - The normalised path, its [`ingress_path`], matches a different rule, or no rule.
    ///
    /// So `//admin` is routed to the rule for `/admin`. But `/fetch/https://a.test` is forwarded unchanged if both of
    /// its forms match the rule for `/fetch`.
    #[inline]
    #[must_use]
    pub fn normalized_path<H: HeaderSource + ?Sized>(
        &self,
        request: &Request<'_, H>,
        matched_rule: &Arc<Rule>,
    ) -> Option<String> {
        if !matched_rule.handling().merges_slashes {
            return None;
        }

        let normalized = ingress_path(request.path)?;
        let new_match = self.lookup(&request.with_path(&normalized));
        let is_same_rule =
            new_match.is_some_and(|new_match| Arc::ptr_eq(new_match.entry().rule(), matched_rule));
        if is_same_rule { None } else { Some(normalized) }
    }

    /// Whether a request for this path gets 200 if no rule matches it: see [`INGRESS_PROBE_PATH`].
    #[must_use]
    pub fn is_probe(&self, path: &str) -> bool {
        self.responds_to_probes() && path == INGRESS_PROBE_PATH
    }
}
