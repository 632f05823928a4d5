# Envoy in `cargo xtask bench overload`, with the routes of quiet.yaml and noisy.yaml. It has an overload manager and
# small buffers, as an edge proxy should, and the default circuit breakers.
overload_manager:
  refresh_interval: 0.25s
  resource_monitors:
  - name: envoy.resource_monitors.global_downstream_max_connections
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
      max_active_downstream_connections: @CLIENTS@
  #if memory-limit
  - name: envoy.resource_monitors.fixed_heap
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig
      max_heap_size_bytes: @MEMORY_BYTES@
  # The heap is only a part of what the cgroup counts.
  actions:
  - name: envoy.overload_actions.shrink_heap
    triggers: [{name: envoy.resource_monitors.fixed_heap, threshold: {value: 0.65}}]
  - name: envoy.overload_actions.stop_accepting_requests
    triggers: [{name: envoy.resource_monitors.fixed_heap, threshold: {value: 0.75}}]
  #end
static_resources:
  listeners:
  - name: overload
    address: {socket_address: {address: 127.0.0.1, port_value: @PORT@}}
    per_connection_buffer_limit_bytes: 32768
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: overload
          use_remote_address: true
          max_request_headers_kb: 64
          request_headers_timeout: 10s
          stream_idle_timeout: 60s
          common_http_protocol_options: {idle_timeout: 75s}
          http2_protocol_options: &windows
            max_concurrent_streams: 128
            initial_stream_window_size: 65536
            initial_connection_window_size: 1048576
          route_config:
            virtual_hosts:
            - name: quiet
              domains: [quiet.overload.test]
              routes: [{match: {prefix: /}, route: {cluster: quiet}}]
            - name: noisy
              domains: [noisy.overload.test]
              routes:
              - match: {prefix: /http1/authorized}
                route: &http1 {cluster: http1, timeout: 0s}
                typed_per_filter_config:
                  http-authorizer: &enabled {"@type": type.googleapis.com/envoy.config.route.v3.FilterConfig, config: {}}
              - match: {prefix: /http2/authorized}
                route: &http2 {cluster: http2, timeout: 0s}
                typed_per_filter_config: {grpc-authorizer: *enabled}
              - match: {prefix: /http1/compressed}
                route: *http1
                typed_per_filter_config: {brotli: *enabled, zstd: *enabled}
              - {match: {prefix: /http1}, route: *http1}
              - {match: {prefix: /http2}, route: *http2}
          http_filters:
          - name: http-authorizer
            disabled: true
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              http_service: {server_uri: {uri: authorizer, cluster: http1, timeout: 10s}}
          - name: grpc-authorizer
            disabled: true
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              grpc_service: {envoy_grpc: {cluster_name: http2}, timeout: 10s}
          - name: brotli
            disabled: true
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor
              compressor_library:
                name: brotli
                typed_config: {"@type": type.googleapis.com/envoy.extensions.compression.brotli.compressor.v3.Brotli}
          - name: zstd
            disabled: true
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor
              compressor_library:
                name: zstd
                typed_config: {"@type": type.googleapis.com/envoy.extensions.compression.zstd.compressor.v3.Zstd}
          - name: router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
  clusters:
  - name: quiet
    per_connection_buffer_limit_bytes: 32768
    load_assignment:
      cluster_name: quiet
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: @QUIET_PORT@}}}}]}]
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        common_http_protocol_options: {idle_timeout: 4s}
        explicit_http_config: {http_protocol_options: {}}
  - name: http1
    per_connection_buffer_limit_bytes: 32768
    load_assignment:
      cluster_name: http1
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: @NOISY_PORT@}}}}]}]
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        common_http_protocol_options: {idle_timeout: 4s}
        explicit_http_config: {http_protocol_options: {}}
  - name: http2
    per_connection_buffer_limit_bytes: 32768
    load_assignment:
      cluster_name: http2
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: @NOISY_PORT@}}}}]}]
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        common_http_protocol_options: {idle_timeout: 4s}
        explicit_http_config: {http2_protocol_options: *windows}
