//! Types shared by all telemetry sinks.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::references,
    header::HeaderName,
    names::{Group, KindName, Namespace, ObjectName},
    port::PortNumber,
    schema::object,
};

// `object!` defines a struct and its CRD schema (see `schema/object.rs`): `[..]` lists the CRD's constraints, `=
// value` is the default, `rules` names the object's CEL rules.

object! {
    /// A weighted backend that telemetry is sent to.
    #[derive(Eq)]
    pub struct SinkBackend {
        /// The group of the backend; the core group by default.
        pub group: Group = json!(""),
        /// The kind of the backend; `Service` by default.
        pub kind: KindName = json!("Service"),
        /// The name of the backend.
        pub name: ObjectName,
        /// The namespace of the backend; that of the EnvoyProxy if absent.
        pub namespace: Option<Namespace>,
        /// The port of the backend.
        pub port: Option<PortNumber>,
        /// Its weight.
        pub weight: u32 [.range(0, 1_000_000)] = json!(1),
        /// Whether it is used only when others are unhealthy.
        pub fallback: Option<bool>,
    }
    rules &[&references::SERVICE_HAS_PORT]
}

object! {
    /// The deprecated single backend of a sink, which is no longer accepted.
    #[derive(Eq)]
    pub struct SinkBackendRef {
        /// The group of the backend; the core group by default.
        pub group: Group = json!(""),
        /// The kind of the backend; `Service` by default.
        pub kind: KindName = json!("Service"),
        /// The name of the backend.
        pub name: ObjectName,
        /// The namespace of the backend; that of the EnvoyProxy if absent.
        pub namespace: Option<Namespace>,
        /// The port of the backend.
        pub port: Option<PortNumber>,
    }
    rules &[&references::SERVICE_HAS_PORT]
}

object! {
    /// An additional request header.
    #[derive(Eq)]
    pub struct SinkHeader {
        /// Its name.
        pub name: HeaderName,
        /// Its value.
        pub value: Arc<str> [.lengths(1, 4096)],
    }
}
