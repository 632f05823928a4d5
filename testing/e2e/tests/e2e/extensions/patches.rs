//! EnvoyPatchPolicy.
