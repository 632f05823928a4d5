# Envoy as a reverse proxy, doing as nearly the same work per request as Portcullis as possible.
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
      #end
      #if http2-upload
          # 1 Gbit/s at a round trip of 100 ms keeps 12.5 MB in flight.
          http2_protocol_options: {initial_stream_window_size: 16777216, initial_connection_window_size: 25165824}
      #end
      #if log
          access_log:
          - name: file
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog
              path: "@FOLDER@/logs/access.log"
              log_format:
                text_format_source:
                  # The fields of nginx's combined format, which are fewer than Envoy's default.
                  inline_string: >
                    %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% - - [%START_TIME%] "%REQ(:METHOD)% %REQ(:PATH)% %PROTOCOL%"
                    %RESPONSE_CODE% %BYTES_SENT% "%REQ(REFERER)%" "%REQ(USER-AGENT)%"
      #end
      #unless tcp passthrough
          http_filters: &filters
      #end
      #if guards
          - name: jwt
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
              providers:
                bench:
                  issuer: @ISSUER@
                  audiences: [@AUDIENCE@]
                  local_jwks: {inline_string: '@JWKS@'}
                  forward: true
                  # The default of 100 would never have the next token.
                  jwt_cache_config: {jwt_cache_size: 2000}
              rules: [{match: {prefix: "/"}, requires: {provider_name: bench}}]
          - name: allow-list
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC
              rules:
                action: ALLOW
                policies:
                  bench: {permissions: [{any: true}], principals: [@PRINCIPALS@]}
          - name: rate-limit
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit
              stat_prefix: bench
              token_bucket: {max_tokens: @RATE_LIMIT@, tokens_per_fill: @RATE_LIMIT@, fill_interval: 3600s}
              filter_enabled: {default_value: {numerator: 100}}
              filter_enforced: {default_value: {numerator: 100}}
              enable_x_ratelimit_headers: DRAFT_VERSION_03
      #end
      # Each coding has the lowest level that compresses as well as Portcullis, and room for a page in one chunk.
      #if gzip
          - name: compressor
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor
              response_direction_config: {remove_accept_encoding_header: true}
              compressor_library:
                name: gzip
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.compression.gzip.compressor.v3.Gzip
                  compression_level: COMPRESSION_LEVEL_5
                  window_bits: 15
                  memory_level: 8
                  chunk_size: 16384
      #end
      #if br
          - name: compressor
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor
              response_direction_config: {remove_accept_encoding_header: true}
              compressor_library:
                name: br
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.compression.brotli.compressor.v3.Brotli
                  quality: 3
                  chunk_size: 16384
      #end
      #if zstd
          - name: compressor
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor
              response_direction_config: {remove_accept_encoding_header: true}
              compressor_library:
                name: zstd
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.compression.zstd.compressor.v3.Zstd
                  compression_level: 3
                  chunk_size: 16384
      #end
      #unless tcp passthrough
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
    #if least-request
    lb_policy: LEAST_REQUEST
    #end
    #if grpc
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http2_protocol_options: {}}
    #end
    load_assignment:
      cluster_name: backend
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: @BACKEND_IP@, port_value: @BACKEND@}}}
        #if least-request
        - endpoint: {address: {socket_address: {address: 127.0.0.2, port_value: @BACKEND@}}}
        - endpoint: {address: {socket_address: {address: 127.0.0.3, port_value: @BACKEND@}}}
        - endpoint: {address: {socket_address: {address: 127.0.0.4, port_value: @BACKEND@}}}
        #end
