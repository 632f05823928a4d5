# The examples of sigs.k8s.io/gateway-api v1.7.1 and what the specification says of each: `files` are resolved together, each of
# `each` alone. Secrets and Services are in none of them. `expect` is written as in cases/README.md; what it does not name has no
# status (routes whose parents are not there, policies that no route leads to).
each:
  - experimental/http-response-header.yaml
  - experimental/http-route-rule-name.yaml
  - experimental/http-route-timeouts/timeout-example.yaml
  - experimental/v1alpha2/tls-routing/tls-route.yaml
  - experimental/v1alpha3/tls-routing/tls-route.yaml
  - experimental/destination-port-matching-tcp.yaml
  - standard/0-namespaces.yaml
  - standard/backendtlspolicy/backendtlspolicy-ca-certs.yaml
  - standard/backendtlspolicy/backendtlspolicy-system-certs.yaml
  - standard/cross-namespace-routing/0-namespaces.yaml
  - standard/cross-namespace-routing/site-route.yaml
  - standard/cross-namespace-routing/store-route.yaml
  - standard/grpc-filter.yaml
  - standard/grpc-routing/bar-grpcroute.yaml
  - standard/grpc-routing/foo-grpcroute.yaml
  - standard/grpc-routing/reflection-grpcroute.yaml
  - standard/http-cors/httproute-all-fields-set.yaml
  - standard/http-cors/httproute-all-origins-no-creds.yaml
  - standard/http-cors/httproute-credentials-true.yaml
  - standard/http-cors/httproute-origins-with-wildcards-no-creds.yaml
  - standard/http-cors/httproute-specific-origin-no-creds.yaml
  - standard/http-filter.yaml
  - standard/http-redirect-path.yaml
  - standard/http-redirect-rewrite/httproute-redirect-303.yaml
  - standard/http-redirect-rewrite/httproute-redirect-307.yaml
  - standard/http-redirect-rewrite/httproute-redirect-308.yaml
  - standard/http-redirect-rewrite/httproute-redirect-full.yaml
  - standard/http-redirect-rewrite/httproute-redirect-http.yaml
  - standard/http-redirect-rewrite/httproute-redirect-https.yaml
  - standard/http-redirect-rewrite/httproute-redirect-prefix.yaml
  - standard/http-redirect-rewrite/httproute-rewrite-full-path.yaml
  - standard/http-redirect-rewrite/httproute-rewrite-prefix-path.yaml
  - standard/http-redirect-rewrite/httproute-rewrite.yaml
  - standard/http-request-header-add.yaml
  - standard/http-request-header-remove.yaml
  - standard/http-request-header-set.yaml
  - standard/http-request-mirroring/httproute-mirroring.yaml
  - standard/http-rewrite.yaml
  - standard/http-route-attachment/httproute.yaml
  - standard/http-routing/bar-httproute.yaml
  - standard/http-routing/foo-httproute.yaml
  - standard/httproute.yaml
  - standard/multicluster/0-namespaces.yaml
  - standard/multicluster/httproute-gamma.yaml
  - standard/multicluster/httproute-hybrid.yaml
  - standard/multicluster/httproute-location.yaml
  - standard/multicluster/httproute-method.yaml
  - standard/multicluster/httproute-referencegrant.yaml
  - standard/multicluster/httproute-simple.yaml
  - standard/reference-grant.yaml
  - standard/simple-gateway/httproute.yaml
  - standard/simple-http-https/bar-route.yaml
  - standard/simple-http-https/foo-route.yaml
  - standard/simple-http-https/tls-redirect-route.yaml
  - standard/tcp-routing/tcp-route.yaml
  - standard/tls-routing/tls-route-terminate.yaml
  - standard/tls-routing/tls-route.yaml
  - standard/traffic-splitting/grpc-traffic-split-2.yaml
  - standard/traffic-splitting/simple-split.yaml
  - standard/traffic-splitting/traffic-split-1.yaml
  - standard/traffic-splitting/traffic-split-2.yaml
  - standard/traffic-splitting/traffic-split-3.yaml
  - standard/udp-routing/udp-route.yaml
expect: {}
---
each: [experimental/v1alpha2/tls-routing/gateway.yaml, experimental/v1alpha3/tls-routing/gateway.yaml]
expect:
  Gateway/example-gateway:
    Accepted: True/Accepted
    Programmed: True/Programmed
    listeners: {tls: {Accepted: True/Accepted, Programmed: True/Programmed, supportedKinds: [TLSRoute]}}
---
files: [standard/backend-tls.yaml]
expect:
  Gateway/backend-tls:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: False/InvalidClientCertificateRef
    listeners: {foo-http: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}
---
files: [standard/basic-grpc.yaml]
expect:
  GatewayClass/example: {Accepted: True/Accepted}
  Gateway/my-gateway:
    Accepted: True/Accepted
    Programmed: False/Invalid
    ResolvedRefs: False/ListenersNotResolved
    listeners: {https: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef, attachedRoutes: 1}}
  GRPCRoute/grpc-app-1: {parents: [{ref: my-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ my-service1 ~ my-service2}]}
---
files: [standard/basic-http.yaml]
expect:
  GatewayClass/example: {Accepted: True/Accepted, SupportedVersion: True/SupportedVersion}
  Gateway/my-gateway:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: True/ResolvedRefs
    listeners: {http: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs, attachedRoutes: 1}}
  HTTPRoute/http-app-1: {parents: [{ref: my-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ my-service1 ~ my-service2}]}
  model: {rules: {http-app-1: ["500 backend_invalid 1", "500 backend_invalid 1"]}}
---
files: [standard/basic-tcp.yaml]
expect:
  Gateway/my-tcp-gateway:
    Accepted: True/Accepted
    Programmed: True/Programmed
    listeners: {foo: {Accepted: True/Accepted, attachedRoutes: 1}, bar: {Accepted: True/Accepted, attachedRoutes: 1}}
  TCPRoute/tcp-app-1: {parents: [{ref: my-tcp-gateway/foo, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  TCPRoute/tcp-app-2: {parents: [{ref: my-tcp-gateway/bar, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
---
files: [standard/basic-udp.yaml]
expect:
  Gateway/my-udp-gateway:
    Accepted: True/Accepted
    Programmed: True/Programmed
    listeners: {foo: {Accepted: True/Accepted, attachedRoutes: 1}, bar: {Accepted: True/Accepted, attachedRoutes: 1}}
  UDPRoute/udp-app-1: {parents: [{ref: my-udp-gateway/foo, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  UDPRoute/udp-app-2: {parents: [{ref: my-udp-gateway/bar, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
---
files: [standard/cross-namespace-routing/gateway.yaml]
expect:
  Gateway/infra-ns/shared-gateway:
    Accepted: True/Accepted
    Programmed: False/Invalid
    listeners: {https: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef, attachedRoutes: 0}}
---
# Routes of namespaces with the label attach; those of namespaces without objects have no label.
files:
  - standard/cross-namespace-routing/0-namespaces.yaml
  - standard/cross-namespace-routing/gateway.yaml
  - standard/cross-namespace-routing/site-route.yaml
  - standard/cross-namespace-routing/store-route.yaml
expect:
  Gateway/infra-ns/shared-gateway: {listeners: {https: {attachedRoutes: 3}}}
  HTTPRoute/site-ns/home: {parents: [{ref: shared-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  HTTPRoute/site-ns/login: {parents: [{ref: shared-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  HTTPRoute/store-ns/store: {parents: [{ref: shared-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
---
files: [standard/cross-namespace-routing/gateway.yaml, standard/cross-namespace-routing/store-route.yaml]
expect:
  Gateway/infra-ns/shared-gateway: {listeners: {https: {attachedRoutes: 0}}}
  HTTPRoute/store-ns/store: {parents: [{ref: shared-gateway, Accepted: False/NotAllowedByListeners, ResolvedRefs: False/BackendNotFound}]}
---
files: [standard/default-match-http.yaml]
expect:
  GatewayClass/default-match-example: {Accepted: True/Accepted}
  Gateway/default-match-gw: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {http: {attachedRoutes: 1}}}
  HTTPRoute/default-match-route: {parents: [{ref: default-match-gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ my-service-2 ~ CustomBackend}]}
  model: {matches: {default-match-route: [["PathPrefix / header:magic=default-match"], [Exact /example/exact]]}}
---
# The ConfigMaps with CA certificates are missing, so no client is accepted.
files: [standard/frontend-cert-validation.yaml]
expect:
  Gateway/client-validation-basic:
    Accepted: False/ListenersNotValid
    Programmed: False/Invalid
    listeners:
      foo-https: {Accepted: False/NoValidCACertificate, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}
      bar-https: {Accepted: False/NoValidCACertificate, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}
  model: {ports: {}}
---
files: [standard/gateway-addresses.yaml]
expect:
  Gateway/gateway-addresses: {Accepted: False/UnsupportedAddress ~ Hostname, Programmed: False/Invalid, addresses: []}
---
files: [standard/grpc-routing/gateway.yaml]
expect:
  Gateway/example-gateway:
    Accepted: True/Accepted
    Programmed: False/Invalid
    listeners: {grpc: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef}}
  GRPCRoute/example-route: {parents: [{ref: example-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
---
files: [standard/http-redirect-rewrite/gateway-redirect-http-https.yaml]
expect:
  Gateway/redirect-gateway:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: False/ListenersNotResolved
    listeners:
      http: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}
      https: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}
---
files:
  - standard/http-redirect-rewrite/gateway-redirect-http-https.yaml
  - standard/http-redirect-rewrite/httproute-redirect-http.yaml
  - standard/http-redirect-rewrite/httproute-redirect-https.yaml
  - standard/http-redirect-rewrite/httproute-redirect-303.yaml
  - standard/http-redirect-rewrite/httproute-redirect-307.yaml
  - standard/http-redirect-rewrite/httproute-redirect-308.yaml
expect:
  Gateway/redirect-gateway: {listeners: {http: {attachedRoutes: 4}, https: {attachedRoutes: 4}}}
  HTTPRoute/http-filter-redirect: {parents: [{ref: redirect-gateway/http, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/https-route: {parents: [{ref: redirect-gateway/https, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  HTTPRoute/post-redirect-get: {parents: [{ref: redirect-gateway, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/method-preserving-redirect: {parents: [{ref: redirect-gateway, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/permanent-method-preserving-redirect: {parents: [{ref: redirect-gateway, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model:
    rules:
      http-filter-redirect: [redirect 301 https]
      https-route: ["500 backend_invalid 1"]
      post-redirect-get: [redirect 303 path /thank-you]
      method-preserving-redirect: [redirect 307 path /api/v2]
      permanent-method-preserving-redirect: [redirect 308 path /new-api]
---
files: [standard/http-redirect.yaml]
expect:
  GatewayClass/filter-lb: {Accepted: True/Accepted}
  Gateway/gateway-api-example-ns1/my-filter-gateway:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: False/ListenersNotResolved
    listeners:
      http: {Accepted: True/Accepted, Programmed: True/Programmed, attachedRoutes: 1}
      https: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef, attachedRoutes: 1}
  HTTPRoute/gateway-api-example-ns1/http-filter-1: {parents: [{ref: my-filter-gateway/http, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/gateway-api-example-ns1/http-filter-2: {parents: [{ref: my-filter-gateway/https, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  model: {rules: {http-filter-1: [redirect 302 https], http-filter-2: ["500 backend_invalid 1"]}}
---
# A rewrite without backends has nowhere to go.
files: [standard/http-redirect.yaml, standard/http-rewrite.yaml]
expect:
  GatewayClass/filter-lb: {Accepted: True/Accepted}
  Gateway/gateway-api-example-ns1/my-filter-gateway: {listeners: {http: {attachedRoutes: 1}, https: {attachedRoutes: 1}}}
  HTTPRoute/gateway-api-example-ns1/http-filter-1: {parents: [{ref: my-filter-gateway/http, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/gateway-api-example-ns1/http-filter-2: {parents: [{ref: my-filter-gateway/https, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  model: {rules: {http-filter-1: [500 no_backends], http-filter-2: ["500 backend_invalid 1"]}}
---
files: [standard/http-route-attachment/gateway-namespaces.yaml]
expect:
  Gateway/gateway-api-example-ns1/prod-gateway: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {prod-web: {supportedKinds: [HTTPRoute], attachedRoutes: 0}}}
---
files: [standard/http-route-attachment/gateway-strict.yaml]
expect:
  Gateway/gateway-api-example-ns1/foo-gateway: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {prod-web: {supportedKinds: [HTTPRoute], attachedRoutes: 0}}}
---
# The namespace's name is its label, though no file defines the namespace.
files: [standard/http-route-attachment/gateway-strict.yaml, standard/http-route-attachment/httproute.yaml]
expect:
  Gateway/gateway-api-example-ns1/foo-gateway: {listeners: {prod-web: {attachedRoutes: 1}}}
  HTTPRoute/gateway-api-example-ns2/my-route: {parents: [{ref: foo-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
---
files: [standard/http-routing/gateway.yaml]
expect:
  Gateway/example-gateway: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {http: {attachedRoutes: 1}}}
  HTTPRoute/example-route: {parents: [{ref: example-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
---
files: [standard/http-routing/gateway.yaml, standard/http-routing/foo-httproute.yaml, standard/http-routing/bar-httproute.yaml]
expect:
  Gateway/example-gateway: {listeners: {http: {attachedRoutes: 3}}}
  HTTPRoute/example-route: {parents: [{ref: example-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  HTTPRoute/foo-route: {parents: [{ref: example-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  HTTPRoute/bar-route: {parents: [{ref: example-gateway, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
---
# ListenerSets whose only listener has no certificate are not accepted, and not counted.
files: [standard/listenerset/listenerset.yaml]
expect:
  Gateway/parent-gateway: {Accepted: True/Accepted, Programmed: True/Programmed, attachedListenerSets: 0, listenerNames: [foo]}
  ListenerSet/team-1-ns/first-workload-listeners:
    Accepted: False/ListenersNotValid
    Programmed: False/ListenersNotValid
    listeners: {first: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}}
  ListenerSet/team-2-ns/second-workload-listeners:
    Accepted: False/ListenersNotValid
    Programmed: False/ListenersNotValid
    listeners: {second: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}}
---
files: [standard/simple-gateway/gateway.yaml]
expect:
  Gateway/prod-web: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {prod-web-gw: {attachedRoutes: 0}}}
---
files: [standard/simple-gateway/gateway.yaml, standard/simple-gateway/httproute.yaml]
expect:
  Gateway/prod-web: {listeners: {prod-web-gw: {attachedRoutes: 1}}}
  HTTPRoute/foo: {parents: [{ref: prod-web, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
---
files: [standard/simple-http-https/gateway.yaml]
expect:
  Gateway/example-gateway:
    Accepted: True/Accepted
    Programmed: True/Programmed
    listeners:
      http: {Accepted: True/Accepted, Programmed: True/Programmed}
      https: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}
---
files:
  - standard/simple-http-https/gateway.yaml
  - standard/simple-http-https/foo-route.yaml
  - standard/simple-http-https/bar-route.yaml
  - standard/simple-http-https/tls-redirect-route.yaml
expect:
  Gateway/example-gateway: {listeners: {http: {attachedRoutes: 1}, https: {attachedRoutes: 2}}}
  HTTPRoute/foo: {parents: [{ref: example-gateway/https, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  HTTPRoute/bar: {parents: [{ref: example-gateway/https, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  HTTPRoute/tls-redirect: {parents: [{ref: example-gateway/http, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
---
files: [standard/tcp-routing/gateway.yaml]
expect:
  Gateway/my-tcp-gateway: {Accepted: True/Accepted, listeners: {foo: {Accepted: True/Accepted, attachedRoutes: 0}}}
---
files: [standard/tls-basic.yaml]
expect:
  Gateway/tls-basic:
    Accepted: True/Accepted
    Programmed: False/Invalid
    listeners:
      foo-https: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef}
      bar-https: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef}
---
# Permitted by the grant, but missing.
files: [standard/tls-cert-cross-namespace.yaml]
expect:
  Gateway/gateway-api-example-ns1/cross-namespace-tls-gateway:
    Accepted: True/Accepted
    Programmed: False/Invalid
    listeners: {https: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef}}
---
files: [standard/tls-routing/gateway.yaml]
expect:
  Gateway/example-gateway:
    Accepted: True/Accepted
    Programmed: True/Programmed
    listeners: {tls: {Accepted: True/Accepted}, tls-terminate: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef}}
---
files: [standard/udp-routing/gateway.yaml]
expect:
  Gateway/my-udp-gateway: {Accepted: True/Accepted, listeners: {foo: {Accepted: True/Accepted, attachedRoutes: 0}}}
---
files: [standard/wildcard-tls-gateway.yaml]
expect:
  Gateway/wildcard-tls-gateway:
    Accepted: True/Accepted
    Programmed: False/Invalid
    listeners:
      foo-https: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef, OverlappingTLSConfig: True/OverlappingHostnames}
      wildcard-https: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef, OverlappingTLSConfig: True/OverlappingHostnames}
