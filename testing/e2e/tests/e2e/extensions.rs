//! EnvoyExtensionPolicy, EnvoyPatchPolicy and the filter order, from manifests to responses, on both engines.

mod dynamic_modules;
mod ext_proc;
mod filter_order;
mod lua;
mod patches;
mod wasm;
