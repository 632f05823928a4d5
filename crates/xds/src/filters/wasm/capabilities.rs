//! Restricts the host functions of a Wasm module that must be isolated, because it belongs to one tenant of a shared proxy.
//!
//! By default, Envoy lets a module call any cluster by name. That includes other tenants' backends, with their client
//! certificates, and the ADS server, which has the proxies' private keys. Envoy has only an allow list of functions, no
//! deny list. So this file lists all the harmless functions. A function that is not listed returns an error to the module.
//!
//! Source: the Proxy-Wasm ABI, versions 0.1.0 to 0.2.1, and Envoy's `CapabilityRestrictionConfig`.

use super::proto::CapabilityRestriction;

/// The functions that Envoy calls, without the prefix `proxy_on_`.
const CALLBACKS: &str = "configure context_create delete done log memory_allocate request_body request_headers \
    request_metadata request_trailers response_body response_headers response_metadata response_trailers tick vm_start";

/// The functions that a module calls, without the prefix `proxy_`. Three groups are left out on purpose: those for HTTP
/// and gRPC calls; those for shared queues, which reach other VMs; and `call_foreign_function`, which can set filter
/// state that redirects a connection.
const HOST_FUNCTIONS: &str = "add_header_map_value clear_route_cache close_stream continue_request continue_response \
    continue_stream define_metric done get_buffer_bytes get_buffer_status get_configuration get_current_time_nanoseconds \
    get_header_map_pairs get_header_map_size get_header_map_value get_log_level get_metric get_property get_shared_data \
    get_status increment_metric log record_metric remove_header_map_value replace_header_map_value send_local_response \
    set_buffer_bytes set_effective_context set_header_map_pairs set_property set_shared_data set_tick_period_milliseconds \
    validate_configuration";

/// Envoy's WASI functions, none of which reaches a file or the network.
const WASI_FUNCTIONS: &str = "args_get args_sizes_get clock_time_get environ_get environ_sizes_get fd_close fd_fdstat_get \
    fd_fdstat_set_flags fd_filestat_get fd_prestat_dir_name fd_prestat_get fd_read fd_readdir fd_seek fd_write \
    path_filestat_get path_open poll_oneoff proc_exit random_get sched_yield";

/// The restriction that allows only the listed functions, which keep a module to its own requests.
pub(super) fn isolated() -> CapabilityRestriction {
    let mut restriction = CapabilityRestriction::default();
    for (prefix, names) in [("proxy_on_", CALLBACKS), ("proxy_", HOST_FUNCTIONS), ("", WASI_FUNCTIONS)] {
        for name in names.split(' ') {
            restriction.allowed_capabilities.insert(format!("{prefix}{name}"), ());
        }
    }
    restriction
}
