//! The global rate limit filter: `envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit`.
//!
//! An external service keeps the counters, so that all proxies share them. For each rule that selects a request, the
//! filter sends a *descriptor*, a list of keys and values that names a counter, and the *hits* to add to that counter.
//! The service answers whether any counter is over its limit.
//!
//! Source: the behaviour of Envoy's rate limit filter, as Envoy Gateway configures it. The limits and shadow mode are
//! settings of the service.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use envoy_types::pb::envoy::config::core::v3::HeaderValue as ServiceHeader;
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::RateLimitDescriptor;
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::{
    Entry, RateLimitOverride,
};
use envoy_types::pb::envoy::service::ratelimit::v3::rate_limit_response::rate_limit::Unit;
use envoy_types::pb::envoy::service::ratelimit::v3::rate_limit_response::{Code, DescriptorStatus};
use envoy_types::pb::envoy::service::ratelimit::v3::{RateLimitRequest, RateLimitResponse};
use envoy_types::pb::envoy::r#type::v3::RateLimitUnit as OverrideUnit;
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_http1::RequestHead;
use portcullis_model::{
    ClientSelector, FilterKind, GlobalRateLimit, GlobalRateLimitRule, HeaderName, HeaderValue, MetadataKey,
    RATE_LIMIT_DOMAIN, RateLimitCost, RateLimitUnit, Reason,
};
use prost::Message;
use serde_json::Value;

use super::selector::{metered_namespace, select};
use super::{Quota, sends_headers, too_many_requests};
use crate::budget::run_limited;
use crate::chain::CompileError;
use crate::context::{ChainScope, CompileContext};
use crate::filter::{HttpFilter, Next, ResponseHooks, Stop};
use crate::header_edits::{HeaderAction, HeaderEdits};
use crate::header_mutations::is_mutable;
use crate::host::{DeferredSubrequest, Host, ServiceId, Subrequest};
use crate::outcome::fail_open;
use crate::{DynamicMetadata, grpc};

const METHOD: &str = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
const FAILED: Stop = Stop::Error { status: 500, reason: Reason::RateLimitFailed };

/// The highest cost that Envoy accepts.
const MAX_COST: f64 = 1e9;

#[derive(Debug)]
pub(crate) struct GlobalRateLimitFilter {
    service: ServiceId,
    timeout: Duration,
    /// Whether a request gets a 500 when the service fails, instead of passing.
    fail_closed: bool,
    sends_retry_after: bool,
    rules: Box<[CompiledRule]>,
    /// The namespace whose CPU budget pays for matching the rules against requests. `None` if the rules have no regular
    /// expressions, and so are cheap to match.
    metered_namespace: Option<Arc<str>>,
}

#[derive(Debug)]
struct CompiledRule {
    selector: ClientSelector,
    /// The keys and values of the rule's descriptor. The values that are `None` come from the request.
    entries: Box<[(String, Option<String>)]>,
    /// The hits added to the counter when the request is checked.
    request_cost: RateLimitCost,
    /// The hits added by a second call, once the response has ended.
    response_cost: Option<RateLimitCost>,
    /// The dynamic metadata that may replace the service's limit.
    limit_metadata: Option<MetadataKey>,
    /// Whether responses report this rule's quota in rate limit headers.
    sends_headers: bool,
}

/// A rule that selects a request, and the descriptor of the counter.
struct Counter<'f> {
    rule: &'f CompiledRule,
    entries: Vec<Entry>,
}

/// The call that adds the costs of the response, once that has ended and its metadata is known.
pub(crate) struct ResponseCost {
    charges: Vec<Charge>,
    metadata: DynamicMetadata,
    /// Sends the call. `None` if there is nothing to charge, or it has been sent.
    send: Option<DeferredSubrequest>,
}

/// A cost to add to a counter.
struct Charge {
    entries: Vec<Entry>,
    cost: RateLimitCost,
    limit_metadata: Option<MetadataKey>,
}

impl HttpFilter for GlobalRateLimitFilter {
    type Config = GlobalRateLimit;
    type State = ResponseCost;

    fn compile(config: &GlobalRateLimit, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(GlobalRateLimitFilter {
            service: context.services.add(&config.cluster),
            timeout: config.timeout,
            fail_closed: config.fail_closed,
            sends_retry_after: !context.scope.listener.client.headers.omit_retry_after,
            rules: config.rules.iter().map(|rule| CompiledRule::new(rule, context.scope)).collect(),
            metered_namespace: metered_namespace(
                config.rules.iter().map(|rule| &rule.limit.selector),
                context.scope,
            ),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<ResponseCost>, Stop> {
        let client = host.client_address().ip();
        let select = |request: &RequestHead| {
            self.rules.iter().filter_map(|rule| rule.counter(request, client)).collect()
        };
        let mut counters: Vec<_> = match &self.metered_namespace {
            Some(namespace) => run_limited(host, namespace, select).await?,
            None => select(host.request()),
        };

        let metadata = host.metadata();
        let mut response_cost = self.response_cost(host, &counters, &metadata)?;

        // The service answers with one status per descriptor, and `add_headers` pairs those with the counters by
        // position. `request_body` sends no descriptor for a cost that is unknown, so such counters are dropped here too.
        counters.retain(|counter| hits(&counter.rule.request_cost, &metadata).is_some());
        let charges = counters.iter().map(|counter| counter.charge(&counter.rule.request_cost));
        let Some(body) = request_body(charges, &metadata) else { return Ok(response_cost.into_next()) };
        let check = self.call(body)?;
        let outcome = match should_rate_limit(host, check).await? {
            Some(response) => {
                add_headers(&counters, &response.statuses, response_edits);
                let retry_after = if self.sends_retry_after { retry_after(&response) } else { None };
                apply_decision(response, retry_after, host.request(), response_edits)
            }
            None if self.fail_closed => Err(FAILED),
            None => {
                fail_open(host, FilterKind::GlobalRateLimit);
                Ok(())
            }
        };

        if let Err(stop) = outcome {
            // As in Envoy, a rejection is a response too, so its response cost is charged.
            response_cost.on_complete(None);
            return Err(stop);
        }
        Ok(response_cost.into_next())
    }
}

impl ResponseCost {
    /// Keeps this state for the response hooks only if there is something to charge.
    fn into_next(self) -> Next<ResponseCost> {
        if self.send.is_some() { Next::ContinueWith(self) } else { Next::Continue }
    }
}

impl ResponseHooks for ResponseCost {
    fn on_complete(&mut self, _status: Option<u16>) {
        let Some(send) = self.send.take() else { return };
        if let Some(body) = request_body(self.charges.drain(..), &self.metadata) {
            send(body);
        }
    }
}

impl GlobalRateLimitFilter {
    /// Prepares the call that charges the counters whose rules have a response cost. Its body is supplied later.
    fn response_cost(
        &self,
        host: &mut impl Host,
        counters: &[Counter<'_>],
        metadata: &DynamicMetadata,
    ) -> Result<ResponseCost, Stop> {
        let charges: Vec<_> = counters.iter().filter_map(Counter::response_charge).collect();
        let send = if charges.is_empty() { None } else { Some(host.defer(self.call(Bytes::new())?)) };
        Ok(ResponseCost { charges, metadata: metadata.clone(), send })
    }

    /// A call of the service with this message.
    fn call(&self, body: Bytes) -> Result<Subrequest, Stop> {
        Ok(Subrequest {
            service: self.service,
            head: grpc::call("ratelimit", METHOD, []).map_err(|_| FAILED)?,
            body,
            timeout: Some(self.timeout),
            failure_reason: Reason::RateLimitFailed,
        })
    }
}

impl Counter<'_> {
    /// `None` if the rule has no response cost.
    fn response_charge(&self) -> Option<Charge> {
        self.rule.response_cost.as_ref().map(|cost| self.charge(cost))
    }

    fn charge(&self, cost: &RateLimitCost) -> Charge {
        Charge {
            entries: self.entries.clone(),
            cost: cost.clone(),
            limit_metadata: self.rule.limit_metadata.clone(),
        }
    }
}

/// The message that asks the service to add these costs. As in Envoy, a cost is left out if it should come from
/// metadata that is missing. `None` if no cost is left.
fn request_body(charges: impl Iterator<Item = Charge>, metadata: &DynamicMetadata) -> Option<Bytes> {
    let descriptor = |charge: Charge| {
        Some(RateLimitDescriptor {
            hits_addend: Some(UInt64Value { value: hits(&charge.cost, metadata)? }),
            limit: charge.limit_metadata.and_then(|entry| limit_override(&lookup(metadata, &entry)?)),
            entries: charge.entries,
            ..RateLimitDescriptor::default()
        })
    };
    let descriptors: Vec<_> = charges.filter_map(descriptor).collect();
    let request = RateLimitRequest { domain: RATE_LIMIT_DOMAIN.to_owned(), descriptors, hits_addend: 0 };
    (!request.descriptors.is_empty()).then(|| grpc::framed(&request))
}

/// The hits that a cost stands for. `None` if it comes from metadata that is not a number in range. The number may be
/// written as a string.
fn hits(cost: &RateLimitCost, metadata: &DynamicMetadata) -> Option<u64> {
    let value = match cost {
        RateLimitCost::Number(number) => return Some(*number),
        RateLimitCost::Metadata(entry) => lookup(metadata, entry)?,
    };
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok())?;
    (0.0..=MAX_COST).contains(&number).then_some(number as u64)
}

/// Reads an object such as `{"requests_per_unit": 42, "unit": "HOUR"}`.
fn limit_override(limit: &Value) -> Option<RateLimitOverride> {
    Some(RateLimitOverride {
        requests_per_unit: limit.get("requests_per_unit")?.as_f64()? as u32,
        unit: OverrideUnit::from_str_name(limit.get("unit")?.as_str()?)?.into(),
    })
}

fn lookup(metadata: &DynamicMetadata, entry: &MetadataKey) -> Option<Value> {
    metadata.get([&*entry.namespace, &*entry.key])
}

impl CompiledRule {
    fn new(rule: &GlobalRateLimitRule, scope: ChainScope<'_>) -> CompiledRule {
        let name = rule.counter_name(&scope.listener.id, scope.rule_id());
        let entries = rule.limit.selector.descriptor(&name).into_iter();
        CompiledRule {
            selector: rule.limit.selector.clone(),
            entries: entries.map(|entry| (entry.key.clone(), entry.value().map(str::to_owned))).collect(),
            request_cost: rule.request_cost.clone(),
            response_cost: rule.response_cost.clone(),
            limit_metadata: rule.limit_metadata.clone(),
            sends_headers: sends_headers(Some(&rule.limit), scope.listener),
        }
    }

    /// The counter that a request counts against. `None` if the rule does not select the request.
    fn counter(&self, request: &RequestHead, client: IpAddr) -> Option<Counter<'_>> {
        let values = select(&self.selector, request, client)?;
        // Invalid UTF-8 is replaced, because the service rejects a call that contains it. If failures are tolerated,
        // the request would then pass uncounted.
        let mut texts = values.iter().map(|value| String::from_utf8_lossy(value)).map(Cow::into_owned);
        let entries = self.entries.iter().map(|(key, constant)| Entry {
            key: key.clone(),
            value: constant.clone().or_else(|| texts.next()).unwrap_or_default(),
        });
        Some(Counter { rule: self, entries: entries.collect() })
    }
}

/// Calls the service, and returns its response. `Ok(None)` means that the service failed. An error means that the
/// request cannot go on for another reason, such as a client that has gone.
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

/// The seconds until all exceeded limits are reset.
fn retry_after(response: &RateLimitResponse) -> Option<u64> {
    let exceeded = response.statuses.iter().filter(|status| status.code() == Code::OverLimit);
    exceeded.map(seconds_until_reset).max()
}

/// Applies the service's decision, with the headers and the body that it asks for.
fn apply_decision(
    response: RateLimitResponse,
    retry_after: Option<u64>,
    request: &mut RequestHead,
    response_edits: &mut HeaderEdits,
) -> Result<(), Stop> {
    for (name, value) in response.response_headers_to_add.iter().filter_map(valid_header) {
        // A response has only one of each of these, and our own 429 may have them already.
        let replaces = matches!(name.as_str(), "content-type" | "retry-after");
        let action = if replaces { HeaderAction::Set } else { HeaderAction::Append };
        response_edits.push(action, name.as_str().as_bytes(), value.as_bytes());
    }

    if response.overall_code() != Code::OverLimit {
        for (name, value) in response.request_headers_to_add.iter().filter_map(valid_header) {
            request.fields.push(name.as_str().as_bytes(), value.as_bytes());
        }
        return Ok(());
    }

    let mut reply = too_many_requests(request, "", retry_after);

    // A gRPC client gets the error in headers, and could not read this body.
    if grpc::content_type(request).is_none() {
        reply.body = response.raw_body.into();
    }
    Err(reply.into())
}

/// A header that the service asks for. `None` if it is malformed, or only the proxy may set it.
fn valid_header(header: &ServiceHeader) -> Option<(HeaderName, HeaderValue)> {
    let name = HeaderName::new(&header.key).filter(is_mutable)?;
    Some((name, HeaderValue::new(header.value.as_bytes())?))
}

fn seconds_until_reset(status: &DescriptorStatus) -> u64 {
    status.duration_until_reset.as_ref().map_or(0, |time| u64::try_from(time.seconds).unwrap_or(0))
}

/// Adds the `x-ratelimit-*` headers. They describe the counter with the fewest remaining requests, and are left out if
/// that counter's rule does not send them.
///
/// `x-ratelimit-limit` has that counter's limit, followed by the limit and the window (in seconds) of every counter
/// whose rule sends the headers: `3, 3;w=3600, 100;w=86400`.
fn add_headers(counters: &[Counter<'_>], statuses: &[DescriptorStatus], response_edits: &mut HeaderEdits) {
    let limited = counters
        .iter()
        .zip(statuses)
        .filter_map(|(counter, status)| Some((counter.rule, status, status.current_limit.as_ref()?)));
    let fewest_remaining = limited.clone().min_by_key(|(_, status, _)| status.limit_remaining);
    let Some((rule, status, limit)) = fewest_remaining else { return };
    if !rule.sends_headers {
        return;
    }
    let policies = limited.filter(|(rule, ..)| rule.sends_headers).filter_map(|(_, _, limit)| {
        Some(format!(", {};w={}", limit.requests_per_unit, window(limit.unit())?.as_secs()))
    });
    let quota = Quota {
        limit: limit.requests_per_unit,
        remaining: status.limit_remaining,
        reset: seconds_until_reset(status),
        is_exceeded: status.code() == Code::OverLimit,
    };
    quota.add_headers(&policies.collect::<String>(), response_edits);
}

/// The duration of a limit's unit. `None` if the service gave no unit.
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
