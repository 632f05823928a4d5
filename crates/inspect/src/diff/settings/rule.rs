//! Compares the HTTP rule that gets one sample request in the old and the new configuration (the two *sides*): its
//! timeouts, retries, direct response and other settings.
//!
//! To *state* something is to record it as a line of the `diff` output for one side. A rule's *extras* are further
//! settings that it stores in serialized form, and that `parse_extras` decodes.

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
    fn new(rule: &Rule) -> Parts<'_> {
        // `id` and `matches` select the rule, and `filters` has its own module.
        let Rule { id: _, matches: _, filters: _, action, timeouts, retry, options } = rule;
        let Timeouts { request, backend_request } = *timeouts;
        let response = match action {
            Action::Respond(response) => Some(&**response),
            // Backends are compared in their own module. A redirect or failure is covered by comparing the request's
            // result, and by `final_slash`.
            Action::Forward(Forward { backends: _ }) | Action::Redirect(_) | Action::Fail(_) => None,
        };

        // Every rule of an Ingress has an idle timeout, even a redirect. Only a rule that forwards ever waits for data,
        // so the timeout is ignored for the other rules.
        let forwards = matches!(action, Action::Forward(_));
        let idle_timeout =
            if forwards { options.as_ref().and_then(|options| options.stream_idle_timeout) } else { None };
        let limits_only_head = rule.times_only_response_head();
        Parts {
            response,
            idle_timeout,
            request_timeout: request,
            attempt_timeout: if limits_only_head { None } else { backend_request },
            response_head_timeout: if limits_only_head { backend_request } else { None },
            retry: retry.as_deref(),
            options: options.as_deref(),
        }
    }
}

impl<'e> Comparison<'_, 'e> {
    /// Compares everything about the sample's rule except its backends and its authorization.
    pub(super) fn rule(&mut self) {
        let parts = self.treatments.map(|treatment| treatment.rule.map_or_default(Parts::new));
        let no_options = RuleOptions::default();
        let options = parts.map(|parts| parts.options.unwrap_or(&no_options));

        for (times, meaning) in [
            (parts.map(|parts| parts.request_timeout), "in total"),
            (parts.map(|parts| parts.attempt_timeout), "per attempt"),
            (parts.map(|parts| parts.response_head_timeout), "for the response headers"),
            (parts.map(|parts| parts.idle_timeout), "without data"),
        ] {
            self.compare_described("timeout", &times, |_, time| format!("{} {meaning}", duration(*time)));
        }

        let retries = parts.map(|parts| parts.retry);
        match retries.both() {
            Some(retries) => self.fields("retries", "", &retries),
            None => self.compare_described("retries", &retries, |_, retry| words::retry(&retry_view(retry))),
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

    /// Compares the extra settings of external authorization, compression and basic authentication,
    /// where both sides have that filter.
    ///
    /// They are compared by their effect, and not as written. For example, an Ingress keeps `Accept-Encoding` by
    /// default, which equals a route that is configured to keep it.
    fn extras(&mut self) {
        if let Some(rules) = self.rules_with_filter(FilterKind::Auth) {
            let is_forward_auth = rules.map(|rule| {
                let Ok(extras) = rule.parse_extras() else { return false };
                rule.auths().any(|auth| extras.is_forward_auth(auth))
            });
            self.compare_flag(
                "external authorization",
                is_forward_auth,
                "checks with GET, and allows on any 2xx",
            );
        }
        if let Some(rules) = self.rules_with_filter(FilterKind::Compression) {
            let removes_header = rules
                .map(|rule| rule.parse_extras().is_ok_and(|extras| !rule.keeps_accept_encoding(&extras)));
            self.compare_flag("compression", removes_header, "removes Accept-Encoding");
        }
        if let Some(rules) = self.rules_with_filter(FilterKind::BasicAuth) {
            self.compare_described(
                "realm",
                &rules.map(|rule| rule.parse_extras().ok()?.realm),
                |_, realm| format!("{realm:?}"),
            );
        }
    }

    /// The sample's rules, if both have a filter of this kind.
    fn rules_with_filter(&self, kind: FilterKind) -> Option<Both<&'e Rule>> {
        let rules = self.treatments.map(|treatment| treatment.rule).both()?;
        let has_filter = rules.map(|rule| rule.filters.iter().any(|filter| filter.kind() == kind));
        if has_filter.old && has_filter.new { Some(rules) } else { None }
    }

    /// Compares a yes-or-no setting. If only one side has it set, `words` are stated for that side.
    fn compare_flag(&mut self, aspect: &'static str, is_set: Both<bool>, words: &str) {
        if is_set.old != is_set.new {
            let side = if is_set.old { Side::Old } else { Side::New };
            self.state(side, aspect, words.to_owned());
        }
    }

    /// Compares the keys by which rate limits count requests, for the limits that both sides have. A limit that only
    /// one side has is described with the other filters. A key can include a map (`directives`) whose entries may be
    /// credentials, so the map is compared but not shown.
    fn limit_keys(&mut self) {
        let has_limit = |rule: &&Rule| rule.filter_kinds().contains(FilterKind::ClientRateLimit);
        let Some(rules) = self.treatments.map(|treatment| treatment.rule.filter(has_limit)).both() else {
            return;
        };

        let keys = rules.map(|rule| {
            let Ok(extras) = rule.parse_extras() else { return Vec::new() };
            let mut keys = Vec::new();
            for filter in &rule.filters {
                let Filter::ClientRateLimit(limit) = filter else { continue };
                keys.push(match extras.limit_key(limit).cloned() {
                    Some(key) => (key.value, key.directives),
                    // By default, a limit counts per client address.
                    None => (Template(vec![TemplatePart::ClientIp]), Vec::new()),
                });
            }
            keys
        });

        self.compare_protection(Some(ProtectionCategory::RateLimit), |this| {
            for (old, new) in keys.old.iter().zip(&keys.new) {
                let pair = Both { old: Some(old), new: Some(new) };
                this.compare_described("key of a rate limit", &pair, |_, (value, _)| value.to_string());
            }
        });
    }

    /// Compares the header from which the client's address is read. If an authorization rule depends on that address, a
    /// different header also counts as a change of the authorization.
    fn client_header(&mut self) {
        let headers = self.treatments.map(|treatment| treatment.rule?.parse_extras().ok()?.client_header);
        let category =
            if self.has_address_conditions() { Some(ProtectionCategory::Authorization) } else { None };
        self.compare_protection(category, |this| {
            this.compare_described("client address", &headers, |_, header| {
                let networks: Vec<String> = header.networks.iter().map(ToString::to_string).collect();
                format!("in {}, from peers in {}", header.name.as_str(), networks.join(", "))
            });
        });
    }

    /// Compares which requests may skip authentication.
    fn authentication_skip(&mut self) {
        let skips = self.treatments.map(|treatment| treatment.rule?.parse_extras().ok()?.authentication_skip);
        self.compare_protection(Some(ProtectionCategory::Authentication), |this| {
            this.compare_described("authentication", &skips, |_, skip| describe_skip(skip));
        });
    }

    /// Compares the nginx-style proxy settings of an Ingress. If only one side has such settings (the other is a
    /// route), only body buffering is stated: the timeouts among those settings are covered by the idle timeout.
    fn proxying(&mut self) {
        let proxying = self.treatments.map(|treatment| treatment.rule.and_then(Rule::proxying));
        if let Some(both) = proxying.both() {
            self.fields("proxying", "", &both);
            return;
        }
        let buffering = proxying.map(|proxying| proxying.filter(|proxying| proxying.buffers_bodies));
        self.compare_described("request body", &buffering, |_, _| "buffered if it has no length".to_owned());
    }

    /// Compares how the `X-Forwarded-*` headers are set for an Ingress.
    fn forwarding(&mut self) {
        let forwarding = self.treatments.map(|treatment| treatment.rule.and_then(Rule::forwarding));
        match forwarding.both() {
            Some(both) => self.fields("forwarding headers", "", &both),
            None => {
                self.compare_described("forwarding headers", &forwarding, |_, _| {
                    "set as by ingress-nginx".to_owned()
                });
            }
        }
    }

    /// If the old rule was broken, states the policy fields that it had and the new rule lacks. A broken rule has no
    /// filters, so comparing filters would not show that a policy was removed while the rule was repaired.
    fn policies_of_broken_rule(&mut self) {
        let Both { old, new } = self.treatments;
        if !old.has_broken_rule() || new.rule.is_none() {
            return;
        }
        let Some(options) = old.rule.and_then(|rule| rule.options.as_ref()) else { return };

        for field in options.policies_of_filters().flat_map(|policy| &policy.fields) {
            let is_kept = new
                .policies()
                .flat_map(|policy| &policy.fields)
                .any(|new_field| new_field.path == field.path);
            if !is_kept {
                self.state_policy_field(Side::Old, field);
            }
        }
    }

    /// Compares whether a redirect drops a final slash from the path. The sample's path may not end in a slash, so
    /// comparing the redirect locations is not enough.
    fn final_slash(&mut self) {
        let Some(rules) = self.treatments.map(|treatment| treatment.rule).both() else { return };
        let is_same_result = self.treatments.old.result == self.treatments.new.result;
        // A different result has been reported already. If an Ingress became an HTTPRoute, the `convert` command has
        // its own warning that the new redirect keeps the slash.
        if !is_same_result || rules.old.id.route.kind != rules.new.id.route.kind {
            return;
        }
        self.compare_flag("redirect", rules.map(|rule| drops_final_slash(rule)), "drops a final slash");
    }
}

/// Whether the rule redirects paths that end in a slash to those without it.
fn drops_final_slash(rule: &Rule) -> bool {
    matches!(&rule.action, Action::Redirect(redirect) if redirect.path == Some(PathRewrite::WithoutFinalSlash))
}
