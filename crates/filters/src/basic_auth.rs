//! Basic authentication (RFC 7617), with the responses of Envoy's filter.

mod md5_crypt;
mod passwords;

use std::convert::Infallible;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use portcullis_http1::RequestHead;
use portcullis_model::{BasicAuthentication, Reason};

use self::passwords::Passwords;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::request_values::{realm_challenge, set_trusted_header, strip_scheme};

const MISSING: &str = "User authentication failed. Missing username and password.";
const OTHER_SCHEME: &str = "User authentication failed. Expected 'Basic' authentication scheme.";
const MALFORMED: &str = "User authentication failed. Invalid basic credential format.";
const MISMATCH: &str = "User authentication failed. Invalid username/password combination.";

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

#[derive(Debug)]
pub(crate) struct BasicAuthFilter {
    config: Arc<BasicAuthentication>,
    passwords: Passwords,
    /// The value of `WWW-Authenticate`.
    challenge: Vec<u8>,
}

/// The user name and password that a client has sent. It has no `Debug`, so that it cannot be logged.
pub(crate) struct Login {
    pub(crate) user: Vec<u8>,
    pub(crate) password: Vec<u8>,
}

impl HttpFilter for BasicAuthFilter {
    type Config = Arc<BasicAuthentication>;
    type State = Infallible;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let realm = config.challenge_realm(context.extras);
        Ok(BasicAuthFilter {
            config: Arc::clone(config),
            passwords: Passwords::new(config, context.scope.registry),
            challenge: realm_challenge("Basic", realm.as_bytes()),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let login = login(host.request()).map_err(|message| self.reject(host.request(), message))?;
        if !self.passwords.verify(host, &login).await? {
            return Err(self.reject(host.request(), MISMATCH));
        }

        if let Some(name) = &self.config.username_header {
            set_trusted_header(host.request(), name, Some(&login.user));
        }

        // If the route is recomputed, this filter does not run again. Note its header, so that it can be restored then.
        host.trusted_headers().note(&self.config.username_header);
        Ok(Next::Continue)
    }
}

/// The credentials in the request's Authorization header, or the body of the response that rejects it.
pub(crate) fn login(request: &RequestHead) -> Result<Login, &'static str> {
    let mut values = request.fields.get_all(b"authorization");
    let encoded = strip_scheme(values.next().ok_or(MISSING)?, "Basic ").ok_or(OTHER_SCHEME)?;
    // With two `Authorization` headers, the backend might read the one that was not checked.
    if values.next().is_some() {
        return Err(MALFORMED);
    }

    let decoded = BASE64.decode(encoded).map_err(|_| MALFORMED)?;
    let mut parts = decoded.splitn(2, |byte| *byte == b':');
    let (Some(user), Some(password)) = (parts.next(), parts.next()) else { return Err(MALFORMED) };
    Ok(Login { user: user.to_vec(), password: password.to_vec() })
}

impl BasicAuthFilter {
    /// A 401 response that asks for credentials.
    fn reject(&self, request: &RequestHead, message: &'static str) -> Stop {
        let mut reply = LocalReply::error(request, 401, Reason::BasicAuthDenied, message);
        reply.headers.push(b"www-authenticate", &self.challenge);
        reply.into()
    }
}
