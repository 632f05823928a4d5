//! The compiled filters of a listener, a rule or a backend.

use portcullis_model::{ClusterKey, Filter, PathError};

use crate::active::ActiveFilters;
use crate::filter::Stop;
use crate::host::{Host, ServiceId};
use crate::registry::CompiledFilter;
use crate::router::RouterStep;

/// The compiled filters of a listener, a rule or a backend.
#[derive(Debug, Default)]
pub struct Chain {
    filters: Box<[CompiledFilter]>,
    router: RouterStep,
    services: Services,
}

/// Why a filter cannot run. Its requests must then fail.
#[derive(Debug, thiserror::Error)]
pub enum CompileError {
    /// A configured path is invalid.
    #[error("invalid path: {0}")]
    Path(#[from] PathError),
    /// TODO(17)
    #[error("not implemented")]
    Unsupported,
}

/// The clusters that the filters of a chain send requests to.
#[derive(Debug, Default)]
pub(crate) struct Services(Vec<ClusterKey>);

impl Services {
    pub(crate) fn add(&mut self, cluster: &ClusterKey) -> ServiceId {
        self.0.push(cluster.clone());
        ServiceId(self.0.len() - 1)
    }
}

impl Chain {
    /// Compiles filters that are in the order of a [`FilterChain`](portcullis_model::FilterChain).
    ///
    /// # Errors
    /// When any filter cannot run.
    pub fn compile<'m>(filters: impl IntoIterator<Item = &'m Filter>) -> Result<Chain, CompileError> {
        let (mut compiled, mut router, mut services) =
            (Vec::new(), RouterStep::default(), Services::default());
        for filter in filters {
            match CompiledFilter::compile(filter, &mut services)? {
                Some(filter) => compiled.push(filter),
                None => router.add(filter, &mut services),
            }
        }
        Ok(Chain { filters: compiled.into(), router, services })
    }

    /// The clusters that its filters send requests to, indexed by [`ServiceId`].
    #[must_use]
    pub fn services(&self) -> &[ClusterKey] {
        &self.services.0
    }

    /// Whether [`on_request`](Chain::on_request) has anything to do.
    #[inline]
    #[must_use]
    pub fn has_request_hooks(&self) -> bool {
        !self.filters.is_empty()
    }

    /// Whether one of its filters replies to CORS preflight requests.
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

    /// Runs the request hooks in order, adding the filters' state for this request to `active`.
    ///
    /// # Errors
    /// When a filter ends the request. The local reply still has to pass `active`.
    pub async fn on_request(&self, host: &mut impl Host, active: &mut ActiveFilters) -> Result<(), Stop> {
        let states = active.states();
        for filter in &self.filters {
            filter.on_request(host, states).await?;
        }
        Ok(())
    }
}
