//! Wasm modules, as Envoy's `wasm` filter.

use portcullis_model::WasmModule;

use super::Translate;

impl Translate for &WasmModule {}
