//! The limit on the requests that each client address has in progress.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use portcullis_model::{ClientConcurrencyLimit, Origin};

use super::client::{limited_client, rejection};
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::state::{SharedState, StateKey, lock};

#[derive(Debug)]
pub(crate) struct ConcurrencyLimitFilter {
    config: Arc<ClientConcurrencyLimit>,
    counts: Arc<SharedState<CountsKey>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct CountsKey(Origin);

/// Only clients with a request in progress have an entry.
impl StateKey for CountsKey {
    type State = Mutex<HashMap<IpAddr, u32>>;
}

/// A request that is counted until it is dropped.
pub(crate) struct CountedRequest {
    counts: Arc<SharedState<CountsKey>>,
    client: IpAddr,
}

impl HttpFilter for ConcurrencyLimitFilter {
    type Config = Arc<ClientConcurrencyLimit>;
    type State = CountedRequest;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let counts = context.scope.registry.get_or_insert(CountsKey(config.owner.clone()), Mutex::default);
        Ok(ConcurrencyLimitFilter { config: Arc::clone(config), counts })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<CountedRequest>, Stop> {
        let Some(client) = limited_client(host, &self.config.exempt) else { return Ok(Next::Continue) };
        let count = *lock(&self.counts).entry(client).and_modify(|count| *count += 1).or_insert(1);

        // A rejected request drops this at once, which undoes its count.
        let counted = CountedRequest { counts: Arc::clone(&self.counts), client };
        if count > self.config.requests {
            return Err(rejection(host, self.config.status));
        }
        Ok(Next::ContinueWith(counted))
    }
}

impl ResponseHooks for CountedRequest {}

impl Drop for CountedRequest {
    fn drop(&mut self) {
        let mut counts = lock(&self.counts);
        let Entry::Occupied(mut count) = counts.entry(self.client) else { return };
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }
}
