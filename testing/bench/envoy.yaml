# Envoy as a reverse proxy, without an access log, doing as nearly the same work per request as Portcullis as possible.
static_resources:
  listeners:
  - name: tcp
    address: {socket_address: {address: 127.0.0.1, port_value: @PORT@}}
    #if passthrough
    listener_filters:
    - name: inspector
      typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector}
    #end
    filter_chains:
    - name: bench
      #if passthrough
      filter_chain_match: {server_names: [bench.example]}
      #end
      #if tls
      transport_socket:
        name: tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          common_tls_context:
            alpn_protocols: [h2, http/1.1]
            tls_params: {tls_minimum_protocol_version: TLSv1_3, ecdh_curves: [X25519]}
            tls_certificates: &certificates
            - {certificate_chain: {filename: "@FOLDER@/tls.crt"}, private_key: {filename: "@FOLDER@/tls.key"}}
      #end
      filters:
      #if tcp passthrough
      - name: tcp
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
          stat_prefix: tcp
          cluster: backend
      #end
      #unless tcp passthrough
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: tcp
          use_remote_address: true
          normalize_path: true
          upgrade_configs: [{upgrade_type: websocket}]
          route_config: &routes
            virtual_hosts:
            - name: bench
              domains: [bench.example]
              routes: [{match: {prefix: "/"}, route: {cluster: backend, append_x_forwarded_host: true}}]
          http_filters: &filters
          - name: router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
              dynamic_stats: false
              suppress_envoy_headers: true
      #end
  #if http3
  - name: udp
    address: {socket_address: {protocol: UDP, address: 127.0.0.1, port_value: @PORT@}}
    udp_listener_config: {quic_options: {}, downstream_socket_config: {prefer_gro: true}}
    filter_chains:
    - transport_socket:
        name: quic
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.quic.v3.QuicDownstreamTransport
          downstream_tls_context:
            common_tls_context:
              alpn_protocols: [h3]
              tls_certificates: *certificates
      filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          codec_type: HTTP3
          stat_prefix: udp
          use_remote_address: true
          normalize_path: true
          route_config: *routes
          http_filters: *filters
  #end
  clusters:
  - name: backend
    type: STATIC
    #if grpc
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http2_protocol_options: {}}
    #end
    load_assignment:
      cluster_name: backend
      endpoints:
      - lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: @BACKEND@}}}}]
