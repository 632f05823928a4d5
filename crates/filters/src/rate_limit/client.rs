//! The rate limit for each client address.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_model::{ClientNetworks, ClientRateLimit, Origin, Reason};

use super::buckets::{BucketCountKey, TokenBuckets};
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::state::{SharedState, StateKey};

#[derive(Debug)]
pub(crate) struct ClientRateLimitFilter {
    config: Arc<ClientRateLimit>,
    buckets: Arc<SharedState<BucketKey>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct BucketKey {
    owner: Origin,
    tokens: u32,
    /// The time in which an empty bucket fills.
    refill: Duration,
}

impl StateKey for BucketKey {
    type State = TokenBuckets;
}

impl HttpFilter for ClientRateLimitFilter {
    type Config = Arc<ClientRateLimit>;
    type State = Infallible;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let (registry, tokens) = (context.scope.registry, config.burst.saturating_add(1));
        let refill = config.unit.duration().saturating_mul(tokens) / config.requests.max(1);
        let count = registry.get_or_insert(BucketCountKey(context.scope.namespace()), Default::default);
        let key = BucketKey { owner: config.owner.clone(), tokens, refill };
        let buckets =
            registry.get_or_insert(key, || TokenBuckets::new(tokens, refill, Instant::now(), count));
        Ok(ClientRateLimitFilter { config: Arc::clone(config), buckets })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        match limited_client(host, &self.config.exempt) {
            Some(client) if self.buckets.take_distinct(&client, Instant::now()).is_exceeded => {
                Err(rejection(host, self.config.status))
            }
            _ => Ok(Next::Continue),
        }
    }
}

/// The address that a request counts against, unless it is exempt. An unknown client never is.
pub(super) fn limited_client(host: &impl Host, exempt: &ClientNetworks) -> Option<IpAddr> {
    let client = host.client_address().ip().to_canonical();
    (!exempt.contains(client) || host.is_client_unknown()).then_some(client)
}

pub(super) fn rejection(host: &mut impl Host, status: u16) -> Stop {
    LocalReply::error(host.request(), status, Reason::RateLimited, "local_rate_limited").into()
}
