//! Policy attachment, shared by BackendTLSPolicy and Envoy Gateway's policies.
//!
//! These modules work for any policy kind: [`targets`] and [`selectors`] (which objects a policy attaches to),
//! [`precedence`] (which policy wins), [`ancestors`] (its status entries) and [`ancestor_limit`] (what happens when
//! they do not fit). A kind's own module resolves its settings and conditions, as
//! [`backend_tls`](crate::backend_tls) does.
//!
//! Envoy Gateway's kinds are not enforced yet ([`unenforced`]). A security-relevant policy ([`protection`])
//! therefore blocks the traffic of its targets ([`blocks`]), and any other gets a warning. Precedence is not
//! considered, since a more specific policy could not be enforced either.

mod ancestor_limit;
mod ancestors;
mod blocks;
mod precedence;
mod protection;
mod selectors;
mod targets;
mod unenforced;

pub(crate) use ancestor_limit::{UnappliedPolicies, enforced_status};
pub(crate) use ancestors::reference as ancestor_reference;
pub(crate) use blocks::{PolicyBlock, blocks_on, blocks_on_listener, report_blocks};
pub(crate) use precedence::{effective_policy, winner};
pub(crate) use targets::{Target, mistargeted_policy};
pub(crate) use unenforced::outcome;
