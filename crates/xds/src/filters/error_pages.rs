//! Error pages from a service, as a fixed Lua script. `custom_response` can only redirect to a route.

use portcullis_model::{ErrorPage, ErrorPages, Rule};
use serde_json::json;

use super::chain::EnvoyFilter;
use super::{Translate, scripted};
use crate::routes::RuleContext;

impl Translate for &ErrorPages {
    /// A script can neither run directives nor tell Envoy's responses from a backend's, so `resolve` asks for neither.
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let ([(statuses, ErrorPage::Service(cluster, headers))], true) = (&*self.pages, self.intercepts)
        else {
            return Vec::new();
        };
        let settings = json!({
            "statuses": statuses, "cluster": context.cluster(cluster), "headers": headers, "kept": ErrorPages::KEPT_HEADERS,
            "timeout_ms": ErrorPages::TIMEOUT.as_millis(), "max_page_bytes": ErrorPages::MAX_PAGE_BYTES,
        });
        vec![scripted::filter("error_pages", include_str!("error_pages.lua"), &settings, context)]
    }
}
