//! Layer 1: the inputs of resolution, incremental computation, diagnostics, and values that all layers parse.
//!
//! - Inputs: [`engine`], [`protocol`], [`route_kinds`], `unwatched`, [`view`]
//! - Incremental computation: [`aggregate`], [`memo`], [`recent`]
//! - Diagnostics: [`causes`], [`engine_rejections`], [`finding`], [`outcome`], [`status_size`], [`validator`]
//! - Values: [`age`], [`json_paths`], [`origin`], [`pattern_budget`], [`tls_options`]

pub(crate) mod age;
pub(crate) mod aggregate;
pub(crate) mod causes;
pub(crate) mod engine;
pub(crate) mod engine_rejections;
pub(crate) mod finding;
pub(crate) mod json_paths;
pub(crate) mod memo;
pub(crate) mod origin;
pub(crate) mod outcome;
pub(crate) mod pattern_budget;
pub(crate) mod protocol;
pub(crate) mod recent;
pub(crate) mod route_kinds;
pub(crate) mod status_size;
pub(crate) mod tls_options;
pub(crate) mod unwatched;
pub(crate) mod validator;
pub(crate) mod view;
