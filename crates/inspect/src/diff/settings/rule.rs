//! The settings of an HTTP rule.

use std::time::Duration;

use portcullis_model::{
    Action, CustomResponse, Filter, FilterKind, Forward, PathRewrite, ProtectionCategory, Retry, Rule,
    RuleOptions, Template, TemplatePart, Timeouts,
};

use super::{Both, Comparison, Side};
use crate::trace::{describe_skip, duration, retry_view, words};

/// The parts of a rule that are compared here. A side without a rule has the default.
#[derive(Default)]
struct Parts<'r> {
    response: Option<&'r CustomResponse>,
    request_timeout: Option<Duration>,
    attempt_timeout: Option<Duration>,
    response_head_timeout: Option<Duration>,
    idle_timeout: Option<Duration>,
    retry: Option<&'r Retry>,
    options: Option<&'r RuleOptions>,
}

impl Parts<'_> {
    fn of(rule: &Rule) -> Parts<'_> {
        // `id` and `matches` select the rule, and `filters` has its own module.
        let Rule { id: _, matches: _, filters: _, action, timeouts, retry, options } = rule;
        let Timeouts { request, backend_request } = *timeouts;
        let response = match action {
            Action::Respond(response) => Some(&**response),
            // Backends have their own module. The result and `final_slash` show all of a redirect or failure.
            Action::Forward(Forward { backends: _ }) | Action::Redirect(_) | Action::Fail(_) => None,
        };
        // Ingresses have one even for their redirects, which never wait for data.
        let idle_timeout = options.as_ref().and_then(|options| options.stream_idle_timeout);
        let forwards = matches!(action, Action::Forward(_));
        Parts {
            response,
            idle_timeout: idle_timeout.filter(|_| forwards),
            request_timeout: request,
            attempt_timeout: backend_request.filter(|_| !rule.times_only_response_head()),
            response_head_timeout: backend_request.filter(|_| rule.times_only_response_head()),
            retry: retry.as_deref(),
            options: options.as_deref(),
        }
    }
}

impl Comparison<'_, '_> {
    pub(super) fn rule(&mut self) {
        let parts = self.treatments.map(|it| it.rule.map(Parts::of).unwrap_or_default());
        let no_options = RuleOptions::default();
        let options = parts.map(|parts| parts.options.unwrap_or(&no_options));
        for (times, meaning) in [
            (parts.map(|parts| parts.request_timeout), "in total"),
            (parts.map(|parts| parts.attempt_timeout), "per attempt"),
            (parts.map(|parts| parts.response_head_timeout), "for the response headers"),
            (parts.map(|parts| parts.idle_timeout), "without data"),
        ] {
            self.worded("timeout", &times, |_, time| format!("{} {meaning}", duration(*time)));
        }
        let retries = parts.map(|parts| parts.retry);
        match retries.both() {
            Some(retries) => self.fields("retries", "", &retries),
            None => self.worded("retries", &retries, |_, retry| words::retry(&retry_view(retry))),
        }
        if let Some(responses) = parts.map(|parts| parts.response).both() {
            self.fields("direct response", "", &responses);
        }
        self.fields("rule", "", &options);
        self.extras();
        self.limit_keys();
        self.client_header();
        self.authentication_skip();
        self.proxying();
        self.forwarding();
        self.rule_filters();
        self.final_slash();
        self.policies_of_broken_rule();
    }

    /// They are compared by their effects, since an Ingress keeps `Accept-Encoding` without asking.
    fn extras(&mut self) {
        let with = |kind| {
            self.treatments
                .map(|it| it.rule.filter(|rule| rule.filters.iter().any(|filter| filter.kind() == kind)))
        };
        let compressing = with(FilterKind::Compression).both();
        let authenticating = with(FilterKind::BasicAuth).both();
        let checking = with(FilterKind::Auth).both();
        if let Some(rules) = checking {
            let convention = rules.map(|rule| {
                let extras = rule.parse_extras().ok()?;
                let is_forward_auth = rule.auths().any(|auth| extras.is_forward_auth(auth));
                is_forward_auth.then_some("checks with GET, and allows on any 2xx")
            });
            self.worded("external authorization", &convention, |_, words| (*words).to_owned());
        }
        if let Some(rules) = compressing {
            let removal = rules.map(|rule| {
                let extras = rule.parse_extras().ok()?;
                let is_removed = !rule.keeps_accept_encoding(&extras);
                is_removed.then_some("removes Accept-Encoding")
            });
            self.worded("compression", &removal, |_, words| (*words).to_owned());
        }
        if let Some(rules) = authenticating {
            self.worded("realm", &rules.map(|rule| rule.parse_extras().ok()?.realm), |_, realm| {
                format!("{realm:?}")
            });
        }
    }

    /// A limit that only one side has is described with its key. The entries of a map may be credentials, and are not shown.
    fn limit_keys(&mut self) {
        let has_limit = |rule: &&Rule| rule.filter_kinds().contains(FilterKind::ClientRateLimit);
        let Some(rules) = self.treatments.map(|it| it.rule.filter(has_limit)).both() else { return };
        let keys = rules.map(|rule| {
            let Ok(extras) = rule.parse_extras() else { return Vec::new() };
            let key_of = |filter: &Filter| match filter {
                Filter::ClientRateLimit(limit) => Some(match extras.limit_key(limit).cloned() {
                    Some(key) => (key.value, key.directives),
                    None => (Template(vec![TemplatePart::ClientIp]), Vec::new()),
                }),
                _ => None,
            };
            rule.filters.iter().filter_map(key_of).collect::<Vec<_>>()
        });
        self.compare_protection(Some(ProtectionCategory::RateLimit), |this| {
            for (old, new) in keys.old.iter().zip(&keys.new) {
                let pair = Both { old: Some(old), new: Some(new) };
                this.worded("key of a rate limit", &pair, |_, (value, _)| value.to_string());
            }
        });
    }

    fn client_header(&mut self) {
        let headers = self.treatments.map(|it| it.rule?.parse_extras().ok()?.client_header);
        let category = self.has_address_conditions().then_some(ProtectionCategory::Authorization);
        self.compare_protection(category, |this| {
            this.worded("client address", &headers, |_, header| {
                let networks: Vec<String> = header.networks.iter().map(ToString::to_string).collect();
                format!("in {}, from peers in {}", header.name.as_str(), networks.join(", "))
            });
        });
    }

    fn authentication_skip(&mut self) {
        let skips = self.treatments.map(|it| it.rule?.parse_extras().ok()?.authentication_skip);
        self.compare_protection(Some(ProtectionCategory::Authentication), |this| {
            this.worded("authentication", &skips, |_, skip| describe_skip(skip));
        });
    }

    /// Against a route, the idle timeout stands for the timeouts of an Ingress.
    fn proxying(&mut self) {
        let proxying = self.treatments.map(|it| it.rule.and_then(Rule::proxying));
        if let Some(both) = proxying.both() {
            self.fields("proxying", "", &both);
            return;
        }
        let buffering = proxying.map(|proxying| proxying.filter(|proxying| proxying.buffers_bodies));
        self.worded("request body", &buffering, |_, _| "buffered if it has no length".to_owned());
    }

    fn forwarding(&mut self) {
        let forwarding = self.treatments.map(|it| it.rule.and_then(Rule::forwarding));
        match forwarding.both() {
            Some(both) => self.fields("forwarding headers", "", &both),
            None => {
                self.worded("forwarding headers", &forwarding, |_, _| "set as by ingress-nginx".to_owned());
            }
        }
    }

    /// A broken rule has no filters, so only the fields of its policies show what it would have had.
    fn policies_of_broken_rule(&mut self) {
        let Both { old, new } = self.treatments;
        let options = old.rule.and_then(|rule| rule.options.as_ref()).filter(|_| old.has_broken_rule());
        let Some(options) = options.filter(|_| new.rule.is_some()) else { return };
        for field in options.policies_of_filters().flat_map(|policy| &policy.fields) {
            if !new.policies().flat_map(|policy| &policy.fields).any(|kept| kept.path == field.path) {
                self.state_policy_field(Side::Old, field);
            }
        }
    }

    /// The samples of a rule need not end in a slash, so their results do not show this.
    fn final_slash(&mut self) {
        let Some(rules) = self.treatments.map(|it| it.rule).both() else { return };
        let is_same_result = self.treatments.old.result == self.treatments.new.result;
        // `convert` itself reports that the redirect of an HTTPRoute keeps the slash.
        if !is_same_result || rules.old.id.route.kind != rules.new.id.route.kind {
            return;
        }
        let dropping = rules.map(|rule| drops_final_slash(rule).then_some("drops a final slash"));
        self.worded("redirect", &dropping, |_, words| (*words).to_owned());
    }
}

/// Whether it redirects paths that end in a slash to those without it.
fn drops_final_slash(rule: &Rule) -> bool {
    matches!(&rule.action, Action::Redirect(redirect) if redirect.path == Some(PathRewrite::WithoutFinalSlash))
}
