//! A proxy that does not know endpoint pickers must not balance a pool's requests itself.

use portcullis_ads::ProxySupport;
use portcullis_model::{EndpointPicker, Filter, FilterKind, FilterKinds};

use super::first_release::served_by;
use super::*;

#[test]
fn a_proxy_without_pickers_is_sent_500_for_a_pool() {
    let mut picked = Rule::clone(&rule(0, 0, "/"));
    let Action::Forward(forward) = &mut picked.action else { panic!("the rule forwards") };
    let picker = EndpointPicker {
        origin: origin("Service", 0),
        cluster: cluster(0),
        authority: "picker".into(),
        fail_open: true,
    };
    forward.backends[0].filters.push(Filter::EndpointPicker(picker));
    let model =
        model(vec![Arc::new(Route { rules: vec![Arc::new(picked.clone())], ..Route::clone(&route(0)) })]);
    let action = |filters| {
        let served = served_by(&model, ProxySupport::with_filters(filters));
        served.routes.first().expect("a route").rules[0].action.clone()
    };
    assert_eq!(action(FilterKinds::ALL), picked.action);
    let older = FilterKinds::ALL.without(FilterKind::EndpointPicker);
    assert_eq!(action(older), Action::Fail(crate::unsupported::failure()));
}
