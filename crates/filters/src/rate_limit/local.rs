//! The local rate limit filter, which counts requests in this process, with token buckets.
//!
//! Source: the behaviour of Envoy's local rate limit filter, as Envoy Gateway configures it.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_http1::RequestHead;
use portcullis_model::{ClientSelector, LocalRateLimit, Origin, RateLimitRule};

use super::buckets::{BucketCountKey, TokenBuckets};
use super::selector::{DistinctValues, metered_namespace, select};
use super::{Quota, sends_headers, too_many_requests};
use crate::budget::run_limited;
use crate::chain::CompileError;
use crate::context::{ChainKey, ChainScope, CompileContext};
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::outcome::Verdict;
use crate::state::{SharedState, StateKey};

/// What Envoy reports for a request that no rule limits.
const UNLIMITED: Quota = Quota { limit: u32::MAX, remaining: u32::MAX - 1, reset: 0, is_exceeded: false };

#[derive(Debug)]
pub(crate) struct LocalRateLimitFilter {
    /// The rules with a selector, the lowest rate first.
    selective: Box<[CompiledLimit]>,
    /// The rule for requests that no other selects.
    default: Option<CompiledLimit>,
    /// Whether requests that no rule limits get the headers too.
    sends_headers: bool,
    sends_retry_after: bool,
    /// The namespace whose CPU budget pays for matching the rules against requests. `None` if the rules have no regular
    /// expressions, and so are cheap to match.
    metered_namespace: Option<Arc<str>>,
}

#[derive(Debug)]
struct CompiledLimit {
    selector: ClientSelector,
    /// Whether requests over the limit pass anyway.
    shadow_mode: bool,
    sends_headers: bool,
    buckets: Arc<SharedState<BucketKey>>,
}

/// Identifies a rule's buckets across configuration updates. The buckets keep their levels until the rule moves to
/// another chain, policy or position, or gets another rate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct BucketKey {
    chain: ChainKey,
    policy: Origin,
    index: usize,
    requests: u32,
    unit: Duration,
}

impl StateKey for BucketKey {
    type State = TokenBuckets;
}

/// The outcome for a request.
struct Decision {
    /// The seconds until the next token, rounded up. `None` if the request is not rejected.
    retry_after: Option<u64>,
    /// Whether a limit in shadow mode was exceeded.
    is_shadow_denied: bool,
    /// The quota to put in the response headers.
    reported: Option<Quota>,
}

impl HttpFilter for LocalRateLimitFilter {
    type Config = LocalRateLimit;
    type State = Infallible;

    fn compile(config: &LocalRateLimit, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let (default, mut selective): (Vec<&RateLimitRule>, _) =
            config.rules.iter().partition(|rule| rule.selector.is_empty());
        // Sorts by requests per millisecond. The shift keeps 64 fractional bits, which integer division would lose.
        selective.sort_by_key(|rule| (u128::from(rule.requests) << 64) / rule.unit.duration().as_millis());

        let compile = |rule: &&RateLimitRule| CompiledLimit::new(rule, context.scope);
        Ok(LocalRateLimitFilter {
            selective: selective.iter().map(compile).collect(),
            default: default.first().map(compile),
            sends_headers: sends_headers(None, context.scope.listener),
            sends_retry_after: !context.scope.listener.client.headers.omit_retry_after,
            metered_namespace: metered_namespace(
                config.rules.iter().map(|rule| &rule.selector),
                context.scope,
            ),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let client = host.client_address().ip();
        let count = |request: &RequestHead| self.count(request, client, Instant::now());
        let decision = match &self.metered_namespace {
            Some(namespace) => run_limited(host, namespace, count).await?,
            None => count(host.request()),
        };

        if let Some(quota) = decision.reported {
            quota.add_headers("", response_edits);
        }
        if decision.is_shadow_denied {
            Verdict::ShadowDenied.report(host);
        }

        if decision.retry_after.is_none() {
            return Ok(Next::Continue);
        }
        let retry_after = if self.sends_retry_after { decision.retry_after } else { None };
        Err(too_many_requests(host.request(), "local_rate_limited", retry_after).into())
    }
}

impl LocalRateLimitFilter {
    /// Takes a token from each rule that selects the request, until one rejects it. The decision is that of the
    /// rejecting rule. If no rule rejects the request, it is that of the selecting rule with the lowest rate, which is
    /// the first, since `selective` is sorted.
    fn count(&self, request: &RequestHead, client: IpAddr, now: Instant) -> Decision {
        let mut lowest_rate: Option<Decision> = None;
        for limit in &self.selective {
            let Some(values) = select(&limit.selector, request, client) else { continue };
            let decision = limit.count(&values, now);
            if decision.retry_after.is_some() {
                return decision;
            }
            match &mut lowest_rate {
                Some(earlier) => earlier.is_shadow_denied |= decision.is_shadow_denied,
                None => lowest_rate = Some(decision),
            }
        }

        match (lowest_rate, &self.default) {
            (Some(decision), _) => decision,
            (None, Some(default)) => default.count(&DistinctValues::new(), now),
            (None, None) => Decision {
                retry_after: None,
                is_shadow_denied: false,
                reported: self.sends_headers.then_some(UNLIMITED),
            },
        }
    }
}

impl CompiledLimit {
    fn new(rule: &RateLimitRule, scope: ChainScope<'_>) -> CompiledLimit {
        let requests = rule.requests;
        let unit = rule.unit.duration();
        let key =
            BucketKey { chain: scope.key(), policy: rule.policy.clone(), index: rule.index, requests, unit };
        let count = scope.registry.get_or_insert(BucketCountKey(scope.namespace()), Default::default);
        let buckets =
            scope.registry.get_or_insert(key, || TokenBuckets::new(requests, unit, Instant::now(), count));

        CompiledLimit {
            selector: rule.selector.clone(),
            shadow_mode: rule.shadow_mode,
            sends_headers: sends_headers(Some(rule), scope.listener),
            buckets,
        }
    }

    /// Takes a token from the bucket of a request's `Distinct` values.
    fn count(&self, values: &DistinctValues<'_>, now: Instant) -> Decision {
        let quota =
            if values.is_empty() { self.buckets.take(now) } else { self.buckets.take_distinct(values, now) };
        Decision {
            // `reset` is rounded down, so one more second makes sure that the token is there.
            retry_after: (quota.is_exceeded && !self.shadow_mode).then_some(quota.reset.saturating_add(1)),
            is_shadow_denied: quota.is_exceeded && self.shadow_mode,
            reported: self.sends_headers.then_some(quota),
        }
    }
}
