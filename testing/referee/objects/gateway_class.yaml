# Fully populated objects: together, those of a kind set every property of its CRD.
kind: GatewayClass
apiVersion: gateway.networking.k8s.io/v1
metadata: {name: rich}
spec:
  controllerName: example.com/controller
  description: A class
  parametersRef: {group: example.com, kind: Parameters, name: params, namespace: infra}
status:
  conditions:
  - {type: Accepted, status: "True", reason: Accepted, message: fine, observedGeneration: 1, lastTransitionTime: "2026-01-01T00:00:00Z"}
  supportedFeatures:
  - {name: HTTPRoute}
