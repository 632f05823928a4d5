//! CRD validation rules for InferencePools.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{CelRule, all_distinct, references::BACKEND_PORT};
use crate::admission::rules::DUPLICATE;

pub(crate) static UNIQUE_PORTS: CelRule = CelRule {
    rule: &DUPLICATE,
    message: "each port number may be listed only once",
    expression_hash: "153a7628",
    holds: |ports| {
        all_distinct(&ports.items(), |one, other| one.integer_of("number") == other.integer_of("number"))
    },
};

pub(crate) static PICKER_PORT: CelRule = CelRule {
    rule: &BACKEND_PORT,
    message: "a reference to a Service needs a port",
    expression_hash: "d255c374",
    holds: |picker| picker.text_of("kind") != "Service" || picker.has("port"),
};
