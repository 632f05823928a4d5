//! The telemetry settings of a single rule: its own counters, its tracing, and what its logs must hide.

use std::sync::Arc;

use portcullis_filters::{SharedState, StateKey, StateRegistry};
use portcullis_model::{Action, FilterKind, Rule, SecretParameters};
use portcullis_telemetry::{RouteCounters, RuleTracer};

use super::nginx_series::NginxSeries;

/// What a rule adds to the record of its requests.
#[derive(Debug)]
pub(crate) struct RuleTelemetry {
    pub(crate) counters: Option<Arc<SharedState<StatName>>>,
    pub(crate) nginx_series: Option<NginxSeries>,
    pub(crate) tracer: Option<Arc<RuleTracer>>,
    /// Whether the rule may use command operators, such as `%REQ(user-agent)%`: in its header modifiers, its direct response
    /// or a response override.
    pub(crate) has_operators: bool,
    /// Whether the rule's header modifiers have command operators.
    pub(crate) expands_headers: bool,
    /// The query parameters that carry credentials, and that logs must redact.
    pub(crate) secret_parameters: Option<SecretParameters>,
}

/// A `routeStatName`. Rules with the same name share their counters.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct StatName(pub(crate) Arc<str>);

impl StateKey for StatName {
    type State = RouteCounters;
}

impl RuleTelemetry {
    /// The telemetry of a rule. `None` if the rule adds nothing.
    pub(super) fn compile(rule: &Rule, registry: &StateRegistry) -> Option<Box<RuleTelemetry>> {
        let options = rule.options.as_deref();
        let name = options.and_then(|options| options.stat_name.clone()).map(StatName);
        let counters = name.map(|name| registry.get_or_insert(name, RouteCounters::default));
        let tracer = options.and_then(|options| options.tracing.as_ref()).map(RuleTracer::new).map(Arc::new);

        let expands_headers = options.is_some_and(|options| options.expands_header_operators);
        let has_operators = expands_headers
            || matches!(rule.action, Action::Respond(_))
            || rule.filter_kinds().contains(FilterKind::ResponseOverride);
        let secret_parameters = SecretParameters::of(rule);
        let nginx_series = NginxSeries::compile(rule, registry);

        let is_counted = counters.is_some() || nginx_series.is_some();
        if !is_counted && secret_parameters.is_none() && tracer.is_none() && !has_operators {
            return None;
        }
        Some(Box::new(RuleTelemetry {
            counters,
            nginx_series,
            tracer,
            has_operators,
            expands_headers,
            secret_parameters,
        }))
    }
}
