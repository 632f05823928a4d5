//! A route without its rules.

use portcullis_model::{Age, HostPattern, L4Route, Origin, Route, WeightedBackend};
use serde::{Deserialize, Serialize};

use super::Reference;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RouteBody {
    /// Which listeners take it. One that is not there takes nothing.
    pub(crate) listeners: Vec<Reference>,
    pub(crate) origin: Origin,
    pub(crate) age: Age,
    pub(crate) hostnames: Vec<HostPattern>,
    pub(crate) carries: Carries,
}

/// What it carries.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Carries {
    /// Requests, by this many rules. Each names the route; a further one, which is about to go or has come first, holds too.
    Requests(usize),
    /// gRPC calls, likewise.
    Calls(usize),
    /// Connections or datagrams.
    Connections(Vec<WeightedBackend>),
}

impl RouteBody {
    pub(crate) fn of_requests(route: &Route, calls: bool, listeners: Vec<Reference>) -> RouteBody {
        let rules = route.rules.len();
        RouteBody {
            listeners,
            origin: route.origin.clone(),
            age: route.age,
            hostnames: route.hostnames.clone(),
            carries: if calls { Carries::Calls(rules) } else { Carries::Requests(rules) },
        }
    }

    pub(crate) fn of_connections(route: &L4Route, listeners: Vec<Reference>) -> RouteBody {
        RouteBody {
            listeners,
            origin: route.origin.clone(),
            age: route.age,
            hostnames: route.hostnames.clone(),
            carries: Carries::Connections(route.backends.clone()),
        }
    }
}
