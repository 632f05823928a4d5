//! Tokens in the compact serialization (RFC 7515 §7.1), and their claims (RFC 7519 §4).

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use portcullis_model::{HeaderValue, JWT_SCOPE_CLAIMS, SignatureAlgorithm};
use serde::Deserialize;
use serde_json::{Map, Number, Value};

use super::error::TokenError;

/// How far the issuer's clock may be from the proxy's, in seconds. It is Envoy's default.
const CLOCK_SKEW_SECONDS: f64 = 60.0;

/// A token whose signature has not been verified.
pub(super) struct Token<'t> {
    pub(super) algorithm: SignatureAlgorithm,
    pub(super) key_id: Option<String>,
    /// The header and payload as they were sent.
    pub(super) signed: &'t str,
    /// The signature in base64url, without padding.
    pub(super) signature: &'t str,
    pub(super) claims: Claims,
}

/// A payload whose registered claims have the right types.
pub(super) struct Claims(Map<String, Value>);

/// A token's `nbf` and `exp`, in seconds since the epoch.
#[derive(Clone, Copy)]
pub(super) struct Validity {
    not_before: Option<f64>,
    expires: Option<f64>,
}

impl<'t> Token<'t> {
    /// Splits a token into its three parts, and decodes the header and the payload.
    pub(super) fn parse(text: &'t [u8]) -> Result<Token<'t>, TokenError> {
        let text = str::from_utf8(text).map_err(|_| TokenError::NotThreeParts)?;
        let (signed, signature) = text.rsplit_once('.').ok_or(TokenError::NotThreeParts)?;
        let (header, payload) = signed.split_once('.').ok_or(TokenError::NotThreeParts)?;
        if payload.contains('.') || [header, payload, signature].contains(&"") {
            return Err(TokenError::NotThreeParts);
        }

        let mut header = json_object(header).ok_or(TokenError::InvalidHeader)?;
        // `crit` lists extensions that a recipient must understand (RFC 7515 §4.1.11), and none is implemented.
        if header.contains_key("crit") {
            return Err(TokenError::InvalidHeader);
        }
        let algorithm = header.get("alg").and_then(|name| SignatureAlgorithm::deserialize(name).ok());
        let algorithm = algorithm.ok_or(TokenError::UnsupportedAlgorithm)?;
        let key_id = match header.remove("kid") {
            None => None,
            Some(Value::String(id)) if id.is_empty() => None,
            Some(Value::String(id)) => Some(id),
            Some(_) => return Err(TokenError::InvalidHeader),
        };

        let claims = json_object(payload).and_then(Claims::new).ok_or(TokenError::InvalidPayload)?;
        Ok(Token { algorithm, key_id, signed, signature: signature.trim_end_matches('='), claims })
    }
}

/// Decodes the header or the payload. Some issuers pad their base64, and Envoy accepts that.
fn json_object(part: &str) -> Option<Map<String, Value>> {
    let json = URL_SAFE_NO_PAD.decode(part.trim_end_matches('=')).ok()?;
    serde_json::from_slice(&json).ok()
}

/// Whether a claim has the type that RFC 7519 §4.1 registers for its name. Other claims may have any type.
fn has_registered_type(name: &str, value: &Value) -> bool {
    match (name, value) {
        ("iss" | "sub" | "jti", _) => value.is_string(),
        ("exp" | "nbf" | "iat", _) => value.as_f64().is_some_and(|seconds| seconds >= 0.0),
        ("aud", Value::Array(audiences)) => audiences.iter().all(Value::is_string),
        ("aud", _) => value.is_string(),
        _ => true,
    }
}

impl Claims {
    /// The claims of a payload. `None` if a registered claim has the wrong type.
    fn new(payload: Map<String, Value>) -> Option<Claims> {
        let is_valid = payload.iter().all(|(name, value)| has_registered_type(name, value));
        if is_valid { Some(Claims(payload)) } else { None }
    }

    pub(super) fn issuer(&self) -> Option<&str> {
        self.0.get("iss")?.as_str()
    }

    pub(super) fn audiences(&self) -> impl Iterator<Item = &str> {
        let audiences = match self.0.get("aud") {
            Some(Value::Array(several)) => &several[..],
            Some(single) => std::slice::from_ref(single),
            None => &[],
        };
        audiences.iter().filter_map(Value::as_str)
    }

    pub(super) fn validity(&self) -> Validity {
        let time = |claim: &str| self.0.get(claim)?.as_f64();
        Validity { not_before: time("nbf"), expires: time("exp") }
    }

    /// The claim that these keys lead to, as Envoy writes it in a header. `None` if it is absent, null or empty.
    pub(super) fn header_value<'k>(
        &self,
        mut keys: impl Iterator<Item = &'k str>,
    ) -> Result<Option<HeaderValue>, TokenError> {
        let mut claim = keys.next().and_then(|key| self.0.get(key));
        for key in keys {
            claim = claim.and_then(|object| object.get(key));
        }

        let text = match claim {
            None | Some(Value::Null) => return Ok(None),
            Some(Value::String(text)) if text.is_empty() => return Ok(None),
            Some(Value::String(text)) => text.clone(),
            Some(Value::Bool(value)) => value.to_string(),
            Some(Value::Number(number)) => number_text(number),
            Some(list_or_object) => STANDARD.encode(list_or_object.to_string()),
        };
        HeaderValue::new(text.as_bytes()).map(Some).ok_or(TokenError::InvalidClaimHeader)
    }

    /// The claims for dynamic metadata. A scope claim that is a string of space-separated scopes becomes a list.
    pub(super) fn into_metadata(mut self) -> Value {
        for claim in JWT_SCOPE_CLAIMS {
            if let Some(value) = self.0.get_mut(claim)
                && let Some(scopes) = value.as_str()
            {
                *value = scopes.split(' ').filter(|scope| !scope.is_empty()).collect();
            }
        }
        self.0.into()
    }
}

impl Validity {
    /// Checks that the token is valid at `now`, in seconds since the epoch, allowing for clock skew.
    pub(super) fn check(self, now: u64) -> Result<(), TokenError> {
        if self.not_before.is_some_and(|time| time - now as f64 > CLOCK_SKEW_SECONDS) {
            return Err(TokenError::NotYetValid);
        }
        if self.expires.is_some_and(|time| time - (now as f64) < -CLOCK_SKEW_SECONDS) {
            return Err(TokenError::Expired);
        }
        Ok(())
    }
}

/// A number as Envoy writes it in a header: without decimals if it is whole, and otherwise with six.
fn number_text(number: &Number) -> String {
    let float = if number.is_f64() { number.as_f64() } else { None };
    match float {
        Some(float) if float.fract() == 0.0 => format!("{float:.0}"),
        Some(float) => format!("{float:.6}"),
        None => number.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(header: &Value, payload: &Value) -> Result<Claims, TokenError> {
        let [header, payload] = [header, payload].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        Token::parse(format!("{header}.{payload}.c2ln").as_bytes()).map(|token| token.claims)
    }

    fn claims(payload: &Value) -> Claims {
        parse(&json!({"alg": "RS256"}), payload).unwrap()
    }

    #[test]
    fn malformed_headers_and_registered_claims_are_rejected() {
        for (header, expected) in [
            (json!([]), TokenError::InvalidHeader),
            (json!({"alg": "RS256", "kid": 1}), TokenError::InvalidHeader),
            (json!({"alg": "RS256", "crit": ["b64"]}), TokenError::InvalidHeader),
            (json!({"alg": "None"}), TokenError::UnsupportedAlgorithm),
            (json!({}), TokenError::UnsupportedAlgorithm),
        ] {
            assert_eq!(parse(&header, &json!({})).err(), Some(expected), "{header}");
        }
        for payload in [json!({"exp": "1"}), json!({"exp": null}), json!({"nbf": -1}), json!({"aud": [1]})] {
            let error = parse(&json!({"alg": "RS256"}), &payload).err();
            assert_eq!(error, Some(TokenError::InvalidPayload), "{payload}");
        }
    }

    #[test]
    fn clocks_may_differ_by_sixty_seconds() {
        let claims = claims(&json!({"nbf": 1000, "exp": 2000}));
        let expected = [Err(TokenError::NotYetValid), Ok(()), Ok(()), Err(TokenError::Expired)];
        assert_eq!([939, 940, 2060, 2061].map(|now| claims.validity().check(now)), expected);
    }

    #[test]
    fn scopes_become_lists() {
        let metadata = claims(&json!({"scope": "a  b", "scp": ["c d"], "name": "e f"})).into_metadata();
        assert_eq!(metadata, json!({"scope": ["a", "b"], "scp": ["c d"], "name": "e f"}));
    }
}
