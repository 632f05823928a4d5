//! mTLS for one host, with the responses and headers of ingress-nginx.

use std::convert::Infallible;
use std::sync::Arc;

use portcullis_model::{ClientCertificateCheck, ClientMode, HeaderName, Reason};

use crate::budget::run_limited;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::{Host, PresentedCertificate};
use crate::request_values::set_trusted_header;
use crate::variables::{self, Variables};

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
        let presented = match host.connection().is_tls {
            true => host.client_certificate(secret).filter(|_| has_same_server_name(host)),
            false => Some(Default::default()),
        };
        let presented = presented.ok_or(Stop::Error { status: 421, reason: Reason::Misdirected })?;
        let PresentedCertificate { is_verified, subject, issuer, escaped_pem } = &*presented;
        let verdict = match (is_verified, escaped_pem.is_empty(), mode) {
            (true, ..) => "SUCCESS",
            (false, true, ClientMode::VerifyIfGiven | ClientMode::AllowInsecureFallback) => "NONE",
            (false, false, ClientMode::RequireAny | ClientMode::AllowInsecureFallback) => "FAILED",
            _ => return Err(self.rejection(host)?.into()),
        };
        if let Some(pattern) = pattern
            && !run_limited(host, &secret.namespace, |_| pattern.matches(subject.as_bytes())).await?
        {
            return Err(LocalReply::error(
                host.request(),
                403,
                Reason::ClientCertificate,
                "client certificate unauthorized",
            )
            .into());
        }
        let values = [verdict, subject, issuer, if *passes_certificate { escaped_pem } else { "" }];
        for (name, value) in self.headers.iter().zip(values) {
            set_trusted_header(
                host.request(),
                name,
                Some(value.as_bytes()).filter(|value| !value.is_empty()),
            );
        }
        Ok(Next::Continue)
    }
}

impl ClientCertificateFilter {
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

fn has_same_server_name(host: &mut impl Host) -> bool {
    let name = host.connection().server_name.unwrap_or_default().to_owned();
    variables::host(host.request()).eq_ignore_ascii_case(name.trim_end_matches('.').as_bytes())
}
