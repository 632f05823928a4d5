//! The less common settings of forwarding, gathered from a backend, its rule and its listener.

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{
    DynamicRewrite, Filter, HostSource, IngressProxying, Listener, Rule, SessionPersistence, WeightedBackend,
};

use super::rule::WeightedBackends;

/// Settings of the requests to one backend of a rule.
#[derive(Clone, Debug, Default)]
pub(crate) struct BackendOptions {
    /// How long a request may pass no data. If set, it replaces `body-timeout` and `upstream-send-timeout`; zero
    /// disables it.
    pub(crate) stream_idle_timeout: Option<Duration>,
    pub(crate) proxying: Option<IngressProxying>,
    /// Never zero.
    pub(crate) max_stream_duration: Option<Duration>,
    pub(crate) session: Option<SessionPersistence>,
    /// A rewrite of the Host to the hostname of each attempt's endpoint.
    pub(crate) host_rewrite: Option<DynamicRewrite>,
    /// The rule's backends of the next priority, if there are any.
    pub(crate) fallback: Option<Arc<WeightedBackends>>,
}

impl BackendOptions {
    /// What all backends of a rule have in common.
    pub(super) fn of_rule(listener: &Listener, rule: &Rule) -> BackendOptions {
        let (own, inherited) = (rule.options.as_deref(), &listener.client);
        let max_stream_duration =
            own.and_then(|own| own.max_stream_duration).or(inherited.connection.max_stream_duration);
        BackendOptions {
            stream_idle_timeout: own
                .and_then(|own| own.stream_idle_timeout)
                .or(inherited.timeouts.stream_idle),
            proxying: rule.proxying().copied(),
            max_stream_duration: max_stream_duration.filter(|duration| !duration.is_zero()),
            session: session(&rule.filters),
            host_rewrite: host_rewrite(&rule.filters),
            fallback: None,
        }
    }

    /// These and the backend's own. `None` if nothing is set.
    pub(super) fn for_backend(&self, backend: &WeightedBackend) -> Option<Box<BackendOptions>> {
        let session = session(&backend.filters).or_else(|| self.session.clone());
        let host_rewrite = host_rewrite(&backend.filters).or_else(|| self.host_rewrite.clone());
        let has_timeout = self.stream_idle_timeout.is_some()
            || self.proxying.is_some()
            || self.max_stream_duration.is_some();
        (has_timeout || session.is_some() || host_rewrite.is_some() || self.fallback.is_some())
            .then(|| Box::new(BackendOptions { session, host_rewrite, ..self.clone() }))
    }
}

fn host_rewrite(filters: &[Filter]) -> Option<DynamicRewrite> {
    filters.iter().find_map(|filter| match filter {
        Filter::DynamicRewrite(rewrite) if rewrite.host == Some(HostSource::Endpoint) => {
            Some(DynamicRewrite::clone(rewrite))
        }
        _ => None,
    })
}

fn session(filters: &[Filter]) -> Option<SessionPersistence> {
    filters
        .iter()
        .find_map(|filter| if let Filter::Session(session) = filter { Some(session.clone()) } else { None })
}
