//! Wasm modules.
