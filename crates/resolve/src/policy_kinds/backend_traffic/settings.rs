//! Converts BackendTrafficPolicies to the model's types. The input is a *stack* ([`PolicyStack`]): a policy together with
//! the parent policy that it is merged into. The result does not depend on any route, so all routes under a stack share it.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_api::backend_traffic_policy::{BackendTrafficPolicySpec, PolicyMergeType};
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::envoy_proxy::RoutingType;
use portcullis_model::{Failure, Filter, RuleOptions, TrafficPolicy};

use super::combined_spec::CombinedSpec;
use super::rule_options::rule_options;
use super::{filters, rate_limits, response_override};
use crate::attachment::policy_attachment::PolicyStack;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::recent::Recent;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::references::backends::Routing;
use crate::references::cluster_settings::{PolicyRetry, admission_control, retry, traffic_policy};

/// Query: the settings of a stack of policies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SettingsOf {
    pub(crate) stack: PolicyStack,
}

/// What a stack of policies converts to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ResolvedSettings {
    /// The settings or, if the policy is invalid, the error response of the rules that it governs.
    pub(crate) settings: Result<Arc<Settings>, Failure>,
    pub(crate) findings: Vec<Finding>,
}

/// The settings of a valid stack of policies.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(super) filters: Vec<Filter>,
    /// The options for rules. Two things are still filled in for each rule: the record of which policy set which field,
    /// and the placeholders in `stat_name`.
    pub(super) options: Arc<RuleOptions>,
    pub(super) request_timeout: Option<Duration>,
    pub(super) retry: Option<PolicyRetry>,
    /// The settings for clusters.
    pub(crate) traffic: Arc<TrafficPolicy>,
    /// Whether a Service is reached at its cluster IP or at its endpoints. `None` keeps the default.
    pub(super) routing: Option<Routing>,
}

impl Query for SettingsOf {
    type Value = ResolvedSettings;

    fn compute(&self, view: &View<'_>) -> ResolvedSettings {
        let combined = match CombinedSpec::for_stack(view, &self.stack) {
            Ok(combined) => combined,
            Err(finding) => {
                return ResolvedSettings { settings: Err(self.stack.failure()), findings: vec![finding] };
            }
        };

        let policies = self.stack.policies();
        let mut validator = Validator::for_objects(view, &policies);
        let converted = convert(&mut validator, &combined);
        let settings =
            if validator.has_errors() { Err(self.stack.failure()) } else { Ok(Arc::new(converted)) };
        ResolvedSettings { settings, findings: validator.finish() }
    }
}

/// Converts all settings of a spec, and reports their problems to `validator`.
fn convert(validator: &mut Validator<'_>, combined: &CombinedSpec<'_>) -> Settings {
    let path = FieldPath::of("spec");
    let spec = &combined.spec;
    // Every field is named, so that a new one cannot be forgotten. Of the settings that are skipped here, `rule_options`
    // reads upgrades and telemetry, and `all_filters` reads the rest.
    let BackendTrafficPolicySpec {
        merge_type,
        admission_control: admission,
        bandwidth_limit: _,
        compression: _,
        compressor: _,
        fault_injection: _,
        http_upgrade: _,
        rate_limit: _,
        request_buffer: _,
        response_override: _,
        routing_type,
        telemetry: _,
        use_client_protocol,
        targets: _,
        cluster,
    } = spec;

    if let Some(PolicyMergeType::Other(other)) = merge_type {
        validator.unknown::<()>(&path.field("mergeType"), other);
    }

    let request_timeout = cluster.timeout.as_ref().and_then(|timeout| timeout.http.as_ref()?.request_timeout);
    Settings {
        filters: all_filters(validator, &path, combined),
        options: intern_options(rule_options(validator, &path, spec)),
        request_timeout: request_timeout.map(ApiDuration::get).filter(|timeout| !timeout.is_zero()),
        retry: cluster.retry.as_ref().map(|source| retry(validator, &path.field("retry"), source)),
        traffic: intern_traffic(TrafficPolicy {
            admission_control: admission.as_ref().map(admission_control),
            use_client_protocol: *use_client_protocol == Some(true),
            ..traffic_policy(validator, &path, cluster)
        }),
        routing: routing_type.as_ref().and_then(|routing| match routing {
            RoutingType::Service => Some(Routing::ClusterIp),
            RoutingType::Endpoint => Some(Routing::EndpointSlice),
            RoutingType::Other(other) => validator.unknown(&path.field("routingType"), other),
        }),
    }
}

/// The filters that a spec calls for. Reports an error for any filter that the engine does not support.
fn all_filters(validator: &mut Validator<'_>, path: &FieldPath, combined: &CombinedSpec<'_>) -> Vec<Filter> {
    let spec = &combined.spec;
    let mut converted = Vec::new();

    converted.extend(response_override::filter(validator, &path.field("responseOverride"), combined));
    if let Some(source) = &spec.fault_injection {
        converted.push(filters::fault(validator, &path.field("faultInjection"), source));
    }
    if let Some(source) = &spec.request_buffer {
        converted.extend(filters::request_buffer(validator, &path.field("requestBuffer"), source));
    }
    converted.extend(rate_limits::filters(validator, &path.field("rateLimit"), combined));
    if let Some(source) = &spec.bandwidth_limit {
        converted.push(filters::bandwidth_limit(validator, &path.field("bandwidthLimit"), source));
    }
    converted.extend(filters::compression(validator, path, combined));

    validator.require_filters(path, &converted);
    converted.shrink_to_fit();
    converted
}

/// Saves memory by sharing the allocation of equal cluster settings that were computed recently. Many policies differ
/// only in their filters, or only in their targets.
pub(super) fn intern_traffic(traffic: TrafficPolicy) -> Arc<TrafficPolicy> {
    thread_local! {
        static RECENT: Recent<TrafficPolicy> = const { Recent::new() };
    }
    RECENT.with(|recent| recent.intern(Arc::new(traffic)))
}

/// Saves memory by sharing the allocation of equal options that were computed recently. Most policies set no options.
fn intern_options(options: RuleOptions) -> Arc<RuleOptions> {
    thread_local! {
        static RECENT: Recent<RuleOptions> = const { Recent::new() };
    }
    RECENT.with(|recent| recent.intern(Arc::new(options)))
}
