//! The compiled filters of a listener, a rule or a backend.
//!
//! A chain has two parts:
//!
//! - Filters with *hooks*, code that runs on the request or the response. They run in order, and may wait, or end the request
//!   with a *local reply*.
//! - Header modifiers, URL rewrites and mirrors. They need no hooks, and form the `RouterStep`, which applies after all other
//!   filters, when the request is forwarded or redirected.
//!
//! A filter may change the request and have its *route recomputed*. The request then goes through the new rule's chain, without
//! repeating the filters that it has already passed.

use std::net::IpAddr;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::{ClusterKey, Filter, FilterKind, FilterOrder, Listener, PathError, Retry, RuleExtras};

use crate::active::{ActiveFilters, FilterStates};
use crate::authentication_skip::SkippableFilters;
use crate::background::BackgroundFetch;
use crate::context::{ChainScope, CompileContext, Services};
use crate::ext_proc::EndpointPickerFilter;
use crate::filter::Stop;
use crate::grpc_web::GrpcWebFilter;
use crate::host::{Host, ServiceId};
use crate::https_login;
use crate::implied;
use crate::passed::{PassedFilter, RuleFilter};
use crate::preparation::RuleClientDetection;
use crate::registry::CompiledFilter;
use crate::request_buffer::UnsizedBodyFilter;
use crate::router::RouterStep;

/// The compiled filters of a listener, a rule or a backend.
#[derive(Debug, Default)]
pub struct Chain {
    filters: Box<[CompiledFilter]>,
    /// For each of `filters`, its configuration in the rule. It is used to recognize the same filter in another rule's chain
    /// after the route is recomputed. `None` for a filter that comes from the listener's settings instead of the rule.
    configs: Box<[Option<RuleFilter>]>,
    /// The authentication filters that clients from certain addresses skip. `None` if the rule lets no client skip any.
    skippable: Option<Box<SkippableFilters>>,
    /// How the rule finds the client's address, if not as the listener does.
    client_detection: Option<Box<RuleClientDetection>>,
    router: RouterStep,
    services: Services,
    /// Whether a filter may redirect the request inside the proxy, so that the original request must be kept.
    redirects_internally: bool,
    /// Whether a filter may have the route recomputed, so that the passed filters must be remembered.
    recomputes_route: bool,
}

/// Why a filter cannot run. Its requests must then fail.
#[derive(Debug, thiserror::Error)]
pub enum CompileError {
    /// A configured path is invalid.
    #[error("invalid path: {0}")]
    Path(#[from] PathError),
    /// A configured status is not that of a final response.
    #[error("invalid status {0}")]
    Status(u16),
    /// A configured header name is invalid.
    #[error("invalid header name {0:?}")]
    HeaderName(String),
    /// A configured URL is not a valid request target.
    #[error("invalid URL")]
    Url,
    /// The texts of a body rewrite cannot be compiled.
    #[error("too many texts to replace")]
    BodyRewrite,
    /// A backend has a filter that must run before the backend is selected.
    #[error("a backend cannot have a {0} filter")]
    NotForBackends(FilterKind),
    /// The native proxy does not implement the filter.
    #[error("only the Envoy engine has the {0} filter")]
    EnvoyOnly(FilterKind),
}

impl Chain {
    /// Compiles the filters of a listener or a rule, which are in the order of a
    /// [`FilterChain`](portcullis_model::FilterChain). `extras` are the rule's, or the defaults for a listener.
    ///
    /// # Errors
    /// When any filter cannot run.
    pub fn new<'m>(
        filters: impl IntoIterator<Item = &'m Filter>,
        scope: ChainScope<'_>,
        extras: &RuleExtras,
    ) -> Result<Chain, CompileError> {
        let mut compiled = Vec::new();
        let mut configs = Vec::new();
        let mut router = RouterStep::default();
        let mut context = CompileContext { scope, extras, services: Services::default() };
        for filter in filters {
            match CompiledFilter::compile(filter, &mut context)? {
                Some(hooks) => {
                    compiled.push(hooks);
                    configs.push(Some(filter));
                }

                // A filter without hooks belongs to the router step.
                None => router.add(filter, &mut context.services)?,
            }
        }

        // The listener's implied filters join a rule's chain only if the rule has hooks to order them among.
        if scope.rule.is_some() && !compiled.is_empty() {
            insert_implied(&mut compiled, &mut configs, scope.listener);
        }

        let redirects_internally = compiled.iter().any(CompiledFilter::redirects_internally);
        let recomputes_route = configs.iter().flatten().any(|filter| filter.recomputes_route());
        Ok(Chain {
            filters: compiled.into(),
            skippable: scope.rule.and_then(|rule| SkippableFilters::new(rule, extras, &configs)),
            configs: configs.into_iter().map(|filter| RuleFilter::new(scope.rule?, filter?)).collect(),
            client_detection: RuleClientDetection::new(extras).map(Box::new),
            router,
            services: context.services,
            redirects_internally,
            recomputes_route,
        })
    }

    /// Compiles the filters of a backend. A backend is selected after the rule's request hooks have run, so only an
    /// endpoint picker may have hooks. All other filters must belong to the `RouterStep`.
    ///
    /// # Errors
    /// When any other filter needs a hook.
    pub fn for_backend(filters: &[Filter]) -> Result<Chain, CompileError> {
        let mut chain = Chain::default();
        for filter in filters {
            if let Filter::EndpointPicker(picker) = filter {
                let picker = EndpointPickerFilter::new(picker, &mut chain.services);
                chain.filters = [CompiledFilter::EndpointPicker(Box::new(picker))].into();
            } else {
                chain.router.add(filter, &mut chain.services)?;
            }
        }
        Ok(chain)
    }

    /// Whether the chain's only hook is an endpoint picker.
    #[must_use]
    pub fn is_endpoint_picker(&self) -> bool {
        matches!(*self.filters, [CompiledFilter::EndpointPicker(_)])
    }

    /// The chain that translates gRPC-Web. It runs after the rule's, whose filters see the call as the client sent it.
    #[must_use]
    pub fn grpc_web() -> Chain {
        Chain { filters: [CompiledFilter::GrpcWeb(Box::new(GrpcWebFilter))].into(), ..Chain::default() }
    }

    /// The chain that gives a body of unknown length a Content-Length. It runs last, so that nothing is buffered for a request
    /// that is denied.
    #[must_use]
    pub fn unsized_body() -> Chain {
        let filter = CompiledFilter::UnsizedBody(Box::new(UnsizedBodyFilter));
        Chain { filters: [filter].into(), ..Chain::default() }
    }

    /// The clusters that the chain's filters send requests to, indexed by [`ServiceId`].
    #[must_use]
    pub fn services(&self) -> &[ClusterKey] {
        &self.services.clusters
    }

    /// The retry policy of requests to one of the chain's services.
    #[must_use]
    pub fn retry(&self, service: ServiceId) -> Option<&Retry> {
        self.services.retries.iter().find(|(other, _)| *other == service).map(|(_, retry)| retry)
    }

    /// The documents that the chain's filters need fetched ahead of requests, each with the service that has it.
    #[must_use]
    pub fn background_fetches(&self) -> &[(ServiceId, Arc<dyn BackgroundFetch>)] {
        &self.services.fetches
    }

    /// Whether [`on_request`](Chain::on_request) has anything to do.
    #[inline]
    #[must_use]
    pub fn has_request_hooks(&self) -> bool {
        !self.filters.is_empty()
    }

    /// How the chain's rule finds the client, if not as the listener does. The caller applies that before any hook.
    #[inline]
    #[must_use]
    #[doc(hidden)]
    pub fn client_detection(&self) -> Option<&RuleClientDetection> {
        self.client_detection.as_deref()
    }

    /// Whether one of the chain's filters replies to CORS preflight requests.
    #[must_use]
    pub fn handles_preflight(&self) -> bool {
        self.filters.iter().any(CompiledFilter::handles_preflight)
    }

    /// The filters that apply when the request is forwarded or redirected.
    #[inline]
    #[must_use]
    pub fn router(&self) -> &RouterStep {
        &self.router
    }

    /// The fast path of [`on_request`](Chain::on_request). If no filter needs the `Host` or any state for this request, this has
    /// the same effect and returns true. Otherwise it returns false and changes nothing.
    pub fn try_on_request(&self, request: &mut RequestHead, client: IpAddr) -> bool {
        let Some((last, earlier)) = self.filters.split_last() else { return true };
        if self.skippable.is_some() {
            return false;
        }

        // Only the last filter may change the request here. If an earlier one did, and a later one then turned out to need the
        // slow path, the change could not be undone.
        earlier.iter().all(|filter| filter.passes_unchanged(request))
            && last.try_on_request_head(request, client)
    }

    /// Runs the request hooks in order, adding the filters' state for this request to `active`. Stops early if a filter
    /// changes the route.
    ///
    /// # Errors
    /// When a filter ends the request. The caller must still pass the local reply through the response hooks in `active`.
    pub async fn on_request(&self, host: &mut impl Host, active: &mut ActiveFilters) -> Result<(), Stop> {
        let states = active.states();
        if self.redirects_internally && states.original_request.is_none() {
            // An internal redirect starts again from this copy. Take it now, before any filter adds a credential that is not
            // meant for the redirect's backend.
            states.original_request = Some(Box::new(host.request().clone()));
        }

        // If a filter changes the route, the new rule's chain skips the filters that the request has passed here.
        let mut passed = Vec::new();
        for (index, filter) in self.filters.iter().enumerate() {
            if let Some(earlier) = self.passed_earlier(index, states) {
                earlier.restore_headers(host.request());
                continue;
            }
            if let Some(skippable) = &self.skippable
                && skippable.try_skip(index, host)
            {
                continue;
            }

            if self.recomputes_route {
                // Record which trusted headers this filter sets, so that they can be restored if it is not run again.
                host.trusted_headers().start();
            }
            let result = filter.on_request(host, states).await;
            if let Some(kind) = filter.model_kind() {
                self.report_result(index, kind, result.as_ref().err(), host);
            }
            if let Err(stop) = result {
                self.on_local_reply(index, host, states);

                // If the client reached a proxy in front by `http://`, a login challenge becomes a redirect to HTTPS.
                let Some(kind) = filter.model_kind() else { return Err(stop) };
                return Err(https_login::redirect_challenge(kind, stop, host));
            }
            if self.recomputes_route
                && let Some(Some(config)) = self.configs.get(index)
            {
                passed.push(PassedFilter::new(config, host.trusted_headers().finish(), host.request()));
            }
            if host.has_route_changed()? {
                states.passed.append(&mut passed);
                break;
            }
        }
        Ok(())
    }

    /// Reports whether the filter at `index` has stopped the request, to the metrics and to any tap.
    #[inline]
    fn report_result(&self, index: usize, kind: FilterKind, stop: Option<&Stop>, host: &mut impl Host) {
        host.on_filter_result(kind, stop);
        if let Some(outcomes) = host.outcomes() {
            let config = self.configs.get(index).and_then(|config| config.as_ref()?.with_rule());
            outcomes.push(kind, config, stop.is_some());
        }
    }

    /// The record of the filter at `index`, if the request passed the same filter in another rule before its route was
    /// recomputed.
    fn passed_earlier<'s>(&self, index: usize, states: &'s FilterStates) -> Option<&'s PassedFilter> {
        let config = self.configs.get(index)?.as_ref()?;
        states.passed.iter().find(|passed| passed.has_config_of(config))
    }

    /// Called when the filter at `ended_at` has ended the request with a local reply. That filter and those after it have not
    /// completed their request hooks, so they have no state with which to act on the reply. This lets each add such a state.
    #[cold]
    fn on_local_reply(&self, ended_at: usize, host: &mut impl Host, states: &mut FilterStates) {
        for (index, filter) in self.filters.iter().enumerate().skip(ended_at) {
            if self.passed_earlier(index, states).is_none()
                && let Some(state) = filter.on_local_reply(host, index == ended_at)
            {
                states.push(state);
            }
        }
    }
}

/// Inserts the *implied* filters, which come from the listener's settings, among those of a rule. Each goes before the first of
/// the rule's filters that comes later in the listener's filter order.
fn insert_implied(
    compiled: &mut Vec<CompiledFilter>,
    configs: &mut Vec<Option<&Filter>>,
    listener: &Listener,
) {
    let order = FilterOrder::new(&listener.tuning.filter_order);
    let mut implied = implied::filters(listener, &order);
    implied.sort_by_key(|(position, _)| *position);

    for (position, filter) in implied {
        let comes_later =
            |config: &Option<&Filter>| config.is_some_and(|filter| order.position(filter.kind()) > position);
        let index = configs.iter().position(comes_later).unwrap_or(configs.len());
        compiled.insert(index, filter);
        configs.insert(index, None);
    }
}
