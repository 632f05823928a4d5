# "fleet" gives each Gateway its own proxy pods, in its namespace. "embedded" serves from the controller, on the host
# network.
dataPlane: fleet

image:
  # No image is published: build one with deploy/image/Containerfile, and push it to your registry.
  repository: portcullis
  # Defaults to the chart's appVersion.
  tag: ""
  # Defaults to Kubernetes' default.
  pullPolicy: ""
imagePullSecrets: []

# Controller replicas, with leader election. Embedded mode always has one, because it binds host ports.
replicas: 2

# Sets no user or group IDs on the controller's and the fleets' pods, for platforms that assign them, such as OpenShift.
platformUIDs: false

# Also serves existing GatewayClasses with this controllerName, such as gateway.envoyproxy.io/gatewayclass-controller.
# Stop the controller that served them first.
controllerName: ""

# Allows an upgrade that stops existing Gateways or replaces their fleets. Set it for that upgrade only.
allowDisruptiveUpgrade: false

# The GatewayClass to create. Helm never deletes it.
gatewayClass:
  create: true
  # Defaults to portcullis-envoy for fleets of Envoys, and otherwise to portcullis.
  name: ""
  # Default parameters for its Gateways: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: ..., name: ...}
  parametersRef: {}

# An IngressClass, with a Gateway on ports 80 and 443 that serves its Ingresses from all namespaces. Helm never deletes the Gateway.
ingress:
  create: false
  # Defaults to portcullis, or for another release to NAMESPACE-NAME.
  className: ""
  # Also serves the Ingresses that name no class.
  isDefault: false
  # The keys of ingress-nginx's ConfigMap, as in its chart's controller.config.
  config: {}
  # More annotations of the class, such as {portcullis.dev/default-backend: NAMESPACE/NAME}.
  annotations: {}
  # A TLS Secret in the release's namespace, for the hosts without a certificate. Defaults to a self-signed one.
  defaultCertificate: ""

fleet:
  # "envoy", or "native" for Portcullis's own proxy.
  engine: envoy
  # Defaults to the version that Portcullis is tested with. An EnvoyProxy can override it.
  envoyImage: ""
  # The port on which proxies get their configuration.
  xdsPort: 18000
  # Where proxies reach the controllers, as HOST:PORT. Defaults to the release's Service.
  xdsAddress: ""

# Routes whose parent is a Service, for the pods of namespaces with the label portcullis.dev/mesh=enabled. Experimental.
mesh:
  # Adds a DaemonSet with a proxy and a privileged agent. Needs dataPlane=fleet and fleet.engine=native.
  enabled: false
  # Additional arguments for the DaemonSet's `portcullis proxy`.
  extraArgs: []
  # Of the proxy.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  agentResources:
    requests: {cpu: 10m, memory: 32Mi}
  # Calls from a node without the DaemonSet are not routed.
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

embedded:
  # CIDRs from which each Gateway gets its own address, such as [192.0.2.0/28]. Defaults to the node's addresses.
  addressPool: []

# Applies EnvoyPatchPolicies to Envoy fleets. Whoever can write such a policy controls the Envoys, and can read their keys.
enableEnvoyPatchPolicy: false

# Treats the Lua scripts and Wasm modules of policies as invalid. Set it if teams that do not trust each other share a Gateway.
disableLuaAndWasm: false

# Global rate limits, which are counted by an instance of Envoy's rate limit service that you run.
rateLimit:
  # Its gRPC address, as HOST:PORT. Without one, policies with a global rate limit are invalid.
  service: ""
  # How long a request waits for it. Defaults to 20ms.
  timeout: ""
  # Responds with 500 when it fails, instead of letting the request pass.
  failClosed: false
  # The port on which it gets its configuration from the controllers, in plaintext: on the release's xDS Service for
  # fleets, and on all addresses of the node in embedded mode. 0 opens no port.
  xdsPort: 0

# Who may use the dashboard and the tap, which have no authentication. By default only `kubectl port-forward` can.
admin:
  # CIDRs of further clients, such as [10.0.0.0/8]. In embedded mode, also pass --admin in extraArgs: it is on loopback.
  allowFrom: []
  # Names that clients may use in the URL, besides localhost and IP addresses.
  allowHosts: []

# PodMonitors of the Prometheus Operator, for the controllers, the fleets and the mesh. Its CRDs must be installed.
podMonitor:
  # In embedded mode this opens the admin port 9975, which has no authentication, on all addresses of the node.
  create: false
  # The labels that your Prometheus selects PodMonitors by, such as {release: kube-prometheus-stack}.
  labels: {}
  # Defaults to Prometheus' own scrape interval.
  interval: ""

# Additional arguments for `portcullis controller`.
extraArgs: []
extraEnv: []

serviceAccount:
  annotations: {}

podAnnotations: {}
podLabels: {}
resources: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""

# Keeps a controller running while nodes are drained. Fleets only.
podDisruptionBudget:
  create: false
