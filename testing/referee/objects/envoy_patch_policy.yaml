kind: EnvoyPatchPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: a}
  type: JSONPatch
  priority: 1
  jsonPatches:
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: default/a/http
    operation: {op: add, path: /a, jsonPath: $.a, from: /b, value: {a: b}}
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
