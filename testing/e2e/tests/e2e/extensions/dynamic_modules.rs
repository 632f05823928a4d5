//! Dynamic modules.
