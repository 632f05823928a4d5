//! Builds filters from plain values, whichever kind of object configures them.
//!
//! Problems go to a [`Validator`](crate::base::validator::Validator), at the field paths that the caller gives.

pub(crate) mod authorization;
pub(crate) mod basic_auth;
pub(crate) mod cors;
pub(crate) mod external_auth;
