# Prometheus alerting rules for the proxies and the controller. See docs/tasks/monitoring.md.
groups:
  - name: portcullis-traffic
    rules:
      # The first nine have the shares of the dashboard's problems of traffic.
      - alert: PortcullisRouteErrors
        # Requests that end before a backend is chosen are a share of all of their route's.
        expr: |
          (
            sum by (job, gateway, route, backend) (rate(portcullis_http_requests_total{class="5xx", backend!="none"}[5m]))
              / sum by (job, gateway, route, backend) (rate(portcullis_http_requests_total[5m]))
            or sum by (job, gateway, route, backend) (rate(portcullis_http_requests_total{class="5xx", backend="none"}[5m]))
              / ignoring (backend) group_left sum by (job, gateway, route) (rate(portcullis_http_requests_total[5m]))
          ) >= 0.05
            and sum by (job, gateway, route, backend) (increase(portcullis_http_requests_total{class="5xx"}[5m])) >= 10
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: More than 5 % of a route's requests fail.
          description: >-
            {{ $value | humanizePercentage }} of the requests of {{ $labels.route }} on {{ $labels.gateway }} to backend
            {{ $labels.backend }} get a 5xx status. `portcullis tap --status 5xx` shows why.
      - alert: PortcullisRouteRefusals
        expr: |
          sum by (job, gateway, route) (rate(portcullis_http_refusals_total[5m]))
            / sum by (job, gateway, route) (rate(portcullis_http_requests_total[5m])) >= 0.2
            and sum by (job, gateway, route) (increase(portcullis_http_refusals_total[5m])) >= 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A limit of the proxy refuses a fifth of a route's requests.
          description: >-
            {{ $value | humanizePercentage }} of the requests of {{ $labels.route }} on {{ $labels.gateway }} are refused.
            The label `reason` of portcullis_http_refusals_total names the limit.
      - alert: PortcullisRouteWaiting
        # Long polls are overdue too, but they end well. Then the route is left to PortcullisRouteSlow.
        expr: |
          sum by (job, gateway, route, backend) (portcullis_http_requests_overdue) >= 3
            unless sum by (job, gateway, route, backend) (increase(portcullis_http_request_duration_seconds_count[5m]))
              - sum by (job, gateway, route, backend) (increase(portcullis_http_request_duration_seconds_bucket{le=~"5|5.0"}[5m]))
              > sum by (job, gateway, route, backend) (increase(portcullis_http_requests_total{class=~"5xx|none"}[5m]) or 0 * portcullis_http_requests_overdue)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Requests are waiting for a response that does not come.
          description: >-
            {{ $value }} requests of {{ $labels.route }} on {{ $labels.gateway }} to backend {{ $labels.backend }} have
            waited for over 5 seconds. `portcullis tap --waiting` lists them.
      - alert: PortcullisUnmatchedRequests
        # Scanners ask for the bare address all day.
        expr: |
          (
            sum by (job, gateway) (increase(portcullis_http_unmatched_requests_total[5m]))
              - sum by (job, gateway) (
                increase(portcullis_outcomes_total{reason="bare_address"}[5m]) or 0 * portcullis_http_unmatched_requests_total
              )
          ) >= clamp_min(0.05 / 0.95 * sum by (job, gateway) (
            increase(portcullis_http_requests_total[5m]) or 0 * portcullis_http_unmatched_requests_total
          ), 10)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 5 % of a Gateway's requests match no rule.
          description: >-
            Requests to {{ $labels.gateway }} get 404 from the proxy. The dashboard names their hosts, and
            `portcullis tap --unmatched` shows them.
      - alert: PortcullisResponseErrors
        # The failures that PortcullisRouteErrors does not see. The idle timeout is how a forgotten stream ends.
        expr: |
          sum by (job, gateway, route, backend) (increase(portcullis_http_failures_total{backend!="none", reason!="idle"}[5m]))
            - sum by (job, gateway, route, backend) (increase(portcullis_http_requests_total{class="5xx"}[5m]) or 0 * portcullis_http_requests_total)
            >= clamp_min(0.05 * sum by (job, gateway, route, backend) (increase(portcullis_http_requests_total[5m])), 10)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: More than 5 % of a route's responses end with a gRPC error or are incomplete.
          description: >-
            They are those of {{ $labels.route }} on {{ $labels.gateway }} from backend {{ $labels.backend }}. The label
            `reason` of portcullis_http_failures_total says why.
      - alert: PortcullisResponsesStalled
        expr: sum by (job, gateway, route, backend) (portcullis_http_responses_stalled) >= 3
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A backend stops in the middle of its responses.
          description: "{{ $value }} responses of {{ $labels.backend }} for {{ $labels.route }} have been silent for 5 seconds."
      - alert: PortcullisRequestsUnchecked
        expr: sum by (job, gateway, route, reason) (rate(portcullis_outcomes_total{class="unchecked"}[5m])) > 0
        for: 6m
        labels: {severity: critical}
        annotations:
          summary: Requests pass unchecked, because a service fails open.
          description: They are those of {{ $labels.route }} on {{ $labels.gateway }}, with the reason {{ $labels.reason }}.
      - alert: PortcullisConnectionErrors
        expr: |
          sum by (job, gateway, route, stage, port, host) (increase(portcullis_outcomes_total{class=~"failed|refused"}[5m]))
            >= clamp_min(0.2 * sum by (job, gateway, route, stage, port, host) (increase(portcullis_outcomes_total{class!="abandoned"}[5m])), 10)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Connections fail, or requests fail before they have a route.
          description: >-
            They fail on {{ $labels.gateway }} in the stage {{ $labels.stage }}. The label `reason` of portcullis_outcomes_total
            says why.
      - alert: PortcullisEndpointSlow
        expr: max by (job, backend) (portcullis_upstream_slow_endpoint) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: An endpoint is far slower than the others of its backend.
          description: The dashboard names the endpoint of {{ $labels.backend }}.
      - alert: PortcullisRouteSlow
        expr: |
          histogram_quantile(0.95,
            sum by (job, gateway, route, backend, le) (rate(portcullis_http_request_duration_seconds_bucket[5m]))
          ) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: More than 5 % of a route's requests take over a second.
          description: >-
            The 95th percentile of {{ $labels.route }} on {{ $labels.gateway }} to backend {{ $labels.backend }} is
            {{ $value | humanizeDuration }}. Exclude routes that stream or serve downloads from this rule.
      - alert: PortcullisAuthErrors
        expr: sum by (job, gateway, route) (rate(portcullis_http_auth_decisions_total{decision="error"}[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Requests are rejected because they cannot be authenticated or authorized.
          description: >-
            An authorization service, identity provider or GeoIP database of {{ $labels.route }} on
            {{ $labels.gateway }} is failing.
      - alert: PortcullisRateLimitErrors
        expr: sum by (job, gateway, route) (rate(portcullis_http_rate_limit_decisions_total{decision="error"}[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Requests are rejected because the rate limit service is failing.
          description: The global rate limit of {{ $labels.route }} on {{ $labels.gateway }} fails closed.
      - alert: PortcullisOverloaded
        expr: sum by (job, instance, resource) (rate(portcullis_overload_actions_total[5m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A proxy is near a limit and sheds load.
          description: >-
            {{ $labels.instance }} is short of {{ $labels.resource }}. Its log names the route. Repair that
            route's backend, raise the limit or add replicas.
      - alert: PortcullisEnvoyOverloaded
        expr: |
          max_over_time(envoy_overload_envoy_overload_actions_stop_accepting_requests_active[5m]) > 0
            or sum by (job, instance) (rate(envoy_listener_downstream_global_cx_overflow[5m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: An Envoy is near a limit and refuses requests or connections.
          description: Raise the memory limit of {{ $labels.instance }}, or add replicas.
      - alert: PortcullisCertificateExpiring
        # A short-lived certificate is renewed when a third of its lifetime is left.
        expr: |
          min without (instance, pod) (
            portcullis_certificate_expiry_timestamp_seconds - time() < 7 * 86400
              unless portcullis_certificate_expiry_timestamp_seconds - time() > portcullis_certificate_lifetime_seconds / 4
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A served certificate has expired, or will within 7 days.
          description: Renew the certificate in Secret {{ $labels.secret }}.
      - alert: PortcullisMetricSeriesOverflow
        expr: sum by (job, instance) (rate(portcullis_http_requests_total{route="overflow"}[5m])) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: Some routes have no metrics of their own.
          description: Raise `--limit metric-series` on {{ $labels.instance }}.

  - name: portcullis-controller
    rules:
      - alert: PortcullisConfigurationRejected
        expr: max by (job, kind, code) (portcullis_object_errors) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Objects are rejected in whole or in part.
          description: >-
            {{ $value }} objects of kind {{ $labels.kind }} have the error {{ $labels.code }}. `portcullis check` names them.
      - alert: PortcullisConfigurationUnreadable
        expr: portcullis_read_errors > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A file is invalid, or a part of the cluster cannot be read.
          description: The log of {{ $labels.instance }} has the errors.
      - alert: PortcullisIoFailing
        # A fleet's proxies have alerts of their own.
        expr: portcullis_io_failures{operation!="configure_proxies"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A process keeps failing to read, write or watch a file, its writes to the cluster keep being undone, or the API server throttles it.
          description: The operation {{ $labels.operation }} of {{ $labels.instance }} is being retried. Its log has the cause.
      - alert: PortcullisWatchStale
        expr: portcullis_cluster_staleness_seconds > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A controller does not see changes in the cluster.
          description: >-
            The view of {{ $labels.instance }} may be {{ $value | humanizeDuration }} old. Check its connection to the
            API server.
      - alert: PortcullisNoLeader
        expr: max by (job) (portcullis_leader) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No controller is the leader.
          description: No controller of {{ $labels.job }} writes statuses, addresses or fleets. Check the Lease and its RBAC.
      - alert: PortcullisNoController
        # `absent` would also fire where Portcullis runs from files.
        expr: count by (job) (max_over_time(portcullis_leader[1d])) unless count by (job) (portcullis_leader)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: All controllers are gone.
          description: No controller of {{ $labels.job }} can be scraped. Proxies get no changes, and statuses are out of date.
      - alert: PortcullisProxyWithoutController
        expr: portcullis_controller_connected == 0 or envoy_control_plane_connected_state == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A proxy has no controller.
          description: "{{ $labels.instance }} serves its last configuration, and misses new endpoints. Its log has the cause."
      - alert: PortcullisFleetOutdated
        expr: max by (job, fleet) (portcullis_fleet_pods) - sum by (job, fleet) (portcullis_fleet_proxies_current) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Pods of a fleet are not connected, or do not acknowledge their configuration.
          description: "{{ $value }} pods of the fleet {{ $labels.fleet }} are not current. A controller's dashboard names them."
      - alert: PortcullisFleetRolloutStalled
        expr: max by (job, fleet) (portcullis_fleet_rollout_stalled) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The rollout of a fleet has stalled, so an update does not reach its pods.
          description: >-
            Pods of the fleet {{ $labels.fleet }} are outdated or missing. The condition portcullis.dev/FleetProgressing of
            its Gateway has the cause.
      - alert: PortcullisStatusWritesFailing
        expr: sum by (job) (rate(portcullis_status_writes_total{result="failed"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The controller cannot write statuses.
          description: The statuses that {{ $labels.job }} manages are out of date. The leader's log has the errors.
