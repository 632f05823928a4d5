# Envoy in `cargo xtask bench distant`.
static_resources:
  listeners:
  - name: tcp
    address: {socket_address: {address: 0.0.0.0, port_value: @PORT@}}
    filter_chains:
    - transport_socket:
        name: tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          common_tls_context:
            alpn_protocols: [h2, http/1.1]
            tls_certificates: &certificates
            - {certificate_chain: {filename: "@FOLDER@/tls.crt"}, private_key: {filename: "@FOLDER@/tls.key"}}
      filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: tcp
          route_config: &routes
            virtual_hosts:
            - name: distant
              domains: ["*"]
              # The default of 15 s would end a slow download.
              routes: [{match: {prefix: /}, route: {cluster: backend, timeout: 0s}}]
          http_filters: &filters
          - name: router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
  - name: udp
    address: {socket_address: {protocol: UDP, address: 0.0.0.0, port_value: @PORT@}}
    udp_listener_config: {quic_options: {}}
    filter_chains:
    - transport_socket:
        name: quic
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.quic.v3.QuicDownstreamTransport
          downstream_tls_context:
            common_tls_context: {alpn_protocols: [h3], tls_certificates: *certificates}
      filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          codec_type: HTTP3
          stat_prefix: udp
          route_config: *routes
          http_filters: *filters
  clusters:
  - name: backend
    type: STATIC
    load_assignment:
      cluster_name: backend
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: @BACKEND@}}}
