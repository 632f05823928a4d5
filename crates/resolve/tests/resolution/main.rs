//! Tests of resolution from objects to model and statuses.

#[cfg(test)]
mod accepted;
#[cfg(test)]
mod agreement;
#[cfg(test)]
mod case;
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
mod expect;
#[cfg(test)]
mod given;
#[cfg(test)]
mod golden_files;
#[cfg(test)]
mod incremental;
#[cfg(test)]
mod invariants;
#[cfg(test)]
mod pattern_budget;
#[cfg(test)]
mod policy_effects;
#[cfg(test)]
mod policy_fields;
#[cfg(test)]
mod reached;
#[cfg(test)]
mod remote_updates;
#[cfg(test)]
mod route_filter_effects;
mod served;
#[cfg(test)]
mod sharing;
#[cfg(test)]
mod tuned;
#[cfg(test)]
mod universe;
#[cfg(test)]
mod wire;
