kind: XTelemetryPolicy
apiVersion: gateway.networking.x-k8s.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: a, kind: a, name: a}]
  tracing:
    attributes:
    - {name: a, sourceType: Header, headerName: a}
    - {name: b, sourceType: Literal, literalValue: a}
    - {name: c, sourceType: Attribute, attributeKey: a}
    mode: Enabled
    parentBasedSampling: {mode: Enabled, samplingRate: {denominator: 100, numerator: 1}}
    provider:
      backendRef: {group: a, kind: Service, name: a, namespace: a, port: 1}
      headers: [{name: a, value: a}]
    samplingRate: {denominator: 100, numerator: 1}
    serviceName: a
    spanName: a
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
