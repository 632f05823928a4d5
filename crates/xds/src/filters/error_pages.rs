//! Error pages from a service, as a fixed Lua script. `custom_response` can only redirect to a route.

use portcullis_model::{ErrorPage, ErrorPages, FilterKind, ProxyHeaders, Rule};
use serde_json::json;

use super::chain::EnvoyFilter;
use super::{Translate, scripted};
use crate::routes::RuleContext;

/// Envoy has added these before the script sees the response. The native proxy adds them afterwards.
const CORS_HEADERS: [&str; 3] =
    ["access-control-allow-credentials", "access-control-allow-origin", "access-control-expose-headers"];

impl Translate for &ErrorPages {
    /// A script can neither run directives nor tell Envoy's responses from a backend's, so `resolve` asks only for the pages
    /// of one service, or for empty ones.
    fn http_filters(&self, _: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let is_empty = |(statuses, page): &(Vec<u16>, ErrorPage)| {
            statuses.iter().all(|status| *page == ErrorPage::empty(*status))
        };
        let (cluster, headers) = match &*self.pages {
            _ if !self.intercepts => return Vec::new(),
            [(_, ErrorPage::Service(cluster, headers))] => (context.cluster(cluster), headers.clone()),
            pages if pages.iter().all(is_empty) => (String::new(), ProxyHeaders::default()),
            _ => return Vec::new(),
        };
        let statuses: Vec<&u16> = self.pages.iter().flat_map(|(statuses, _)| statuses).collect();
        let has_cors = rule.filters.iter().any(|filter| filter.kind() == FilterKind::Cors);
        let kept: Vec<&str> = ErrorPages::KEPT_HEADERS
            .into_iter()
            .chain(CORS_HEADERS.into_iter().filter(|_| has_cors))
            .collect();
        let settings = json!({
            "statuses": statuses, "cluster": cluster, "headers": headers, "kept": kept,
            "timeout_ms": ErrorPages::TIMEOUT.as_millis(), "max_page_bytes": ErrorPages::MAX_PAGE_BYTES,
        });
        vec![scripted::filter("error_pages", include_str!("error_pages.lua"), &settings, context)]
    }
}
