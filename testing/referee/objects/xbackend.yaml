kind: XBackend
apiVersion: gateway.networking.x-k8s.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  type: EndpointSelector
  endpointSelector: {matchLabels: {app: a}}
  port: {number: 1}
  protocol: HTTP
  sessionPersistence:
    absoluteTimeout: 5s
    cookie: {lifetimeType: Session, name: a, path: /}
    type: Cookie
  tls:
    clientCertificateRef: {group: a, kind: Secret, name: a, namespace: a}
    mode: ClientAndServer
    validation:
      caCertificateRefs: [{group: a, kind: a, name: a}]
      hostname: a.test
      subjectAltNames: [{type: Hostname, hostname: a.test}, {type: URI, uri: 'spiffe://a.test/b'}]
status:
  ancestors:
  - ancestorRef:
      group: gateway.networking.k8s.io
      kind: Gateway
      name: gw
      namespace: infra
      sectionName: web
      port: 443
    controllerName: example.com/controller
    conditions:
    - type: Accepted
      status: 'True'
      reason: Accepted
      message: fine
      observedGeneration: 1
      lastTransitionTime: '2026-01-01T00:00:00Z'
---
kind: XBackend
apiVersion: gateway.networking.x-k8s.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  type: EndpointSelector
  endpointSelector: {matchLabels: {app: a}}
  port: {number: 1}
  sessionPersistence: {absoluteTimeout: 5s, header: {name: a}, type: Header}
---
kind: XBackend
apiVersion: gateway.networking.x-k8s.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  type: ExternalHostname
  externalHostname: {hostname: a.test}
  port: {number: 1}
  tls:
    mode: ServerOnly
    validation:
      hostname: a.test
      subjectAltNames: [{type: Hostname, hostname: a.test}, {type: URI, uri: 'spiffe://a.test/b'}]
      wellKnownCACertificates: System
