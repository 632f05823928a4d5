# Prometheus, at the Service where Envoy Gateway's tests query it. It scrapes the rate limit service, and the proxies
# of the Gateways that the tests ask about. Relabelling changes only names, never a value.
apiVersion: v1
kind: Namespace
metadata: {name: monitoring}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: prometheus, namespace: monitoring}
data:
  prometheus.yaml: |
    global: {scrape_interval: 2s}
    scrape_configs:
    - job_name: ratelimit
      static_configs: [{targets: ["ratelimit.envoy-gateway-system.svc.cluster.local:19001"]}]
    - job_name: proxies
      # Debian's build has no Kubernetes discovery, so each Gateway's pods have a headless Service, below.
      dns_sd_configs:
      - type: A
        port: 19001
        refresh_interval: 2s
        names:
        - same-namespace-pods.gateway-conformance-infra.svc.cluster.local.
        - connection-limit-gateway-pods.gateway-conformance-infra.svc.cluster.local.
        - stat-name-gtw-pods.gateway-conformance-infra.svc.cluster.local.
        - tcp-stat-name-backend-gateway-pods.gateway-conformance-infra.svc.cluster.local.
      relabel_configs:
      - source_labels: [__meta_dns_name]
        regex: (.*)-pods\..*
        target_label: gateway_envoyproxy_io_owning_gateway_name
      metric_relabel_configs:
      # Envoy Gateway names a cluster after its rule, and Portcullis after its backend and policy. Each of these
      # policies targets one route with one rule.
      - source_labels: [envoy_cluster_name]
        regex: .*@(.*)/(health-check-active-http-(?:pass|fail)|panic-threshold-pass)-btp
        target_label: envoy_cluster_name
        replacement: httproute/$1/http-with-$2/rule/0
      # A retry policy makes no cluster of its own, so this counts the retries of all routes to the Service. The test
      # compares the count before and after its request.
      - source_labels: [__name__, envoy_cluster_name]
        regex: envoy_cluster_upstream_rq_retry;http1_Service/(.*)/infra-backend-v1_8080
        target_label: envoy_cluster_name
        replacement: httproute/$1/retry-route/rule/0
      # Envoy Gateway binds port 80 as 10080.
      - source_labels: [envoy_connection_limit_prefix]
        regex: port_80
        target_label: envoy_connection_limit_prefix
        replacement: http-10080
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: prometheus, namespace: monitoring}
spec:
  selector:
    matchLabels: {app: prometheus}
  template:
    metadata:
      labels: {app: prometheus}
    spec:
      containers:
      - name: prometheus
        image: prometheus
        args: [--config.file=/config/prometheus.yaml, --storage.tsdb.path=/data]
        volumeMounts: [{name: config, mountPath: /config}]
        readinessProbe:
          httpGet: {path: /-/ready, port: 9090}
          periodSeconds: 1
      volumes:
      - name: config
        configMap: {name: prometheus}
---
apiVersion: v1
kind: Service
metadata: {name: prometheus, namespace: monitoring}
spec:
  type: LoadBalancer
  selector: {app: prometheus}
  ports: [{name: http, port: 80, targetPort: 9090}]
---
apiVersion: v1
kind: Namespace
metadata: {name: gateway-conformance-infra}
---
apiVersion: v1
kind: Service
metadata: {name: same-namespace-pods, namespace: gateway-conformance-infra}
spec:
  clusterIP: None
  selector: {gateway.networking.k8s.io/gateway-name: same-namespace}
---
apiVersion: v1
kind: Service
metadata: {name: connection-limit-gateway-pods, namespace: gateway-conformance-infra}
spec:
  clusterIP: None
  selector: {gateway.networking.k8s.io/gateway-name: connection-limit-gateway}
---
apiVersion: v1
kind: Service
metadata: {name: stat-name-gtw-pods, namespace: gateway-conformance-infra}
spec:
  clusterIP: None
  selector: {gateway.networking.k8s.io/gateway-name: stat-name-gtw}
---
apiVersion: v1
kind: Service
metadata: {name: tcp-stat-name-backend-gateway-pods, namespace: gateway-conformance-infra}
spec:
  clusterIP: None
  selector: {gateway.networking.k8s.io/gateway-name: tcp-stat-name-backend-gateway}
