# A promtool test of the alerts whose faults are hard to stage.
rule_files: [../../../../../deploy/monitoring/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'portcullis_status_writes_total{job="failing", result="failed"}', values: 0+1x20}
      - {series: 'portcullis_status_writes_total{job="recovered", result="failed"}', values: 0 1 2+0x18}
      - {series: 'portcullis_status_writes_total{job="busy", result="conflict"}', values: 0+9x20}
      - {series: 'portcullis_cluster_staleness_seconds{job="cut-off"}', values: 0+60x20}
      - {series: 'portcullis_cluster_staleness_seconds{job="reconnecting"}', values: 5+0x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PortcullisStatusWritesFailing", job="failing"}', value: 1}
          - {labels: '{alertname="PortcullisWatchStale", job="cut-off"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'portcullis_io_failures{job="failing", operation="read_manifests"}', values: 1+0x20}
      - {series: 'portcullis_io_failures{job="brief", operation="read_manifests"}', values: 0+0x12 1 1 1 1 0}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PortcullisIoFailing", job="failing"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'portcullis_overload_actions_total{job="shedding", resource="memory"}', values: 0+0x10 5+5x10}
      - {series: 'portcullis_overload_actions_total{job="recovered", resource="memory"}', values: 0 9+0x20}
      - {series: 'envoy_overload_envoy_overload_actions_stop_accepting_requests_active{job="memory"}', values: 0+0x11 1 0 1 0}
      - {series: 'envoy_overload_envoy_overload_actions_stop_accepting_requests_active{job="calm"}', values: 1 0+0x20}
      - {series: 'envoy_listener_downstream_global_cx_overflow{job="connections"}', values: 0+3x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PortcullisOverloaded", job="shedding"}', value: 1}
          - {labels: '{alertname="PortcullisEnvoyOverloaded", job="memory"}', value: 1}
          - {labels: '{alertname="PortcullisEnvoyOverloaded", job="connections"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'portcullis_http_requests_overdue{job="hanging"}', values: 170+0x20}
      - {series: 'portcullis_http_requests_overdue{job="few"}', values: 2+0x20}
      - {series: 'portcullis_http_requests_overdue{job="long-polls"}', values: 170+0x20}
      - {series: 'portcullis_http_request_duration_seconds_count{job="long-polls"}', values: 0+300x20}
      - {series: 'portcullis_http_request_duration_seconds_bucket{job="long-polls", le="5.0"}', values: 0+10x20}
      - {series: 'portcullis_http_requests_overdue{job="abandoned"}', values: 170+0x20}
      - {series: 'portcullis_http_request_duration_seconds_count{job="abandoned"}', values: 0+300x20}
      - {series: 'portcullis_http_request_duration_seconds_bucket{job="abandoned", le="5.0"}', values: 0+0x20}
      - {series: 'portcullis_http_requests_total{job="abandoned", class="none"}', values: 0+300x20}
      - {series: 'portcullis_http_requests_total{job="quiet", class="5xx", backend="a"}', values: 0+1x20}
      - {series: 'portcullis_http_requests_total{job="rare", class="5xx", backend="none"}', values: 0+10x20}
      - {series: 'portcullis_http_requests_total{job="rare", class="2xx", backend="a"}', values: 0+1000x20}
      - {series: 'portcullis_http_unmatched_requests_total{job="rare"}', values: 0+10x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PortcullisRouteWaiting", job="hanging"}', value: 1}
          - {labels: '{alertname="PortcullisRouteWaiting", job="abandoned"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'portcullis_leader{job="gone"}', values: 1 1 1 stale}
      - {series: 'portcullis_leader{job="replaced", instance="a"}', values: 1 1 1 stale}
      - {series: 'portcullis_leader{job="replaced", instance="b"}', values: _x4 1+0x16}
      - {series: 'portcullis_controller_connected{job="native"}', values: 1 0+0x20}
      - {series: 'portcullis_controller_connected{job="reconnecting"}', values: 1+0x13 0 0 1}
      - {series: 'envoy_control_plane_connected_state{job="envoy"}', values: 1 0+0x20}
      - {series: 'portcullis_fleet_pods{job="behind", fleet="web"}', values: 2+0x20}
      - {series: 'portcullis_fleet_proxies_current{job="behind", fleet="web"}', values: 1+0x20}
      - {series: 'portcullis_io_failures{job="behind", operation="configure_proxies"}', values: 1+0x20}
      - {series: 'portcullis_fleet_pods{job="spread", fleet="web", instance="a"}', values: 2+0x20}
      - {series: 'portcullis_fleet_pods{job="spread", fleet="web", instance="b"}', values: 2+0x20}
      - {series: 'portcullis_fleet_proxies_current{job="spread", fleet="web", instance="a"}', values: 1+0x20}
      - {series: 'portcullis_fleet_proxies_current{job="spread", fleet="web", instance="b"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PortcullisNoController", job="gone"}', value: 1}
          - {labels: '{alertname="PortcullisProxyWithoutController", job="native"}', value: 1}
          - {labels: '{alertname="PortcullisProxyWithoutController", job="envoy"}', value: 1}
          - {labels: '{alertname="PortcullisFleetOutdated", job="behind"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'portcullis_fleet_rollout_stalled{job="stalled", fleet="web", instance="a"}', values: 1+0x20}
      - {series: 'portcullis_fleet_rollout_stalled{job="stalled", fleet="web", instance="restarted"}', values: 1+0x13 0 1}
      - {series: 'portcullis_fleet_rollout_stalled{job="brief", fleet="web"}', values: 0+0x12 1 1 1 0}
      - {series: 'portcullis_fleet_rollout_stalled{job="recovered", fleet="web"}', values: 1+0x12 0+0x7}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PortcullisFleetRolloutStalled", job="stalled"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'portcullis_http_requests_total{job="grpc", backend="a", class="2xx"}', values: 0+100x20}
      - {series: 'portcullis_http_failures_total{job="grpc", backend="a", reason="grpc_unavailable"}', values: 0+6x20}
      - {series: 'portcullis_http_requests_total{job="rare", backend="a", class="2xx"}', values: 0+100x20}
      - {series: 'portcullis_http_failures_total{job="rare", backend="a", reason="grpc_unavailable"}', values: 0+4x20}
      - {series: 'portcullis_http_responses_stalled{job="stalled"}', values: 3+0x20}
      - {series: 'portcullis_upstream_slow_endpoint{job="slow"}', values: 1+0x20}
      - {series: 'portcullis_outcomes_total{job="open", stage="call", class="unchecked"}', values: 0+1x20}
      - {series: 'portcullis_outcomes_total{job="once", stage="call", class="unchecked"}', values: 0+0x14 1+0x5}
      - {series: 'portcullis_outcomes_total{job="chain", stage="handshake", class="failed"}', values: 0+30x20}
      - {series: 'portcullis_outcomes_total{job="chain", stage="handshake", class="served"}', values: 0+70x20}
      - {series: 'portcullis_outcomes_total{job="scanner", stage="connection", class="rejected"}', values: 0+99x20}
      - {series: 'portcullis_outcomes_total{job="scanner", stage="request", class="rejected", reason="bare_address"}', values: 0+99x20}
      - {series: 'portcullis_http_unmatched_requests_total{job="scanner"}', values: 0+99x20}
      - {series: 'portcullis_http_unmatched_requests_total{job="removed"}', values: 0+99x20}
      - {series: 'portcullis_certificate_expiry_timestamp_seconds{job="fresh"}', values: 518400+0x20}
      - {series: 'portcullis_certificate_lifetime_seconds{job="fresh"}', values: 518400+0x20}
      - {series: 'portcullis_certificate_expiry_timestamp_seconds{job="overdue"}', values: 86400+0x20}
      - {series: 'portcullis_certificate_lifetime_seconds{job="overdue"}', values: 518400+0x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="PortcullisResponseErrors", job="grpc"}', value: 1}
          - {labels: '{alertname="PortcullisResponsesStalled", job="stalled"}', value: 1}
          - {labels: '{alertname="PortcullisEndpointSlow", job="slow"}', value: 1}
          - {labels: '{alertname="PortcullisRequestsUnchecked", job="open"}', value: 1}
          - {labels: '{alertname="PortcullisConnectionErrors", job="chain"}', value: 1}
          - {labels: '{alertname="PortcullisUnmatchedRequests", job="removed"}', value: 1}
          - {labels: '{alertname="PortcullisCertificateExpiring", job="overdue"}', value: 1}
