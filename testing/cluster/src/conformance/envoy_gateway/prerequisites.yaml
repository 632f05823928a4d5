apiVersion: v1
kind: Namespace
metadata: {name: envoy-gateway-system}
---
# Small pods that shut down quickly.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: default, namespace: envoy-gateway-system}
spec:
  concurrency: 1
  shutdown: {drainTimeout: 1s, minDrainDuration: 0s}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: merged, namespace: envoy-gateway-system}
spec:
  concurrency: 1
  shutdown: {drainTimeout: 1s, minDrainDuration: 0s}
  mergeGateways: true
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: envoy-gateway}
spec:
  controllerName: $CONTROLLER_NAME
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: envoy-gateway-system, name: default}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: internet}
spec:
  controllerName: $CONTROLLER_NAME
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: envoy-gateway-system, name: default}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: private}
spec:
  controllerName: $CONTROLLER_NAME
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: envoy-gateway-system, name: default}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: merge-gateways}
spec:
  controllerName: $CONTROLLER_NAME
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: envoy-gateway-system, name: merged}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis, namespace: envoy-gateway-system}
spec:
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      containers:
      - name: redis
        image: redis
        args: [--protected-mode, "no", --save, ""]
        readinessProbe:
          tcpSocket: {port: 6379}
          periodSeconds: 1
---
apiVersion: v1
kind: Service
metadata: {name: redis, namespace: envoy-gateway-system}
spec:
  clusterIP: None
  selector: {app: redis}
  ports: [{port: 6379}]
---
# The external processor must be scheduled beside a pod with the labels of Envoy Gateway's own proxies.
apiVersion: apps/v1
kind: Deployment
metadata: {name: affinity-target, namespace: kube-system}
spec:
  selector:
    matchLabels: {gateway.envoyproxy.io/owning-gateway-name: same-namespace}
  template:
    metadata:
      labels: {gateway.envoyproxy.io/owning-gateway-name: same-namespace, app.kubernetes.io/component: proxy}
    spec:
      containers: [{name: pause, image: "pause:1"}]
