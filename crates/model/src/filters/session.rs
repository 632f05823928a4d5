//! Session persistence (sticky sessions).

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::HeaderName;

/// Sends a client's requests to the endpoint that served its first one, while that endpoint is available. The filter
/// may be on a rule or on a backend, never on both.
///
/// Source: the Gateway API's `SessionPersistence`, GEP-1619.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionPersistence {
    /// Where the client keeps the session.
    pub carrier: SessionCarrier,
    /// The time after its start at which a session ends.
    #[serde(with = "crate::serial::time::optional")]
    pub absolute_timeout: Option<Duration>,
}

/// Where a client keeps its session.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum SessionCarrier {
    /// In a cookie.
    Cookie {
        /// The cookie's name.
        name: Arc<str>,
        /// The cookie's `Path` attribute.
        path: Arc<str>,
        /// Whether the cookie has the absolute timeout as its `Max-Age`. Otherwise it is a session cookie.
        permanent: bool,
    },
    /// In this header, which the client copies from responses to requests.
    Header(HeaderName),
}
