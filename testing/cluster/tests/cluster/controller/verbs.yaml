# Objects of every kind. Each comes before the objects that it refers to.
{apiVersion: v1, kind: Namespace, metadata: {name: NAMESPACE}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: NAMESPACE, name: http}
spec:
  parentRefs: [{name: web}]
  rules:
    - backendRefs: [{name: echo, port: 80}]
    - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: outside}, {name: echo, namespace: site, port: 80}]
      matches: [{path: {value: /outside}}]
    - matches: [{path: {value: /external}}]
      filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: absent}}]
      backendRefs:
        - {group: gateway.envoyproxy.io, kind: Backend, name: external}
        - {group: gateway.networking.x-k8s.io, kind: XBackend, name: external}
        - {group: gateway.networking.x-k8s.io, kind: XBackend, name: absent}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {namespace: NAMESPACE, name: external}
spec: {endpoints: [{ip: {address: 192.0.2.1, port: 80}}]}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XBackend
metadata: {namespace: NAMESPACE, name: external}
spec: {type: EndpointSelector, endpointSelector: {matchLabels: {app: echo}}, port: {number: 80}}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XBackendTrafficPolicy
metadata: {namespace: NAMESPACE, name: budget}
spec: {targetRefs: [{group: '', kind: Service, name: echo}], retryConstraint: {}}
---
apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XTelemetryPolicy
metadata: {namespace: NAMESPACE, name: traces}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]
  tracing: {mode: Enabled, provider: {backendRef: {name: echo, port: 80}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {namespace: NAMESPACE, name: served, annotations: {nginx.ingress.kubernetes.io/limit-rate: "1"}}
spec: {ingressClassName: NAMESPACE, defaultBackend: {service: {name: echo, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {namespace: NAMESPACE, name: unserved}
spec: {ingressClassName: absent, defaultBackend: {service: {name: echo, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: NAMESPACE}
spec:
  controller: portcullis.dev/ingress-controller
  parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: web, namespace: NAMESPACE, scope: Namespace}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {namespace: NAMESPACE, name: grpc}
spec: {parentRefs: [{name: web}], rules: [{backendRefs: [{name: echo, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {namespace: NAMESPACE, name: tls}
spec: {parentRefs: [{name: web}], hostnames: [tls.example], rules: [{backendRefs: [{name: echo, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {namespace: NAMESPACE, name: tcp}
spec: {parentRefs: [{name: web}], rules: [{backendRefs: [{name: echo, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata: {namespace: NAMESPACE, name: udp}
spec: {parentRefs: [{name: web}], rules: [{backendRefs: [{name: echo, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: NAMESPACE, name: to-echo}
spec:
  targetRefs: [{group: '', kind: Service, name: echo}]
  validation:
    hostname: echo.example
    caCertificateRefs:
      - {group: '', kind: ConfigMap, name: authorities}
      - {group: certificates.k8s.io, kind: ClusterTrustBundle, name: authorities}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {namespace: NAMESPACE, name: more}
spec: {parentRef: {name: web}, listeners: [{name: http, protocol: HTTP, port: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: NAMESPACE, name: web}
spec:
  gatewayClassName: portcullis
  allowedListeners: {namespaces: {from: Same}}
  listeners:
    - {name: http, protocol: HTTP, port: 80}
    - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: certificate}]}}
    - {name: tls, protocol: TLS, port: 444, tls: {mode: Passthrough}}
    - {name: tcp, protocol: TCP, port: 9000}
    - {name: udp, protocol: UDP, port: 9000}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: NAMESPACE, name: of-nobody}
spec: {gatewayClassName: of-nobody, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: NAMESPACE}
spec:
  controllerName: portcullis.dev/gateway-controller
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: settings, namespace: NAMESPACE}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: NAMESPACE-wanting}
spec:
  controllerName: portcullis.dev/gateway-controller
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: absent, namespace: NAMESPACE}
---
{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: EnvoyProxy, metadata: {namespace: NAMESPACE, name: settings}, spec: {}}
---
{apiVersion: v1, kind: Service, metadata: {namespace: NAMESPACE, name: echo}, spec: {ports: [{port: 80}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {namespace: NAMESPACE, name: policy}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]
  extAuth: {http: {backendRefs: [{name: echo, port: 80}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {namespace: NAMESPACE, name: policy}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {namespace: NAMESPACE, name: policy}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyExtensionPolicy
metadata: {namespace: NAMESPACE, name: policy}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]
  extProc: [{backendRefs: [{name: echo, port: 80}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyPatchPolicy
metadata: {namespace: NAMESPACE, name: policy}
spec: {type: JSONPatch, targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: web}}
