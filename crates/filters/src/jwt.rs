//! JWT authentication. Statuses, messages and the order of checks are those of Envoy's `jwt_authn` filter.
//!
//! Read in this order: [`token`] (parsing), [`provider`] (finding and checking tokens), [`verifier`] (signatures),
//! [`accepted`] (what is passed on), [`cache`] (accepted tokens), [`remote`] (fetched keys).

mod accepted;
mod cache;
mod error;
mod provider;
mod remote;
mod token;
mod verifier;

use std::convert::Infallible;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use portcullis_http1::RequestHead;
use portcullis_model::{CpuLimit, JWT_METADATA_NAMESPACE, JwtAuthentication, JwtProvider, JwtRequirement};

use self::accepted::AcceptedToken;
use self::error::TokenError;
use self::provider::CompiledProvider;
use crate::budget::run_limited;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::limits::JWKS_WAIT;
use crate::metadata::DeferredEntry;
use crate::request_values::set_trusted_header;

#[derive(Debug)]
pub(crate) struct JwtFilter {
    config: Arc<JwtAuthentication>,
    /// The providers, in the order of the configuration.
    providers: Box<[CompiledProvider]>,
    /// The Kubernetes namespace that is charged for the CPU time of verifying tokens.
    namespace: Arc<str>,
}

/// The provider that accepted a request, with its token, or else the error of each provider in order.
type Outcome<'f> = Result<(&'f JwtProvider, Rc<AcceptedToken>), Vec<TokenError>>;

impl HttpFilter for JwtFilter {
    type Config = Arc<JwtAuthentication>;
    type State = Infallible;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let providers = config
            .providers
            .iter()
            .map(|provider| CompiledProvider::new(provider, &config.policy.namespace, context));
        let providers = providers.collect::<Result<_, _>>()?;
        Ok(JwtFilter { config: Arc::clone(config), providers, namespace: context.scope.namespace() })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        // Only this filter may supply claims, so remove any that are already there. The client may have sent the claim headers
        // itself. And if the route was recomputed, the earlier rule's policy may have stored claims under the same provider name.
        host.metadata().remove(JWT_METADATA_NAMESPACE);
        for name in self.config.claim_headers() {
            set_trusted_header(host.request(), name, None);
        }
        host.trusted_headers().note(self.config.claim_headers());

        // First try under a small CPU limit, which is enough for a cached token. If that is exceeded, as for a token that has to
        // be verified, wait for the namespace's turn on the CPU and try again.
        let authenticate = |request: &RequestHead| self.authenticate(request);
        let mut outcome = match CpuLimit::Quick.run(|| authenticate(host.request())) {
            Some(outcome) => outcome,
            None => run_limited(host, &self.namespace, authenticate).await?,
        };

        // Some provider has no key for its token. The issuer may have rotated its keys, so fetch them and try once more.
        if let Err(errors) = &outcome
            && errors.iter().any(TokenError::lacks_key)
            && Box::pin(self.await_keys(host, errors)).await?
        {
            outcome = run_limited(host, &self.namespace, authenticate).await?;
        }

        if let Ok((_, token)) = &outcome {
            host.hold_memory(token.claims_bytes)?;
        }
        let result = match outcome {
            Ok((provider, token)) => pass_claims_on(host, provider, &token),
            Err(errors) => Err(TokenError::most_specific(errors)),
        };
        if let Err(error) = result
            && !self.tolerates(error)
        {
            return Err(error.reply(host.request()).into());
        }
        if self.config.recomputes_route() {
            host.recompute_route();
        }
        Ok(Next::Continue)
    }
}

impl JwtFilter {
    /// Whether the policy lets a request pass despite this error.
    fn tolerates(&self, error: TokenError) -> bool {
        match self.config.requirement {
            JwtRequirement::FailOpen => true,
            JwtRequirement::Optional => error == TokenError::Missing,
            JwtRequirement::Required => false,
        }
    }

    /// Tries the providers in order, until one accepts the request.
    fn authenticate(&self, request: &RequestHead) -> Outcome<'_> {
        let now = unix_time();
        let mut errors = Vec::new();
        for (config, provider) in self.config.providers.iter().zip(&self.providers) {
            match provider.authenticate(config, request, now) {
                Ok(token) => return Ok((config, token)),
                Err(error) => errors.push(error),
            }
        }
        Err(errors)
    }

    /// Waits a short time for the fetches that may bring a missing key. `errors` has one error for each provider. Returns
    /// whether there was any fetch to wait for.
    async fn await_keys(&self, host: &mut impl Host, errors: &[TokenError]) -> Result<bool, Stop> {
        let providers_lacking_key = self.providers.iter().zip(errors).filter(|(_, error)| error.lacks_key());
        let remotes = providers_lacking_key.filter_map(|(provider, _)| provider.remote_keys());
        let being_fetched: Vec<_> = remotes.filter(|remote| remote.request_fetch()).collect();

        let timer = host.timer();
        let deadline = Instant::now() + JWKS_WAIT;
        for remote in &being_fetched {
            let fetched_or_expired = async {
                tokio::select! {
                    () = remote.fetched() => {}
                    () = poll_fn(|cx| timer.poll_until(cx, deadline)) => {}
                }
            };
            host.wait_for(fetched_or_expired).await?;
        }
        Ok(!being_fetched.is_empty())
    }
}

/// Passes verified claims on: to the backend in headers, and to later filters in dynamic metadata.
fn pass_claims_on(
    host: &mut impl Host,
    provider: &JwtProvider,
    token: &AcceptedToken,
) -> Result<(), TokenError> {
    let values = token.headers.as_deref().map_err(|error| *error)?;
    for (claim_header, value) in provider.claim_headers.iter().zip(values) {
        if let Some(value) = value {
            host.request().fields.push(claim_header.header.as_str().as_bytes(), value.as_bytes());
        }
    }
    host.metadata().set_deferred(DeferredEntry::Shared(Rc::clone(&token.claims)));
    Ok(())
}

/// Parses a token and reads its claims as the filter would, for fuzzing.
#[doc(hidden)]
pub fn fuzz_token(input: &[u8]) {
    if let Ok(token::Token { claims, .. }) = token::Token::parse(input) {
        let _ = claims.validity().check(0);
        let _ = claims.audiences().count();
        let _ = claims.header_value("a.b".split('.'));
        let _ = AcceptedToken::new("", &[], claims).estimated_bytes();
    }
}

/// Frees the tokens that this thread has cached, and that have expired or are old.
pub(crate) fn free_expired_tokens() {
    cache::remove_expired(unix_time());
}

/// The system clock, in seconds since the epoch.
fn unix_time() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
