//! The upgrades that a rule allows.

use std::sync::Arc;

use portcullis_model::{Filter, RequestBuffer, RuleOptions, Upgrade};

use super::{gateway, request};
use crate::support::{Backend, Rules, TestProxy};

fn allowing(upgrades: Option<Vec<Upgrade>>) -> Rules {
    let options = Arc::new(RuleOptions { upgrades, ..RuleOptions::default() });
    Rules::new().to("/", "web").edit_rule(|rule| rule.options = Some(options))
}

#[test]
fn an_upgrade_to_a_protocol_that_is_not_listed_gets_403() {
    let web = Backend::named("not switched");
    let spdy = || allowing(Some(vec![Upgrade::Protocol("spdy/3.1".into())]));
    let buffered = allowing(None).filters(vec![Filter::RequestBuffer(RequestBuffer { limit: 1 })]);
    for (rules, protocols, status) in [
        (allowing(None), "anything", 200),
        (spdy(), "SPDY/3.1", 200),
        (spdy(), "websocket", 403),
        (spdy(), "spdy/3.1, websocket", 403),
        (buffered, "websocket", 403),
    ] {
        let running = TestProxy::start(&gateway(rules, &web));
        let headers = format!("Connection: upgrade\r\nUpgrade: {protocols}\r\n");
        assert_eq!(request(&running, "GET /", &headers).status, status, "{protocols}");
        assert_eq!(request(&running, "GET /", "").status, 200);
    }
}
