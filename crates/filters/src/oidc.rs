//! Login with OpenID Connect: the authorization code flow with PKCE (OpenID Connect Core 1.0 §3.1, RFC 7636).
//!
//! The proxy stores no session. Everything is in the browser's cookies ([`cookies`]), so any replica can serve any request:
//!
//! - [`login`] is the state of a login in progress, and [`session`] has the tokens that result from it.
//! - [`tokens`] gets tokens from the provider. [`refresh`] lets all requests of an expired session share one such request.
//! - [`urls`] builds the redirects.
//!
//! In a *rotation*, the provider replaces the refresh token during a refresh. The browser must then be sent the new one.
//!
//! Paths, statuses and cookie names are those of Envoy's `oauth2` filter.

mod cookies;
mod keys;
mod login;
mod refresh;
mod session;
mod tokens;
mod urls;

use std::sync::Arc;
use std::time::SystemTime;

use portcullis_http1::{Known, RequestHead};
use portcullis_model::{HeaderName, OidcAuthentication, Reason, StringMatch};

use self::cookies::SetCookies;
use self::keys::{CookieKeys, CookieSecret};
use self::login::{Login, LoginSlots, LoginSlotsKey};
use self::refresh::{RefreshesKey, UnsentRotation};
use self::session::{RefreshToken, Session};
use self::tokens::{Grant, TokenEndpoint};
use crate::budget::run_limited;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::{HeaderAction, HeaderEdits};
use crate::host::Host;
use crate::request_values::{query_parameter, set_trusted_header, strip_scheme};
use crate::state::SharedState;

pub(crate) use self::cookies::remove_all as remove_cookies;

/// The body of every 401, as in Envoy. The reason code tells the cause.
const FAILURE_MESSAGE: &str = "OAuth flow failed.";

/// A compiled OIDC filter.
#[derive(Debug)]
pub(crate) struct OidcFilter {
    config: Arc<OidcAuthentication>,
    keys: Arc<SharedState<CookieSecret>>,
    token_endpoint: TokenEndpoint,
    refreshes: Arc<SharedState<RefreshesKey>>,
    login_slots: Arc<SharedState<LoginSlotsKey>>,
    /// Whether a refreshed session is usable only if it has an ID token.
    needs_id_token: bool,
    /// The header that the backend gets the access token in, if the policy forwards it.
    access_token_header: Option<HeaderName>,
    namespace: Arc<str>,
}

/// What is needed to read and write the cookies of logins and sessions, for one request.
struct SessionContext<'f> {
    config: &'f OidcAuthentication,
    keys: &'f CookieKeys,
    /// The cookie domain, or else the request's host. It is part of what is signed and encrypted, so a cookie cannot be replayed on
    /// another domain.
    domain: String,
    /// Seconds since the Unix epoch.
    now: u64,
}

impl HttpFilter for OidcFilter {
    type Config = Arc<OidcAuthentication>;
    type State = Option<Box<UnsentRotation>>;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let secret = CookieSecret(config.cookies.key.clone());
        let service =
            context.services.add_with_retry(&config.provider.cluster, config.provider.retry.as_ref());
        let registry = context.scope.registry;
        let keys = registry.get_or_insert(secret.clone(), || CookieKeys::derive(&secret));
        let refreshes = registry.get_or_insert(RefreshesKey(context.scope.namespace()), Default::default);
        let login_slots = registry.get_or_insert(LoginSlotsKey(context.scope.namespace()), LoginSlots::new);
        let access_token_header =
            if config.forward_access_token { HeaderName::new("authorization") } else { None };

        Ok(OidcFilter {
            config: Arc::clone(config),
            keys,
            token_endpoint: TokenEndpoint::new(service),
            refreshes,
            login_slots,
            needs_id_token: context.scope.rule.is_some_and(|rule| config.needs_id_token(rule)),
            access_token_header,
            namespace: context.scope.namespace(),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<Self::State>, Stop> {
        host.trusted_headers().note(&self.config.id_token_header);
        let request = host.request();
        if self.passes_through(request) {
            self.remove_client_tokens(request);
            return Ok(Next::Continue);
        }

        let cx = self.session_context(request)?;
        if request.path() == self.config.logout_path.as_bytes() {
            return Err(log_out(&cx, request).into());
        }

        // `Err` stops the chain with a reply. The proxy itself responds to a callback, whether or not the login succeeds.
        // `finish_login` and `renew_session` are rarely called, so their futures are boxed. Otherwise they would
        // enlarge the future of every request.
        if request.path() == self.config.callback_path.as_bytes() {
            return Err(Box::pin(self.finish_login(&cx, host)).await?.into());
        }

        let (session, rotation) = match Session::read(&cx, request) {
            Some(session) => (session, None),
            None => Box::pin(self.renew_session(&cx, host, response_edits)).await?,
        };
        self.forward_tokens(&session, host.request());
        host.trusted_headers().note(&self.access_token_header);
        Ok(if rotation.is_some() { Next::ContinueWith(rotation) } else { Next::Continue })
    }
}

impl OidcFilter {
    /// Fails if the policy's keys could not be derived.
    fn session_context(&self, request: &RequestHead) -> Result<SessionContext<'_>, Stop> {
        let host = || String::from_utf8_lossy(request.host().unwrap_or_default()).to_ascii_lowercase();
        Ok(SessionContext {
            config: &self.config,
            keys: Option::as_ref(&self.keys).ok_or_else(internal_error)?,
            domain: self.config.cookies.domain.as_deref().map_or_else(host, str::to_owned),
            now: unix_time(),
        })
    }

    /// Whether the request skips the login, because it brings its own token for the JWT filter to check.
    fn passes_through(&self, request: &RequestHead) -> bool {
        let has_bearer_token = || {
            request.fields.get(b"authorization").and_then(|value| strip_scheme(value, "Bearer ")).is_some()
        };
        matches_any(&self.config.pass_through, request)
            || (self.config.passes_bearer_tokens() && has_bearer_token())
    }

    /// Exchanges the request's refresh token for a new session. If that is not possible, stops the request with the
    /// response that makes the user log in.
    async fn renew_session(
        &self,
        cx: &SessionContext<'_>,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<(Session, Option<Box<UnsentRotation>>), Stop> {
        if let Some(refresh_token) = RefreshToken::read(cx, host.request())
            && let Some(mut renewal) =
                self.refreshes.refresh(cx, host, &self.token_endpoint, &refresh_token).await?
        {
            renewal.tokens = refresh_token.with_kept_id_token(cx, host.request(), renewal.tokens);
            if renewal.tokens.id.is_some() || !self.needs_id_token {
                let mut cookies = SetCookies::new(&self.config.cookies);
                session::write(cx, &renewal.tokens, host.request(), &mut cookies)
                    .ok_or_else(internal_error)?;

                let lines = cookies.into_lines();
                for line in &lines {
                    response_edits.push(HeaderAction::Append, b"set-cookie", line.as_bytes());
                }
                let rotation = UnsentRotation::new(&self.refreshes, &renewal, lines).map(Box::new);
                return Ok((Session::from(renewal.tokens), rotation));
            }
        }

        let client = host.client_address().ip();
        let slot = self.login_slots.next(host.request(), client);
        // This counts against the namespace's CPU time, because `denyRedirect` may have regular expressions.
        let reply = run_limited(host, &self.namespace, |request| start_login(cx, request, slot)).await?;
        Err(reply.ok_or_else(internal_error)?.into())
    }

    /// Responds to the callback from the provider: exchanges its authorization code for tokens, and sends the user back
    /// to the page that they asked for.
    async fn finish_login(&self, cx: &SessionContext<'_>, host: &mut impl Host) -> Result<LocalReply, Stop> {
        let mut cookies = SetCookies::new(&self.config.cookies);
        let request = host.request();
        let Some(login) = Login::read(cx, request) else {
            return Ok(unauthorized(request, Reason::OidcBadCallback));
        };
        login.delete_cookies(cx, &mut cookies);

        let Some(code) = authorization_code(request) else {
            return Ok(cookies.add_to(unauthorized(request, Reason::OidcBadCallback)));
        };

        let redirect_uri = urls::redirect_uri(&self.config, request);
        let grant = Grant::Code { code: &code, login: &login, redirect_uri: &redirect_uri };
        let reply = match self.token_endpoint.request(cx, host, grant).await? {
            Ok(tokens) => {
                session::write(cx, &tokens, host.request(), &mut cookies).ok_or_else(internal_error)?;
                redirect(&login.return_url, Reason::OidcLogin)
            }
            Err(reason) => unauthorized(host.request(), reason),
        };
        Ok(cookies.add_to(reply))
    }

    /// Removes the cookies and the header that a backend trusts to come from this filter.
    fn remove_client_tokens(&self, request: &mut RequestHead) {
        cookies::remove_all(&self.config.cookies.names, request);
        if let Some(header) = &self.config.id_token_header {
            set_trusted_header(request, header, None);
        }
    }

    /// Gives the backend the session's tokens in plain text: as cookies, and in the configured headers.
    fn forward_tokens(&self, session: &Session, request: &mut RequestHead) {
        self.remove_client_tokens(request);
        let names = &self.config.cookies.names;

        cookies::add_to_request(request, &names.access_token, &session.access_token);
        if let Some(header) = &self.access_token_header {
            let credentials = format!("Bearer {}", session.access_token);
            request.fields.set(header.as_str().as_bytes(), credentials.as_bytes());
        }

        let Some(id_token) = &session.id_token else { return };
        cookies::add_to_request(request, &names.id_token, id_token);
        if let Some(header) = self.config.id_token_header.as_ref().map(HeaderName::as_str) {
            let scheme = if header == "authorization" { "Bearer " } else { "" };
            request.fields.push(header.as_bytes(), format!("{scheme}{id_token}").as_bytes());
        }
    }
}

/// The response to a request without a session: a redirect to the provider, or 401 if `denyRedirect` matches. `None` if the
/// system has no random numbers.
fn start_login(cx: &SessionContext<'_>, request: &RequestHead, slot: u8) -> Option<LocalReply> {
    if matches_any(&cx.config.deny_redirect, request) {
        return Some(unauthorized(request, Reason::OidcLoginRequired));
    }

    let login = Login::start(cx, request, slot)?;
    let mut cookies = SetCookies::new(&cx.config.cookies);
    login.write(cx, &mut cookies)?;
    let location = urls::authorization(cx.config, request, &login, &login.state);
    Some(cookies.add_to(redirect(&location, Reason::OidcLoginRequired)))
}

/// The authorization code of a callback. `None` if it has none in UTF-8, or if the provider reports an error.
fn authorization_code(request: &RequestHead) -> Option<String> {
    let code = query_parameter(request, "code")?;
    if query_parameter(request, "error").is_some() {
        return None;
    }
    String::from_utf8(code).ok()
}

/// The response that deletes the session's cookies and redirects the user.
fn log_out(cx: &SessionContext<'_>, request: &RequestHead) -> LocalReply {
    let mut cookies = SetCookies::new(&cx.config.cookies);
    session::delete(cx, request, &mut cookies);
    let location = urls::after_logout(cx.config, request, session::id_token(cx, request).as_deref());
    cookies.add_to(redirect(&location, Reason::OidcLogout))
}

/// Whether any of the headers is present and matches. As in Envoy, repeated headers are joined with commas.
fn matches_any(conditions: &[(HeaderName, StringMatch)], request: &RequestHead) -> bool {
    conditions.iter().any(|(name, condition)| {
        let values: Vec<&[u8]> = request.fields.get_all(name.as_str().as_bytes()).collect();
        !values.is_empty() && condition.matches(&values.join(&b','))
    })
}

fn redirect(location: &str, reason: Reason) -> LocalReply {
    let mut reply = LocalReply::new(302, reason);
    reply.headers.push_known(Known::Location, location.as_bytes());
    reply.headers.push(b"cache-control", b"no-store");
    reply
}

fn unauthorized(request: &RequestHead, reason: Reason) -> LocalReply {
    LocalReply::error(request, 401, reason, FAILURE_MESSAGE)
}

/// The current time in seconds since the Unix epoch.
fn unix_time() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs())
}

fn internal_error() -> Stop {
    Stop::Error { status: 500, reason: Reason::Internal }
}
