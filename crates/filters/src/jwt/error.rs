//! Why a request has no valid token, and the response to it.

use portcullis_http1::RequestHead;
use portcullis_model::{CpuLimit, Reason};

use crate::filter::LocalReply;
use crate::request_values::{realm_challenge, request_url};

/// Why a provider does not accept a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenError {
    Missing,
    NotThreeParts,
    InvalidHeader,
    InvalidPayload,
    UnsupportedAlgorithm,
    UnknownIssuer,
    NotYetValid,
    Expired,
    WrongAudience,
    /// No fetch of the provider's key set has succeeded.
    KeysUnavailable,
    NoMatchingKey,
    WrongSignature,
    /// A claim that is to be copied to a header has a control character, or all are too large together.
    InvalidClaimHeader,
    /// Checking was cut short. The request is checked again with a higher limit, or rejected.
    CpuLimit,
}

/// Counts steps, the units in which work is measured, against the [`CpuLimit`]. Fails if that exceeds the limit.
pub(super) fn charge(steps: usize) -> Result<(), TokenError> {
    if CpuLimit::charge(steps) { Ok(()) } else { Err(TokenError::CpuLimit) }
}

impl TokenError {
    /// Chooses which of several providers' errors to report. A provider that finds no token, or another issuer's token, is probably
    /// not the one that the client meant. So its error is chosen only if there is no other.
    pub(super) fn most_specific(errors: Vec<TokenError>) -> TokenError {
        let rank = |error: &TokenError| match error {
            TokenError::Missing => 0,
            TokenError::UnknownIssuer => 1,
            _ => 2,
        };
        errors.into_iter().max_by_key(rank).unwrap_or(TokenError::Missing)
    }

    /// Whether a newer key set might verify the token.
    pub(super) fn lacks_key(&self) -> bool {
        matches!(self, TokenError::KeysUnavailable | TokenError::NoMatchingKey)
    }

    /// The response to a request with this error, with the challenge of RFC 6750 §3.
    pub(super) fn reply(self, request: &RequestHead) -> LocalReply {
        let (status, reason) = match self {
            TokenError::Missing => (401, Reason::JwtMissing),
            TokenError::KeysUnavailable => (401, Reason::JwksUnavailable),
            TokenError::WrongAudience => (403, Reason::JwtInvalid),
            _ => (401, Reason::JwtInvalid),
        };

        let mut challenge = realm_challenge("Bearer", &request_url(request));
        if self != TokenError::Missing {
            challenge.extend_from_slice(br#", error="invalid_token""#);
        }
        let mut reply = LocalReply::error(request, status, reason, self.message());
        reply.headers.push(b"www-authenticate", &challenge);
        reply
    }

    /// The response body. Clients may depend on Envoy's wording.
    fn message(self) -> &'static str {
        match self {
            TokenError::Missing => "Jwt is missing",
            TokenError::NotThreeParts => {
                "Jwt is not in the form of Header.Payload.Signature with two dots and 3 sections"
            }
            TokenError::InvalidHeader => "Jwt header is an invalid JSON",
            TokenError::InvalidPayload => "Jwt payload is an invalid JSON",
            TokenError::UnsupportedAlgorithm => "Jwt header [alg] is not supported",
            TokenError::UnknownIssuer => "Jwt issuer is not configured",
            TokenError::NotYetValid => "Jwt not yet valid",
            TokenError::Expired => "Jwt is expired",
            TokenError::WrongAudience => "Audiences in Jwt are not allowed",
            TokenError::KeysUnavailable => "Jwks remote fetch is failed",
            TokenError::NoMatchingKey => "Jwks doesn't have key to match kid or alg from Jwt",
            TokenError::WrongSignature | TokenError::CpuLimit => "Jwt verification fails",
            TokenError::InvalidClaimHeader => "Jwt claim is not a valid header value",
        }
    }
}
