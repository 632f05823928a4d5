//! Decides which listeners keep a port that several of them ask for, and so which Gateways and ListenerSets are served.
//!
//! - [`contenders`] finds the ListenerSets that may have a conflict on a port.
//! - [`conflicts`] decides which of the listeners on the port lose.
//! - [`decisions`] has the result for each listener.
//! - [`listener_sets`] decides whether a ListenerSet attaches. It is here because a ListenerSet can attach only to a
//!   Gateway that has an accepted listener.

mod conflicts;
mod contenders;
mod decisions;
mod listener_sets;

pub(crate) use conflicts::Loss;
pub(crate) use decisions::{Decision, Decisions, IsServed};
pub(crate) use listener_sets::{Rank, RankOf, SetAttachment, SetAttachmentOf};

#[cfg(test)]
pub(crate) use decisions::Losses;
