//! Released proxies ignore a rule's extras, so they must never serve one whose protections depend on them.

use portcullis_model::{
    ClientHeader, HeaderName, LimitKey, PathRank, PathSource, RuleExtras, RuleOptions, Template, TemplatePart,
};

use super::external_auth::proxies;
use super::first_release::served_by;
use super::*;

/// The status that each of [`proxies`] is sent for a rule. 200 stands for the rule with its extras.
fn statuses(edit: impl FnOnce(&mut RuleExtras)) -> [u16; 3] {
    let mut extras = RuleExtras::default();
    edit(&mut extras);
    let mut options = RuleOptions::default();
    options.set_extras(&extras);
    // Only the rules of Ingresses have such extras.
    options.path_rank = Some(PathRank { length: 0, source: PathSource::Implied });
    let rules = vec![Arc::new(Rule { options: Some(Arc::new(options)), ..Rule::clone(&rule(0, 0, "/")) })];
    let sent = model(vec![Arc::new(Route { rules, ..Route::clone(&route(0)) })]);

    proxies().map(|proxy| {
        let listener = served_by(&sent, proxy);
        let served = &listener.routes.first().expect("a route").rules[0];
        if let Action::Fail(failure) = &served.action {
            return failure.status;
        }
        assert_eq!(served.parse_extras().unwrap(), extras);
        200
    })
}

#[test]
fn released_proxies_are_sent_500_for_a_limit_key_or_a_client_header() {
    let key = LimitKey {
        zone: origin("limit_req_zone", 0),
        directives: Vec::new(),
        value: Template(vec![TemplatePart::Host]),
    };
    let header = ClientHeader { name: HeaderName::new("x-visitor").expect("a name"), networks: Vec::new() };
    assert_eq!(statuses(|extras| extras.realm = Some("shop".into())), [500, 200, 200]);
    assert_eq!(statuses(|extras| extras.limit_keys.push(key)), [500, 500, 200]);
    assert_eq!(statuses(|extras| extras.client_header = Some(header)), [500, 500, 200]);
}
