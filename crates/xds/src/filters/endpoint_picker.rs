//! The endpoint picker of an InferencePool, as Envoy's `ext_proc` filter.
//!
//! The *picker* is an external processor that lists the endpoints to try for each request.
//!
//! Its filter is not in the rule's filter chain. Envoy creates that whole chain in advance, so the picker would be sent
//! the response to a request that an earlier filter has denied. Instead, the composite filter of `listeners/upgrades.rs`
//! creates the picker's filter, as the backend's route tells it to. That happens only when a request gets that far.
//!
//! An upgrade request passes without the picker. Envoy would send the tunnel's data as the request's body, and a picker
//! waits for the end of the body before it replies.
//!
//! The picker's list ends up in a request header, from which the pool's load balancer reads it (`clusters/picked.rs`).

use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{HeaderMutation, Mutations};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{ClusterKey, EndpointPicker, Rule, WeightedBackend};

use super::{Translate, ext_proc};
use crate::listeners::header_mutations;
use crate::listeners::upgrades::BackendFilters;
use crate::routes::{RuleContext, header_with_operators};
use crate::values::any;

/// A picker adds nothing to the chain: see [`backend_filters`].
impl Translate for &EndpointPicker {}

/// The picker of a backend. `None` if the backend has none, or is invalid.
pub(crate) fn picker_of(backend: &WeightedBackend) -> Option<&EndpointPicker> {
    // An invalid backend has no cluster.
    backend.cluster()?;
    backend.picker()
}

/// Whether the rule's requests to this cluster may go only to the endpoints that a picker lists.
pub(crate) fn is_exclusive(rule: &Rule, key: &ClusterKey) -> bool {
    rule.backends()
        .iter()
        .any(|backend| backend.cluster() == Some(key) && backend.required_picker().is_some())
}

/// The filters that requests to a pool pass just before the router.
pub(crate) fn backend_filters(picker: &EndpointPicker, context: &RuleContext<'_>) -> BackendFilters {
    // Failing open works only if an unreachable picker fails at once, which takes a health check.
    let cluster = if picker.fail_open {
        context.checked_cluster(&picker.cluster)
    } else {
        context.cluster(&picker.cluster)
    };
    BackendFilters {
        first: list_header_removal(),
        unless_upgrade: any(&ext_proc::picker_filter(picker, cluster)),
    }
}

/// The route's header change that copies the picker's list from the dynamic metadata, if the picker put it there.
pub(crate) fn list_header() -> HeaderValueOption {
    let key = EndpointPicker::DESTINATION;
    header_with_operators(key, &format!("%DYNAMIC_METADATA({}:{key})%", EndpointPicker::METADATA_NAMESPACE))
}

/// The filter that removes the header for the picker's list, so that a client cannot choose its endpoint.
fn list_header_removal() -> Any {
    let request_mutations = header_mutations::list([header_mutations::remove(EndpointPicker::DESTINATION)]);
    let mutations = Some(Mutations { request_mutations, ..Mutations::default() });
    any(&HeaderMutation { mutations, ..HeaderMutation::default() })
}
