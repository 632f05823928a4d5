kind: InferencePool
apiVersion: inference.networking.k8s.io/v1
metadata: {name: rich, namespace: default}
spec:
  selector: {matchLabels: {app: a}}
  targetPorts: [{number: 8000}]
  appProtocol: http
  endpointPickerRef: {group: a, kind: Service, name: a, port: {number: 9002}, failureMode: FailOpen}
status:
  parents:
  - parentRef: {group: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: infra}
    controllerName: example.com/controller
    conditions:
    - type: Accepted
      status: 'True'
      reason: Accepted
      message: fine
      observedGeneration: 1
      lastTransitionTime: '2026-01-01T00:00:00Z'
