//! The program's output: logs never block, control characters are escaped, and statuses fit the API's limits. Also,
//! on both engines, backend connections that are bound to one client.

mod blocked;
mod connection_auth;
mod escapes;
mod failures;
mod process;
mod statuses;
mod terminal;
