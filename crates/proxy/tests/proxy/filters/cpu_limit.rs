//! A request whose regular expressions take too long is rejected, and never treated as if they did not match.

use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, CelCondition, ClientSelector, Filter,
    HostSource, Invertible, OverrideRule, PathMatch, Pattern, StringMatch, Substitution,
};

use super::dynamic_rewrite::rewriting;
use super::response_override::{on, overriding};
use super::{custom, filtered, name, rate_limit, request};
use crate::support::{Backend, Gateway, Rules, TestProxy};

/// Nearly every byte of an irregular path needs a new DFA state, of a thousand NFA states.
const COSTLY: &str = "/[01]*(1[01]{2000}|x)";

fn costly() -> Pattern {
    Pattern::new(COSTLY).unwrap()
}

/// Checks the statuses for three paths that match: within the quick limit, within the full one, and far beyond it.
fn assert_statuses(gateway: &Gateway, expected: [u16; 3]) {
    let running = TestProxy::start(gateway);
    let digits: String = (0..6000).map(|number| format!("{number:b}")).collect();
    let status = |length: usize| request(&running, &format!("GET /{}x", &digits[..length]), "").status;
    assert_eq!([0, 100, 60_000].map(status), expected);
    running.assert_metric("reason=\"cpu_limit\"} 1\n");
}

#[test]
fn a_route_match_does_not_fall_through_to_another_rule() {
    let web = Backend::named("web");
    let with_path =
        |rules: Rules, pattern| rules.with_last(|rule| rule.matches[0].path = PathMatch::Regex(pattern));
    let rules = with_path(Rules::new().to("/", "web"), costly());
    let rules = with_path(rules.to("/", "empty"), Pattern::new("/.*").unwrap());
    let gateway = Gateway::new().http("", rules).backend("web", &[web.address]).backend("empty", &[]);
    assert_statuses(&gateway, [200, 200, 400]);
}

#[test]
fn a_rewrite_is_not_skipped() {
    let (web, substitution) = (Backend::named("web"), Substitution::new(COSTLY, "b").unwrap());
    for (path, host) in [(Some(substitution.clone()), None), (None, Some(HostSource::Path(substitution)))] {
        assert_statuses(&filtered(rewriting(path, host, false), &web), [200, 200, 400]);
    }
}

#[test]
fn a_deny_rule_is_not_skipped() {
    let path = Some(Invertible { condition: PathMatch::Regex(costly()), invert: false });
    let cel = Some(CelCondition::new(&format!("request.path.matches('{COSTLY}')")).unwrap());
    for (path, cel) in [(path, None), (None, cel)] {
        let rules = AuthorizationRules {
            rules: vec![AuthorizationRule { path, cel, ..AuthorizationRule::default() }],
            default_action: AuthorizationAction::Allow,
            ..AuthorizationRules::default()
        };
        let web = Backend::named("web");
        assert_statuses(&filtered(vec![Filter::Authorization(rules.into())], &web), [403, 403, 400]);
    }
}

#[test]
fn a_rate_limit_is_not_skipped() {
    let path = Some(Invertible { condition: PathMatch::Regex(costly()), invert: false });
    let limit = rate_limit::limit(1, ClientSelector { path, ..ClientSelector::default() });
    assert_statuses(
        &filtered(vec![rate_limit::filter(vec![limit])], &Backend::named("web")),
        [200, 429, 400],
    );
}

#[test]
fn a_response_override_is_not_skipped() {
    let web = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let path = head.split(' ').nth(1).unwrap();
            connection.write(format!("HTTP/1.1 200 OK\r\nX-Path: {path}\r\nContent-Length: 0\r\n\r\n"));
        }
    });
    let headers = vec![(name("x-path"), StringMatch::Regex(costly()))];
    let rule = OverrideRule { headers, ..on(200..=200, custom(Some(418), "")) };
    assert_statuses(&filtered(vec![overriding(vec![rule])], &web), [418, 418, 500]);
}
