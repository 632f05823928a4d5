# An object of every kind that the controller reads. Each refers to others, so that those are read too. No Gateway serves them.
{apiVersion: v1, kind: Namespace, metadata: {name: NAME}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: NAME}, spec: {controllerName: example.com/foreign}}
---
{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: NAME}, spec: {controller: example.com/foreign}}
---
{apiVersion: certificates.k8s.io/v1, kind: ClusterTrustBundle, metadata: {name: NAME}, spec: {trustBundle: CERTIFICATE}}
---
{apiVersion: v1, kind: Secret, metadata: {name: NAME}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: NAME}}
---
{apiVersion: v1, kind: Service, metadata: {name: NAME}, spec: {ports: [{port: 80}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: NAME}, addressType: IPv4, endpoints: []}
---
{apiVersion: v1, kind: Pod, metadata: {name: NAME}, spec: {schedulerName: none, containers: [{name: none, image: none}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: NAME}
spec: {ingressClassName: NAME, defaultBackend: {service: {name: NAME, port: {number: 80}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: NAME}
spec: {gatewayClassName: NAME, listeners: [{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: NAME}]}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: NAME}
spec: {parentRef: {name: NAME}, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: NAME}
spec: {parentRefs: [{name: NAME}], rules: [{backendRefs: [{name: NAME, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: NAME}
spec: {parentRefs: [{name: NAME}], rules: [{backendRefs: [{name: NAME, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: NAME}
spec: {parentRefs: [{name: NAME}], hostnames: [tls.example], rules: [{backendRefs: [{name: NAME, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: NAME}
spec: {parentRefs: [{name: NAME}], rules: [{backendRefs: [{name: NAME, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata: {name: NAME}
spec: {parentRefs: [{name: NAME}], rules: [{backendRefs: [{name: NAME, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {name: NAME}
spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: NAME}], to: [{group: '', kind: Service}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: NAME}
spec:
  targetRefs: [{group: '', kind: Service, name: NAME}]
  validation: {hostname: echo.example, caCertificateRefs: [{group: '', kind: ConfigMap, name: NAME}]}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XBackend
metadata: {name: NAME}
spec: {type: EndpointSelector, endpointSelector: {matchLabels: {app: none}}, port: {number: 80}}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XBackendTrafficPolicy
metadata: {name: NAME}
spec: {targetRefs: [{group: '', kind: Service, name: NAME}], retryConstraint: {}}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XTelemetryPolicy
metadata: {name: NAME}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: NAME}]
  tracing: {mode: Enabled, provider: {backendRef: {name: NAME, port: 80}}}
---
apiVersion: inference.networking.k8s.io/v1
kind: InferencePool
metadata: {name: NAME}
spec: {selector: {matchLabels: {app: none}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: NAME, port: {number: 80}}}
---
{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: Backend, metadata: {name: NAME}, spec: {type: DynamicResolver}}
---
{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: HTTPRouteFilter, metadata: {name: NAME}, spec: {}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: NAME}
spec: {provider: {type: Kubernetes, kubernetes: {envoyService: {patch: {value: DEEP}}}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: NAME}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: NAME}], authorization: {defaultAction: Deny}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {name: NAME}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: NAME}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: NAME}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: NAME}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyExtensionPolicy
metadata: {name: NAME}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: NAME}]
  wasm: [{code: {type: HTTP, http: {url: 'http://127.0.0.1:1/none.wasm'}}, config: DEEP}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyPatchPolicy
metadata: {name: NAME}
spec:
  type: JSONPatch
  targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: NAME}
  jsonPatches: [{type: type.googleapis.com/envoy.config.listener.v3.Listener, name: none, operation: {op: add, path: /a, value: DEEP}}]
