//! Finds a provider's tokens in a request, and checks them.

use std::borrow::Cow;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::{HeaderName, JwksSource, JwtProvider, TokenLocation};

use super::error::TokenError;
use super::remote::{RemoteKeys, SharedFetch};
use super::token::{Claims, Token};
use super::verifier::{SharedVerifier, Verifier};
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::request_values::{cookie, query_parameter};

/// A provider's keys. All rules that use the same keys share them.
#[derive(Debug)]
pub(super) enum ProviderKeys {
    Local(SharedVerifier),
    Remote(SharedFetch),
}

impl ProviderKeys {
    pub(super) fn compile(
        source: &JwksSource,
        context: &mut CompileContext<'_>,
    ) -> Result<Self, CompileError> {
        Ok(match source {
            JwksSource::Local(keys) => ProviderKeys::Local(Verifier::shared(keys, context.scope.registry)),
            JwksSource::Remote(remote) => {
                let fetch = super::remote::shared_fetch(remote, context.scope.registry)?;
                let service = context.services.add_with_retry(&remote.cluster, remote.retry.as_ref());
                context.services.fetches.push((service, Arc::clone(&fetch) as _));
                ProviderKeys::Remote(fetch)
            }
        })
    }

    pub(super) fn remote(&self) -> Option<&RemoteKeys> {
        match self {
            ProviderKeys::Local(_) => None,
            ProviderKeys::Remote(fetch) => Some(fetch.keys()),
        }
    }

    fn verify(&self, token: &Token<'_>) -> Result<(), TokenError> {
        match self {
            ProviderKeys::Local(verifier) => verifier.verify(token),
            ProviderKeys::Remote(fetch) => {
                fetch.keys().verifier().ok_or(TokenError::KeysUnavailable)?.verify(token)
            }
        }
    }
}

/// The claims of the request's first token. All its tokens must be valid, because the backend may read any of them.
pub(super) fn authenticate(
    provider: &JwtProvider,
    keys: &ProviderKeys,
    request: &RequestHead,
    now: u64,
) -> Result<Claims, TokenError> {
    let mut first = None;
    for location in &provider.locations {
        let Some(text) = extract(location, request)? else { continue };
        let token = Token::parse(&text)?;
        check_claims(provider, &token.claims, now)?;
        keys.verify(&token)?;
        first.get_or_insert(token.claims);
    }
    first.ok_or(TokenError::Missing)
}

fn extract<'r>(
    location: &TokenLocation,
    request: &'r RequestHead,
) -> Result<Option<Cow<'r, [u8]>>, TokenError> {
    Ok(match location {
        TokenLocation::Header { name, prefix } => header_token(request, name, prefix)?.map(Cow::Borrowed),
        TokenLocation::QueryParameter(name) => query_parameter(request, name).map(Cow::Owned),
        TokenLocation::Cookie(name) => cookie(request, name).map(Cow::Borrowed),
    })
}

/// The token in a header. The header may not be repeated, because the backend might read another line.
fn header_token<'r>(
    request: &'r RequestHead,
    name: &HeaderName,
    prefix: &str,
) -> Result<Option<&'r [u8]>, TokenError> {
    let values = || request.fields.get_all(name.as_str().as_bytes());
    match values().find_map(|value| after(value, prefix.as_bytes())) {
        Some(_) if values().count() > 1 => Err(TokenError::NotThreeParts),
        token => Ok(token.map(<[u8]>::trim_ascii)),
    }
}

/// What follows the prefix, which need not be at the start, as in Envoy.
fn after<'v>(value: &'v [u8], prefix: &[u8]) -> Option<&'v [u8]> {
    (0..=value.len()).find_map(|start| value.get(start..)?.strip_prefix(prefix))
}

fn check_claims(provider: &JwtProvider, claims: &Claims, now: u64) -> Result<(), TokenError> {
    if provider.issuer.as_deref().is_some_and(|issuer| claims.issuer() != Some(issuer)) {
        return Err(TokenError::UnknownIssuer);
    }
    claims.check_time(now)?;
    let is_allowed =
        |audience: &str| provider.audiences.iter().any(|allowed| normalized(allowed) == normalized(audience));
    if !provider.audiences.is_empty() && !claims.audiences().any(is_allowed) {
        return Err(TokenError::WrongAudience);
    }
    Ok(())
}

/// Envoy compares audiences without an HTTP scheme and a trailing slash.
fn normalized(audience: &str) -> &str {
    let bare = audience.strip_prefix("https://").or(audience.strip_prefix("http://")).unwrap_or(audience);
    bare.strip_suffix('/').unwrap_or(bare)
}
