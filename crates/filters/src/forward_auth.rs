//! Forward authentication for an Ingress, which behaves like nginx's `auth_request`. A service is sent a *check* request with the
//! client's headers, and the client's request goes on only if the service responds with 2xx.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use portcullis_http1::{
    HeadLimits, Known, KnownSet, PseudoFields, RequestHead, ResponseHead, Version, percent_encode,
};
use portcullis_model::{ForwardAuth, Reason};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::{HeaderAction, HeaderEdits};
use crate::host::{Host, ServiceId, Subrequest};
use crate::proxy_headers::ExpandedHeaders;
use crate::request_values::set_trusted_header;
use crate::variables::Variables;

const FAILED: Stop = Stop::Error { status: 500, reason: Reason::AuthFailed };
const BAD_REQUEST: Stop = Stop::Error { status: 400, reason: Reason::BadRequest };
/// The headers that are not copied to the check request, because it goes to another host and has no body.
const NOT_COPIED: KnownSet =
    KnownSet::NOT_FORWARDED.union(KnownSet::of(&[Known::Host, Known::ContentLength, Known::Expect]));

#[derive(Debug)]
pub(crate) struct ForwardAuthFilter {
    service: ServiceId,
    config: Arc<ForwardAuth>,
}

impl HttpFilter for ForwardAuthFilter {
    type Config = Arc<ForwardAuth>;
    type State = Infallible;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(ForwardAuthFilter { service: context.services.add(&config.cluster), config: Arc::clone(config) })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let variables = &Variables::new(host);
        let head = self.build_check_request(host.request(), variables)?;
        let check = Subrequest {
            service: self.service,
            head,
            body: Bytes::new(),
            timeout: Some(ForwardAuth::TIMEOUT),
            failure_reason: Reason::AuthFailed,
        };
        let response = match host.send(check).await {
            Ok(response) => response.head,
            Err(Stop::Error { .. }) => return Err(FAILED),
            Err(stop) => return Err(stop),
        };

        // Even if the service denies the request, its cookies go to the client, and its headers set the nginx variables
        // that are configured to take their values from them.
        for cookie in response.fields.known_values(Known::SetCookie) {
            response_edits.push(HeaderAction::Append, b"set-cookie", cookie);
        }
        for (name, header) in &self.config.variables {
            variables.set(name, response.fields.get(header.as_str().as_bytes()).unwrap_or_default())?;
        }
        if !(200..300).contains(&response.status()) {
            return Err(self.denial(&response, host.request(), variables)?.into());
        }

        // The listed headers come only from the service: the client's values are removed even if the service sets none.
        for name in &self.config.response_headers {
            set_trusted_header(host.request(), name, None);
            let name = name.as_str().as_bytes();
            for value in response.fields.get_all(name) {
                host.request().fields.push(name, value);
            }
        }
        Ok(Next::Continue)
    }
}

impl ForwardAuthFilter {
    /// The request to the service: the configured URL, with the client's headers and then the configured ones.
    fn build_check_request(&self, request: &RequestHead, variables: &Variables) -> Result<RequestHead, Stop> {
        let expanded = variables.expand(&self.config.target, request)?;
        let mut target = Vec::new();
        percent_encode(&mut target, &expanded, |byte| !byte.is_ascii_graphic() || byte == b'#');
        let mut check = bodiless_request(&self.config.method, self.config.authority.as_bytes(), &target)?;
        for (name, value, known) in request.fields.iter() {
            if !known.is_some_and(|known| NOT_COPIED.contains(known)) {
                check.fields.push(name, value);
            }
        }
        ExpandedHeaders::new(&self.config.headers, request, variables)?.apply(&mut check);
        Ok(check)
    }

    /// The response to a request that the service has denied. Any status but 401 and 403 counts as a failure.
    ///
    /// The service's body is never passed on. The service's URL can be anything that the route's author likes, so passing the
    /// body on would let the author read from any URL that the proxy can reach.
    fn denial(
        &self,
        response: &ResponseHead,
        request: &RequestHead,
        variables: &Variables,
    ) -> Result<LocalReply, Stop> {
        match (response.status(), &self.config.sign_in) {
            (401, Some(sign_in)) => {
                Ok(LocalReply::redirect(302, Reason::AuthDenied, &variables.expand(sign_in, request)?))
            }
            (401, None) => {
                let mut reply = LocalReply::error(request, 401, Reason::AuthDenied, "Unauthorized");
                let name = b"www-authenticate";
                for challenge in response.fields.get_all(name) {
                    reply.headers.push(name, challenge);
                }
                Ok(reply)
            }
            (403, _) => Ok(LocalReply::error(request, 403, Reason::AuthDenied, "Forbidden")),
            _ => Err(FAILED),
        }
    }
}

/// The head of a request to a service.
pub(crate) fn bodiless_request(method: &str, authority: &[u8], target: &[u8]) -> Result<RequestHead, Stop> {
    let pseudo = PseudoFields {
        method: method.as_bytes(),
        scheme: Some(b"http"),
        authority: Some(authority),
        path: Some(target),
    };
    let mut head = RequestHead::new();
    head.start_multiplexed(Version::Http11, pseudo).map_err(|_| BAD_REQUEST)?;
    head.fields.push_known(Known::ContentLength, b"0");

    let no_limits = HeadLimits { block: usize::MAX, fields: usize::MAX };
    let is_ended = false;
    head.finish_multiplexed(no_limits, is_ended).map_err(|_| BAD_REQUEST)?;
    Ok(head)
}
