kind: XBackendTrafficPolicy
apiVersion: gateway.networking.x-k8s.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  retryConstraint:
    budget: {interval: 10s, percent: 20}
    minRetryRate: {count: 1, interval: 5s}
  sessionPersistence:
    absoluteTimeout: 5s
    cookie: {lifetimeType: Session, name: a, path: /}
    type: Cookie
  targetRefs: [{group: a, kind: a, name: a}]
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
kind: XBackendTrafficPolicy
apiVersion: gateway.networking.x-k8s.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  retryConstraint:
    budget: {interval: 10s, percent: 20}
    minRetryRate: {count: 1, interval: 5s}
  sessionPersistence: {absoluteTimeout: 5s, header: {name: a}, type: Header}
  targetRefs: [{group: a, kind: a, name: a}]
