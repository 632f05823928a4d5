# An object of every kind, as small as the API allows.
{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: stored}, spec: {controllerName: example.com/controller}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: default, name: stored}
spec: {gatewayClassName: stored, listeners: [{name: http, port: 80, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {namespace: default, name: stored}
spec: {parentRef: {name: stored}, listeners: [{name: http, port: 80, protocol: HTTP}]}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {namespace: default, name: stored}, spec: {}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: GRPCRoute, metadata: {namespace: default, name: stored}, spec: {}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {namespace: default, name: stored}
spec: {hostnames: [stored.example], rules: [{backendRefs: [{name: stored, port: 443}]}]}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: TCPRoute, metadata: {namespace: default, name: stored}, spec: {rules: [{backendRefs: [{name: stored, port: 80}]}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: UDPRoute, metadata: {namespace: default, name: stored}, spec: {rules: [{backendRefs: [{name: stored, port: 53}]}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: default, name: stored}
spec:
  targetRefs: [{group: '', kind: Service, name: stored}]
  validation: {hostname: stored.example, wellKnownCACertificates: System}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {namespace: default, name: stored}
spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: other}], to: [{group: '', kind: Service}]}
---
{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: Backend, metadata: {namespace: default, name: stored}, spec: {endpoints: [{ip: {address: 192.0.2.1, port: 80}}]}}
---
{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: EnvoyProxy, metadata: {namespace: default, name: stored}, spec: {}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {namespace: default, name: stored}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {namespace: default, name: stored}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: HTTPRouteFilter
metadata: {namespace: default, name: stored}
spec: {}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XBackend
metadata: {namespace: default, name: stored}
spec:
  type: ExternalHostname
  externalHostname: {hostname: a.test}
  port: {number: 1}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XBackendTrafficPolicy
metadata: {namespace: default, name: stored}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XTelemetryPolicy
metadata: {namespace: default, name: stored}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  tracing: {}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {namespace: default, name: stored}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyExtensionPolicy
metadata: {namespace: default, name: stored}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyPatchPolicy
metadata: {namespace: default, name: stored}
spec:
  targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: a}
  type: JSONPatch
---
apiVersion: inference.networking.k8s.io/v1
kind: InferencePool
metadata: {namespace: default, name: stored}
spec:
  selector: {matchLabels: {app: a}}
  targetPorts: [{number: 8000}]
  endpointPickerRef: {name: a, port: {number: 9002}}
