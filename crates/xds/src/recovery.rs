//! Rebuilds listeners and route tables that Envoy rejects, for [`portcullis_ads::recovery`].
//!
//! [`rules`] finds the rejected rules of a table by [`bisection`], [`dropped`] says what replaces each, and [`fallback`] keeps
//! protected traffic closed when a whole resource is rejected.

mod bisection;
mod dropped;
mod fallback;
mod rules;
#[cfg(test)]
mod tests;
