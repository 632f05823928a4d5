# A malformed group or kind is also not among the allowed values, hence `besides`.
sites:
  SecurityPolicy:
  - spec.extAuth
cases:
- rule: BackendRefs only supports Service, ServiceImport, and Backend kind.
  cause: .grpc
  bad: {grpc: {backendRefs: [{kind: Pod, name: a}]}}
  good: {grpc: {backendRefs: [{kind: ServiceImport, name: a}]}}
- rule: BackendRefs only supports Core, multicluster.x-k8s.io, and gateway.envoyproxy.io groups.
  cause: .grpc
  bad: {grpc: {backendRefs: [{group: a, name: a}]}}
  good: {grpc: {backendRefs: [{group: multicluster.x-k8s.io, name: a}]}}
- rule: Must have port for Service reference
  cause: ".grpc.backendRefs[0]"
  bad: {grpc: {backendRefs: [{name: a}]}}
  good: {grpc: {backendRefs: [{name: a, port: 1}]}}
- limit: Pattern
  cause: ".grpc.backendRefs[0].group"
  besides: [".grpc"]
  bad: {grpc: {backendRefs: [{group: "A!", kind: Service, name: a, port: 1}]}}
  good: {grpc: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}}
- limit: Pattern
  cause: ".grpc.backendRefs[0].kind"
  besides: [".grpc"]
  bad: {grpc: {backendRefs: [{group: "", kind: "A!", name: a, port: 1}]}}
  good: {grpc: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}}
- limit: MinLength(1)
  cause: ".grpc.backendRefs[0].kind"
  besides: [".grpc", ".grpc.backendRefs[0].kind"]
  bad: {grpc: {backendRefs: [{group: "", kind: "", name: a, port: 1}]}}
  good: {grpc: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}}
- rule: backendRef or backendRefs needs to be set
  cause: .grpc
  bad: {grpc: {backendRefs: []}}
  good: {grpc: {backendRef: {name: a, port: 1}}}
- rule: Must have port for Service reference
  cause: .grpc.backendRef
  bad: {grpc: {backendRef: {name: a}}}
  good: {grpc: {backendRef: {name: a, port: 1}}}
- rule: BackendRefs only supports Service, ServiceImport, and Backend kind.
  cause: .http
  bad: {http: {backendRefs: [{kind: Pod, name: a}]}}
  good: {http: {backendRefs: [{kind: ServiceImport, name: a}]}}
- rule: BackendRefs only supports Core, multicluster.x-k8s.io, and gateway.envoyproxy.io groups.
  cause: .http
  bad: {http: {backendRefs: [{group: a, name: a}]}}
  good: {http: {backendRefs: [{group: multicluster.x-k8s.io, name: a}]}}
- rule: Must have port for Service reference
  cause: ".http.backendRefs[0]"
  bad: {http: {backendRefs: [{name: a}]}}
  good: {http: {backendRefs: [{name: a, port: 1}]}}
- limit: Pattern
  cause: ".http.backendRefs[0].group"
  besides: [".http"]
  bad: {http: {backendRefs: [{group: "A!", kind: Service, name: a, port: 1}]}}
  good: {http: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}}
- limit: Pattern
  cause: ".http.backendRefs[0].kind"
  besides: [".http"]
  bad: {http: {backendRefs: [{group: "", kind: "A!", name: a, port: 1}]}}
  good: {http: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}}
- limit: MinLength(1)
  cause: ".http.backendRefs[0].kind"
  besides: [".http", ".http.backendRefs[0].kind"]
  bad: {http: {backendRefs: [{group: "", kind: "", name: a, port: 1}]}}
  good: {http: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}}
- rule: backendRef or backendRefs needs to be set
  cause: .http
  bad: {http: {backendRefs: []}}
  good: {http: {backendRef: {name: a, port: 1}}}
- rule: Must have port for Service reference
  cause: .http.backendRef
  bad: {http: {backendRef: {name: a}}}
  good: {http: {backendRef: {name: a, port: 1}}}
---
sites:
  SecurityPolicy:
  - spec.jwt.providers[0].remoteJWKS
cases:
- rule: BackendRefs must be used, backendRef is not supported.
  bad: {uri: a, backendRef: {name: a, port: 1}}
  good: {uri: a, backendRefs: [{name: a, port: 1}]}
- rule: Retry timeout is not supported.
  bad: {uri: a, backendSettings: {retry: {perRetry: {timeout: 1s}}}}
  good: {uri: a, backendSettings: {retry: {perRetry: {}}}}
- rule: HTTPStatusCodes is not supported.
  bad: {uri: a, backendSettings: {retry: {retryOn: {httpStatusCodes: [503]}}}}
  good: {uri: a, backendSettings: {retry: {retryOn: {}}}}
- rule: Must have port for Service reference
  cause: ".backendRefs[0]"
  bad: {uri: a, backendRefs: [{name: a}]}
  good: {uri: a, backendRefs: [{name: a, port: 1}]}
---
sites:
  SecurityPolicy:
  - spec.oidc.provider
cases:
- rule: BackendRefs must be used, backendRef is not supported.
  bad: {issuer: "https://a.test", backendRef: {name: a, port: 1}}
  good: {issuer: "https://a.test", backendRefs: [{name: a, port: 1}]}
- rule: Retry timeout is not supported.
  bad: {issuer: "https://a.test", backendSettings: {retry: {perRetry: {timeout: 1s}}}}
  good: {issuer: "https://a.test", backendSettings: {retry: {perRetry: {}}}}
- rule: HTTPStatusCodes is not supported.
  bad: {issuer: "https://a.test", backendSettings: {retry: {retryOn: {httpStatusCodes: [503]}}}}
  good: {issuer: "https://a.test", backendSettings: {retry: {retryOn: {}}}}
- rule: Must have port for Service reference
  cause: ".backendRefs[0]"
  bad: {issuer: "https://a.test", backendRefs: [{name: a}]}
  good: {issuer: "https://a.test", backendRefs: [{name: a, port: 1}]}
---
sites:
  EnvoyExtensionPolicy:
  - spec.extProc[0]
cases:
- rule: BackendRefs only supports Service, ServiceImport, and Backend kind.
  bad: {backendRefs: [{kind: Pod, name: a}]}
  good: {backendRefs: [{kind: ServiceImport, name: a}]}
- rule: BackendRefs only supports Core, multicluster.x-k8s.io, and gateway.envoyproxy.io groups.
  bad: {backendRefs: [{group: a, name: a}]}
  good: {backendRefs: [{group: multicluster.x-k8s.io, name: a}]}
- rule: Must have port for Service reference
  cause: ".backendRefs[0]"
  bad: {backendRefs: [{name: a}]}
  good: {backendRefs: [{name: a, port: 1}]}
- limit: Pattern
  cause: ".backendRefs[0].group"
  besides: [""]
  bad: {backendRefs: [{group: "A!", kind: Service, name: a, port: 1}]}
  good: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}
- limit: Pattern
  cause: ".backendRefs[0].kind"
  besides: [""]
  bad: {backendRefs: [{group: "", kind: "A!", name: a, port: 1}]}
  good: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}
- limit: MinLength(1)
  cause: ".backendRefs[0].kind"
  besides: ["", ".backendRefs[0].kind"]
  bad: {backendRefs: [{group: "", kind: "", name: a, port: 1}]}
  good: {backendRefs: [{group: "", kind: Service, name: a, port: 1}]}
- rule: BackendRefs must be used, backendRef is not supported.
  bad: {backendRef: {name: a, port: 1}}
  good: {backendRefs: [{name: a, port: 1}]}
---
sites:
  SecurityPolicy:
  - spec.extAuth.http
  - spec.jwt.providers[0].remoteJWKS
  - spec.oidc.provider
  EnvoyExtensionPolicy:
  - spec.extProc[0]
cases:
- rule: http3 is only supported for route backends
  bad: {uri: a, issuer: "https://a.test", backendRefs: &service [{name: a, port: 1}], backendSettings: {http3: {}}}
  good: {uri: a, issuer: "https://a.test", backendRefs: *service, backendSettings: {}}
- rule: http1 is not supported for ExtProc backends, which always use gRPC.
  bad: {backendRefs: *service, backendSettings: {http1: {}}}
  good: {backendRefs: *service, backendSettings: {}}
---
sites:
  SecurityPolicy:
  - spec.extAuth
cases:
- rule: http3 is only supported for route backends
  cause: .grpc
  bad: {grpc: {backendRefs: &service [{name: a, port: 1}], backendSettings: {http3: {}}}}
  good: {grpc: {backendRefs: *service, backendSettings: {}}}
- rule: http1 is not supported for gRPC ExtAuth backends, which always use gRPC.
  cause: .grpc
  bad: {grpc: {backendRefs: *service, backendSettings: {http1: {}}}}
  good: {grpc: {backendRefs: *service, backendSettings: {}}}
