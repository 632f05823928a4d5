//! What the evaluation does for each kind of filter: it runs the filter, takes the client to pass it, or notes that it
//! cannot judge it.
//!
//! *Granted* headers are those that the query assumes the protections to set (`--granted`), such as a user's name.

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

/// What ingress-nginx tells a backend about a client's certificate.
const CERTIFICATE_HEADERS: [&str; 4] =
    ["ssl-client-verify", "ssl-client-subject-dn", "ssl-client-issuer-dn", "ssl-client-cert"];

impl Evaluation<'_> {
    /// Applies one filter to the request. An error is how the filter ends the request.
    ///
    /// Every kind is listed, so that a new one cannot pass unnoticed.
    pub(super) fn apply(&mut self, filter: &Filter) -> Result<(), Stop> {
        match filter {
            Filter::Cors(_)
            | Filter::BodyLimit(_)
            | Filter::ProxyHeaders(_)
            | Filter::ResponseOverride(_) => {
                self.run(filter)?;
            }
            Filter::RequestBuffer(buffer) => self.host.check_body_length(buffer.limit.into())?,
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
            // No client has a certificate without TLS.
            Filter::ClientCertificate(_) if self.arrival.query.scheme == Scheme::Http => self.run(filter)?,
            Filter::ClientCertificate(_) => self.grant(CERTIFICATE_HEADERS),
            Filter::Auth(auth) => self.pass_external_auth(auth)?,
            Filter::ForwardAuth(auth) => self.grant(auth.response_headers.iter().map(HeaderName::as_str)),
            Filter::ApiKeyAuth(auth) => self.grant(auth.client_id_header.iter().map(HeaderName::as_str)),
            Filter::BasicAuth(auth) => self.grant(auth.username_header.iter().map(HeaderName::as_str)),
            Filter::Oidc(oidc) => self.pass_login(oidc),
            Filter::Jwt(jwt) => self.grant(jwt.claim_headers().map(HeaderName::as_str)),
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
            // A single request is within the first two limits. The other filters do not change what becomes of the
            // request, or belong to the router's step.
            Filter::ClientRateLimit(_)
            | Filter::ClientConcurrencyLimit(_)
            | Filter::BandwidthLimit(_)
            | Filter::Compression(_)
            | Filter::GrpcJsonTranscoder(_)
            | Filter::Credential(_)
            | Filter::EndpointPicker(_)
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

    /// Runs the proxy's request hooks of a filter that does no I/O, and so never waits.
    fn run(&mut self, filter: &Filter) -> Result<(), Stop> {
        let chain = Chain::new([filter], self.scope(), &RuleExtras::default())
            .map_err(|_| Stop::Error { status: 500, reason: Reason::RuleInvalid })?;

        let hooks = pin!(chain.on_request(&mut self.host, &mut self.active));
        match hooks.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => Err(Stop::Error { status: 500, reason: Reason::Internal }),
        }
    }

    fn reduction(&mut self) -> Reduction<'_> {
        Reduction { unknown: &mut self.unknown, markers: &mut self.markers, client: self.host.client }
    }

    /// Denies the request if no client could pass with it. Notes if that depends on the client's location.
    fn authorize(&mut self, rules: &AuthorizationRules) -> Result<(), Stop> {
        let query = self.host.query();
        let conditions = KnownConditions { unknown: &self.unknown, query: &query };
        let in_best_location = conditions.rules(rules, Location::Best);
        let in_worst_location = conditions.rules(rules, Location::Worst);
        let depends_on_location = query.peer.is_some() && in_worst_location != in_best_location;

        self.run(&Filter::Authorization(Arc::new(in_best_location)))?;
        if depends_on_location && self.run(&Filter::Authorization(Arc::new(in_worst_location))).is_err() {
            self.unjudged.push(Unjudged::unknown_input("authorization", Cause::GeoIp, Scope::Outcome));
        }
        Ok(())
    }

    /// Runs the CSRF check. A denial cannot be judged if shadow mode lets only a share of the requests pass.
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

    /// Does what the proxy does in place of a filter that the client skips.
    pub(super) fn skip(&mut self, filter: &Filter) {
        if let Filter::Oidc(oidc) = filter {
            self.check_login_paths(oidc);
        }
        for name in filter.headers_removed_by_skip() {
            self.host.request().fields.remove_with_aliases(name.as_str().as_bytes());
        }
    }

    /// Takes the client to be logged in with OIDC, and grants the headers that carry its tokens.
    fn pass_login(&mut self, oidc: &OidcAuthentication) {
        self.check_login_paths(oidc);
        self.grant(oidc.token_headers().filter(|name| *name != "cookie"));
    }

    /// Notes if the request is for the callback or logout path, to which the OIDC filter responds itself.
    fn check_login_paths(&mut self, oidc: &OidcAuthentication) {
        let path = self.host.path();
        if path == *oidc.callback_path || path == *oidc.logout_path {
            let message = format!("the OIDC filter responds to {path} itself");
            self.cannot_judge(Cause::Oidc, Scope::Outcome, message);
        }
    }

    /// Checks the body limits of the listener's filters. Their headers were already set before route matching.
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

    /// Takes the authorization service to allow the request, and grants the headers that it may set.
    fn pass_external_auth(&mut self, auth: &ExternalAuth) -> Result<(), Stop> {
        self.check_forwarded_body(auth)?;
        if auth.protocol != AuthProtocol::Grpc {
            self.grant(auth.listed_response_headers().iter().map(HeaderName::as_str));
            return Ok(());
        }

        // A gRPC service may set any header.
        match &self.arrival.query.granted {
            Some(granted) => self.grant(granted.iter().map(|(name, _)| name.as_str())),
            None if auth.recomputes_route() => {
                self.unjudged.push(Unjudged::unknown_input("route matching", Cause::Granted, Scope::Rule));
            }
            None => {}
        }
        Ok(())
    }

    /// Replaces the headers `names`, which a protection sets, by the granted ones. If the query does not say what is
    /// granted, they become unknown.
    fn grant<'n>(&mut self, names: impl IntoIterator<Item = &'n str>) {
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

    /// Takes the client to pass an extension, which counts as a protection,
    /// and notes that its other effects are unknown.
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

    /// Takes the client to pass a rate limit, since a single request is within every limit. A limit of zero is noted.
    fn pass_rate_limit<'r>(&mut self, mut rules: impl Iterator<Item = &'r RateLimitRule>) {
        if rules.any(|rule| rule.requests == 0 && !rule.shadow_mode) {
            let message = "a rate limit of 0 may apply to the request";
            self.cannot_judge(Cause::RateLimits, Scope::Outcome, message);
        }
    }

    /// Notes if the request carries a session, which may pin it to one of the rule's backends.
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
