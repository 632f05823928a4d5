//! Conditions in the Common Expression Language (CEL) over Envoy's attributes.
//!
//! Portcullis's own ("native") proxy evaluates a [`Condition`]. A condition is compiled once. It lists the
//! [`Attribute`]s that it reads, so that the caller has to supply only those for each request.
//!
//! Authorization rules use a [`RequestCondition`]. Besides the compiled form it has a syntax tree, which is what Envoy
//! is given if Envoy is the proxy.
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
