//! Routes whose parent is a Service, with the chart's DaemonSet.

mod client;
mod failures;
mod fixture;
mod interception;
mod leaks;
mod load;
mod statuses;
