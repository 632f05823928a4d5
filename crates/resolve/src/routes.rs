//! Routes of every kind: what they have in common, and where what they mean differs.

mod closed;
mod common;
mod meaning;
mod status;
mod unserved;

pub(crate) use closed::Closed;
pub(crate) use common::Common;
pub(crate) use meaning::{Meaning, RouteMeaning, ServedRoute, clusters, verdict};
pub(crate) use status::outcome;
