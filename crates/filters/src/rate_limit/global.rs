//! The global rate limit filter: `envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit`.
//!
//! Source: the behaviour of Envoy's rate limit filter, as Envoy Gateway configures it. The limits and shadow mode are
//! settings of the service.

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

use envoy_types::pb::envoy::extensions::common::ratelimit::v3::RateLimitDescriptor;
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::Entry;
use envoy_types::pb::envoy::service::ratelimit::v3::rate_limit_response::rate_limit::Unit;
use envoy_types::pb::envoy::service::ratelimit::v3::rate_limit_response::{Code, DescriptorStatus};
use envoy_types::pb::envoy::service::ratelimit::v3::{RateLimitRequest, RateLimitResponse};
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_http1::RequestHead;
use portcullis_model::{
    ClientSelector, GlobalRateLimit, GlobalRateLimitRule, RATE_LIMIT_DOMAIN, RateLimitCost, RateLimitUnit,
    Reason,
};
use prost::Message;

use super::selector::select;
use super::{Quota, sends_headers, too_many_requests};
use crate::chain::CompileError;
use crate::context::{ChainScope, CompileContext};
use crate::filter::{HttpFilter, Next, ResponseHooks, Stop};
use crate::grpc;
use crate::header_edits::HeaderEdits;
use crate::host::{DeferredSubrequest, Host, ServiceId, Subrequest};

const METHOD: &str = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
const FAILED: Stop = Stop::Error { status: 500, reason: Reason::RateLimitFailed };

#[derive(Debug)]
pub(crate) struct GlobalRateLimitFilter {
    service: ServiceId,
    timeout: Duration,
    /// Whether a request gets a 500 when the service fails, instead of passing.
    fail_closed: bool,
    rules: Box<[CompiledRule]>,
}

#[derive(Debug)]
struct CompiledRule {
    selector: ClientSelector,
    /// The keys and values of its descriptor. The values that are `None` come from the request.
    entries: Box<[(String, Option<String>)]>,
    /// The hits added to the counter when the request is checked.
    request_cost: u64,
    /// The hits added by a second call, once the response has ended.
    response_cost: Option<u64>,
    /// Whether responses report this rule's quota in rate limit headers.
    sends_headers: bool,
}

/// A rule that selects a request, and the descriptor of the counter.
struct Counter<'f> {
    rule: &'f CompiledRule,
    entries: Vec<Entry>,
}

/// The call that adds the costs of the response, once that has ended.
pub(crate) struct ResponseCost(Option<DeferredSubrequest>);

impl HttpFilter for GlobalRateLimitFilter {
    type Config = GlobalRateLimit;
    type State = ResponseCost;

    fn compile(config: &GlobalRateLimit, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(GlobalRateLimitFilter {
            service: context.services.add(&config.cluster),
            timeout: config.timeout,
            fail_closed: config.fail_closed,
            rules: config.rules.iter().map(|rule| CompiledRule::new(rule, context.scope)).collect(),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<ResponseCost>, Stop> {
        let client = host.client_address().ip();
        let counters: Vec<_> =
            self.rules.iter().filter_map(|rule| rule.counter(host.request(), client)).collect();
        let Some(check) = self.call(&counters, |rule| Some(rule.request_cost))? else {
            return Ok(Next::Continue);
        };
        let outcome = match should_rate_limit(host, check).await? {
            Some(response) => {
                add_headers(&counters, &response.statuses, response_edits);
                match response.overall_code() {
                    Code::OverLimit => Err(too_many_requests(host.request(), "")),
                    Code::Ok | Code::Unknown => Ok(()),
                }
            }
            None if self.fail_closed => Err(FAILED),
            None => Ok(()),
        };
        let Some(charge) = self.call(&counters, |rule| rule.response_cost)? else {
            return outcome.map(|()| Next::Continue);
        };
        let send = host.defer(charge);
        if let Err(stop) = outcome {
            send(); // as in Envoy, a rejection is a response too
            return Err(stop);
        }
        Ok(Next::ContinueWith(ResponseCost(Some(send))))
    }
}

impl ResponseHooks for ResponseCost {
    fn on_complete(&mut self, _status: Option<u16>) {
        if let Some(send) = self.0.take() {
            send();
        }
    }
}

impl GlobalRateLimitFilter {
    /// The call that adds a cost to each counter whose rule has one. `None` if none has.
    fn call(
        &self,
        counters: &[Counter<'_>],
        cost: impl Fn(&CompiledRule) -> Option<u64>,
    ) -> Result<Option<Subrequest>, Stop> {
        let descriptor = |counter: &Counter<'_>| {
            Some(RateLimitDescriptor {
                hits_addend: Some(UInt64Value { value: cost(counter.rule)? }),
                entries: counter.entries.clone(),
                ..RateLimitDescriptor::default()
            })
        };
        let descriptors: Vec<_> = counters.iter().filter_map(descriptor).collect();
        if descriptors.is_empty() {
            return Ok(None);
        }
        let request = RateLimitRequest { domain: RATE_LIMIT_DOMAIN.to_owned(), descriptors, hits_addend: 0 };
        Ok(Some(Subrequest {
            service: self.service,
            head: grpc::call("ratelimit", METHOD, []).map_err(|_| FAILED)?,
            body: grpc::framed(&request),
            timeout: Some(self.timeout),
            failure_reason: Reason::RateLimitFailed,
        }))
    }
}

impl CompiledRule {
    fn new(rule: &GlobalRateLimitRule, scope: ChainScope<'_>) -> CompiledRule {
        let name = rule.counter_name(&scope.listener.id, scope.rule);
        let entries = rule.limit.selector.descriptor(&name).into_iter();
        // There is no dynamic metadata, so a cost from it is the default. Resolution warns about that.
        let number = |cost: &RateLimitCost| match cost {
            RateLimitCost::Number(number) => Some(*number),
            RateLimitCost::Metadata(_) => None,
        };
        CompiledRule {
            selector: rule.limit.selector.clone(),
            entries: entries.map(|entry| (entry.key.clone(), entry.value().map(str::to_owned))).collect(),
            request_cost: number(&rule.request_cost).unwrap_or(1),
            response_cost: rule.response_cost.as_ref().and_then(number),
            sends_headers: sends_headers(Some(&rule.limit), scope.listener),
        }
    }

    /// `None` if it does not select the request.
    fn counter(&self, request: &RequestHead, client: IpAddr) -> Option<Counter<'_>> {
        let values = select(&self.selector, request, client)?;
        // The service rejects a call with invalid UTF-8, which would let the request pass uncounted.
        let mut values = values.iter().map(|value| String::from_utf8_lossy(value)).map(Cow::into_owned);
        let entries = self.entries.iter().map(|(key, value)| Entry {
            key: key.clone(),
            value: value.clone().or_else(|| values.next()).unwrap_or_default(),
        });
        Some(Counter { rule: self, entries: entries.collect() })
    }
}

/// The service's response. `None` if the service fails; an error if the client does.
async fn should_rate_limit(
    host: &mut impl Host,
    call: Subrequest,
) -> Result<Option<RateLimitResponse>, Stop> {
    match host.send(call).await {
        Ok(response) => Ok(grpc::reply(&response.head, &response.trailers, &response.body)
            .and_then(|message| RateLimitResponse::decode(message).ok())),
        Err(Stop::Error { .. }) => Ok(None),
        Err(stop) => Err(stop),
    }
}

/// Reports the counter with the least remaining, followed by the limit and window of each: `3, 3;w=3600, 100;w=86400`.
fn add_headers(counters: &[Counter<'_>], statuses: &[DescriptorStatus], response_edits: &mut HeaderEdits) {
    let limited = counters
        .iter()
        .zip(statuses)
        .filter_map(|(counter, status)| Some((counter.rule, status, status.current_limit.as_ref()?)));
    let nearest = limited.clone().min_by_key(|(_, status, _)| status.limit_remaining);
    let Some((_, status, limit)) = nearest.filter(|(rule, ..)| rule.sends_headers) else { return };
    let policies = limited.filter(|(rule, ..)| rule.sends_headers).filter_map(|(_, _, limit)| {
        Some(format!(", {};w={}", limit.requests_per_unit, window(limit.unit())?.as_secs()))
    });
    let quota = Quota {
        limit: limit.requests_per_unit,
        remaining: status.limit_remaining,
        reset: status
            .duration_until_reset
            .as_ref()
            .map_or(0, |time| u64::try_from(time.seconds).unwrap_or(0)),
        is_exceeded: status.code() == Code::OverLimit,
    };
    quota.add_headers(&policies.collect::<String>(), response_edits);
}

fn window(unit: Unit) -> Option<Duration> {
    let unit = match unit {
        Unit::Unknown => return None,
        Unit::Second => RateLimitUnit::Second,
        Unit::Minute => RateLimitUnit::Minute,
        Unit::Hour => RateLimitUnit::Hour,
        Unit::Day => RateLimitUnit::Day,
        Unit::Week => RateLimitUnit::Week,
        Unit::Month => RateLimitUnit::Month,
        Unit::Year => RateLimitUnit::Year,
    };
    Some(unit.duration())
}
