//! The rate limit for each client address, or for each value of another key.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_model::{ClientNetworks, ClientRateLimit, LimitKey, Origin, Reason};

use super::buckets::{BucketCountKey, TokenBuckets};
use crate::chain::CompileError;
use crate::context::{ChainScope, CompileContext};
use crate::directives::{self, Evaluation};
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::state::{SharedState, StateKey};
use crate::variables::Variables;

#[derive(Debug)]
pub(crate) struct ClientRateLimitFilter {
    config: Arc<ClientRateLimit>,
    /// What requests are counted by. `None` for the client's address.
    key: Option<LimitKey>,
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
        let registry = context.scope.registry;

        // A bucket holds one token for the request that the rate allows, and `burst` more.
        let tokens = config.burst.saturating_add(1);
        let refill = config.unit.duration().saturating_mul(tokens) / config.requests.max(1);
        let count_key = BucketCountKey(charged_namespace(config, context.scope));
        let count = registry.get_or_insert(count_key, Default::default);
        let bucket_key = BucketKey { owner: config.owner.clone(), tokens, refill };
        let buckets =
            registry.get_or_insert(bucket_key, || TokenBuckets::new(tokens, refill, Instant::now(), count));

        let key = context.extras.limit_key(config).cloned();
        Ok(ClientRateLimitFilter { config: Arc::clone(config), key, buckets })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let Some(client) = limited_client(host, &self.config.exempt) else { return Ok(Next::Continue) };
        let quota = match &self.key {
            None => self.buckets.take_distinct(&client, Instant::now()),
            Some(key) => {
                let value = key_value(key, host).await?;
                if value.is_empty() {
                    return Ok(Next::Continue);
                }
                self.buckets.take_distinct(&value, Instant::now())
            }
        };

        if quota.is_exceeded {
            return Err(rejection(host, self.config.status));
        }
        Ok(Next::Continue)
    }
}

/// The namespace whose budget of buckets this limit uses. For a route's own limit, that is the route's namespace. Any
/// other limit is a *zone*, a named limit that routes of all namespaces can share, so the Gateway's namespace pays.
fn charged_namespace(limit: &ClientRateLimit, scope: ChainScope<'_>) -> Arc<str> {
    if scope.rule_id().is_some_and(|id| id.route == limit.owner) {
        scope.namespace()
    } else {
        Arc::clone(&scope.listener.id.gateway.namespace)
    }
}

/// Evaluates the key for a request. A request with an empty value is not limited.
async fn key_value(key: &LimitKey, host: &mut impl Host) -> Result<Vec<u8>, Stop> {
    if key.directives.is_empty() && !Variables::need_state(&key.value) {
        return Variables::stateless(host.client_address().ip()).expand(&key.value, host.request());
    }
    let mut evaluation = Evaluation::new(Variables::new(host));
    directives::run(&mut evaluation, &key.directives, host).await?;
    evaluation.variables.expand(&key.value, host.request())
}

/// The address that a request counts against. `None` if the client is exempt. A client whose address could not be
/// determined is never exempt.
pub(super) fn limited_client(host: &impl Host, exempt: &ClientNetworks) -> Option<IpAddr> {
    let client = host.client_address().ip().to_canonical();
    (!exempt.contains(client) || host.is_client_unknown()).then_some(client)
}

/// The response to a request that exceeds a limit on its client.
pub(super) fn rejection(host: &mut impl Host, status: u16) -> Stop {
    LocalReply::error(host.request(), status, Reason::RateLimited, "local_rate_limited").into()
}
