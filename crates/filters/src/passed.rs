//! The filters that a request has passed before its route was recomputed.
//!
//! A filter may change a request so that it is routed again, to another rule. If that rule has a filter with the same
//! configuration as one that the request has passed, the filter does not run again: the first run may have removed the
//! API key that it checks, and a rate limit would count the request twice.
//!
//! An authentication filter also sets headers that the backend trusts. Other filters of either rule may have
//! overwritten those since, so their values are saved, and restored where the filter would have run again.

use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::{Filter, HeaderName, Rule};

use crate::request_values::set_trusted_header;

/// Collects the names of the request headers that an authentication filter sets or removes. It does nothing unless the
/// filter's chain may recompute the route. It holds `None` while it is not collecting.
#[derive(Debug, Default)]
pub struct TrustedHeaders(Option<Vec<HeaderName>>);

impl TrustedHeaders {
    /// Starts collecting for one filter.
    pub(crate) fn start(&mut self) {
        self.0 = Some(Vec::new());
    }

    /// Adds names, if they are being collected.
    pub(crate) fn note<'n>(&mut self, names: impl IntoIterator<Item = &'n HeaderName>) {
        if let Some(noted) = &mut self.0 {
            for name in names {
                if !noted.contains(name) {
                    noted.push(name.clone());
                }
            }
        }
    }

    /// Stops collecting, and returns the names.
    pub(crate) fn finish(&mut self) -> Vec<HeaderName> {
        self.0.take().unwrap_or_default()
    }
}

/// A reference to one filter's configuration in a rule. It keeps the rule alive, and so needs no copy and no lifetime.
#[derive(Clone, Debug)]
pub(crate) struct RuleFilter {
    rule: Arc<Rule>,
    index: usize,
}

impl RuleFilter {
    /// `filter` must be a reference to an entry of `rule.filters`, which is found by its address. `None` for any other filter,
    /// even an equal one.
    pub(crate) fn new(rule: &Arc<Rule>, filter: &Filter) -> Option<RuleFilter> {
        let index = rule.filters.iter().position(|candidate| std::ptr::eq(candidate, filter))?;
        Some(RuleFilter { rule: Arc::clone(rule), index })
    }

    pub(crate) fn with_rule(&self) -> Option<(&Rule, &Filter)> {
        Some((&self.rule, self.rule.filters.get(self.index)?))
    }

    fn config(&self) -> Option<&Filter> {
        self.rule.filters.get(self.index)
    }
}

/// A filter that a request has passed.
pub(crate) struct PassedFilter {
    filter: RuleFilter,
    /// The filter's [`TrustedHeaders`], each with the values that the filter left in the request.
    headers: Vec<(HeaderName, Vec<Vec<u8>>)>,
}

impl PassedFilter {
    pub(crate) fn new(filter: &RuleFilter, names: Vec<HeaderName>, request: &RequestHead) -> PassedFilter {
        let with_values = |name: HeaderName| {
            let values = request.fields.get_all(name.as_str().as_bytes()).map(<[u8]>::to_vec).collect();
            (name, values)
        };
        PassedFilter { filter: filter.clone(), headers: names.into_iter().map(with_values).collect() }
    }

    pub(crate) fn has_config_of(&self, other: &RuleFilter) -> bool {
        self.filter.config() == other.config()
    }

    /// Resets the filter's trusted headers to the values that they had right after the filter ran.
    pub(crate) fn restore_headers(&self, request: &mut RequestHead) {
        for (name, _) in &self.headers {
            set_trusted_header(request, name, None);
        }
        for (name, values) in &self.headers {
            for value in values {
                request.fields.push(name.as_str().as_bytes(), value);
            }
        }
    }
}
