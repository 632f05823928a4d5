//! Edits interleaved with faults of the control plane, against two controllers and the pods of real fleets.
//!
//! The invariants:
//!
//! 1. The Service of a living Gateway keeps its uid and address, and users' objects change only in their status.
//! 2. A route that has been served with its policy is never served without it while that policy exists. No new route is
//!    served while the policies are known not to be current. A route that requires its protection is never open, whatever the order.
//! 3. A route loses no request while its proxy and endpoints live, and nothing that it depends on is edited or restored.
//! 4. After the faults end, what is served and every status equal a fresh resolution.
//! 5. No controller sends the API server more requests in a minute than the manual's budget allows.
//!
//! Read in this order: [`world`] (the objects, and what they must serve), [`schedule`] (a seed's steps), [`judge`]
//! (invariants 2 and 3), [`testbed`] (the cluster, and invariants 1, 4 and 5), [`seeds`] and [`scenarios`] (the tests).

mod clients;
mod judge;
mod objects;
mod scenarios;
mod schedule;
mod seeds;
mod statuses;
mod testbed;
mod world;
