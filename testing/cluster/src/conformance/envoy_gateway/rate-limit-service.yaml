apiVersion: apps/v1
kind: Deployment
metadata: {name: ratelimit, namespace: envoy-gateway-system}
spec:
  selector:
    matchLabels: {app: ratelimit}
  template:
    metadata:
      # A test finds the pod by the second label, and reads its metrics on port 19001.
      labels: {app: ratelimit, app.kubernetes.io/name: envoy-ratelimit}
    spec:
      containers:
      - name: ratelimit
        image: envoyproxy/ratelimit
        env:
        - {name: REDIS_SOCKET_TYPE, value: tcp}
        - {name: REDIS_URL, value: "redis.envoy-gateway-system.svc.cluster.local:6379"}
        - {name: USE_STATSD, value: "false"}
        - {name: USE_PROMETHEUS, value: "true"}
        - {name: PROMETHEUS_ADDR, value: ":19001"}
        - {name: STATS_FLUSH_INTERVAL, value: 1s}
        - {name: CONFIG_TYPE, value: GRPC_XDS_SOTW}
        - {name: CONFIG_GRPC_XDS_SERVER_URL, value: "$XDS_ADDRESS"}
        - {name: FORCE_START_WITHOUT_INITIAL_CONFIG, value: "true"}
        readinessProbe:
          httpGet: {path: /healthcheck, port: 8080}
          periodSeconds: 1
---
apiVersion: v1
kind: Service
metadata: {name: ratelimit, namespace: envoy-gateway-system}
spec:
  selector: {app: ratelimit}
  ports: [{name: grpc, port: 8081}, {name: metrics, port: 19001}]
