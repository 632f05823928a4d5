//! The routes that respond to pending HTTP-01 challenges (RFC 8555 §8.3).
//!
//! These routes are generated and belong to no Kubernetes object, so no policy attaches to them. Each route matches one
//! host and one token, and exists only while the CA validates that token. Any other request below
//! `/.well-known/acme-challenge/` is routed as usual.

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

/// Returns a listener's `routes`, with one more route for each pending challenge that the listener can respond to.
pub(crate) fn added_to(
    mut routes: SharedList<Route>,
    view: &View<'_>,
    gateway: &ObjectKey,
    listener: &DeclaredListener,
) -> SharedList<Route> {
    if listener.protocol != Some(Protocol::Http) {
        return routes;
    }

    for challenge in view.http_challenges() {
        if challenge.gateway != *gateway || !listener.hostname.matches(&challenge.hostname) {
            continue;
        }
        let route = challenge_route(challenge);

        // The list is sorted by origin. Insert the route at its place in that order.
        let position = routes.search(|other| other.origin.cmp(&route.origin));
        routes.set(position, Some(Arc::new(route)));
    }
    routes
}

/// The route that responds to a challenge with its key authorization.
///
/// The route must take precedence over the users' routes. A listener orders its routes by specificity or by age, so
/// this route has an exact host and path, and also the earliest creation time.
fn challenge_route(challenge: &HttpChallenge) -> Route {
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
