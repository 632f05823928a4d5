//! The less common settings for forwarding a request to a backend. They are gathered from the backend, its rule and its
//! listener, and kept apart so that a backend without any costs nothing.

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
    /// The nginx-style settings, if the rule is that of an Ingress.
    pub(crate) proxying: Option<IngressProxying>,
    /// The longest that a request may last. Never zero.
    pub(crate) max_stream_duration: Option<Duration>,
    pub(crate) session: Option<SessionPersistence>,
    /// A rewrite of the Host to the hostname of each attempt's endpoint.
    pub(crate) host_rewrite: Option<DynamicRewrite>,
    /// The rule's backends of the next lower priority, which take over when this one fails. `None` if there are none.
    pub(crate) fallback: Option<Arc<WeightedBackends>>,
}

impl BackendOptions {
    /// The options that all backends of a rule have in common. The rule's timeouts override the listener's.
    pub(super) fn for_rule(listener: &Listener, rule: &Rule) -> BackendOptions {
        let rule_options = rule.options.as_deref();
        let rule_idle_timeout = rule_options.and_then(|options| options.stream_idle_timeout);
        let rule_max_duration = rule_options.and_then(|options| options.max_stream_duration);
        let max_stream_duration = rule_max_duration.or(listener.client.connection.max_stream_duration);

        BackendOptions {
            stream_idle_timeout: rule_idle_timeout.or(listener.client.timeouts.stream_idle),
            proxying: rule.proxying().copied(),
            max_stream_duration: max_stream_duration.filter(|duration| !duration.is_zero()),
            session: session(&rule.filters),
            host_rewrite: host_rewrite(&rule.filters),
            fallback: None,
        }
    }

    /// The rule's options, overridden by those of one backend. `None` if nothing is set, which is the usual case.
    pub(super) fn for_backend(&self, backend: &WeightedBackend) -> Option<Box<BackendOptions>> {
        let session = session(&backend.filters).or_else(|| self.session.clone());
        let host_rewrite = host_rewrite(&backend.filters).or_else(|| self.host_rewrite.clone());

        // The `proxying` settings include timeouts.
        let has_timeout = self.stream_idle_timeout.is_some()
            || self.proxying.is_some()
            || self.max_stream_duration.is_some();

        if !has_timeout && session.is_none() && host_rewrite.is_none() && self.fallback.is_none() {
            return None;
        }
        Some(Box::new(BackendOptions { session, host_rewrite, ..self.clone() }))
    }
}

/// The first filter that rewrites the Host to the endpoint's hostname.
fn host_rewrite(filters: &[Filter]) -> Option<DynamicRewrite> {
    filters.iter().find_map(|filter| match filter {
        Filter::DynamicRewrite(rewrite) if rewrite.host == Some(HostSource::Endpoint) => {
            Some(DynamicRewrite::clone(rewrite))
        }
        _ => None,
    })
}

fn session(filters: &[Filter]) -> Option<SessionPersistence> {
    filters.iter().find_map(|filter| match filter {
        Filter::Session(session) => Some(session.clone()),
        _ => None,
    })
}
