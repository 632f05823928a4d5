//! Released proxies ignore fallback levels, a mirror's host and an override's request headers, so they must not get those parts.

use portcullis_model::{
    CustomResponse, Filter, HeaderMutations, HeaderName, Hostname, Mirror, MirrorShare, OverrideAction,
    OverrideRule, ResponseOverride, ResponseSource, StringMatch,
};

use super::external_auth::proxies;
use super::first_release::served_by;
use super::*;

/// The rule as a proxy of 0.2.0 serves it. One of this release must get it unchanged.
fn on_released_proxy(written: &Rule) -> Rule {
    let rules = vec![Arc::new(written.clone())];
    let model = model(vec![Arc::new(Route { rules, ..Route::clone(&route(0)) })]);
    let [_, released, current] = proxies()
        .map(|proxy| Rule::clone(&served_by(&model, proxy).routes.first().expect("a route").rules[0]));
    assert_eq!(current, *written);
    released
}

#[test]
fn a_released_proxy_gets_only_the_first_level_of_fallbacks() {
    let plain = rule(0, 0, "/");
    let with_levels = |levels: &[u8]| {
        let primary = plain.backends()[0].clone();
        let fallback =
            |&fallback_level| WeightedBackend { is_fallback: true, fallback_level, ..primary.clone() };
        let backends = levels.iter().map(fallback).chain([primary.clone()]).collect();
        Rule { action: Action::Forward(Forward { backends }), ..Rule::clone(&plain) }
    };
    assert_eq!(on_released_proxy(&with_levels(&[1, 0, 2])), with_levels(&[0]));
}

#[test]
#[expect(clippy::single_range_in_vec_init, reason = "`statuses` is a list of ranges")]
fn a_released_proxy_gets_neither_a_mirror_with_a_host_nor_an_override_that_tests_the_request() {
    let mirror = |host| {
        let share = MirrorShare::ALL;
        Filter::Mirror(Mirror { origin: origin("Service", 0), port: None, cluster: cluster(0), share, host })
    };
    let response = CustomResponse {
        status: Some(404),
        content_type: None,
        headers: HeaderMutations::default(),
        body: None,
    };
    let always = OverrideRule {
        statuses: vec![500..=599],
        headers: Vec::new(),
        request_headers: Vec::new(),
        source: ResponseSource::All,
        action: OverrideAction::Respond(response),
    };
    let condition = (HeaderName::new("accept").expect("a name"), StringMatch::Exact("text/html".into()));
    let for_browsers = OverrideRule { request_headers: vec![condition], ..always.clone() };
    let overrides = |rules| Filter::ResponseOverride(ResponseOverride { rules });
    let filters =
        vec![mirror(Hostname::new("a.test")), mirror(None), overrides(vec![for_browsers, always.clone()])];
    let served = on_released_proxy(&Rule { filters, ..Rule::clone(&rule(0, 0, "/")) });
    assert_eq!(served.filters, [mirror(None), overrides(vec![always])]);
}
