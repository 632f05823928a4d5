//! WebAssembly (proxy-wasm) modules.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{
    cel::extensions as rules,
    patterns::WASM_URL,
    references::SecretObjectRef,
    schema::{object, open_enum},
    text::text,
};

object! {
    /// A WebAssembly module.
    #[derive(Eq)]
    pub struct Wasm {
        /// The module's name in logs. Without `code`, it selects one of the EnvoyProxy's `wasmModules`.
        pub name: Option<Arc<str>> [.max_length(253)],
        /// Which other entries may share a VM with this one.
        pub vm_sharing_scope as "vmSharingScope": Option<VmSharingScope> = json!("Policy"),
        /// Selects one of the module's root contexts.
        pub root_id as "rootID": Option<Arc<str>>,
        /// Where the module is downloaded from.
        pub code: Option<WasmCodeSource>,
        /// The module's configuration, which it gets as JSON.
        pub config: Option<Value> [.sensitive()],
        /// Whether requests pass when the module fails.
        pub fail_open as "failOpen": Option<bool> = json!(false),
        /// The module's environment variables.
        pub env: Option<WasmEnv>,
    }
    rules &[&rules::CODE_OR_MODULE_NAME]
}

open_enum! {
    /// Which entries with the same code share a VM, and so its memory and its failures.
    pub enum VmSharingScope {
        /// Each entry has its own VM, which all routes that use the entry share.
        Policy = "Policy",
        /// The entries of a namespace's policies that have this scope.
        Namespace = "Namespace",
    }
}

object! {
    /// The environment variables of a module.
    #[derive(Eq)]
    pub struct WasmEnv {
        /// The variables of Envoy's environment that the module gets.
        pub host_keys as "hostKeys": Vec<Arc<str>>,
    }
}

object! {
    /// Where a module is downloaded from.
    #[derive(Eq)]
    pub struct WasmCodeSource {
        /// Which of `http` and `image` applies.
        pub source_type as "type": WasmCodeSourceType,
        /// A URL.
        pub http: Option<HttpWasmCodeSource>,
        /// An OCI image.
        pub image: Option<ImageWasmCodeSource>,
        /// When the module is downloaded again; `IfNotPresent` if absent, but `Always` for the tag `latest`.
        pub pull_policy as "pullPolicy": Option<ImagePullPolicy>,
    }
    rules rules::WASM_CODE
}

open_enum! {
    /// How a module is downloaded.
    pub enum WasmCodeSourceType {
        /// From a URL.
        Http = "HTTP",
        /// From an OCI registry.
        Image = "Image",
    }
}

object! {
    /// A module at a URL.
    #[derive(Eq)]
    pub struct HttpWasmCodeSource {
        /// The URL.
        pub url: WasmUrl [.sensitive()],
        /// The module's expected SHA-256 digest, in hexadecimal.
        pub sha256: Option<Arc<str>>,
        /// How the server's certificate is verified; by the system's CAs if absent.
        pub tls: Option<WasmCodeSourceTls> [.security_block()],
    }
}

text! {
    /// A string that matches the CRD's URL pattern, all of whose parts are optional.
    pub struct WasmUrl { pattern: &WASM_URL }
}

object! {
    /// A module in an OCI image.
    #[derive(Eq)]
    pub struct ImageWasmCodeSource {
        /// The image, such as `registry.example.com/filter:v1`.
        pub url: Arc<str>,
        /// The image's expected SHA-256 digest, in hexadecimal.
        pub sha256: Option<Arc<str>>,
        /// A Secret of type `kubernetes.io/dockerconfigjson`.
        pub pull_secret_ref as "pullSecretRef": Option<SecretObjectRef> [.rules(&[&rules::PULL_SECRET_KIND])],
        /// How the registry's certificate is verified; by the system's CAs if absent.
        pub tls: Option<WasmCodeSourceTls> [.security_block()],
    }
}

object! {
    /// How a server's certificate is verified.
    #[derive(Eq)]
    pub struct WasmCodeSourceTls {
        /// A Secret, ConfigMap or ClusterTrustBundle with CA certificates.
        pub ca_certificate_ref as "caCertificateRef": SecretObjectRef,
    }
}

open_enum! {
    /// When a module is downloaded.
    pub enum ImagePullPolicy {
        /// Only if the module is not cached.
        IfNotPresent = "IfNotPresent",
        /// Whenever the module's policy changes.
        Always = "Always",
    }
}
