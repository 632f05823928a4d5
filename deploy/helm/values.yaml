# "fleet" gives each Gateway its own proxy pods, in its namespace. "embedded" serves from the controller, on the host
# network.
dataPlane: fleet

# The release's objects are named after the release, or RELEASE-nameOverride, or fullnameOverride. Set them at installation only.
nameOverride: ""
fullnameOverride: ""
# Labels for all objects of the chart, and for the controller's and the mesh's pods.
commonLabels: {}

image:
  # A release's chart names that release's image. From a clone, build one and name it here.
  repository: portcullis
  # Defaults to the chart's appVersion.
  tag: ""
  # Pins the image, as sha256:HEX.
  digest: ""
  # Defaults to Kubernetes' default.
  pullPolicy: ""
# For the controller's and the mesh's pods. Fleets have fleet.imagePullSecrets.
imagePullSecrets: []

# Controller replicas, with leader election. Embedded mode always has one, because it binds host ports.
replicas: 2

# Sets no user or group IDs on the controller's and the fleets' pods, for platforms that assign them, such as OpenShift.
platformUIDs: false

# A controllerName for this release alone, such as example.com/internal, so that it can run beside other releases. Its
# GatewayClass and IngressClass have it, and classes with the built-in names are not served. Set it at installation.
ownControllerName: ""

# Also serves existing GatewayClasses with this controllerName, such as gateway.envoyproxy.io/gatewayclass-controller.
# Stop the controller that served them first.
controllerName: ""

# The only namespaces to watch, besides the release's own. They must exist. The controller gets Roles in them, and a
# ClusterRole only for kinds without a namespace. Defaults to all.
watchNamespaces: []
# Watches only the namespaces whose labels match, such as gateway=internal, besides the release's own and watchNamespaces.
# RBAC cannot select by label, so the controller keeps its permissions in all namespaces.
watchNamespaceSelector: ""

# Lets the controller read InferencePools and list Pods. Without that, requests to pools get a 500 response.
inferencePools: true

# Allows an upgrade that stops existing Gateways or replaces their fleets. Set it for that upgrade only.
allowDisruptiveUpgrade: false

# The GatewayClass to create. Helm never deletes it.
gatewayClass:
  create: true
  # Defaults to portcullis-envoy for fleets of Envoys, and otherwise to portcullis. With ownControllerName, to NAMESPACE-NAME.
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
  # A TLS Secret in the release's namespace, for the hosts without a certificate. By default the controller creates a self-signed one.
  defaultCertificate: ""
  # As in a Gateway's spec.
  gateway:
    addresses: []
    infrastructure: {}
    # Listeners besides "http" and "https".
    extraListeners: []

fleet:
  # "envoy", or "native" for Portcullis's own proxy.
  engine: envoy
  # Defaults to the version that Portcullis is tested with. An EnvoyProxy can override it.
  envoyImage: ""
  # The port on which proxies get their configuration.
  xdsPort: 18000
  # Where proxies reach the controllers, as HOST:PORT. Defaults to the release's Service.
  xdsAddress: ""

  # The values below are defaults for every fleet. An EnvoyProxy overrides them field by field.

  # "Deployment" or "DaemonSet".
  kind: Deployment
  # Pods for each Gateway. If unset, a fleet starts with one, and can be scaled by hand.
  replicas: null
  # The Deployment's strategy, or the DaemonSet's updateStrategy.
  strategy: {}
  # How long a new pod must be ready before a rollout removes an old one, so that a load balancer can start to use it.
  minReadySeconds: 0
  # A terminating pod accepts connections for at least this long, while a load balancer still sends them. Defaults to 10s, or to a shorter drainTimeout.
  minDrainDuration: ""
  # It then drains until its connections have ended, or until this much time has passed in all. Defaults to 60s.
  drainTimeout: ""
  # A HorizontalPodAutoscaler, which takes the place of replicas.
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    # Defaults to 80 % of the requested CPU.
    metrics: []
    behavior: {}
  podDisruptionBudget:
    create: false
    # At most one of the two, as a number or a percentage. Defaults to maxUnavailable: 1.
    minAvailable: null
    maxUnavailable: null
  # Binds the listeners' ports on the nodes. A node can then run only one fleet.
  hostNetwork: false
  service:
    # "LoadBalancer", "NodePort" or "ClusterIP".
    type: LoadBalancer
    annotations: {}
    labels: {}
    # "Local" preserves client addresses. "Cluster" also uses the nodes without a pod of the fleet.
    externalTrafficPolicy: Local
    # The CIDRs of the clients that the load balancer admits. Defaults to all.
    loadBalancerSourceRanges: []
    loadBalancerClass: ""
  # These Secrets, and those of extraVolumes and extraEnv, must exist in the namespace of each Gateway.
  imagePullSecrets: []
  # Defaults to requests of 100m, and of 128Mi or for Envoy 512Mi.
  resources: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # By default replicas prefer different nodes and zones.
  topologySpreadConstraints: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  # Merged over the defaults for the pod, and for the proxy's container.
  podSecurityContext: {}
  securityContext: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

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
  # Where SELinux is enforcing, the agent needs a privileged type, such as {type: spc_t}.
  seLinuxOptions: {}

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

# The alerts, as a PrometheusRule of the Prometheus Operator. Its CRDs must be installed.
prometheusRule:
  create: false
  # The labels that your Prometheus selects rules by.
  labels: {}

# The Grafana dashboard, in a ConfigMap for Grafana's sidecar.
grafanaDashboard:
  create: false
  # Defaults to the release's namespace.
  namespace: ""
  # The labels that the sidecar selects by. Defaults to {grafana_dashboard: "1"}.
  labels: {}
  annotations: {}

# Restricts connections to the controller's and the mesh's pods. Fleets only. The xDS port, which has mTLS, stays open.
networkPolicy:
  create: false
  # The peers that may reach the admin ports, such as Prometheus. Defaults to the pods of the release's namespace.
  metricsFrom: []
  # Likewise for rateLimit.xdsPort.
  rateLimitFrom: []

# Additional arguments for `portcullis controller`.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

serviceAccount:
  annotations: {}

podAnnotations: {}
podLabels: {}
# Of the controller. Defaults to requests of 100m and 128Mi. Any value replaces both, and {requests: {}} sets none.
resources: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
# An existing PriorityClass for the controller's pods. Fleets have fleet.priorityClassName.
priorityClassName: ""

# Keeps a controller running while nodes are drained. Fleets only.
podDisruptionBudget:
  create: false
  # At most one of the two, as a number or a percentage. Defaults to maxUnavailable: 1.
  minAvailable: null
  maxUnavailable: null
