//! Envoy's overload manager: the limit on connections, and the steps in which it sheds load as its heap fills.
//!
//! The settings that depend on the process's memory and file descriptor limits are added last, after a user's changes to the bootstrap. There are
//! two reasons. The user's changes should apply to a bootstrap that is the same on every machine. And if we added a monitor or an action first, and
//! the user then added the same one, it would be listed twice, and Envoy would not start.

use serde_json::{Value, json};

use super::metrics_listener::is_metrics_listener;

const CONNECTION_MONITOR: &str = "envoy.resource_monitors.global_downstream_max_connections";

/// The monitor of memory use. Envoy's `cgroup_memory` monitor is unsuitable for two reasons: it also counts the page
/// cache, which fills up as an access log is written, and it only finds the root cgroup.
const HEAP_MONITOR: &str = "envoy.resource_monitors.fixed_heap";

/// The share of the memory limit that the heap may take, in percent. The rest is for code, stacks and socket buffers,
/// and for what arrives between two measurements.
const HEAP_PERCENT: u64 = 80;

/// How often the heap is measured. At Envoy's default of a second, a burst could exhaust the memory unnoticed.
const REFRESH_INTERVAL: &str = "0.05s";

/// When memory is short, Envoy resets the streams that buffer the most. A stream that buffers less than 2^18 bytes (256 KiB) is never reset.
const HEAVY_STREAM_POWER_OF_TWO: u32 = 18;

/// The number of file descriptors that are reserved for listeners, logs, xDS and health probes.
const RESERVED_DESCRIPTORS: u64 = 128;

/// What the system lets an Envoy use. `None` means no limit, or an unknown one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResourceLimits {
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) descriptors: Option<u64>,
}

/// The overload manager before any limits are known.
pub(super) fn manager(max_connections: u64) -> Value {
    json!({ "resource_monitors": [{
        "name": CONNECTION_MONITOR,
        "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig",
            "max_active_downstream_connections": max_connections,
        },
    }] })
}

/// Makes Envoy stay within these limits.
///
/// `max_connections` is the value that the bootstrap's [`manager`] was built with. If the bootstrap no longer has that exact manager, the user has
/// changed or removed it. The manager is then left as it is, and the limits are not applied.
pub(crate) fn apply_limits(bootstrap: &mut Value, max_connections: u64, limits: ResourceLimits) {
    let Some(current) = bootstrap.get_mut("overload_manager") else { return };
    let is_unchanged = *current == manager(max_connections);
    if is_unchanged {
        let connections = limits.descriptors.map_or(max_connections, connections_within);
        *current = manager(connections.min(max_connections));
        if let Some(memory_bytes) = limits.memory_bytes {
            add_memory_shedding(current, memory_bytes);
        }
    }

    // The metrics listener is exempted from load shedding, even if the overload manager is the user's own.
    let sheds_load = current.get("actions").is_some() || current.get("loadshed_points").is_some();
    if sheds_load {
        exempt_metrics_listener(bootstrap);
    }
}

/// How many client connections fit within a limit on file descriptors. Each needs two descriptors, because it also has a connection to a backend.
fn connections_within(descriptors: u64) -> u64 {
    // With a very low limit, at most half of the descriptors are reserved.
    let reserved = RESERVED_DESCRIPTORS.min(descriptors / 2);
    ((descriptors - reserved) / 2).max(1)
}

/// Adds the heap's monitor to an overload manager, and the steps that it triggers.
fn add_memory_shedding(manager: &mut Value, memory_bytes: u64) {
    let heap_bytes = (memory_bytes / 100 * HEAP_PERCENT).max(1);
    if let Some(Value::Array(monitors)) = manager.get_mut("resource_monitors") {
        monitors.push(json!({
            "name": HEAP_MONITOR,
            "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig",
                "max_heap_size_bytes": heap_bytes,
            },
        }));
    }

    let Value::Object(fields) = manager else { return };
    let accounting = json!({ "minimum_account_to_track_power_of_two": HEAVY_STREAM_POWER_OF_TWO });
    let refuse_connections =
        json!({ "name": "envoy.load_shed_points.tcp_listener_accept", "triggers": triggers_above(0.98) });
    fields.insert("refresh_interval".to_owned(), REFRESH_INTERVAL.into());
    fields.insert("buffer_factory_config".to_owned(), accounting);
    fields.insert("actions".to_owned(), actions());
    fields.insert("loadshed_points".to_owned(), json!([refuse_connections]));
}

/// The actions that shed load, from the mildest to the harshest. Their thresholds are fractions of the heap's limit.
fn actions() -> Value {
    json!([
        {
            "name": "envoy.overload_actions.shrink_heap",
            "triggers": triggers_above(0.70),
            "typed_config": {
                "@type": "type.googleapis.com/envoy.config.overload.v3.ShrinkHeapConfig",
                // By default, Envoy keeps 100 MB of free memory instead of returning it to the system. That may be most of the limit.
                "timer_interval": "1s",
                "max_unfreed_memory_bytes": 0,
            },
        },
        {
            "name": "envoy.overload_actions.reduce_timeouts",
            "triggers": triggers_between(0.70, 0.85),
            // Only the idle timeout of connections is reduced. Reducing that of streams would end WebSockets and long polls.
            "typed_config": {
                "@type": "type.googleapis.com/envoy.config.overload.v3.ScaleTimersOverloadActionConfig",
                "timer_scale_factors": [{ "timer": "HTTP_DOWNSTREAM_CONNECTION_IDLE", "min_timeout": "2s" }],
            },
        },
        { "name": "envoy.overload_actions.disable_http_keepalive", "triggers": triggers_above(0.85) },
        { "name": "envoy.overload_actions.reset_high_memory_stream", "triggers": triggers_between(0.80, 0.90) },
        { "name": "envoy.overload_actions.stop_accepting_requests", "triggers": triggers_above(0.92) },
    ])
}

/// The triggers of a step that applies in full once the heap exceeds this share of its limit.
fn triggers_above(share: f64) -> Value {
    json!([{ "name": HEAP_MONITOR, "threshold": { "value": share } }])
}

/// The triggers of a step that applies gradually, as the heap grows between these shares of its limit.
fn triggers_between(from: f64, to: f64) -> Value {
    json!([{ "name": HEAP_MONITOR, "scaled": { "scaling_threshold": from, "saturation_threshold": to } }])
}

/// Exempts the metrics listener from load shedding, since probes and metrics must keep working. The admin endpoint and
/// xDS are exempt anyway.
fn exempt_metrics_listener(bootstrap: &mut Value) {
    let Some(Value::Array(listeners)) = bootstrap.pointer_mut("/static_resources/listeners") else { return };
    let metrics_listener = listeners.iter_mut().find(|listener| is_metrics_listener(listener));
    if let Some(Value::Object(fields)) = metrics_listener {
        fields.insert("bypass_overload_manager".to_owned(), true.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::{MAX_CONNECTIONS, Options};

    const LIMITS: ResourceLimits = ResourceLimits { memory_bytes: Some(1_000_000), descriptors: Some(1024) };

    fn default_bootstrap() -> Value {
        Options::new("local", "local", "").canonical_bootstrap()
    }

    fn limited(mut bootstrap: Value, limits: ResourceLimits) -> Value {
        apply_limits(&mut bootstrap, MAX_CONNECTIONS, limits);
        bootstrap
    }

    #[test]
    fn without_limits_nothing_is_shed() {
        assert_eq!(limited(default_bootstrap(), ResourceLimits::default()), default_bootstrap());
    }

    #[test]
    fn connections_get_half_of_the_unreserved_descriptors() {
        for (descriptors, connections) in [(0, 1), (64, 16), (1024, 448), (1 << 20, MAX_CONNECTIONS)] {
            let limits = ResourceLimits { memory_bytes: None, descriptors: Some(descriptors) };
            assert_eq!(limited(default_bootstrap(), limits)["overload_manager"], manager(connections));
        }
    }

    #[test]
    fn the_heap_gets_four_fifths_of_the_memory_and_probes_are_exempt() {
        let bootstrap = limited(default_bootstrap(), LIMITS);
        let monitor = &bootstrap["overload_manager"]["resource_monitors"][1];
        assert_eq!(monitor["typed_config"]["max_heap_size_bytes"], 800_000);
        assert_eq!(bootstrap["static_resources"]["listeners"][0]["bypass_overload_manager"], true);
    }

    #[test]
    fn a_users_overload_manager_is_kept() {
        for own in [json!({}), manager(7), json!({ "actions": [{ "name": "theirs" }] })] {
            let mut bootstrap = default_bootstrap();
            bootstrap["overload_manager"] = own.clone();
            assert_eq!(limited(bootstrap, LIMITS)["overload_manager"], own);
        }
    }
}
