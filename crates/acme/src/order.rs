//! One order: the challenge, its validation, and the certificate (RFC 8555 §7.4).

use std::sync::Arc;

use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeHandle, ChallengeType, Identifier,
    NewOrder, Order, OrderStatus, RetryPolicy,
};
use portcullis_store::{AcmeChallenge, AcmeRequest, HttpChallenge};

use crate::certificate::{self, IssuedCertificate};
use crate::error::AcmeError;
use crate::limits::{CHALLENGE_DELAY, POLL_TIMEOUT};
use crate::manager::{ChallengeResponse, Reporter};

const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(POLL_TIMEOUT);

/// Orders a certificate with a new key. The challenge stays published until the caller reports the result.
pub(crate) async fn place(
    account: &Account,
    (request, challenge): (&AcmeRequest, AcmeChallenge),
    replaces: Option<CertificateIdentifier<'static>>,
    reporter: &Reporter,
) -> Result<IssuedCertificate, AcmeError> {
    let mut order = create(account, &request.hostname, replaces).await?;
    respond_to_challenges(&mut order, (request, challenge), reporter).await?;
    if order.poll_ready(&POLLING).await? != OrderStatus::Ready {
        return Err(validation_error(&mut order).await);
    }
    let (key, signing_request) = certificate::signing_request(&request.hostname)?;
    order.finalize_csr(signing_request.der()).await?;
    let chain = order.poll_certificate(&POLLING).await?;
    IssuedCertificate::parse(&(key.serialize_pem() + &chain), &request.hostname)
}

/// Names the certificate that the order replaces, if the CA accepts that (RFC 9773 §5). It may lack the extension, or know
/// of an earlier replacement.
async fn create(
    account: &Account,
    hostname: &str,
    replaces: Option<CertificateIdentifier<'static>>,
) -> Result<Order, AcmeError> {
    let identifiers = [Identifier::Dns(hostname.to_owned())];
    if let Some(replaces) = replaces {
        match account
            .new_order(&NewOrder::new(&identifiers).replaces(replaces))
            .await
            .map_err(AcmeError::from)
        {
            Err(error) if !error.is_problem("rateLimited") => {
                tracing::debug!(hostname, error = %error.to_line(), "cannot order a replacement");
            }
            result => return result,
        }
    }
    Ok(account.new_order(&NewOrder::new(&identifiers)).await?)
}

/// Serves the challenge of each pending authorization, and asks the CA to validate it.
async fn respond_to_challenges(
    order: &mut Order,
    (request, challenge): (&AcmeRequest, AcmeChallenge),
    reporter: &Reporter,
) -> Result<(), AcmeError> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        // The CA may reuse a recent validation.
        if authorization.status != AuthorizationStatus::Pending {
            continue;
        }
        let offered = authorization.challenge(match challenge {
            AcmeChallenge::Http01 => ChallengeType::Http01,
            AcmeChallenge::TlsAlpn01 => ChallengeType::TlsAlpn01,
        });
        let mut offered =
            offered.ok_or(AcmeError::Unexpected("the CA does not offer the challenge in acmeChallenge"))?;
        reporter.publish(response(&offered, (request, challenge))?).await;
        tokio::time::sleep(CHALLENGE_DELAY).await;
        offered.set_ready().await?;
    }
    Ok(())
}

fn response(
    offered: &ChallengeHandle<'_>,
    (request, challenge): (&AcmeRequest, AcmeChallenge),
) -> Result<ChallengeResponse, AcmeError> {
    if !is_token(&offered.token) {
        return Err(AcmeError::Unexpected("the challenge's token is not base64url"));
    }
    let key_authorization = offered.key_authorization();
    Ok(match challenge {
        AcmeChallenge::Http01 => ChallengeResponse::Http(HttpChallenge {
            gateway: request.gateway.clone(),
            hostname: Arc::clone(&request.hostname),
            token: offered.token.as_str().into(),
            key_authorization: key_authorization.as_str().into(),
        }),
        AcmeChallenge::TlsAlpn01 => {
            let digest = key_authorization.digest();
            ChallengeResponse::TlsAlpn(certificate::for_challenge(&request.hostname, digest.as_ref())?)
        }
    })
}

/// RFC 8555 §8.3 allows only the base64url alphabet. Other characters would let the CA choose the path that is served.
fn is_token(token: &str) -> bool {
    (1..=256).contains(&token.len())
        && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// Why an order has become invalid. Only its challenges may say so.
async fn validation_error(order: &mut Order) -> AcmeError {
    let mut authorizations = order.authorizations();
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        let Ok(state) = authorization.refresh().await else { continue };
        if let Some(problem) = state.challenges.iter().find_map(|challenge| challenge.error.clone()) {
            return AcmeError::Rejected(Box::new(problem));
        }
    }
    AcmeError::Unexpected("the CA has declared the order invalid")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_one_path_segment() {
        assert!(is_token("LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0-_"));
        for token in ["", "../login", "a/b", "a%2f", "a b", &"a".repeat(257)] {
            assert!(!is_token(token), "{token}");
        }
    }
}
