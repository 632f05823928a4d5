kind: EnvoyExtensionPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a, sectionName: a}]
  backends: [{name: a, backendRef: {group: "", kind: Service, name: a, namespace: infra, port: 80}}]
  dynamicModule: [{name: a, filterName: a, config: {a: b}, terminalFilter: false}]
  extProc:
  - backendRefs: [{group: "", kind: Service, name: a, namespace: infra, port: 80, weight: 1, fallback: false}]
    messageTimeout: 1s
    failOpen: false
    shadowMode: false
    statusOnError: 503
    metadata: {accessibleNamespaces: [a], writableNamespaces: [a]}
    processingMode:
      allowModeOverride: true
      request: {body: Streamed, attributes: [request.path]}
      response: {body: Buffered, attributes: [response.code]}
  lua:
  - {type: Inline, inline: a, filterContext: {a: b}}
  - {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: a}}
  wasm:
  - name: a
    rootID: a
    vmSharingScope: Namespace
    config: {a: b}
    failOpen: false
    env: {hostKeys: [A]}
    code: {type: HTTP, pullPolicy: Always, http: {url: "https://a.test/a.wasm", sha256: a, tls: {caCertificateRef: {group: "", kind: Secret, name: a, namespace: infra}}}}
  - code:
      type: Image
      image:
        url: a.test/a
        sha256: a
        pullSecretRef: {group: "", kind: Secret, name: a, namespace: infra}
        tls: {caCertificateRef: {group: "", kind: Secret, name: a, namespace: infra}}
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
kind: EnvoyExtensionPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRef: {group: gateway.networking.k8s.io, kind: HTTPRoute, name: a, sectionName: a}
  mergeType: JSONMerge
---
kind: EnvoyExtensionPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetSelectors:
  - group: gateway.networking.k8s.io
    kind: HTTPRoute
    matchLabels: {a: b}
    matchExpressions: [{key: a, operator: In, values: [b]}]
    namespaces: {from: Selector, selector: {matchLabels: {a: b}, matchExpressions: [{key: a, operator: In, values: [b]}]}}
