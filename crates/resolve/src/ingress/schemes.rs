//! Turns the rules of a host into two routes: one for HTTP, which may redirect, and one for HTTPS, with HSTS.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::Ingress;
use portcullis_model::{
    Action, Age, Filter, HeaderMatch, HeaderName, HostPattern, Match, Origin, Pattern, Redirect, Route, Rule,
    RuleId, RuleOptions, Timeouts, ValueMatch,
};

use super::HostRoute;
use super::canary::Condition;
use super::hosts::Host;
use super::paths::Location;
use super::settings::IngressSettings;
use crate::age::age;
use crate::origin::origin;

/// A rule, as far as it is the same for both schemes.
#[derive(Clone)]
pub(super) struct HostRule {
    pub(super) location: Location,
    pub(super) condition: Option<Condition>,
    pub(super) filters: Vec<Filter>,
    pub(super) action: Action,
    /// Whether it is exempt from the redirect to HTTPS.
    pub(super) allows_plaintext: bool,
}

impl HostRule {
    pub(super) fn new(location: Location, action: Action) -> HostRule {
        let allows_plaintext = matches!(action, Action::Fail(_));
        HostRule { location, condition: None, filters: Vec::new(), action, allows_plaintext }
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

    pub(super) fn add(&mut self, host: &Host, rules: &[HostRule]) {
        let redirect = &self.settings.https_redirect;
        let has_tls = (self.has_tls || host.shared.has_tls) && host.pattern != HostPattern::Any;
        let redirects = redirect.always || (redirect.with_tls && has_tls);
        let (mut plaintext, mut tls) = (Vec::new(), Vec::new());
        for source in rules {
            let base = self.rule(&host.pattern, source);
            let secure = self.for_scheme(base.clone(), true);
            if source.allows_plaintext || !redirects {
                plaintext.push(self.for_scheme(base, false));
            } else {
                plaintext
                    .extend(redirect.trusts_forwarded.then(|| behind_tls_proxy(secure.clone())).flatten());
                plaintext.extend(source.condition.is_none().then(|| to_https(base, redirect.status)));
            }
            tls.push(secure);
        }
        self.add_route(host, plaintext, false);
        self.add_route(host, tls, true);
    }

    pub(super) fn finish(self) -> Vec<HostRoute> {
        self.routes
    }

    fn rule(
        &self,
        host: &HostPattern,
        HostRule { location, condition, filters, action, .. }: &HostRule,
    ) -> Rule {
        let headers = Vec::from_iter(one_label(host));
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
        let options = RuleOptions {
            path_rank: Some(location.rank.clone()),
            stream_idle_timeout: Some(self.settings.idle_timeout),
            ..RuleOptions::default()
        };
        Rule {
            id: RuleId { route: self.origin.clone(), index: 0, name: None },
            matches: vec![matched],
            filters: filters.clone(),
            action: action.clone(),
            timeouts: Timeouts::default(),
            retry: matches!(action, Action::Forward(_)).then(|| Box::new(self.settings.retry.clone())),
            options: Some(Arc::new(options)),
        }
    }

    fn for_scheme(&self, mut rule: Rule, is_tls: bool) -> Rule {
        let [plaintext, tls] = &self.settings.proxy_headers;
        let request =
            matches!(rule.action, Action::Forward(_)).then_some(if is_tls { tls } else { plaintext });
        let hsts = self.settings.hsts.as_ref().filter(|_| is_tls && !matches!(rule.action, Action::Fail(_)));
        // First, so that a snippet can replace the header.
        rule.filters = hsts.into_iter().chain(request).cloned().chain(rule.filters).collect();
        rule
    }

    /// Rules are numbered through all hosts, since a listener tells them apart by their index.
    fn add_route(&mut self, host: &Host, rules: Vec<Rule>, is_tls: bool) {
        let earlier =
            self.routes.iter().filter(|other| other.is_tls == is_tls).map(|other| other.route.rules.len());
        let numbered = rules.into_iter().zip(earlier.sum::<usize>()..).map(|(mut rule, index)| {
            rule.id.index = index;
            Arc::new(rule)
        });
        let hostnames = std::iter::once(&host.pattern).chain(&host.shared.aliases).cloned().collect();
        let route = Arc::new(Route {
            origin: self.origin.clone(),
            age: self.age,
            hostnames,
            rules: numbered.collect(),
        });
        self.routes.push(HostRoute {
            route,
            is_tls,
            certificate: host.shared.certificate.clone().filter(|_| is_tls),
        });
    }
}

/// The wildcard of an Ingress stands for one label, and that of a route for any number.
fn one_label(host: &HostPattern) -> Option<HeaderMatch> {
    let HostPattern::Suffix(suffix) = host else { return None };
    let labels = r"\.[^.:]+".repeat(suffix.as_str().split('.').count());
    let pattern = Pattern::new(&format!(r"[^.]+{labels}\.?(?::.*)?")).ok()?;
    Some(HeaderMatch { name: HeaderName::new("host")?, value: ValueMatch::Regex(pattern) })
}

fn behind_tls_proxy(mut rule: Rule) -> Option<Rule> {
    let is_https =
        HeaderMatch { name: HeaderName::new("x-forwarded-proto")?, value: ValueMatch::Exact("https".into()) };
    rule.matches.first_mut()?.headers.push(is_https);
    Some(rule)
}

fn to_https(rule: Rule, status: u16) -> Rule {
    let redirect = Redirect { scheme: Some("https".into()), hostname: None, port: None, path: None, status };
    Rule { filters: Vec::new(), action: Action::Redirect(redirect), retry: None, ..rule }
}
