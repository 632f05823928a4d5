# InferencePools.
name: a pool's endpoints are the target ports of its ready Pods, and its picker chooses among them
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: picker, ports: [{port: 9002, appProtocol: http2}], endpoints: ["10.1.0.9:9002"]}
  - InferencePool: pool
    generation: 3
    selector: {matchLabels: {app: llm, tier: gpu}}
    targetPorts: [{number: 8000}, {number: 8001}]
    endpointPickerRef: {name: picker, port: {number: 9002}}
  - {Pod: plain, labels: &member {app: llm, tier: gpu, more: x}, podIP: 10.1.0.1}
  - {Pod: dual, labels: *member, podIPs: [{ip: "fd00::2"}, {ip: 10.1.0.2}], conditions: [{type: Ready, status: "True"}]}
  - {Pod: terminating, labels: *member, podIP: 10.1.0.3, deleted: "2026-01-01T00:00:00Z"}
  - {Pod: unready, labels: *member, podIP: 10.1.0.4, conditions: [{type: Ready, status: "False"}]}
  - {Pod: starting, labels: *member, podIP: 10.1.0.5, conditions: [{type: PodScheduled, status: "True"}]}
  - {Pod: ended, labels: *member, podIP: 10.1.0.6, phase: Failed}
  - {Pod: pending, labels: *member}
  - {Pod: partly, labels: {app: llm}, podIP: 10.1.0.7}
  - {Pod: other/foreign, labels: *member, podIP: 10.1.0.8}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: []}
  InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: [PC0541]}
  model:
    rules: {r: ["pool 1"]}
    backend filters: {r: [[endpointPicker]]}
    clusters: {"http1:InferencePool/pool": {isPicked: true}, "http2:Service/picker:9002@picker": {}}
    endpoints:
      pool: ["10.1.0.1:8000", "10.1.0.1:8001", "10.1.0.3:8000 draining", "10.1.0.3:8001 draining", "[fd00::2]:8000", "[fd00::2]:8001"]
      "picker:9002": ["10.1.0.9:9002"]
then:
  - given: [{Pod: partly, labels: *member, podIP: 10.1.0.7}, {Pod: plain, labels: {app: llm}, podIP: 10.1.0.1}]
    remove: [Pod/dual, Pod/terminating]
    expect:
      model: {endpoints: {pool: ["10.1.0.7:8000", "10.1.0.7:8001"], "picker:9002": ["10.1.0.9:9002"]}}
---
name: the port of a reference to a pool is ignored, and its appProtocol or a GRPCRoute selects HTTP/2
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: picker, ports: [{port: 9002, appProtocol: http2}], endpoints: ["10.1.0.9:9002"]}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], hostnames: [r.test], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool, port: 1}]}]}
  - {GRPCRoute: g, parentRefs: [{name: gw}], hostnames: [g.test], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: []}
  model: {rules: {r: ["pool 1"], g: ["pool http2 1"]}}
then:
  - given:
      - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}}, appProtocol: kubernetes.io/h2c}
    expect:
      model: {rules: {r: ["pool http2 1"], g: ["pool http2 1"]}}
---
name: a pool has an entry for each Gateway with an accepted route to it, and for no other
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: second, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {Gateway: third, listeners: [{name: web, port: 82, protocol: HTTP}]}
  - {Service: picker, ports: [{port: 9002, appProtocol: http2}], endpoints: ["10.1.0.9:9002"]}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
  - {HTTPRoute: s, parentRefs: [{name: second, sectionName: web}, {name: third, sectionName: none}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}, {ref: second, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
then:
  - remove: [HTTPRoute/r]
    expect:
      InferencePool/pool: {parents: [{ref: second, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  - remove: [HTTPRoute/s]
    expect:
      InferencePool/pool: {parents: []}
      model: {endpoints: {}}
---
name: a reference to a missing pool does not resolve, and says if pools cannot be read
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ does not exist}]}
  model: {rules: {r: ["500 backend_invalid 1"]}}
then:
  - reports: {unserved: [InferencePool]}
    expect:
      HTTPRoute/r: {parents: [{ref: gw, ResolvedRefs: False/BackendNotFound ~ its CRD is not installed}]}
---
name: a pool in another namespace needs a ReferenceGrant, also to list the Gateway
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {InferencePool: other/pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool, namespace: other}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, ResolvedRefs: False/RefNotPermitted}]}
  InferencePool/other/pool: {parents: []}
then:
  - given:
      - ReferenceGrant: other/grant
        from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}]
        to: [{group: inference.networking.k8s.io, kind: InferencePool}]
    expect:
      HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
      InferencePool/other/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
---
name: a pool is no backend of a mirror or an L4 route
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: tcp, port: 81, protocol: TCP}]}
  - {Service: picker, ports: [{port: 9002, appProtocol: http2}], endpoints: ["10.1.0.9:9002"]}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}}}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}], filters: [{type: RequestMirror, requestMirror: {backendRef: {group: inference.networking.k8s.io, kind: InferencePool, name: pool}}}]}]}
  - {TCPRoute: t, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, ResolvedRefs: False/InvalidKind ~ can only be a backend of an HTTPRoute or GRPCRoute rule}]}
  TCPRoute/t: {parents: [{ref: gw, ResolvedRefs: False/InvalidKind}]}
---
name: a pool without a picker is balanced like a Service
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Pod: a, labels: {app: llm}, podIP: 10.1.0.1}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted ~ no endpoint picker, ResolvedRefs: True/ResolvedRefs}], findings: [PC0542]}
  model: {backend filters: {r: [[]]}, clusters: {"http1:InferencePool/pool": {}}}
---
name: a picker that does not resolve fails the pool's requests, unless it may fail open
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Pod: a, labels: {app: llm}, podIP: 10.1.0.1}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ endpoint picker}]}
  InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidExtensionRef ~ does not exist}], findings: [PC0540]}
  model: {rules: {r: ["500 backend_invalid 1"]}}
then:
  - given: [{Service: picker, type: ExternalName, externalName: a.test, ports: [9002]}]
    expect:
      InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidExtensionRef ~ ExternalName}], findings: [PC0540]}
  - given: [{Service: picker, ports: [9003]}]
    expect:
      InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidExtensionRef ~ no TCP port 9002}], findings: [PC0540]}
  - given:
      - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {kind: Deployment, name: picker}}
    expect:
      InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidExtensionRef ~ is not a Service}], findings: [PC0540]}
  - given:
      - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}, failureMode: FailOpen}}
    expect:
      HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
      InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidExtensionRef}], findings: [PC0540]}
      model: {rules: {r: ["pool 1"]}, backend filters: {r: [[]]}, clusters: {"http1:InferencePool/pool": {}}}
---
name: a picker has TLS without verification, none with appProtocol h2c, and that of a BackendTLSPolicy if there is one
engine: [cluster]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: picker, ports: [{port: 9002, appProtocol: http2}], endpoints: ["10.1.0.9:9002"]}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
  - {ConfigMap: ca, authority: [ca.test]}
expect:
  model: {tls: {"picker:9002": [picker.default.svc, from anybody, "offering [H2]"]}}
then:
  - given: [{Service: picker, ports: [{port: 9002, appProtocol: kubernetes.io/h2c}]}]
    expect:
      InferencePool/pool: {findings: []}
      model: {tls: {}}
  - given:
      - BackendTLSPolicy: p
        targetRefs: [{group: "", kind: Service, name: picker}]
        validation: {hostname: picker.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
    expect:
      InferencePool/pool: {findings: []}
      BackendTLSPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
      model: {tls: {"picker:9002": [picker.test, from ca]}}
  - reports:
      p ancestors: [{ancestorRef: {name: f0}, controllerName: acme.io/controller}, {ancestorRef: {name: f1}, controllerName: acme.io/controller}, {ancestorRef: {name: f2}, controllerName: acme.io/controller}, {ancestorRef: {name: f3}, controllerName: acme.io/controller}, {ancestorRef: {name: f4}, controllerName: acme.io/controller}, {ancestorRef: {name: f5}, controllerName: acme.io/controller}, {ancestorRef: {name: f6}, controllerName: acme.io/controller}, {ancestorRef: {name: f7}, controllerName: acme.io/controller}, {ancestorRef: {name: f8}, controllerName: acme.io/controller}, {ancestorRef: {name: f9}, controllerName: acme.io/controller}, {ancestorRef: {name: f10}, controllerName: acme.io/controller}, {ancestorRef: {name: f11}, controllerName: acme.io/controller}, {ancestorRef: {name: f12}, controllerName: acme.io/controller}, {ancestorRef: {name: f13}, controllerName: acme.io/controller}, {ancestorRef: {name: f14}, controllerName: acme.io/controller}, {ancestorRef: {name: f15}, controllerName: acme.io/controller}]
    expect:
      model: {rules: {r: ["500 backend_guarded 1"]}}
  - remove: [ConfigMap/ca]
    expect:
      InferencePool/pool: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidExtensionRef ~ requires TLS}], findings: [PC0540]}
      model: {rules: {r: ["500 backend_invalid 1"]}, endpoints: {}}
---
name: a BackendTLSPolicy on a pool applies to its members
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Pod: a, labels: {app: llm}, podIP: 10.1.0.1}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
  - {ConfigMap: ca, authority: [ca.test]}
  - {BackendTLSPolicy: p, targetRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}], validation: {hostname: llm.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
expect:
  BackendTLSPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {tls: {pool: [llm.test, from ca]}}
then:
  - remove: [ConfigMap/ca]
    expect:
      model: {rules: {r: ["500 backend_guarded 1"]}}
---
name: sessions, fallbacks and an endpoint override give way to a picker, each with a warning
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: picker, ports: [{port: 9002, appProtocol: http2}], endpoints: ["10.1.0.9:9002"]}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}}}
  - {Backend: spare, fallback: true, endpoints: [{ip: {address: 10.2.0.1, port: 80}}]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules: [{sessionPersistence: {cookie: {}}, backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}, {group: gateway.envoyproxy.io, kind: Backend, name: spare}]}]
expect:
  HTTPRoute/r:
    parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]
    messages:
      - the fallback Backend/default/spare gets no requests, because the rule has a pool with an endpoint picker
      - sessionPersistence is ignored, because the rule has a pool with an endpoint picker
  model: {rules: {r: ["pool 1, spare 0"]}, filters: {r: [[]]}}
then:
  - given:
      - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
      - BackendTrafficPolicy: p
        targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
        loadBalancer: {type: Random, endpointOverride: {extractFrom: [{header: x-endpoint}]}}
    expect:
      HTTPRoute/r: {findings: [PC0543]}
      model:
        clusters: {"http1:InferencePool/pool@p": {isPicked: true, loadBalancer: random}, "http2:Service/picker:9002@picker": {}}
---
name: a member at a blocked address gets no requests
engine: [blocked-addresses]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Pod: a, labels: {app: llm}, podIP: 10.1.0.1}
  - {Pod: local, labels: {app: llm}, podIP: 127.0.0.1}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  InferencePool/pool: {findings: [PC0542, PC0511]}
  model: {endpoints: {pool: ["10.1.0.1:8000"]}}
---
name: a pool that admission rejects is not accepted
engine: [cluster]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
  - {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 1}, {number: 1}], rejected: alone}
expect:
  HTTPRoute/r: {parents: [{ref: gw, ResolvedRefs: False/BackendNotFound ~ is invalid}]}
---
name: a picker's Service from llm-d's chart is a warning until its pool says whether it serves TLS
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: picker, ports: [{name: grpc-ext-proc, port: 9002, appProtocol: kubernetes.io/h2c}]}
  - &pool {InferencePool: pool, selector: {matchLabels: {app: llm}}, targetPorts: [{number: 8000}], endpointPickerRef: {name: picker, port: {number: 9002}}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
expect:
  InferencePool/pool: {findings: [PC0544]}
  model: {tls: {}}
then:
  - given: [{<<: *pool, annotations: {portcullis.dev/picker-tls: "true"}}]
    expect:
      InferencePool/pool: {findings: [PC0541]}
  - given: [{<<: *pool, annotations: {portcullis.dev/picker-tls: "false"}}]
    expect:
      InferencePool/pool: {findings: []}
      model: {tls: {}}
  - given: [{<<: *pool, annotations: {portcullis.dev/picker-tls: "on"}}]
    expect:
      InferencePool/pool: {findings: [PC0540]}
