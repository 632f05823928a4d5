//! The HTTP client that the library `instant-acme` sends its requests with.
//!
//! It applies our own limits and trusted CAs. It also screens the responses, because a faulty or malicious ACME server
//! could otherwise make the library panic.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};
use portcullis_downloads::{Client, DownloadError, retry_after};
use portcullis_model::UpstreamScope;
use portcullis_store::AcmeKey;
use tokio::time::timeout;
use url::Url;

use crate::limits::{MAX_RESPONSE_BYTES, REQUEST_TIMEOUT};

/// Sends requests to the CA of one certificate, over HTTPS only.
#[derive(Clone)]
pub(crate) struct Transport {
    request: AcmeKey,
    scope: UpstreamScope,
    /// The `Retry-After` of the last 429 or 503 response, in seconds. `instant-acme` does not pass it on.
    retry_after: Arc<AtomicU64>,
}

impl Transport {
    pub(crate) fn new(request: AcmeKey, scope: UpstreamScope) -> Transport {
        Transport { request, scope, retry_after: Arc::default() }
    }

    /// The delay that the CA has asked for with `Retry-After` since the last call, or zero (RFC 8555 §6.6). The call
    /// resets it.
    pub(crate) fn take_retry_after(&self) -> Duration {
        Duration::from_secs(self.retry_after.swap(0, Ordering::Relaxed))
    }

    /// Sends one request. Rejects or corrects the parts of the response on which `instant-acme` would panic.
    async fn send(&self, request: Request<BodyWrapper<Bytes>>) -> Result<Response<Vec<u8>>, DownloadError> {
        let url = Url::parse(&request.uri().to_string()).map_err(|_| DownloadError::InvalidUrl)?;
        if url.scheme() != "https" {
            return Err(DownloadError::Downgrade);
        }

        let (head, body) = request.into_parts();
        let Ok(body) = body.collect().await;
        let client = Client { scope: &self.scope, trust: &self.request.trust };

        // The closure gives the size limit for the response's body, which is the same for every status.
        let sending =
            client.send_once(&url, Request::from_parts(head, body.to_bytes()), |_| Some(MAX_RESPONSE_BYTES));
        let mut response = timeout(REQUEST_TIMEOUT, sending)
            .await
            .map_err(|_| DownloadError::TimedOut(REQUEST_TIMEOUT))??;

        check_nonce_url(response.body())?;
        if let Some(seconds) = limit_retry_after(&mut response)
            && matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE)
        {
            self.retry_after.store(seconds, Ordering::Relaxed);
        }
        Ok(response)
    }
}

impl HttpClient for Transport {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let transport = self.clone();
        Box::pin(async move {
            let server = request.uri().authority().map_or_default(ToString::to_string);
            let response = transport.send(request).await.map_err(|error| failure(&server, &error))?;
            check_available(&server, &response)?;
            Ok(response.map(|body| Full::new(Bytes::from(body))).into())
        })
    }
}

/// A failure of a request to `server`, as an error of `instant-acme`.
fn failure(server: &str, error: &DownloadError) -> Error {
    Error::Other(format!("{server}: {error}").into())
}

/// Fails if the CA is down or overloaded, with the CA's problem document if it has sent one.
///
/// Otherwise `instant-acme` would try to parse the error page as JSON, and the user would only learn that the response
/// is not ACME.
fn check_available(server: &str, response: &Response<Vec<u8>>) -> Result<(), Error> {
    let status = response.status();
    if !status.is_server_error() && status != StatusCode::TOO_MANY_REQUESTS {
        return Ok(());
    }

    match serde_json::from_slice::<Problem>(response.body()) {
        Ok(problem) if problem.r#type.is_some() => Err(Error::Api(problem)),
        _ => Err(failure(server, &DownloadError::Status(status))),
    }
}

/// Rejects a response whose `newNonce` field is not a URI, because `instant-acme` would panic on it. That field is part
/// of the ACME directory, the document that lists the CA's URLs.
fn check_nonce_url(body: &[u8]) -> Result<(), DownloadError> {
    let document: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    if let Some(url) = document.get("newNonce").and_then(serde_json::Value::as_str)
        && Uri::try_from(url).is_err()
    {
        return Err(DownloadError::Malformed("the directory's newNonce is not a URL"));
    }
    // serde can also read a struct from an array, with its fields by position. Such a directory would get past the
    // check above.
    if document.is_array() {
        return Err(DownloadError::Malformed("the response is not a JSON object"));
    }
    Ok(())
}

/// Replaces a response's `Retry-After` with a capped number of seconds, and returns that. `instant-acme` would panic on
/// a value that overflows the clock.
fn limit_retry_after<B>(response: &mut Response<B>) -> Option<u64> {
    let seconds = retry_after(response.headers())?.as_secs();
    response.headers_mut().insert(RETRY_AFTER, seconds.into());
    Some(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::AcmeError;

    #[test]
    fn an_outage_is_reported_as_such() {
        let problem = r#"{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "later"}"#;
        for (status, body, expected) in [
            (503, "<html>", Some("ca.test: the server responded with 503 Service Unavailable")),
            (502, r#"{"message": "down"}"#, Some("ca.test: the server responded with 502 Bad Gateway")),
            (429, problem, Some("the CA says: later (rateLimited)")),
            (404, "<html>", None),
        ] {
            let response = Response::builder().status(status).body(body.into()).unwrap();
            let error =
                check_available("ca.test", &response).err().map(|error| AcmeError::from(error).to_line());
            assert_eq!(error.as_deref(), expected);
        }
    }

    #[test]
    fn retry_after_is_capped_at_a_day() {
        for (sent, seconds, passed_on) in [
            ("120", Some(120), "120"),
            ("18446744073709551615", Some(86_400), "86400"),
            ("Fri, 31 Dec 9999 00:00:00 GMT", Some(86_400), "86400"),
        ] {
            let mut response = Response::builder().header(RETRY_AFTER, sent).body(()).unwrap();
            assert_eq!(limit_retry_after(&mut response), seconds);
            assert_eq!(response.headers()[RETRY_AFTER], passed_on);
        }
    }

    #[test]
    fn a_directory_needs_a_valid_nonce_url() {
        for (body, is_accepted) in [
            (r#"{"newNonce": "https://ca.test/nonce"}"#, true),
            ("-----BEGIN CERTIFICATE-----", true),
            (r#"{"newNonce": "not a URL"}"#, false),
            (r#"["not a URL"]"#, false),
        ] {
            assert_eq!(check_nonce_url(body.as_bytes()).is_ok(), is_accepted, "{body}");
        }
    }
}
