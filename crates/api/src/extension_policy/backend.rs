//! The backends that extensions call.

use crate::{
    backend_cluster::SingleBackendRef, cel::extensions as rules, cluster_settings::ClusterSettings,
    patterns::DNS_LABEL, schema::object, text::text,
};

object! {
    /// A backend that Lua scripts, Wasm modules and dynamic modules may call.
    pub struct ExtensionBackend {
        /// The name by which extensions know the backend.
        pub name: BackendAlias,
        /// The backend.
        pub backend_ref as "backendRef": SingleBackendRef,
        /// The settings for connections to the backend. Retries are up to the extension.
        pub backend_settings as "backendSettings":
            Option<ClusterSettings> [.without_field("retry").rules(rules::CALLOUT_SETTINGS)],
    }
}

text! {
    /// The name of a backend within one policy.
    pub struct BackendAlias { min_length: 1, max_length: 63, pattern: &DNS_LABEL }
}
