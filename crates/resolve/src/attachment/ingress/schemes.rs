//! Turns the rules of a host into two routes: one for HTTP, which may redirect, and one for HTTPS, with HSTS.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::Ingress;
use portcullis_model::{
    Action, Age, CatchAll, ClientHeader, Failure, FailureReason, Filter, HeaderMatch, HeaderName,
    HostPattern, HostTls, LimitKey, Match, NginxMetricLabels, Origin, PathRewrite, PathSource, Pattern,
    Redirect, Route, Rule, RuleId, RuleOptions, Timeouts, ValueMatch,
};

use super::canary::Condition;
use super::forwarding;
use super::hosts::Host;
use super::paths::Location;
use super::server_names::{ServerName, ServerNames, Sharing};
use super::settings::{HttpsRedirect, IngressSettings};
use crate::attachment::routes::HostRoute;
use crate::base::age::age;
use crate::base::origin::origin;

/// A rule, as far as it is the same for both schemes.
#[derive(Clone)]
pub(super) struct HostRule {
    pub(super) location: Location,
    pub(super) condition: Option<Condition>,
    pub(super) filters: Vec<Filter>,
    /// The request headers, on listeners without and with TLS.
    pub(super) proxy_headers: Option<[Filter; 2]>,
    pub(super) action: Action,
    /// Whether it is exempt from the redirect to HTTPS.
    pub(super) allows_plaintext: bool,
    pub(super) skips_access_log: bool,
    /// Those of the rate limits among `filters`.
    pub(super) limit_keys: Vec<LimitKey>,
    pub(super) client_header: Option<ClientHeader>,
    pub(super) metric_labels: Option<Arc<NginxMetricLabels>>,
}

impl HostRule {
    pub(super) fn new(location: Location, action: Action) -> HostRule {
        let allows_plaintext = matches!(action, Action::Fail(_));
        HostRule {
            location,
            condition: None,
            filters: Vec::new(),
            proxy_headers: None,
            action,
            allows_plaintext,
            skips_access_log: false,
            limit_keys: Vec::new(),
            client_header: None,
            metric_labels: None,
        }
    }
}

pub(super) struct RouteBuilder<'s> {
    origin: Origin,
    age: Age,
    has_tls: bool,
    settings: &'s IngressSettings<'s>,
    routes: Vec<HostRoute>,
}

impl<'s> RouteBuilder<'s> {
    pub(super) fn new(key: &ObjectKey, ingress: &Ingress, settings: &'s IngressSettings<'s>) -> Self {
        RouteBuilder {
            origin: origin(key),
            age: age(&ingress.metadata),
            has_tls: !ingress.tls.is_empty(),
            settings,
            routes: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, host: &Host, names: &ServerNames, rules: &[HostRule]) {
        // The rules of a wildcard have a condition for its number of labels.
        let is_exact = |name: &ServerName| matches!(name.pattern, HostPattern::Exact(_));
        let is_like_host = |alias: &&ServerName| {
            let has_same_settings = alias.sharing == names.host.sharing && alias.tls == names.host.tls;
            has_same_settings && is_exact(alias) && is_exact(&names.host)
        };
        let (like_host, contested): (Vec<_>, Vec<_>) = names.aliases.iter().partition(is_like_host);
        self.add_name(host, &names.host, &like_host, rules);
        for alias in contested {
            self.add_name(host, alias, &[], rules);
        }
        if let (Some(www), HostPattern::Exact(name)) = (&names.www, &host.pattern) {
            let status = self.settings.https_redirect.status;
            let to_host =
                Redirect { scheme: None, hostname: Some(name.clone()), port: None, path: None, status };
            let redirect = HostRule::new(Location::root(PathSource::Implied), Action::Redirect(to_host));
            let rule = self.rule(www, &redirect);
            for tls in [None, Some(www.tls.clone())] {
                self.add_route(vec![www.pattern.clone()], vec![rule.clone()], tls);
            }
        }
    }

    /// Adds both routes for a name, which also serve the aliases that have the same settings.
    fn add_name(&mut self, host: &Host, name: &ServerName, aliases: &[&ServerName], rules: &[HostRule]) {
        let redirect = &self.settings.https_redirect;
        let has_tls = (self.has_tls || host.shared.has_tls) && host.pattern != HostPattern::Any;
        let redirects = redirect.always || (redirect.with_tls && has_tls);
        let protections = &host.shared.protections;
        let mut plaintext = Vec::new();
        let mut tls = Vec::new();
        for source in rules {
            let base = self.rule(name, source);
            let mut secure = self.for_scheme(base.clone(), source, true);
            let mut plain = self.for_scheme(base.clone(), source, false);
            if protections.has_client_ca && protections.client_auth.is_none() {
                forwarding::deny_certificate(&mut secure.filters);
                forwarding::deny_certificate(&mut plain.filters);
            }
            if source.allows_plaintext || !redirects {
                plaintext.push(plain);
            } else {
                if redirect.trusts_forwarded {
                    plaintext.extend(behind_tls_proxy(plain));
                }
                if source.condition.is_none() {
                    plaintext.push(to_https(base, redirect));
                }
            }
            // The backend may check client certificates, so it gets no request that the proxy has decrypted.
            tls.push(if protections.is_passthrough { misdirected(secure) } else { secure });
        }
        let names = std::iter::once(name).chain(aliases.iter().copied());
        let hostnames: Vec<_> = names.map(|name| name.pattern.clone()).collect();
        self.add_route(hostnames.clone(), plaintext, None);
        self.add_route(hostnames, tls, Some(name.tls.clone()));
    }

    pub(super) fn finish(self) -> Vec<HostRoute> {
        self.routes
    }

    fn rule(
        &self,
        name: &ServerName,
        HostRule {
            location,
            condition,
            filters,
            action,
            skips_access_log,
            metric_labels,
            limit_keys,
            client_header,
            ..
        }: &HostRule,
    ) -> Rule {
        let headers = Vec::from_iter(one_label(&name.pattern));
        let mut matched = Match {
            path: location.path.clone(),
            method: None,
            headers,
            query: Vec::new(),
            cookies: Vec::new(),
        };
        match condition.clone() {
            Some(Condition::Header(header)) => matched.headers.push(header),
            Some(Condition::Cookie(cookie)) => matched.cookies.push(cookie),
            None => {}
        }
        let mut options = RuleOptions {
            path_rank: Some(location.rank.clone()),
            catch_all: match name.sharing {
                Sharing::Unrestricted => None,
                Sharing::Shared => location.catch_all,
                Sharing::Yielding if location.catch_all == Some(CatchAll::Fallback) => location.catch_all,
                Sharing::Yielding => Some(CatchAll::Alias),
            },
            skips_access_log: *skips_access_log,
            nginx_metrics: metric_labels.clone(),
            forwarding: matches!(action, Action::Forward(_)).then_some(self.settings.forwarding.option),
            tracing: self.settings.tracing.clone(),
            stream_idle_timeout: Some(self.settings.proxy.idle_timeout),
            proxying: matches!(action, Action::Forward(_)).then_some(self.settings.proxy.proxying),
            ..RuleOptions::default()
        };
        let mut extras = self.settings.extras.clone();
        extras.limit_keys.clone_from(limit_keys);
        extras.client_header.clone_from(client_header);
        options.set_extras(&extras);
        Rule {
            id: RuleId { route: self.origin.clone(), index: 0, name: None },
            matches: vec![matched],
            filters: filters.clone(),
            action: action.clone(),
            timeouts: Timeouts::default(),
            retry: matches!(action, Action::Forward(_)).then(|| Box::new(self.settings.proxy.retry.clone())),
            options: Some(Arc::new(options)),
        }
    }

    fn for_scheme(&self, mut rule: Rule, source: &HostRule, is_tls: bool) -> Rule {
        // First, so that a snippet can replace these headers.
        let mut filters = Vec::new();
        if is_tls && !matches!(rule.action, Action::Fail(_)) {
            filters.extend(self.settings.hsts.clone());
        }
        if matches!(rule.action, Action::Forward(_)) {
            filters.extend(self.settings.forwarding.hides_server.clone());
            if let Some([plaintext, tls]) = &source.proxy_headers {
                filters.push(if is_tls { tls } else { plaintext }.clone());
            }
        }
        filters.append(&mut rule.filters);
        rule.filters = filters;
        rule
    }

    /// Rules are numbered through all hosts, since a listener tells them apart by their index.
    fn add_route(&mut self, hostnames: Vec<HostPattern>, rules: Vec<Rule>, tls: Option<HostTls>) {
        let is_tls = tls.is_some();
        let earlier =
            self.routes.iter().filter(|other| other.is_tls == is_tls).map(|other| other.route.rules.len());
        let numbered = rules.into_iter().zip(earlier.sum::<usize>()..).map(|(mut rule, index)| {
            rule.id.index = index;
            Arc::new(rule)
        });
        // Several hosts may have the same alias.
        let has_name = |other: &&mut HostRoute| {
            other.is_tls == is_tls && other.route.hostnames.first() == hostnames.first()
        };
        if let Some(existing) = self.routes.iter_mut().find(has_name) {
            return Arc::make_mut(&mut existing.route).rules.extend(numbered);
        }
        let route = Arc::new(Route {
            origin: self.origin.clone(),
            age: self.age,
            hostnames,
            rules: numbered.collect(),
        });
        self.routes.push(HostRoute { route, is_tls, tls: tls.unwrap_or_default() });
    }
}

/// The wildcard of an Ingress stands for one label, and that of a route for any number.
fn one_label(host: &HostPattern) -> Option<HeaderMatch> {
    let HostPattern::Suffix(suffix) = host else { return None };
    let labels = r"\.[^.:]+".repeat(suffix.as_str().split('.').count());
    let pattern = Pattern::new(&format!(r"[^.]+{labels}\.?(?::.*)?")).ok()?;
    Some(HeaderMatch { name: HeaderName::new("host")?, value: ValueMatch::Regex(pattern) })
}

/// The rule for requests whose TLS a load balancer has terminated. As in ingress-nginx, their responses have no HSTS.
fn behind_tls_proxy(mut rule: Rule) -> Option<Rule> {
    let is_https =
        HeaderMatch { name: HeaderName::new("x-forwarded-proto")?, value: ValueMatch::Exact("https".into()) };
    rule.matches.first_mut()?.headers.push(is_https);
    Some(rule)
}

fn misdirected(rule: Rule) -> Rule {
    let message = "the host's TLS is passed through".into();
    let failure = Failure { status: 421, reason: FailureReason::RuleInvalid, message };
    match rule.action {
        Action::Fail(_) => rule,
        _ => without_forwarding(rule, Action::Fail(failure)),
    }
}

/// A rule with the same matches, for an action that needs no backend.
fn without_forwarding(mut rule: Rule, action: Action) -> Rule {
    if let Some(options) = &mut rule.options {
        let options = Arc::make_mut(options);
        options.forwarding = None;
        // Extras that cannot be parsed stay as they are, and so the engines fail the rule.
        if let Ok(mut extras) = options.parse_extras() {
            extras.limit_keys.clear();
            options.set_extras(&extras);
        }
    }
    Rule { filters: Vec::new(), action, retry: None, ..rule }
}

fn to_https(rule: Rule, &HttpsRedirect { status, keeps_slash, .. }: &HttpsRedirect) -> Rule {
    let path = (!keeps_slash).then_some(PathRewrite::WithoutFinalSlash);
    let redirect = Redirect { scheme: Some("https".into()), hostname: None, port: None, path, status };
    without_forwarding(rule, Action::Redirect(redirect))
}
