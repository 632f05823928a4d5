//! Rebuilds listeners and route tables that Envoy rejects, for [`portcullis_ads::recovery`].
//!
//! [`rules`] finds the rejected rules of a table by [`bisection`], and [`dropped`] says what replaces each of them.
//! [`fallback`] handles a resource that is rejected as a whole. If the rejected version adds a protection, such as
//! authentication, it makes Envoy refuse that traffic, which the older version would serve unprotected.

mod bisection;
mod dropped;
mod fallback;
mod rules;
#[cfg(test)]
mod tests;
