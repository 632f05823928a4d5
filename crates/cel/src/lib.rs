//! Conditions in the Common Expression Language (CEL) over Envoy's attributes.
//!
//! The native proxy evaluates a [`Condition`]. It is compiled once and lists the [`Attribute`]s that it reads, so that the caller supplies only
//! those. The language is restricted so that evaluation takes bounded time and stack: as in Envoy there are no
//! comprehensions, and header names, patterns and durations must be literals. A [`RequestCondition`], which
//! authorization rules use, also has the syntax tree that Envoy needs.
//!
//! Read in this order: `attribute`, `condition`, `compiler`, `request_condition`.
#![forbid(unsafe_code)]

mod attribute;
mod compiler;
mod condition;
mod pattern;
mod request_condition;
mod syntax;

pub use attribute::{Attribute, AttributeValue};
pub use condition::{Condition, ConditionError};
pub use request_condition::RequestCondition;
pub use syntax::SyntaxNode;
