//! Fault injection, as Envoy's `fault` filter.

use envoy_types::pb::envoy::extensions::filters::common::fault::v3::FaultDelay;
use envoy_types::pb::envoy::extensions::filters::common::fault::v3::fault_delay::FaultDelaySecifier;
use envoy_types::pb::envoy::extensions::filters::http::fault::v3::fault_abort::ErrorType;
use envoy_types::pb::envoy::extensions::filters::http::fault::v3::{FaultAbort, HttpFault};
use portcullis_model::{AbortStatus, FaultInjection, Rule};

use super::Translate;
use super::chain::EnvoyFilter;
use crate::listeners::tracing::millionths;
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, duration};

impl Translate for &FaultInjection {
    fn http_filters(&self, _index: usize, _rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // Envoy rejects a delay of zero.
        let delay = self.delay.filter(|delay| !delay.duration.is_zero()).map(|delay| FaultDelay {
            percentage: Some(millionths(delay.share)),
            fault_delay_secifier: Some(FaultDelaySecifier::FixedDelay(duration(delay.duration))),
        });

        let abort = self.abort.map(|abort| FaultAbort {
            percentage: Some(millionths(abort.share)),
            error_type: Some(match abort.status {
                AbortStatus::Http(status) => ErrorType::HttpStatus(status.into()),
                AbortStatus::Grpc(status) => ErrorType::GrpcStatus(status),
            }),
            ..FaultAbort::default()
        });

        // By default, Envoy keeps fault statistics for each downstream cluster. A client names that cluster in a header, and so
        // could create statistics without bound.
        let settings =
            HttpFault { delay, abort, disable_downstream_cluster_stats: true, ..HttpFault::default() };
        let idle = any(&HttpFault::default());
        vec![EnvoyFilter::with_settings("fault", &names::digest(self), idle, any(&settings), context)]
    }
}
