//! Client certificate authentication (mTLS) for one host of an Ingress, with the responses and headers of ingress-nginx. The TLS
//! handshake has already verified the certificate. This filter acts on the result, and describes the certificate to the backend.

use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::{ClientCertificateCheck, ClientMode, HeaderName, Origin, Reason};

use crate::budget::run_limited;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::{Host, PresentedCertificate};
use crate::request_values::set_trusted_header;
use crate::variables::{self, Variables};

/// The headers that describe the client's certificate to the backend.
const HEADERS: [&str; 4] =
    ["ssl-client-verify", "ssl-client-subject-dn", "ssl-client-issuer-dn", "ssl-client-cert"];

#[derive(Debug)]
pub(crate) struct ClientCertificateFilter {
    config: Arc<ClientCertificateCheck>,
    headers: Vec<HeaderName>,
}

impl HttpFilter for ClientCertificateFilter {
    type Config = Arc<ClientCertificateCheck>;
    type State = Infallible;

    fn compile(config: &Self::Config, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let headers = HEADERS.into_iter().filter_map(HeaderName::new).collect();
        Ok(ClientCertificateFilter { config: Arc::clone(config), headers })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let ClientCertificateCheck { secret, mode, subject: pattern, passes_certificate, .. } = &*self.config;
        let presented = presented_certificate(host, secret)
            .ok_or(Stop::Error { status: 421, reason: Reason::Misdirected })?;
        let PresentedCertificate { is_verified, subject, issuer, escaped_pem } = &*presented;

        let has_certificate = !escaped_pem.is_empty();

        // The value of `ssl-client-verify`. A client that the mode does not let through is rejected instead.
        let verdict = match mode {
            _ if *is_verified => "SUCCESS",
            ClientMode::VerifyIfGiven | ClientMode::AllowInsecureFallback if !has_certificate => "NONE",
            ClientMode::RequireAny | ClientMode::AllowInsecureFallback if has_certificate => "FAILED",
            _ => return Err(self.rejection(host)?.into()),
        };

        if let Some(pattern) = pattern
            && !run_limited(host, &secret.namespace, |_| pattern.matches(subject.as_bytes())).await?
        {
            let message = "client certificate unauthorized";
            return Err(LocalReply::error(host.request(), 403, Reason::ClientCertificate, message).into());
        }

        // In the order of `HEADERS`. An empty value removes the header, which the client may have forged.
        let values = [verdict, subject, issuer, if *passes_certificate { escaped_pem } else { "" }];
        for (name, value) in self.headers.iter().zip(values) {
            let value = if value.is_empty() { None } else { Some(value.as_bytes()) };
            set_trusted_header(host.request(), name, value);
        }
        Ok(Next::Continue)
    }
}

impl ClientCertificateFilter {
    /// The response to a client without an acceptable certificate: a redirect to the error page, or else 400.
    fn rejection(&self, host: &mut impl Host) -> Result<LocalReply, Stop> {
        let reason = Reason::ClientCertificate;
        Ok(match &self.config.error_page {
            Some(url) => {
                LocalReply::redirect(302, reason, &Variables::new(host).expand(url, host.request())?)
            }
            None => LocalReply::error(host.request(), 400, reason, "a valid client certificate is required"),
        })
    }
}

/// What the client presented when its certificate was checked against the CA in `secret`. A plaintext client has presented
/// nothing.
///
/// `None` if the connection's handshake was for another host, and so did not check against this CA. The request is then
/// misdirected.
fn presented_certificate(host: &mut impl Host, secret: &Origin) -> Option<Rc<PresentedCertificate>> {
    if !host.connection().is_tls {
        return Some(Rc::default());
    }
    let presented = host.client_certificate(secret)?;
    if has_same_server_name(host) { Some(presented) } else { None }
}

/// Whether the request's host is the one that the connection's SNI named.
fn has_same_server_name(host: &mut impl Host) -> bool {
    let name = host.connection().server_name.unwrap_or_default().to_owned();
    variables::host(host.request()).eq_ignore_ascii_case(name.trim_end_matches('.').as_bytes())
}
