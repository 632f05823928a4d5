//! Conditions in the Common Expression Language (CEL) over Envoy's attributes, for the native proxy.
//!
//! A [`Condition`] is compiled once and lists the [`Attribute`]s that it reads, so that the caller supplies only
//! those. The language is restricted so that evaluation takes bounded time and stack: as in Envoy there are no
//! comprehensions, and header names, patterns and durations must be literals.
//!
//! Read in this order: `attribute`, `condition`, `compiler`.
#![forbid(unsafe_code)]

mod attribute;
mod compiler;
mod condition;

pub use attribute::{Attribute, AttributeValue};
pub use condition::{Condition, ConditionError};
