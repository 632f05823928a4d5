//! Compiled filter chains. Some filters call a *service*, such as an authorization server. The filters crate knows only the
//! service's key, so this module *binds* each chain to the backends of its services.

use std::sync::{Arc, LazyLock};

use portcullis_filters::{Chain, ChainScope, CompileError, RouterStep, ServiceId, StateRegistry};
use portcullis_model::{AuthProtocol, Filter, Listener, ListenerChange, ListenerFilters, RuleExtras};
use portcullis_routing::ByListener;

use super::clusters::Clusters;
use super::fetchers::{SharedFetcher, fetchers};
use super::rule::{Backend, ErrorResponse};
use crate::reason::Reason;
use crate::upstream::GatewayTls;

/// The filters of a listener, rule or backend. They are boxed to keep a rule small: most rules have none, and with thousands
/// of rules, every extra cache line of a rule is a cache miss.
#[derive(Debug, Default)]
pub(crate) struct Filters(Option<Box<BoundChain>>);

/// A chain and the backends of its services.
#[derive(Debug)]
pub(crate) struct BoundChain {
    pub(crate) chain: Chain,
    services: Box<[Arc<Backend>]>,
    /// Keeps the chain's background fetches running.
    fetchers: Box<[SharedFetcher]>,
}

impl Filters {
    /// Compiles the filters of a listener or rule, which are already in chain order.
    pub(super) fn compile<'m>(
        filters: impl IntoIterator<Item = &'m Filter>,
        scope: ChainScope<'_>,
        extras: &RuleExtras,
        clusters: &Clusters,
        gateway_tls: &GatewayTls,
    ) -> Result<Filters, CompileError> {
        let mut filters = filters.into_iter().peekable();

        // A rule that takes its client's address from a header needs a chain for that, even without filters.
        if filters.peek().is_none() && extras.client_header.is_none() {
            return Ok(Filters(None));
        }

        // A gRPC authorization service is told the address that the client connected to. Connections look that address up
        // only if something requires it.
        let filters = filters.inspect(|filter| {
            if matches!(filter, Filter::Auth(auth) if auth.protocol == AuthProtocol::Grpc) {
                clusters.require_local_addresses();
            }
        });

        let mut bound = BoundChain::new(Chain::new(filters, scope, extras)?, clusters, gateway_tls);
        bound.fetchers = fetchers(&bound, scope.registry);
        Ok(Filters(Some(Box::new(bound))))
    }

    /// Compiles the filters of a backend.
    pub(super) fn for_backend(
        filters: &[Filter],
        clusters: &Clusters,
        gateway_tls: &GatewayTls,
    ) -> Result<Filters, CompileError> {
        // Session persistence is listed as a filter, but needs no chain. It is applied through `BackendOptions`.
        if filters.iter().all(|filter| matches!(filter, Filter::Session(_))) {
            return Ok(Filters(None));
        }
        Ok(Filters(Some(Box::new(BoundChain::new(Chain::for_backend(filters)?, clusters, gateway_tls)))))
    }

    /// The chain, unless it is empty.
    pub(crate) fn chain(&self) -> Option<&BoundChain> {
        self.0.as_deref()
    }

    /// The chain, if any of its filters has something to run before the request is forwarded (a request hook).
    pub(crate) fn request_hooks(&self) -> Option<&BoundChain> {
        self.chain().filter(|bound| bound.chain.has_request_hooks())
    }

    /// The chain's header modifiers, rewrites and mirrors. `None` if the chain is empty.
    pub(crate) fn router(&self) -> Option<&RouterStep> {
        self.chain().map(|bound| bound.chain.router())
    }

    /// Whether the chain replies to CORS preflight requests.
    pub(crate) fn handles_preflight(&self) -> bool {
        self.chain().is_some_and(|bound| bound.chain.handles_preflight())
    }
}

impl BoundChain {
    fn new(chain: Chain, clusters: &Clusters, gateway_tls: &GatewayTls) -> BoundChain {
        let services =
            chain.services().iter().map(|key| Arc::new(Backend::plain(key, clusters, gateway_tls))).collect();
        BoundChain { chain, services, fetchers: Box::default() }
    }

    /// The chain that buffers a body of unknown length. It has no settings, so all rules share it.
    pub(crate) fn unsized_body() -> &'static BoundChain {
        static CHAIN: LazyLock<BoundChain> = LazyLock::new(|| BoundChain {
            chain: Chain::unsized_body(),
            services: Box::default(),
            fetchers: Box::default(),
        });
        &CHAIN
    }

    /// The chain that translates gRPC-Web. It has no settings, so all listeners share it.
    pub(crate) fn grpc_web() -> &'static BoundChain {
        static CHAIN: LazyLock<BoundChain> = LazyLock::new(|| BoundChain {
            chain: Chain::grpc_web(),
            services: Box::default(),
            fetchers: Box::default(),
        });
        &CHAIN
    }

    /// The backend of one of the services that the chain's filters call.
    pub(crate) fn service(&self, ServiceId(index): ServiceId) -> Option<&Arc<Backend>> {
        self.services.get(index)
    }
}

/// The filters of a port's listeners, which run before route matching. If a listener's filters are invalid, its entry is
/// the error response that all of its requests get.
#[derive(Default)]
pub(crate) struct ListenerChains(ByListener<Result<Filters, ErrorResponse>>);

impl ListenerChains {
    /// The next version, in which only the changed listeners are compiled again.
    pub(super) fn update(
        &self,
        changes: &[ListenerChange],
        clusters: &Clusters,
        registry: &StateRegistry,
    ) -> ListenerChains {
        let mut next = self.0.clone();
        for change in changes {
            let Some(id) = change.id() else { continue };
            let filtered = change.new.as_ref().filter(|listener| !listener.filters.is_empty());
            next.set(id, filtered.map(|listener| compile_listener(listener, clusters, registry)));
        }
        ListenerChains(next)
    }

    /// Whether no listener of the port has filters.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The filters of a listener, if it has any.
    pub(crate) fn get(&self, listener: &Listener) -> Option<&Result<Filters, ErrorResponse>> {
        self.0.get(&listener.id)
    }
}

/// Compiles a listener's filters. The error is the response to all of its requests.
fn compile_listener(
    listener: &Listener,
    clusters: &Clusters,
    registry: &StateRegistry,
) -> Result<Filters, ErrorResponse> {
    let filters: Vec<Filter> = match &listener.filters {
        // `ListenerFilters::Ask` holds the listener's external authorization checks, the only kind of filter that it has.
        ListenerFilters::Ask(auths) => auths.iter().cloned().map(Filter::Auth).collect(),
        ListenerFilters::Fail(failure) => return Err(failure.into()),
    };

    let scope = ChainScope { registry, listener, rule: None };
    Filters::compile(&filters, scope, &RuleExtras::default(), clusters, &GatewayTls::for_listener(listener))
        .map_err(|_| ErrorResponse { status: 500, reason: Reason::FilterUnresolved })
}
