//! Session persistence (sticky sessions). Source: GEP-1619.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::sessions,
    duration::Duration,
    header::HeaderName,
    schema::{object, open_enum},
};

object! {
    /// How a session is identified and how long it lasts.
    #[derive(Eq)]
    pub struct SessionPersistence {
        /// What identifies a session.
        pub persistence_type as "type": SessionPersistenceType = json!("Cookie"),
        /// The maximum lifetime of a session.
        pub absolute_timeout as "absoluteTimeout": Option<Duration>,
        /// The cookie.
        pub cookie: Option<SessionCookie>,
        /// The header.
        pub header: Option<SessionHeader>,
    }
    rules sessions::SESSION_PERSISTENCE
}

open_enum! {
    /// What identifies a session.
    pub enum SessionPersistenceType {
        /// A cookie.
        Cookie = "Cookie",
        /// A header.
        Header = "Header",
    }
}

object! {
    /// The cookie of a session.
    #[derive(Eq)]
    pub struct SessionCookie {
        /// The name of the cookie. If absent, the gateway chooses one.
        pub name: Option<HeaderName>,
        /// The `Path` of the cookie.
        pub path: Arc<str> [.max_length(1024)] = json!("/"),
        /// How long the browser keeps the cookie.
        pub lifetime_type as "lifetimeType": CookieLifetime = json!("Session"),
    }
}

open_enum! {
    /// How long the browser keeps a cookie.
    pub enum CookieLifetime {
        /// As long as the browser runs.
        Session = "Session",
        /// Until the absolute timeout.
        Permanent = "Permanent",
    }
}

object! {
    /// The header of a session.
    #[derive(Eq)]
    pub struct SessionHeader {
        /// The name of the header.
        pub name: HeaderName,
    }
}
