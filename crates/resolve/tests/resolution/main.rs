//! Tests of resolution from objects to model and statuses.

#[cfg(test)]
mod cases;
mod cluster;
#[cfg(test)]
mod cost;
#[cfg(test)]
mod crowd;
#[cfg(test)]
mod every_field;
#[cfg(test)]
mod examples;
#[cfg(test)]
mod golden_files;
#[cfg(test)]
mod host_owners;
#[cfg(test)]
mod incremental;
#[cfg(test)]
mod ingress_settings;
#[cfg(test)]
mod other_namespaces;
#[cfg(test)]
mod pattern_budget;
#[cfg(test)]
mod policy_fields;
#[cfg(test)]
mod reached;
#[cfg(test)]
mod sharing;
