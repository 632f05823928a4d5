//! Converts the spec of a [`PolicyStack`] to the model's terms, independently of routes.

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

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ResolvedSettings {
    /// If the policy is invalid, the response of the rules that it governs.
    pub(crate) settings: Result<Arc<Settings>, Failure>,
    pub(crate) findings: Vec<Finding>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(super) filters: Vec<Filter>,
    /// Without provenance, and with the operators of `stat_name` not yet expanded.
    pub(super) options: Arc<RuleOptions>,
    pub(super) request_timeout: Option<Duration>,
    pub(super) retry: Option<PolicyRetry>,
    pub(crate) traffic: Arc<TrafficPolicy>,
    pub(super) routing: Option<Routing>,
}

impl Query for SettingsOf {
    type Value = ResolvedSettings;

    fn compute(&self, view: &View<'_>) -> ResolvedSettings {
        let failure = || self.stack.failure();
        let combined = match CombinedSpec::of(view, &self.stack) {
            Ok(combined) => combined,
            Err(finding) => return ResolvedSettings { settings: Err(failure()), findings: vec![finding] },
        };
        let policies = self.stack.policies();
        let mut validator = Validator::for_objects(view, &policies);
        let settings = convert(&mut validator, &combined);
        let settings = if validator.has_errors() { Err(failure()) } else { Ok(Arc::new(settings)) };
        ResolvedSettings { settings, findings: validator.finish() }
    }
}

fn convert(validator: &mut Validator<'_>, combined: &CombinedSpec<'_>) -> Settings {
    let (path, spec) = (FieldPath::of("spec"), &combined.spec);
    // `rule_options` reads upgrades and telemetry, and `all_filters` the other skipped settings.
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

fn all_filters(validator: &mut Validator<'_>, path: &FieldPath, combined: &CombinedSpec<'_>) -> Vec<Filter> {
    let spec = &combined.spec;
    let mut all = Vec::new();
    all.extend(response_override::filter(validator, &path.field("responseOverride"), combined));
    all.extend(
        spec.fault_injection
            .as_ref()
            .map(|source| filters::fault(validator, &path.field("faultInjection"), source)),
    );
    all.extend(
        spec.request_buffer
            .as_ref()
            .and_then(|source| filters::request_buffer(validator, &path.field("requestBuffer"), source)),
    );
    all.extend(rate_limits::filters(validator, &path.field("rateLimit"), combined));
    all.extend(
        spec.bandwidth_limit
            .as_ref()
            .map(|source| filters::bandwidth_limit(validator, &path.field("bandwidthLimit"), source)),
    );
    all.extend(filters::compression(validator, path, combined));
    validator.require_filters(path, &all);
    all.shrink_to_fit();
    all
}

/// Policies that differ only in their filters, or only in their targets, share their cluster settings.
pub(super) fn intern_traffic(traffic: TrafficPolicy) -> Arc<TrafficPolicy> {
    thread_local! {
        static RECENT: Recent<TrafficPolicy> = const { Recent::new() };
    }
    RECENT.with(|recent| recent.intern(Arc::new(traffic)))
}

/// Most policies set none of a rule's options.
fn intern_options(options: RuleOptions) -> Arc<RuleOptions> {
    thread_local! {
        static RECENT: Recent<RuleOptions> = const { Recent::new() };
    }
    RECENT.with(|recent| recent.intern(Arc::new(options)))
}
