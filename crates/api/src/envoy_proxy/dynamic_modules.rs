//! Dynamic modules: shared libraries that extend Envoy, and that policies may use.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::envoy_proxies as rules,
    cluster_settings::load_balancer::ModuleName,
    patterns::{ABSOLUTE_PATH, HTTP_URL, SHA256},
    schema::{object, open_enum},
    text::text,
};

object! {
    /// A shared library that Envoy loads when a policy names it.
    #[derive(Eq)]
    pub struct DynamicModule {
        /// The name by which policies refer to the module.
        pub name: ModuleName,
        /// Where the module comes from.
        pub source: ModuleSource,
        /// Whether the module stays loaded.
        pub do_not_close as "doNotClose": Option<bool> = json!(false),
        /// Whether modules that are loaded later see this module's symbols.
        pub load_globally as "loadGlobally": Option<bool> = json!(false),
    }
}

object! {
    /// Where a module comes from.
    #[derive(Eq)]
    pub struct ModuleSource {
        /// Which of the fields applies.
        pub source_type as "type": Option<ModuleSourceType> = json!("Local"),
        /// A file on the proxy's file system.
        pub local: Option<LocalModule>,
        /// A file that is downloaded.
        pub remote: Option<RemoteModule>,
    }
    rules rules::MODULE_SOURCE
}

open_enum! {
    /// Where a module comes from.
    pub enum ModuleSourceType {
        /// A file on the proxy's file system.
        Local = "Local",
        /// A file that is downloaded.
        Remote = "Remote",
    }
}

object! {
    /// A file on the proxy's file system.
    #[derive(Eq)]
    pub struct LocalModule {
        /// The path of the file.
        pub path: Arc<str> [.lengths(1, 4096).pattern(&ABSOLUTE_PATH)],
    }
}

text! {
    /// The URL of a module.
    pub struct ModuleUrl { min_length: 1, max_length: 4096, pattern: &HTTP_URL }
}

text! {
    /// A SHA-256 digest in lowercase hexadecimal.
    pub struct Sha256Text { pattern: &SHA256 }
}

object! {
    /// A file that is downloaded.
    #[derive(Eq)]
    pub struct RemoteModule {
        /// The URL of the file.
        pub url: ModuleUrl,
        /// The expected digest of the file.
        pub sha256: Sha256Text,
    }
}
