//! A rule's references to its series in the `nginx_ingress_controller_*` metrics, which mimic those of ingress-nginx.

use std::sync::Arc;

use portcullis_filters::{SharedState, StateKey, StateRegistry};
use portcullis_model::{Origin, Rule};
use portcullis_telemetry::{NginxPathKey, NginxPathSeries};

/// The labels of a series. Rules with the same labels share their series, across listeners and configurations.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct NginxPath(pub(crate) NginxPathKey);

impl StateKey for NginxPath {
    type State = NginxPathSeries;
}

/// A rule's series. Index 0 is for the requests that reach no backend, and index `n + 1` is for backend `n`.
#[derive(Debug)]
pub(crate) struct NginxSeries(Box<[Arc<SharedState<NginxPath>>]>);

impl NginxSeries {
    /// The series of a rule. `None` unless the rule belongs to an Ingress whose class asks for these metrics.
    pub(super) fn compile(rule: &Rule, registry: &StateRegistry) -> Option<NginxSeries> {
        let labels = rule.options.as_ref()?.nginx_metrics.as_ref()?;
        let series = |backend: Option<&Origin>| {
            let key = NginxPath(NginxPathKey::new(&rule.id.route, labels, backend));
            registry.get_or_insert(key, NginxPathSeries::default)
        };
        let backends = rule.backends().iter().map(|backend| Some(&backend.origin));
        Some(NginxSeries(std::iter::once(None).chain(backends).map(series).collect()))
    }

    /// The series of the backend with this index in [`Rule::backends`], or with `None` of requests that reach no
    /// backend.
    pub(crate) fn for_backend(&self, backend: Option<u32>) -> Option<&SharedState<NginxPath>> {
        self.0.get(backend.map_or(0, |index| index as usize + 1)).map(Arc::as_ref)
    }
}
