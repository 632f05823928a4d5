//! Carries out one ACME order: responds to the CA's challenge, waits for its validation, and downloads the certificate
//! (RFC 8555 §7.4).

use std::sync::Arc;

use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeHandle, ChallengeType, Identifier,
    NewOrder, Order, OrderStatus, RetryPolicy,
};
use portcullis_store::{AcmeChallenge, AcmeRequest, HttpChallenge};
use rcgen::{CertificateSigningRequest, KeyPair};
use tokio::time::Instant;

use crate::certificate::{self, IssuedCertificate};
use crate::dns::{DnsSession, Validation};
use crate::error::AcmeError;
use crate::limits::{CHALLENGE_DELAY, POLL_TIMEOUT, VALIDATED_ORDER_LIFETIME};
use crate::progress::{ChallengeResponse, Reporter};

/// How the CA is polled while it validates a challenge or issues a certificate.
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(POLL_TIMEOUT);

/// What responds to the challenge of an order.
#[derive(Clone, Copy)]
pub(crate) enum Challenge<'a> {
    /// One of the proxy's listeners, for HTTP-01 or TLS-ALPN-01.
    Listener(AcmeChallenge),
    /// A TXT record, for DNS-01.
    Dns(&'a DnsSession<'a>),
}

/// An order whose hostname is validated.
///
/// Once an order is finalized, its certificate counts against the CA's rate limits, even if the download fails. So
/// after a failure, the same order is tried again instead of a new one.
pub(crate) struct ValidatedOrder {
    order: Order,
    key: KeyPair,
    signing_request: CertificateSigningRequest,
    /// When the order is given up, and a new one may replace it.
    deadline: Instant,
}

impl ValidatedOrder {
    /// Finalizes the order, unless an earlier attempt has done that, and downloads the certificate.
    async fn complete(&mut self, hostname: &str) -> Result<IssuedCertificate, AcmeError> {
        if self.order.refresh().await?.status == OrderStatus::Ready {
            self.order.finalize_csr(self.signing_request.der()).await?;
        }
        let chain = self.order.poll_certificate(&POLLING).await?;
        IssuedCertificate::parse(&(self.key.serialize_pem() + &chain), hostname)
    }

    /// Whether another attempt to complete the order can succeed after this error.
    fn can_retry_after(&mut self, error: &AcmeError) -> bool {
        self.order.state().status != OrderStatus::Invalid && !error.is_problem("accountDoesNotExist")
    }
}

/// Completes the `unfinished` order if there is one and it has not expired. Otherwise orders a certificate with a new
/// key.
///
/// `replaces` identifies the certificate that the new one renews. If the order fails after its validation and can be
/// retried, it is left in `unfinished` for the next call. The challenge stays published until the caller reports the
/// result.
pub(crate) async fn place(
    unfinished: &mut Option<ValidatedOrder>,
    account: &Account,
    (request, challenge): (&AcmeRequest, Challenge<'_>),
    replaces: Option<CertificateIdentifier<'static>>,
    reporter: &Reporter,
) -> Result<IssuedCertificate, AcmeError> {
    let mut validated = match unfinished.take().filter(|order| Instant::now() < order.deadline) {
        Some(validated) => validated,
        None => {
            let order = create(account, &request.hostname, replaces).await?;
            validate(order, request, challenge, reporter).await?
        }
    };

    let result = validated.complete(&request.hostname).await;
    if result.as_ref().is_err_and(|error| validated.can_retry_after(error)) {
        *unfinished = Some(validated);
    }
    result
}

/// Proves control of the hostname, and generates the certificate's key.
async fn validate(
    mut order: Order,
    request: &AcmeRequest,
    challenge: Challenge<'_>,
    reporter: &Reporter,
) -> Result<ValidatedOrder, AcmeError> {
    let dns_validation = respond_to_challenges(&mut order, request, challenge, reporter).await?;
    let status = order.poll_ready(&POLLING).await?;

    // The CA has finished querying the DNS-01 record, if there is one. Dropping the guard lets other orders use its name.
    drop(dns_validation);

    if status != OrderStatus::Ready {
        return Err(validation_error(&mut order).await);
    }
    let (key, signing_request) = certificate::signing_request(&request.hostname)?;
    Ok(ValidatedOrder { order, key, signing_request, deadline: Instant::now() + VALIDATED_ORDER_LIFETIME })
}

/// Creates an order, which names the certificate that it `replaces` if the CA accepts that (RFC 9773 §5).
///
/// The CA may not support that extension, or may consider the certificate replaced already. So after any failure other
/// than a rate limit, the order is created again without `replaces`.
async fn create(
    account: &Account,
    hostname: &str,
    replaces: Option<CertificateIdentifier<'static>>,
) -> Result<Order, AcmeError> {
    let identifiers = [Identifier::Dns(hostname.to_owned())];
    if let Some(replaces) = replaces {
        let replacement = NewOrder::new(&identifiers).replaces(replaces);
        match account.new_order(&replacement).await.map_err(AcmeError::from) {
            Err(error) if !error.is_problem("rateLimited") => {
                tracing::debug!(hostname, error = %error.to_line(), "cannot order a replacement");
            }
            result => return result,
        }
    }
    Ok(account.new_order(&NewOrder::new(&identifiers)).await?)
}

/// Serves the challenge of each pending authorization, and asks the CA to validate it.
///
/// With DNS-01, this returns a guard that locks the record's name. The caller must keep it until the CA has finished.
async fn respond_to_challenges(
    order: &mut Order,
    request: &AcmeRequest,
    challenge: Challenge<'_>,
    reporter: &Reporter,
) -> Result<Option<Validation>, AcmeError> {
    let mut dns_validation = None;
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        // The CA may reuse a recent validation.
        if authorization.status != AuthorizationStatus::Pending {
            continue;
        }

        let challenge_type = match challenge {
            Challenge::Listener(AcmeChallenge::Http01) => ChallengeType::Http01,
            Challenge::Listener(AcmeChallenge::TlsAlpn01) => ChallengeType::TlsAlpn01,
            Challenge::Dns(_) => ChallengeType::Dns01,
        };
        let Some(mut offered) = authorization.challenge(challenge_type) else {
            return Err(AcmeError::Unexpected("the CA does not offer the challenge in acmeChallenge"));
        };
        match challenge {
            Challenge::Listener(challenge) => {
                reporter.publish(listener_response(&offered, request, challenge)?).await;
            }
            Challenge::Dns(session) => {
                // Release the guard of any previous authorization first. `publish` takes the same lock, and would wait
                // forever.
                drop(dns_validation.take());
                dns_validation = Some(session.publish(offered.key_authorization().dns_value()).await?);
            }
        }

        // The proxy applies a new configuration asynchronously, so give it time to start serving the challenge. DNS-01
        // does not need this delay, but gets it too.
        tokio::time::sleep(CHALLENGE_DELAY).await;
        offered.set_ready().await?;
    }
    Ok(dns_validation)
}

/// What a listener must serve for the HTTP-01 or TLS-ALPN-01 challenge that the CA has `offered`.
fn listener_response(
    offered: &ChallengeHandle<'_>,
    request: &AcmeRequest,
    challenge: AcmeChallenge,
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

/// Whether a challenge's token has 1 to 256 bytes, and only the base64url alphabet (RFC 8555 §8.3).
///
/// The token becomes part of the path that HTTP-01 serves. With other characters, such as `/`, a CA could choose that
/// path.
fn is_token(token: &str) -> bool {
    (1..=256).contains(&token.len())
        && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// Asks the CA why an order has become invalid. The reason may be only in one of its challenges.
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
mod tests;
