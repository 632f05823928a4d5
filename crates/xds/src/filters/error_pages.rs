//! Replaces error responses with pages from a service, by means of the Lua script `error_pages.lua`. Envoy's own
//! `custom_response` filter does not fit, because it can get a page only by redirecting to a route.

use portcullis_model::{ErrorPage, ErrorPages, FilterKind, ProxyHeaders, Rule};
use serde_json::json;

use super::chain::EnvoyFilter;
use super::{Translate, scripted};
use crate::routes::RuleContext;

/// The CORS headers that a page takes over from the response that it replaces. Envoy has added them before the script sees
/// that response, so they would otherwise be lost.
const CORS_HEADERS: [&str; 3] =
    ["access-control-allow-credentials", "access-control-allow-origin", "access-control-expose-headers"];

impl Translate for &ErrorPages {
    /// The script supports only two cases: all pages come from one service, or all pages are empty. It cannot run nginx
    /// directives, nor tell Envoy's own responses from a backend's. A configuration for Envoy is built with that in mind,
    /// and any other pages get no filter.
    fn http_filters(&self, _: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // Without `intercepts`, the pages are only meant to replace the proxy's own responses, and the script could not
        // tell those from a backend's.
        if !self.intercepts {
            return Vec::new();
        }

        let (cluster, headers) = match &*self.pages {
            [(_, ErrorPage::Service(cluster, headers))] => (context.cluster(cluster), headers.clone()),
            // Empty pages are fetched from no cluster.
            pages if pages.iter().all(|(statuses, page)| is_empty_page(page, statuses)) => {
                (String::new(), ProxyHeaders::default())
            }
            _ => return Vec::new(),
        };
        let statuses: Vec<&u16> = self.pages.iter().flat_map(|(statuses, _)| statuses).collect();

        let mut kept = Vec::from(ErrorPages::KEPT_HEADERS);
        if rule.filters.iter().any(|filter| filter.kind() == FilterKind::Cors) {
            kept.extend(CORS_HEADERS);
        }
        let settings = json!({
            "statuses": statuses, "cluster": cluster, "headers": headers, "kept": kept,
            "timeout_ms": ErrorPages::TIMEOUT.as_millis(), "max_page_bytes": ErrorPages::MAX_PAGE_BYTES,
        });
        vec![scripted::filter("error_pages", include_str!("error_pages.lua"), &settings, context)]
    }
}

/// Whether `page` is the empty page for each of the `statuses` that it replaces.
fn is_empty_page(page: &ErrorPage, statuses: &[u16]) -> bool {
    statuses.iter().all(|status| *page == ErrorPage::empty(*status))
}
