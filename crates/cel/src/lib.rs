//! Conditions in the Common Expression Language (CEL) over Envoy's attributes.
//!
//! The native proxy evaluates a [`Condition`]. It is compiled once and lists the [`Attribute`]s that it reads, so that
//! the caller supplies only those. A [`RequestCondition`], which authorization rules use, also has the syntax tree that
//! Envoy needs.
//!
//! The language is restricted so that evaluation takes bounded time and stack. As in Envoy there are no comprehensions.
//! Header names, patterns and durations must be literals.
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
