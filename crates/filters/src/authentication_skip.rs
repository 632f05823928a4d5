//! Lets some clients skip the authentication filters of a rule's SecurityPolicy.
//!
//! An authentication filter normally sets headers or cookies that tell the backend who the client is, and the backend trusts
//! them. A client that skips the filter could send those itself and so forge an identity. They are therefore removed from its
//! requests.

use std::sync::Arc;

use portcullis_model::{Filter, HeaderName, OidcAuthentication, Rule, RuleExtras, SkippingClients};

use crate::host::Host;
use crate::oidc;
use crate::request_values::set_trusted_header;

/// The filters of a chain that some clients skip.
#[derive(Debug)]
pub(crate) struct SkippableFilters {
    clients: SkippingClients,
    /// The callback and logout paths of a skippable OIDC filter. Only that filter can serve them, so no client skips it there.
    unskippable_paths: Vec<Arc<str>>,
    /// One item for each filter of the chain, in the chain's order. It is `None` for a filter that no client skips.
    filters: Box<[Option<SkippableFilter>]>,
}

/// What to remove from a request that skips a filter.
#[derive(Debug)]
struct SkippableFilter {
    /// The headers by which the filter would tell the backend who the client is.
    identity_headers: Vec<HeaderName>,
    /// The filter's configuration if it is OIDC, whose cookies are removed too.
    oidc: Option<Arc<OidcAuthentication>>,
}

impl SkippableFilters {
    /// The skippable filters of a chain. `None` if the rule lets no client skip any.
    ///
    /// `configs` has one item for each filter of the chain: the entry of `rule.filters` that it was compiled from. The item
    /// is `None` for a filter that the listener adds to the chain, such as its health check or gRPC-Web. Those are not part
    /// of the rule's SecurityPolicy, so no client skips them.
    pub(crate) fn new(
        rule: &Rule,
        extras: &RuleExtras,
        configs: &[Option<&Filter>],
    ) -> Option<Box<SkippableFilters>> {
        let clients = extras.authentication_skip.as_ref()?.clients().clone();

        // Of the rule's own filters, `may_skip` selects the authentication filters that come from its SecurityPolicy.
        let skippable = |config: &Option<&Filter>| {
            config.filter(|filter| rule.may_skip(filter)).map(SkippableFilter::new)
        };
        Some(Box::new(SkippableFilters {
            clients,
            unskippable_paths: rule.unskippable_paths(),
            filters: configs.iter().map(skippable).collect(),
        }))
    }

    /// Whether the request skips the chain's filter at this index. If so, that filter's headers and cookies are removed
    /// from the request.
    pub(crate) fn try_skip(&self, index: usize, host: &mut impl Host) -> bool {
        let Some(Some(filter)) = self.filters.get(index) else { return false };
        let address = if host.is_client_unknown() { None } else { Some(host.client_address().ip()) };
        let request = host.request();
        let is_unskippable = self.unskippable_paths.iter().any(|path| path.as_bytes() == request.path());
        if is_unskippable || !self.clients.contains(address) {
            return false;
        }

        for name in &filter.identity_headers {
            set_trusted_header(request, name, None);
        }
        if let Some(oidc) = &filter.oidc {
            oidc::remove_cookies(&oidc.cookies.names, request);
        }
        true
    }
}

impl SkippableFilter {
    fn new(filter: &Filter) -> SkippableFilter {
        let oidc = match filter {
            Filter::Oidc(oidc) => Some(Arc::clone(oidc)),
            _ => None,
        };
        SkippableFilter { identity_headers: filter.headers_removed_by_skip(), oidc }
    }
}
