//! `portcullis explain`: what happens to one request or connection, as text or JSON.
//!
//! The `trace` module follows the request through the proxy's configuration. This command adds what that configuration
//! cannot tell, such as the routes that were rejected and the live state of endpoints.
//!
//! The submodule `report` is the entry point, and `text` and `connection_text` render its result.

#[cfg(test)]
mod connection_tests;
mod connection_text;
#[cfg(test)]
mod pool_tests;
mod report;
mod running;
#[cfg(test)]
mod tests;
mod text;

pub use crate::effective_policies::PolicyView;
pub use crate::trace::{
    BackendView, Candidate, CandidateVerdict, CertificateView, Change, ConnectionQuery, CorsView,
    EndpointView, Explainer, Explanation, FilterView, HeadersView, ListenerView, LosingListener, MatchView,
    MeshView, Object, Outcome, PickerTls, PickerView, QueryError, RequestQuery, RequestView, RetryView,
    RouteGroup, RuleView, Shadow, TimeoutsView, Tls, TopologyHint, UnservedRoute, ValueView,
};
pub use report::{Query, Report};
