//! The routes that respond to pending HTTP-01 challenges (RFC 8555 §8.3).
//!
//! They belong to no object, so no policy attaches to them. Each matches one host and one token, and only while the CA
//! validates it: any other request below `/.well-known/acme-challenge/` is routed as usual.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{
    Action, Age, CustomResponse, HeaderMutations, HeaderValue, HostPattern, Match, Origin, PathMatch,
    ResponseBody, Route, Rule, RuleId, SharedList, Timeouts,
};
use portcullis_store::HttpChallenge;

use crate::attachment::listeners::DeclaredListener;
use crate::base::protocol::Protocol;
use crate::base::view::View;

/// A listener's routes, and one more for each challenge that it can respond to.
pub(crate) fn added_to(
    mut routes: SharedList<Route>,
    view: &View<'_>,
    gateway: &ObjectKey,
    listener: &DeclaredListener,
) -> SharedList<Route> {
    if listener.protocol != Some(Protocol::Http) {
        return routes;
    }
    let is_served_here = |challenge: &&HttpChallenge| {
        challenge.gateway == *gateway && listener.hostname.matches(&challenge.hostname)
    };
    for route in view.http_challenges().iter().filter(is_served_here).map(route) {
        routes.set(routes.search(|other| other.origin.cmp(&route.origin)), Some(Arc::new(route)));
    }
    routes
}

/// With an exact host, an exact path and the greatest age, it takes precedence in either route order.
fn route(challenge: &HttpChallenge) -> Route {
    let HttpChallenge { gateway, hostname, token, key_authorization } = challenge;
    let origin = Origin {
        kind: "ACMEChallenge".into(),
        namespace: Arc::clone(&gateway.namespace),
        name: Arc::clone(hostname),
    };
    let path = PathMatch::Exact(format!("/.well-known/acme-challenge/{token}").into());
    let response = CustomResponse {
        status: None,
        content_type: HeaderValue::new(b"application/octet-stream"),
        headers: HeaderMutations::default(),
        body: Some(ResponseBody::Binary(key_authorization.as_bytes().to_vec())),
    };
    let rule = Rule {
        id: RuleId { route: origin.clone(), index: 0, name: None },
        matches: vec![Match {
            path,
            method: None,
            headers: Vec::new(),
            query: Vec::new(),
            cookies: Vec::new(),
        }],
        filters: Vec::new(),
        action: Action::Respond(Box::new(response)),
        timeouts: Timeouts::default(),
        retry: None,
        options: None,
    };
    Route {
        origin,
        age: Age::created_at(0),
        hostnames: vec![HostPattern::parse(hostname)],
        rules: vec![Arc::new(rule)],
    }
}
