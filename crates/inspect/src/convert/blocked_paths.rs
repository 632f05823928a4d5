//! Paths that an Ingress keeps from the backend of a broader path, by a redirect, a response or a missing Service.
//!
//! Routes do not merge slashes, so `//admin` matches `/` and not `/admin`. A backend that merges them then serves the path.

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{Action, Origin, PathMatch, Rule};

use super::hosts::HostConverter;
use super::paths::OrderedRule;

impl HostConverter<'_> {
    /// `rules` has the highest precedence first.
    pub(super) fn report_blocked_paths(&mut self, rules: &[OrderedRule<'_>]) {
        for (index, OrderedRule { rule, .. }) in rules.iter().enumerate() {
            let Some(blocked) = self.blocked_path(rule) else { continue };
            let mut open = rules.iter().skip(index + 1).filter(|lower| self.has_service(lower.rule));
            if open.any(|lower| path(lower.rule).is_some_and(|broader| may_cover(broader, blocked))) {
                let difference = format!(
                    "with a repeated slash, requests for {blocked} reach the backend of a broader path. If that must not \
                     happen, first give the Gateway a ClientTrafficPolicy with `path: {{}}`"
                );
                self.plan.differences.insert((rule.id.route.clone(), difference));
            }
        }
    }

    fn blocked_path<'r>(&self, rule: &'r Rule) -> Option<&'r str> {
        let (text, is_exact) = match path(rule)? {
            PathMatch::Exact(text) => (&**text, true),
            PathMatch::Prefix(text) => (&**text, false),
            PathMatch::Regex(pattern) => (pattern.as_str(), false),
            PathMatch::Call(_) => return None,
        };
        let is_blocked = match &rule.action {
            Action::Forward(_) => !self.has_service(rule),
            // Those of `app-root` and for a final slash are exact, and block nothing.
            Action::Redirect(_) => !is_exact,
            Action::Respond(_) | Action::Fail(_) => true,
        };
        (is_blocked && !text.is_empty()).then_some(text)
    }

    /// Whether it forwards to a Service of the input.
    fn has_service(&self, rule: &Rule) -> bool {
        let Action::Forward(forward) = &rule.action else { return false };
        forward.backends.iter().any(|backend| {
            let Origin { namespace, name, .. } = &backend.origin;
            self.source.input.store.get(&ObjectKey::new(Kind::Service, namespace, &**name)).is_some()
        })
    }
}

fn path(rule: &Rule) -> Option<&PathMatch> {
    rule.matches.first().map(|first| &first.path)
}

fn may_cover(broader: &PathMatch, blocked: &str) -> bool {
    match broader {
        PathMatch::Prefix(prefix) => blocked.starts_with(&format!("{prefix}/")) || prefix.is_empty(),
        PathMatch::Regex(_) => true,
        PathMatch::Exact(_) | PathMatch::Call(_) => false,
    }
}
