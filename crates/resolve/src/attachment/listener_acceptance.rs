//! Which listeners keep a port that they share, and which Gateways and ListenerSets are therefore served.
//!
//! [`conflicts`] applies the rule for two listeners to the [`contenders`] for a port, and [`decisions`] has the result for
//! each listener. [`listener_sets`] belong here because they attach only to a Gateway that has an accepted listener.

mod conflicts;
mod contenders;
mod decisions;
mod listener_sets;

pub(crate) use conflicts::Loss;
pub(crate) use decisions::{Decision, Decisions, IsServed};
pub(crate) use listener_sets::{Rank, RankOf, SetAttachment, SetAttachmentOf};

#[cfg(test)]
pub(crate) use decisions::Losses;
