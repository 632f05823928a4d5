//! The table of connections on which nothing is served.

use envoy_types::pb::envoy::config::route::v3::{
    DirectResponseAction, Route, RouteConfiguration, VirtualHost, route,
};

use super::matching::everything;

/// A table of this name that answers every request with 421: the client is to ask on another connection.
pub(crate) fn misdirected(name: &str) -> RouteConfiguration {
    let answer = route::Action::DirectResponse(DirectResponseAction {
        status: 421,
        ..DirectResponseAction::default()
    });
    let host = VirtualHost {
        name: "misdirected".to_owned(),
        domains: vec!["*".to_owned()],
        routes: vec![Route { r#match: Some(everything()), action: Some(answer), ..Route::default() }],
        ..VirtualHost::default()
    };
    RouteConfiguration { name: name.to_owned(), virtual_hosts: vec![host], ..RouteConfiguration::default() }
}
