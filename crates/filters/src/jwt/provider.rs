//! Finds a JWT *provider's* tokens in a request, and checks them. A provider is one configured issuer, with its keys and the places
//! where its tokens are sent.
//!
//! The work is counted in *steps* against a CPU limit, so that a request cannot take too much of a worker's time.

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::{CpuLimit, HeaderName, JwksSource, JwtProvider, TokenLocation};

use super::accepted::AcceptedToken;
use super::cache::{self, CacheScope};
use super::error::{TokenError, charge};
use super::remote::{RemoteKeys, SharedFetch};
use super::token::{Claims, Token};
use super::verifier::{SharedVerifier, Verifier};
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::request_values::{cookie, query_parameter, strip_scheme};
use crate::state::{SharedState, StateKey};

/// The CPU steps that are charged for looking up a header, in a request with as many headers as the default limit
/// allows.
const LOOKUP_STEPS: usize = 100;

/// A provider, ready for use. Its methods take the configuration that it was compiled from.
#[derive(Debug)]
pub(super) struct CompiledProvider {
    settings_id: Arc<SharedState<ClaimSettings>>,
    keys: ProviderKeys,
}

/// The settings that decide whether claims are accepted, and what is passed on of them. Providers that agree in these
/// and in their keys share cached tokens, across rules and reloads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ClaimSettings {
    name: Arc<str>,
    issuer: Option<Arc<str>>,
    audiences: Vec<Arc<str>>,
    /// For each claim that is copied to a header, the JSON keys that lead to it.
    header_claims: Vec<Vec<Arc<str>>>,
}

impl StateKey for ClaimSettings {
    /// The [`unique_id`](cache::unique_id) of these settings.
    type State = u64;
}

/// A provider's keys. All rules that use the same keys share them.
#[derive(Debug)]
enum ProviderKeys {
    Local(SharedVerifier),
    Remote(SharedFetch),
}

impl CompiledProvider {
    /// Compiles a provider. `namespace` is that of its policy.
    pub(super) fn new(
        config: &JwtProvider,
        namespace: &Arc<str>,
        context: &mut CompileContext<'_>,
    ) -> Result<Self, CompileError> {
        // No `..` here: a new field must cause a compile error, so that someone decides whether it belongs in `ClaimSettings`.
        let JwtProvider { name, issuer, audiences, claim_headers, jwks, locations: _, recompute_route: _ } =
            config;
        let settings = ClaimSettings {
            name: Arc::clone(name),
            issuer: issuer.clone(),
            audiences: audiences.clone(),
            header_claims: claim_headers
                .iter()
                .map(|claim_header| claim_header.keys().map(Arc::from).collect())
                .collect(),
        };
        Ok(CompiledProvider {
            settings_id: context.scope.registry.get_or_insert(settings, cache::unique_id),
            keys: ProviderKeys::compile(jwks, namespace, context)?,
        })
    }

    pub(super) fn remote_keys(&self) -> Option<&RemoteKeys> {
        match &self.keys {
            ProviderKeys::Local(_) => None,
            ProviderKeys::Remote(fetch) => Some(fetch.keys()),
        }
    }

    /// Checks the token at each of the provider's locations, and returns the first. All of them must be valid, because the
    /// backend may read any.
    pub(super) fn authenticate(
        &self,
        config: &JwtProvider,
        request: &RequestHead,
        now: u64,
    ) -> Result<Rc<AcceptedToken>, TokenError> {
        let mut first = None;
        for location in &config.locations {
            if let Some(text) = find_token(location, request)? {
                let token = self.accept(config, &text, now)?;
                first.get_or_insert(token);
            }
        }
        first.ok_or(TokenError::Missing)
    }

    /// Checks one token, with the help of the worker's cache. `now` is in seconds since the epoch.
    fn accept(&self, config: &JwtProvider, text: &[u8], now: u64) -> Result<Rc<AcceptedToken>, TokenError> {
        let settings = **self.settings_id;
        let current = CacheScope { settings, keys: self.keys.id() };
        if let Some(token) = cache::find(text, |scope| scope == current) {
            token.validity.check(now)?;
            return Ok(token);
        }

        // Another provider may have cached this token. Then we know its issuer without parsing it, and can often reject it at once.
        // Otherwise each provider before the right one would parse the token on every request.
        if let Some(token) = cache::find(text, |_| true) {
            check_issuer(config, token.issuer())?;
        }

        // The caller tries first under the quick CPU limit, and then again under the full one. This charge always exceeds
        // the quick limit on purpose, so that an uncached token goes straight to the second try. Otherwise the first try
        // might parse the token, run out at the signature, and leave the second to parse it again.
        charge(CpuLimit::QUICK_STEPS + 2 * text.len())?;
        let token = Token::parse(text)?;
        check_claims(config, &token.claims, now)?;
        let keys = self.keys.verify(&token)?;
        let token = Rc::new(AcceptedToken::new(&config.name, &config.claim_headers, token.claims));
        cache::insert(text, CacheScope { settings, keys }, Rc::clone(&token), now);
        Ok(token)
    }
}

impl ProviderKeys {
    fn compile(
        source: &JwksSource,
        namespace: &Arc<str>,
        context: &mut CompileContext<'_>,
    ) -> Result<Self, CompileError> {
        Ok(match source {
            JwksSource::Local(keys) => ProviderKeys::Local(Verifier::shared(keys, context.scope.registry)),
            JwksSource::Remote(remote) => {
                let fetch = super::remote::shared_fetch(remote, namespace, context.scope.registry)?;
                let service = context.services.add_with_retry(&remote.cluster, remote.retry.as_ref());
                context.services.fetches.push((service, Arc::clone(&fetch) as _));
                ProviderKeys::Remote(fetch)
            }
        })
    }

    /// The id of the current key set, or 0 if there is none.
    fn id(&self) -> u64 {
        match self {
            ProviderKeys::Local(verifier) => verifier.id,
            ProviderKeys::Remote(fetch) => fetch.keys().verifier_id(),
        }
    }

    /// Verifies a token's signature, and returns the id of the key set that was used. That may differ from an earlier result of
    /// `id`, because a fetch can replace the key set at any time.
    fn verify(&self, token: &Token<'_>) -> Result<u64, TokenError> {
        let verify = |verifier: &Verifier| verifier.verify(token).map(|()| verifier.id);
        match self {
            ProviderKeys::Local(verifier) => verify(verifier),
            ProviderKeys::Remote(fetch) => {
                let verifier = fetch.keys().verifier().ok_or(TokenError::KeysUnavailable)?;
                verify(&verifier)
            }
        }
    }
}

/// The token at one location of a request, if there is one. The search counts against the CPU limit.
fn find_token<'r>(
    location: &TokenLocation,
    request: &'r RequestHead,
) -> Result<Option<Cow<'r, [u8]>>, TokenError> {
    let searched_bytes = match location {
        TokenLocation::Header { .. } => 0, // charged when it is found
        TokenLocation::QueryParameter(_) => request.query().map_or(0, <[u8]>::len),
        TokenLocation::Cookie(_) => request.fields.get_all(b"cookie").map(<[u8]>::len).sum(),
    };
    charge(LOOKUP_STEPS + searched_bytes / 2)?;

    Ok(match location {
        TokenLocation::Header { name, prefix } => header_token(request, name, prefix)?.map(Cow::Borrowed),
        TokenLocation::QueryParameter(name) => query_parameter(request, name).map(Cow::Owned),
        TokenLocation::Cookie(name) => cookie(request, name).map(Cow::Borrowed),
    })
}

/// The token in a header. If there is one, the header must not be repeated: the backend might read a line that was not checked.
fn header_token<'r>(
    request: &'r RequestHead,
    name: &HeaderName,
    prefix: &str,
) -> Result<Option<&'r [u8]>, TokenError> {
    let mut token = None;
    let mut line_count = 0;
    for value in request.fields.get_all(name.as_str().as_bytes()) {
        charge(value.len() / 2)?;
        line_count += 1;
        if token.is_none() {
            token = token_in_value(value, name, prefix);
        }
    }

    if token.is_some() && line_count > 1 {
        // There is no separate error for a repeated header, so it is reported as a malformed token.
        return Err(TokenError::NotThreeParts);
    }
    Ok(token.map(<[u8]>::trim_ascii))
}

/// What follows the prefix in a header's value. If the prefix is the Bearer scheme, it may be in any case.
fn token_in_value<'v>(value: &'v [u8], name: &HeaderName, prefix: &str) -> Option<&'v [u8]> {
    if let Some(token) = strip_scheme(value, prefix)
        && name.is_bearer_scheme(prefix)
    {
        return Some(token);
    }
    after_first(value, prefix.as_bytes())
}

/// What follows the first occurrence of the prefix, which need not be at the start, as in Envoy.
fn after_first<'v>(value: &'v [u8], prefix: &[u8]) -> Option<&'v [u8]> {
    (0..=value.len()).find_map(|start| value.get(start..)?.strip_prefix(prefix))
}

/// Checks the issuer, if the provider names one.
fn check_issuer(provider: &JwtProvider, issuer: Option<&str>) -> Result<(), TokenError> {
    if provider.issuer.is_some() && provider.issuer.as_deref() != issuer {
        return Err(TokenError::UnknownIssuer);
    }
    Ok(())
}

/// Checks the issuer, the times and the audience, in Envoy's order.
fn check_claims(provider: &JwtProvider, claims: &Claims, now: u64) -> Result<(), TokenError> {
    check_issuer(provider, claims.issuer())?;
    claims.validity().check(now)?;

    let is_allowed =
        |audience: &str| provider.audiences.iter().any(|allowed| normalized(allowed) == normalized(audience));
    if !provider.audiences.is_empty() && !claims.audiences().any(is_allowed) {
        return Err(TokenError::WrongAudience);
    }
    Ok(())
}

/// An audience as Envoy compares it: without an HTTP scheme and a trailing slash.
fn normalized(audience: &str) -> &str {
    let bare = audience.strip_prefix("https://").or(audience.strip_prefix("http://")).unwrap_or(audience);
    bare.strip_suffix('/').unwrap_or(bare)
}

#[cfg(test)]
mod tests;
