//! Applies one filter to a traced request (the *query*).
//!
//! A trace has no real client and contacts no service. So for each kind of filter, this module does one of three
//! things:
//! - It runs the proxy's real filter, if that needs only the request.
//! - It assumes that the client passes, as for authentication. The methods named `pass_*` do that.
//! - It records that it *cannot judge* the filter's effect, so that the user is told that the result may be incomplete.
//!
//! Authentication filters add headers for the backend, such as the user's name. A trace cannot know their values, so
//! the user can supply them with `--granted`. Those are the *granted* headers.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use portcullis_filters::{Chain, Host, Stop};
use portcullis_model::{
    AuthProtocol, AuthorizationRules, CsrfProtection, ExternalAuth, ExternalProcessor, FaultInjection,
    Filter, HeaderName, ListenerFilters, OidcAuthentication, RateLimitRule, Reason, RuleExtras,
    SamplingFraction, SessionCarrier, SessionPersistence,
};
use portcullis_routing::{Scheme, cookie};

use super::Evaluation;
use super::authorization::{KnownConditions, Location};
use super::snippets::Reduction;
use crate::trace::unjudged::{Cause, Scope, Unjudged};

/// The headers in which ingress-nginx tells a backend about a client's certificate.
const CERTIFICATE_HEADERS: [&str; 4] =
    ["ssl-client-verify", "ssl-client-subject-dn", "ssl-client-issuer-dn", "ssl-client-cert"];

impl Evaluation<'_> {
    /// Applies one filter to the request. An `Err` means that the filter ends the request, and says with which
    /// response.
    ///
    /// The match has no wildcard arm, so that a new kind of filter does not compile until it is handled here.
    pub(super) fn apply(&mut self, filter: &Filter) -> Result<(), Stop> {
        match filter {
            // These filters need nothing but the request.
            Filter::Cors(_)
            | Filter::BodyLimit(_)
            | Filter::ProxyHeaders(_)
            | Filter::ResponseOverride(_) => {
                self.run(filter)?;
            }
            Filter::RequestBuffer(buffer) => self.host.check_body_length(buffer.limit.into())?,
            // These two hold directives from an Ingress's nginx snippets. They are run without the parts that depend on
            // unknown values.
            Filter::Directives(directives) => {
                let reduced = self.reduction().directives(directives);
                self.run(&Filter::Directives(Arc::new(reduced)))?;
            }
            Filter::ErrorPages(pages) => {
                let reduced = self.reduction().error_pages(pages);
                self.run(&Filter::ErrorPages(Arc::new(reduced)))?;
            }
            Filter::AddressFilter(rules) | Filter::Authorization(rules) => self.authorize(rules)?,
            Filter::Csrf(csrf) => self.check_origin(filter, csrf)?,
            Filter::Fault(fault) => self.inject_fault(filter, fault)?,
            // Over plain HTTP the client certainly has no certificate, so the real filter can decide.
            Filter::ClientCertificate(_) if self.arrival.query.scheme == Scheme::Http => self.run(filter)?,
            // The client is assumed to pass the following authentication filters. What remains is to set the headers
            // that they add.
            Filter::ClientCertificate(_) => self.grant(CERTIFICATE_HEADERS),
            Filter::Auth(auth) => self.pass_external_auth(auth)?,
            Filter::ForwardAuth(auth) => self.grant(auth.response_headers.iter().map(HeaderName::as_str)),
            Filter::ApiKeyAuth(auth) => self.grant(auth.client_id_header.iter().map(HeaderName::as_str)),
            Filter::BasicAuth(auth) => self.grant(auth.username_header.iter().map(HeaderName::as_str)),
            Filter::Oidc(oidc) => self.pass_login(oidc),
            Filter::Jwt(jwt) => self.grant(jwt.claim_headers().map(HeaderName::as_str)),
            // User-supplied code is not run in a trace.
            Filter::Lua(script) => self.pass_extension(&format!("the Lua script {}", script.name)),
            Filter::Wasm(module) => self.pass_extension(&format!("the Wasm module {}", module.name)),
            Filter::DynamicModule(module) => {
                self.pass_extension(&format!("the dynamic module {}", module.name));
            }
            Filter::ExtProc(processor) => self.pass_processor(processor),
            Filter::LocalRateLimit(limit) => self.pass_rate_limit(limit.rules.iter()),
            Filter::GlobalRateLimit(limit) => {
                self.pass_rate_limit(limit.rules.iter().map(|rule| &rule.limit));
            }
            Filter::Session(session) => self.check_session(session),
            // A single request never exceeds these limits.
            Filter::ClientRateLimit(_) | Filter::ClientConcurrencyLimit(_) => {}
            // These filters do not change whether or where the request is forwarded.
            Filter::BandwidthLimit(_)
            | Filter::Compression(_)
            | Filter::GrpcJsonTranscoder(_)
            | Filter::Credential(_) => {}
            // The proxy applies these when it forwards the request, after the filter chain. The `action` module
            // describes them.
            Filter::EndpointPicker(_)
            | Filter::Mirror(_)
            | Filter::RequestHeaders(_)
            | Filter::ResponseHeaders(_)
            | Filter::Rewrite(_)
            | Filter::DynamicRewrite(_) => {}
        }

        if filter.recomputes_route() {
            self.host.recompute_route();
        }
        Ok(())
    }

    /// Compiles a filter with the proxy's own code, and runs it on the request.
    ///
    /// Only filters that do no I/O may be passed. Their future is ready at the first poll, so no async runtime is
    /// needed.
    fn run(&mut self, filter: &Filter) -> Result<(), Stop> {
        let chain = Chain::new([filter], self.chain_scope(), &RuleExtras::default())
            .map_err(|_| Stop::Error { status: 500, reason: Reason::RuleInvalid })?;

        let hooks = pin!(chain.on_request(&mut self.host, &mut self.active));
        match hooks.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => Err(Stop::Error { status: 500, reason: Reason::Internal }),
        }
    }

    /// A helper that rewrites nginx directives so that they can be run without the values that a trace does not know.
    ///
    /// It drops each `if` whose condition is unknown. It also adds to `self.markers` each place where an unknown value
    /// matters, so that we can tell afterwards whether the request reached that place.
    fn reduction(&mut self) -> Reduction<'_> {
        Reduction { unknown: &mut self.unknown, markers: &mut self.markers, client: self.host.client }
    }

    /// Applies authorization rules, and denies the request if they do.
    ///
    /// Rules can depend on the client's geographic location, which a trace cannot look up. So the rules are run for the
    /// two extreme cases. If the request is denied even in the most favourable location, it is denied. If it is denied
    /// only in the least favourable location, it passes, and the result is recorded as depending on GeoIP.
    fn authorize(&mut self, rules: &AuthorizationRules) -> Result<(), Stop> {
        let query = self.host.query();
        let conditions = KnownConditions { unknown: &self.unknown, query: &query };
        let in_best_location = conditions.rules(rules, Location::Best);
        let in_worst_location = conditions.rules(rules, Location::Worst);

        // A query without a client address stands for any client that can pass, so the favourable location is simply
        // assumed for it.
        let depends_on_location = query.peer.is_some() && in_worst_location != in_best_location;

        self.run(&Filter::Authorization(Arc::new(in_best_location)))?;
        if depends_on_location && self.run(&Filter::Authorization(Arc::new(in_worst_location))).is_err() {
            self.unjudged.push(Unjudged::unknown_input("authorization", Cause::GeoIp, Scope::Outcome));
        }
        Ok(())
    }

    /// Runs the CSRF check. In shadow mode, a percentage of the requests that fail the check pass anyway. Chance then
    /// decides, so a denial is recorded as not judged.
    fn check_origin(&mut self, filter: &Filter, csrf: &CsrfProtection) -> Result<(), Stop> {
        let result = self.run(filter);
        if result.is_err() && is_partial(csrf.shadow_share) {
            let passing = csrf.shadow_share.percent();
            let message = format!("the CSRF check denies the request, except for {passing}% in shadow mode");
            self.cannot_judge(Cause::Csrf, Scope::Outcome, message);
            return Ok(());
        }
        result
    }

    /// Runs fault injection, and notes if it aborts only a share of the requests.
    fn inject_fault(&mut self, filter: &Filter, fault: &FaultInjection) -> Result<(), Stop> {
        if let Some(abort) = fault.abort.filter(|abort| is_partial(abort.share)) {
            let message = format!("fault injection aborts {}% of the requests", abort.share.percent());
            self.cannot_judge(Cause::FaultInjection, Scope::Outcome, message);
        }
        self.run(filter)
    }

    /// Handles an authentication filter from which this client is exempt. As in the proxy, the headers that the filter
    /// would set are still removed, so that the client cannot forge them.
    pub(super) fn skip(&mut self, filter: &Filter) {
        if let Filter::Oidc(oidc) = filter {
            self.check_login_paths(oidc);
        }
        for name in filter.headers_removed_by_skip() {
            self.host.request().fields.remove_with_aliases(name.as_str().as_bytes());
        }
    }

    /// Assumes that the client is logged in with OIDC, and sets the granted headers that carry its tokens.
    fn pass_login(&mut self, oidc: &OidcAuthentication) {
        self.check_login_paths(oidc);

        // The backend gets tokens in `cookie` too, but the real filter replaces only its own cookies there and keeps the
        // others. `grant` replaces a whole header, so it would lose those. The trace therefore leaves `cookie` as it was
        // sent, including the OIDC cookies.
        self.grant(oidc.token_headers().filter(|name| *name != "cookie"));
    }

    /// Records the outcome as not judged if the request is for the callback or logout path. The OIDC filter responds to
    /// those itself.
    fn check_login_paths(&mut self, oidc: &OidcAuthentication) {
        let path = self.host.path();
        if path == *oidc.callback_path || path == *oidc.logout_path {
            let message = format!("the OIDC filter responds to {path} itself");
            self.cannot_judge(Cause::Oidc, Scope::Outcome, message);
        }
    }

    /// Handles the listener's external authorization filters, which run before route matching. Their granted headers
    /// have been set already, so only their limits on the body remain to be checked.
    pub(super) fn pass_listener_filters(&self) -> Result<(), Stop> {
        match &self.listener().filters {
            ListenerFilters::Ask(filters) => {
                filters.iter().try_for_each(|auth| self.check_forwarded_body(auth))
            }
            ListenerFilters::Fail(_) => Ok(()),
        }
    }

    /// Rejects a request whose declared body exceeds what is forwarded to the authorization service.
    fn check_forwarded_body(&self, auth: &ExternalAuth) -> Result<(), Stop> {
        match auth.body_limit {
            0 => Ok(()), // no body is sent to the service
            limit => self.host.check_body_length(limit.into()),
        }
    }

    /// Assumes that the authorization service allows the request, and sets the granted headers that the service may
    /// add.
    fn pass_external_auth(&mut self, auth: &ExternalAuth) -> Result<(), Stop> {
        self.check_forwarded_body(auth)?;
        if auth.protocol != AuthProtocol::Grpc {
            self.grant(auth.listed_response_headers().iter().map(HeaderName::as_str));
            return Ok(());
        }

        // A gRPC service may set any header, so all granted headers apply. If the user gave none and the request is
        // routed again after this filter, we cannot know which rule it then matches.
        match &self.arrival.query.granted {
            Some(granted) => self.grant(granted.iter().map(|(name, _)| name.as_str())),
            None if auth.recomputes_route() => {
                self.unjudged.push(Unjudged::unknown_input("route matching", Cause::Granted, Scope::Rule));
            }
            None => {}
        }
        Ok(())
    }

    /// Simulates an authentication filter that sets the headers `names`. The client's own values are removed, and the
    /// granted values are put in their place. If the user gave no `--granted`, the headers are recorded as unknown
    /// instead.
    fn grant<'n>(&mut self, names: impl IntoIterator<Item = &'n str>) {
        // `host` is never replaced: the request keeps the host that it was sent to.
        for name in names.into_iter().filter(|name| *name != "host") {
            let fields = &mut self.host.request().fields;
            fields.remove_with_aliases(name.as_bytes());

            let Some(granted) = &self.arrival.query.granted else {
                self.unknown.add_header(name, [Cause::Granted]);
                continue;
            };
            for (_, value) in granted.iter().filter(|(granted_name, _)| granted_name.as_str() == name) {
                fields.push(name.as_bytes(), value.as_bytes());
                self.uses_granted = true;
            }
        }
    }

    /// Handles a script, a module or an external processor, none of which a trace can run.
    ///
    /// Such an extension may reject requests. As with authentication, the client is assumed to pass. But the extension
    /// may also modify the request, so the host and path that the backend gets (`Scope::Target`) are recorded as not
    /// judged.
    fn pass_extension(&mut self, extension: &str) {
        let message = format!("{extension} may change the request");
        self.cannot_judge(Cause::Extensions, Scope::Target, message);
    }

    /// Treats an external processor as an extension if it can change the request.
    fn pass_processor(&mut self, processor: &ExternalProcessor) {
        if processor.request.is_some() && !processor.shadow_mode {
            self.pass_extension(&format!("the external processor {}", processor.origin));
        }
    }

    /// Assumes that the client passes a rate limit, since a single request is within any limit but zero. If there is a
    /// limit of zero, the outcome is recorded as not judged.
    fn pass_rate_limit<'r>(&mut self, mut rules: impl Iterator<Item = &'r RateLimitRule>) {
        if rules.any(|rule| rule.requests == 0 && !rule.shadow_mode) {
            let message = "a rate limit of 0 may apply to the request";
            self.cannot_judge(Cause::RateLimits, Scope::Outcome, message);
        }
    }

    /// Records the choice of backend as not judged if the request carries a session, which may pin it to one of the
    /// rule's backends.
    fn check_session(&mut self, session: &SessionPersistence) {
        let query = self.arrival.query;
        let has_session = match &session.carrier {
            SessionCarrier::Cookie { name, .. } => cookie(query.header_values("cookie"), name).is_some(),
            SessionCarrier::Header(name) => query.header(name.as_str()).is_some(),
        };

        if has_session && self.host.rule.rule().backends().len() > 1 {
            let message = "the request's session may select the backend";
            self.cannot_judge(Cause::Sessions, Scope::Backends, message);
        }
    }
}

/// Whether a share is neither none nor all of the requests, so that chance decides for a single one.
fn is_partial(share: SamplingFraction) -> bool {
    share.percent() > 0.0 && share.percent() < 100.0
}
